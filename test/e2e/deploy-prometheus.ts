/** Deploys Prometheus in the Swarm as in docs/manual/monitoring.md, but with a different image. */
import { join } from 'node:path';
import { Prometheus } from '../integration/support/prometheus';
import { productImage } from '../lab/images';
import { run } from '../lab/shell';
import { readMonitoring } from '../support/monitoring';
import { type Deployment } from './deployment';

const SERVICE = 'prometheus';
const PORT = 9090;
const HOME = '/prometheus';

/** Removes the service if it exists. While it is attached, `pgswarm_control` cannot be removed. */
export async function removePrometheus(deployment: Deployment): Promise<void> {
  const names = await deployment.docker(['service', 'ls', '--format={{.Name}}']);
  if (names.split('\n').includes(SERVICE)) await deployment.docker(['service', 'rm', SERVICE]);
}

/** `programs` is the directory with the Prometheus binary. Any earlier service is replaced. */
export async function deployPrometheus(
  deployment: Deployment,
  programs: string,
  interval = '1s',
): Promise<Prometheus> {
  const { lab } = deployment;
  const docker = (...args: readonly string[]): Promise<string> =>
    run(['docker', '-H', lab.docker('n1'), ...args]);
  await removePrometheus(deployment);
  // This container is never started. It only serves to copy local files into the volume.
  const holder = await docker('create', '-v', `${SERVICE}:${HOME}`, productImage);
  const configuration = deployment.file(
    'prometheus.yml',
    readMonitoring('prometheus.yml').replaceAll('15s', interval),
  );
  const files = [configuration, deployment.file('alerts.yml', readMonitoring('alerts.yml'))];
  for (const file of [...files, join(programs, 'prometheus')]) {
    await docker('cp', file, `${holder}:${HOME}/`);
  }
  await docker('rm', holder);
  await deployment.docker([
    ...['service', 'create', '-d', '--name', SERVICE, '--user', 'root', '--no-resolve-image'],
    ...['--network', 'pgswarm_control', '--constraint', 'node.hostname==n1'],
    ...['--publish', `mode=host,target=${PORT},published=${PORT}`],
    ...['--mount', 'type=bind,src=/var/run/docker.sock,dst=/var/run/docker.sock,readonly'],
    ...['--mount', `type=volume,src=${SERVICE},dst=${HOME}`],
    ...['--entrypoint', `${HOME}/prometheus`, productImage],
    ...[`--config.file=${HOME}/prometheus.yml`, '--storage.tsdb.path=/tmp/data'],
  ]);
  return Prometheus.at(`http://${lab.address('n1')}:${PORT}`);
}
