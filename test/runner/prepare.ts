/** Provides what the selected jobs need: packages, the compiled program and images. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ensureDaemon, installPackages, isRoot } from '../lab/host-docker';
import { buildProductImage } from '../lab/images';
import { step } from '../lab/progress';
import { attempt, hasProgram, LabError, run } from '../lab/shell';
import { repository } from '../lab/stage';
import { buildVersionImage } from '../lab/version-images';

const BUILD = join(repository, '.build');
const MIN_MEMORY_BYTES = 2 * 1024 ** 3;

const script = (name: string, ...args: readonly string[]): Promise<string> =>
  run(['bash', join(repository, 'test', name), ...args]);

/** Installs the Debian packages whose programs are missing. */
async function provide(packages: Readonly<Record<string, string>>): Promise<void> {
  const missing: string[] = [];
  for (const [program, name] of Object.entries(packages)) {
    if (!(await hasProgram(program))) missing.push(name);
  }
  if (missing.length > 0) await installPackages(missing);
}

/** Unpacks the package instead of installing it, so that no service is started. */
async function unpackPrometheus(): Promise<void> {
  const folder = join(BUILD, 'prometheus');
  if (existsSync(join(folder, 'usr/bin/promtool'))) return;
  const cwd = mkdtempSync(`${folder}-`);
  await run(['apt-get', 'update']);
  // Debian 13 has promtool in a separate package.
  const isSeparate = (await attempt(['apt-cache', 'show', 'promtool'])).stdout !== '';
  await run(['apt-get', 'download', 'prometheus', ...(isSeparate ? ['promtool'] : [])], { cwd });
  for (const name of readdirSync(cwd)) await run(['dpkg', '-x', name, 'root'], { cwd });
  rmSync(folder, { recursive: true, force: true });
  renameSync(join(cwd, 'root'), folder);
  rmSync(cwd, { recursive: true });
}

/** Gitea needs only the `git` program, which the machine already has. */
async function installGitea(): Promise<void> {
  const folder = join(BUILD, 'gitea');
  if (existsSync(join(folder, 'bin/gitea'))) return;
  await run([...'micromamba create -y -q -c conda-forge --no-deps gitea -p'.split(' '), folder]);
}

/**
 * Keeps temporary files in memory if /dev/shm has enough space and allows execution. The fast tests
 * crash only processes, so they need no durable storage, and a busy disk can stall them for 30 s.
 */
export async function createMemoryFolder(): Promise<string | null> {
  if (!existsSync('/dev/shm')) return null;
  const { bavail, bsize } = statfsSync('/dev/shm');
  if (bavail * bsize < MIN_MEMORY_BYTES) return null;
  const folder = mkdtempSync('/dev/shm/pgswarm-');
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  writeFileSync(join(folder, 'probe'), '#!/bin/sh\n', { mode: 0o755 });
  return (await attempt([join(folder, 'probe')])).code === 0 ? folder : null;
}

/** Type errors are left to the linters, which count them. */
async function compile(): Promise<void> {
  const options = ['-p', 'tsconfig.build.json', '--noCheck'];
  rmSync(join(repository, 'dist'), { recursive: true, force: true });
  await step('compiling the program', () =>
    run(['node_modules/.bin/tsc', ...options], { cwd: repository }),
  );
}

/** In the order in which they are provided. */
const PROVIDERS = {
  // The unit tests that need one of these programs are skipped without it.
  tools: async () => {
    if (!isRoot() || !(await hasProgram('apt-get'))) return;
    await provide({ socat: 'socat', git: 'git', zstd: 'zstd', lz4: 'lz4' });
  },
  psql: () => provide({ psql: 'postgresql-client' }),
  browser: () => provide({ chromium: 'chromium' }),
  prometheus: unpackPrometheus,
  'object-stores': () => script('object-stores.sh'),
  gitea: installGitea,
  'upgrade-programs': () => script('version-programs.sh', '17', '18'),
  disk: async () => {
    await provide({ debugfs: 'e2fsprogs', 'mkfs.xfs': 'xfsprogs' });
    for (const type of ['ext4', 'xfs']) await script('empty-disk.sh', type);
  },
  image: async () => {
    await compile();
    await buildProductImage(await ensureDaemon(), { program: join(repository, 'dist') });
  },
  'postgres-15': async () => buildVersionImage(await ensureDaemon(), 15),
  'postgres-18': async () => buildVersionImage(await ensureDaemon(), 18),
  'postgres-19': async () => buildVersionImage(await ensureDaemon(), 19),
} as const satisfies Record<string, () => Promise<unknown>>;

export type Need = keyof typeof PROVIDERS;

/** The needs that come from conda-forge. */
export const CONDA_NEEDS: readonly Need[] = [
  'object-stores',
  'gitea',
  'upgrade-programs',
  'postgres-18',
];

export async function prepare(needs: readonly Need[]): Promise<void> {
  if (needs.some((need) => CONDA_NEEDS.includes(need)) && !(await hasProgram('micromamba'))) {
    throw new LabError(
      'These tests need micromamba, to install Gitea, object stores and PostgreSQL versions ' +
        'from conda-forge. `npm test` needs only Debian packages.',
    );
  }
  mkdirSync(BUILD, { recursive: true });
  for (const [need, provider] of Object.entries(PROVIDERS)) {
    if (needs.includes(need as Need)) await provider();
  }
}
