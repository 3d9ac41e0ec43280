/** Builds the previous release from Git history and deploys it in the lab. */
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { buildProductImage } from '../lab/images';
import { attempt, pipe, run, waitFor } from '../lab/shell';
import { productionModules } from '../lab/stage';
import { PREVIOUS_RELEASE } from '../support/releases';
import { ROOT, type Deployment } from './deployment';

export const RELEASE_IMAGE = `pgswarm:${PREVIOUS_RELEASE.version}`;

/** Returns the folder of the compiled release, or null if this clone lacks its commit. */
export async function buildRelease(): Promise<string | null> {
  const { commit } = PREVIOUS_RELEASE;
  if ((await attempt(['git', '-C', ROOT, 'cat-file', '-e', commit])).code !== 0) return null;
  const checkout = join(ROOT, '.build/releases', commit);
  if (existsSync(checkout)) return checkout;
  const unfinished = `${checkout}.new`;
  rmSync(unfinished, { recursive: true, force: true });
  mkdirSync(unfinished, { recursive: true });
  await pipe(['git', '-C', ROOT, 'archive', commit], ['tar', '-x', '-C', unfinished]);
  await run([join(ROOT, 'node_modules/.bin/tsc'), '-p', 'tsconfig.build.json', '--noCheck'], {
    cwd: unfinished,
  });
  // The release may depend on packages that the current version no longer installs.
  await run(['cp', '-al', await productionModules(unfinished), join(unfinished, 'node_modules')]);
  renameSync(unfinished, checkout);
  return checkout;
}

/** Returns when every operator runs the release, so that no newer one can create the cluster. */
export async function deployRelease(deployment: Deployment, checkout: string): Promise<void> {
  const { lab } = deployment;
  await lab.load(
    await buildProductImage(lab.hostDocker, {
      program: join(checkout, 'dist'),
      checkout,
      tag: RELEASE_IMAGE,
    }),
  );
  const previous = process.env['PGSWARM_IMAGE'];
  process.env['PGSWARM_IMAGE'] = RELEASE_IMAGE;
  try {
    await deployment.update([
      'stack',
      'deploy',
      '-c',
      join(checkout, 'manifests/pgswarm.yaml'),
      'pgswarm',
    ]);
  } finally {
    if (previous === undefined) delete process.env['PGSWARM_IMAGE'];
    else process.env['PGSWARM_IMAGE'] = previous;
  }
  const managers = (await deployment.docker(['node', 'ls', '-q', '-f', 'role=manager'])).split(
    '\n',
  );
  await waitFor(`every operator to run ${RELEASE_IMAGE}`, 180_000, async () => {
    const tasks = await deployment.docker([
      'service',
      'ps',
      '--format',
      '{{.CurrentState}} {{.Image}}',
      'pgswarm_operator',
    ]);
    const running = tasks.split('\n').filter((task) => task.startsWith('Running'));
    return running.length === managers.length &&
      running.every((task) => task.endsWith(RELEASE_IMAGE))
      ? true
      : undefined;
  });
}
