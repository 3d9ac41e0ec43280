/**
 * Provides the Debian base for the node and product images. If the official image cannot be pulled,
 * debootstrap builds an equivalent from the host's package mirror.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { docker, dockerEnv, tryDocker, type Docker } from './docker';
import { installPackages, isRoot, stateDir } from './host-docker';
import { withLock } from './lock';
import { note, step } from './progress';
import { attempt, hasProgram, LabError, pipe, run } from './shell';

const release = 'trixie';
const official = `debian:${release}-slim`;
const own = `pgswarm-base:${release}`;
const pullMaxMs = 60_000;
const reachMaxMs = 10_000;

/** Pulls or builds the base image if necessary, and returns its name. */
export async function ensureBaseImage(daemon: Docker): Promise<string> {
  const asked = process.env['PGSWARM_BASE_IMAGE'];
  if (asked !== undefined && asked !== '') return asked;
  for (const image of [official, own]) if (await hasImage(daemon, image)) return image;
  return withLock(join(stateDir, 'base-image.lock'), async () => {
    for (const image of [official, own]) if (await hasImage(daemon, image)) return image;
    const problem = await pull(daemon);
    if (problem === null) return official;
    note(`could not pull ${official}: ${problem}`);
    await step('building the base image with debootstrap', () => bootstrap(daemon));
    return own;
  });
}

/** Whether the daemon has an image of this name. */
export async function hasImage(daemon: Docker, image: string): Promise<boolean> {
  return (await tryDocker(daemon, ['image', 'inspect', image])).code === 0;
}

/** Pulls the official image. Returns null on success, or the error message. */
async function pull(daemon: Docker): Promise<string | null> {
  // Fetch the manifest first, with a short timeout, to fail fast if the registry is unreachable.
  const probe = ['manifest', 'inspect', official];
  const env = { ...process.env, DOCKER_CLI_EXPERIMENTAL: 'enabled' };
  const reached = await tryDocker(daemon, probe, { timeoutMs: reachMaxMs, env });
  if (reached.code !== 0) return lastLine(reached.stderr);
  const pulled = await tryDocker(daemon, ['pull', '--quiet', official], { timeoutMs: pullMaxMs });
  return pulled.code === 0 ? null : lastLine(pulled.stderr);
}

async function bootstrap(daemon: Docker): Promise<void> {
  if (!isRoot()) {
    throw new LabError(
      `Could not pull ${official}, and building a base image requires root. Pull or load ` +
        `${official} manually, or set PGSWARM_BASE_IMAGE to a different Debian ${release} image.`,
    );
  }
  if (!(await hasProgram('debootstrap'))) await installPackages(['debootstrap']);
  const root = await mkdtemp(join(stateDir, 'rootfs-'));
  try {
    const mirrors = await hostMirrors();
    const mirror = mirrors.find((each) => each.label === 'Debian')?.uri;
    const from = mirror === undefined ? [] : [mirror];
    await run(['debootstrap', '--variant=minbase', release, root, ...from]);
    await adoptHostApt(root, mirrors);
    await slim(root);
    const contents = ['tar', '-C', root, '--numeric-owner', '-c', '.'];
    const change = ['--change', 'CMD ["bash"]'];
    const imported = ['docker', 'import', ...change, '-', own];
    await pipe(contents, imported, { consumer: { env: dockerEnv(daemon) } });
  } finally {
    await rm(root, { recursive: true, force: true });
  }
  await docker(daemon, ['image', 'inspect', own]);
}

interface Mirror {
  readonly label: string;
  readonly uri: string;
}

/** Lists the host's Debian mirrors. The list is empty on other distributions. */
async function hostMirrors(): Promise<Mirror[]> {
  const format = '$(ORIGIN)|$(LABEL)|$(REPO_URI)';
  const listed = await attempt([
    ...['apt-get', 'indextargets', '--format', format],
    'Created-By: Packages',
  ]);
  const rows = listed.stdout.split('\n').map((line) => line.split('|'));
  return rows.flatMap(([origin, label, uri]) =>
    origin === 'Debian' && label !== undefined && uri !== undefined ? [{ label, uri }] : [],
  );
}

/**
 * Copies the host's apt mirror, proxy and date check settings into the image. This affects only
 * locally built images, not the repository.
 */
async function adoptHostApt(root: string, mirrors: readonly Mirror[]): Promise<void> {
  const wanted =
    /^Acquire::(https?|ftp)::(Proxy|Verify|CaInfo)|^Acquire::Check-(Valid-Until|Date) /;
  const settings = (await attempt(['apt-config', 'dump', 'Acquire'])).stdout;
  const kept = settings.split('\n').filter((line) => wanted.test(line));
  if (kept.length > 0) {
    await writeFile(join(root, 'etc/apt/apt.conf.d/90host'), `${kept.join('\n')}\n`);
  }
  const security = mirrors.find((each) => each.label === 'Debian-Security');
  if (security === undefined) return;
  const list = join(root, 'etc/apt/sources.list.d/security.list');
  await writeFile(list, `deb ${security.uri} ${release}-security main\n`);
  // A private mirror may not provide the security suite for this release.
  const update = await attempt(['chroot', root, 'apt-get', 'update']);
  if (update.code !== 0) await rm(list);
}

/** Removes the files that the official slim image omits, so that both bases have a similar size. */
async function slim(root: string): Promise<void> {
  const unwanted = [
    ...['usr/share/doc', 'usr/share/man', 'usr/share/info', 'usr/share/locale'],
    ...['var/cache/apt', 'var/lib/apt/lists', 'var/log'],
  ];
  const paths = unwanted.map((path) => join(root, path));
  await run(['find', ...paths, '-mindepth', '1', '-not', '-type', 'd', '-delete']);
}

function lastLine(text: string): string {
  return text.trim().split('\n').at(-1) ?? '';
}
