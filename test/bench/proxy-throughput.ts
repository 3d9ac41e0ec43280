/** Compares the throughput of `pooling: none` with that of a minimal HAProxy on the same node. */
import { productImage } from '../lab/images';
import { attempt, run, waitFor } from '../lab/shell';
import { BenchCluster } from './size/cluster';
import { median, spread } from './size/results';
import { table } from './table';

const CONTAINER = 'plain-haproxy';
const [ENDPOINT_PORT, PLAIN_PORT] = [6432, 6500];
const SECONDS = 4;
const CONFIGURATION = `defaults
  mode tcp
  timeout connect 1s
  timeout client 1h
  timeout server 1h
listen postgres
  bind :5432
  server pg1 pg1:5432
`;

/** Runs `rounds` pairs of read-only pgbench runs, in alternating order, and returns a table. */
export async function compareProxyThroughput(lab: string, rounds: number): Promise<string> {
  const cluster = await BenchCluster.create(lab, { endpoint: { pooling: 'none' } });
  const docker = ['docker', '-H', cluster.deployment.lab.docker('n1')];
  try {
    await cluster.deployment.ready('big');
    await run([
      ...[...docker, 'run', '--detach', `--name=${CONTAINER}`, '--network=pgswarm-big'],
      ...[`--publish=${PLAIN_PORT}:5432`, `--env=CONFIGURATION=${CONFIGURATION}`],
      ...['--entrypoint=sh', productImage, '-c'],
      'echo "$CONFIGURATION" > /tmp/haproxy.cfg && exec /usr/sbin/haproxy -db -f /tmp/haproxy.cfg',
    ]);
    const uris = [PLAIN_PORT, ENDPOINT_PORT].map((port) =>
      cluster.uri.replace(`:${ENDPOINT_PORT}/`, `:${port}/`),
    );
    for (const uri of uris) {
      await waitFor(
        'the proxy',
        60_000,
        async () => await cluster.pgbench('--initialize', '--quiet', uri).catch(() => undefined),
      );
    }
    const rates = uris.map((): number[] => []);
    for (let round = 0; round < rounds; round += 1) {
      for (const index of round % 2 === 0 ? [0, 1] : [1, 0]) {
        const options = ['-n', '-S', '--protocol=prepared', '--client=8', `--time=${SECONDS}`];
        const output = await cluster.pgbench(...options, uris[index]!);
        rates[index]!.push(Number(/^tps = ([\d.]+)/m.exec(output)?.[1]));
      }
    }
    const [plain = [], endpoint = []] = rates;
    const percent = median(endpoint.map((rate, round) => (100 * rate) / plain[round]!));
    return table(
      ['proxy', 'throughput'],
      [
        ['hand-configured HAProxy', spread(plain, 'tps')],
        ['pooling: none', `${spread(endpoint, 'tps')}, ${percent.toFixed(0)}%`],
      ],
    );
  } finally {
    await attempt([...docker, 'rm', '--force', CONTAINER]);
    await cluster.remove();
  }
}
