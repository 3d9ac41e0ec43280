/**
 * Finds the Docker daemon that hosts the lab nodes, or starts a private daemon.
 *
 * A private daemon stores all its data in one directory and creates no default bridge or firewall
 * rules. After it stops, only its image cache remains.
 */
import { spawn } from 'node:child_process';
import { closeSync, existsSync, openSync } from 'node:fs';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { dockerEnv, tryDocker, type Docker } from './docker';
import { isAlive, withLock } from './lock';
import { note, step } from './progress';
import { attempt, hasProgram, LabError, run, waitFor } from './shell';

const answerMaxMs = 10_000;
const startMaxMs = 60_000;
const stopMaxMs = 60_000;

/** Labels the daemons inside nodes, so that a shell configured by `lab env` cannot nest labs. */
export const nodeDaemonLabel = 'pgswarm.lab.node';

/** The directory for the private daemon's data and the lock files. */
export const stateDir =
  process.env['PGSWARM_LAB_HOME'] ??
  (isRoot()
    ? '/var/lib/pgswarm-lab'
    : join(process.env['HOME'] ?? '/tmp', '.local/state/pgswarm-lab'));

const socket = join(stateDir, 'docker.sock');
const pidFile = join(stateDir, 'docker.pid');
const runDir = join(stateDir, 'run');
const containerdDir = join(runDir, 'containerd');
const containerdPidFile = join(containerdDir, 'containerd.pid');
const logFile = join(stateDir, 'dockerd.log');
const privateDocker: Docker = { host: `unix://${socket}` };

/** Finds a running daemon, preferring the private daemon to the one in Docker's settings. */
export async function findDaemon(): Promise<Docker | null> {
  if (existsSync(socket) && (await answers(privateDocker)) === null) return privateDocker;
  for (const daemon of [{ host: null }, { host: 'unix:///var/run/docker.sock' }]) {
    if ((await answers(daemon)) === null && !(await isInsideLab(daemon))) return daemon;
  }
  return null;
}

/** Returns a running daemon. If necessary, installs Docker and starts a private daemon. */
export async function ensureDaemon(): Promise<Docker> {
  const daemon = await findDaemon();
  if (daemon === null) return withLock(join(stateDir, 'daemon.lock'), installOrStart);
  const { stdout } = await tryDocker(daemon, ['info', '--format', '{{.OperatingSystem}}']);
  if (stdout.includes('Docker Desktop')) {
    throw new LabError(
      'The lab does not work with Docker Desktop, because the host cannot reach the addresses of ' +
        'its containers. Use Docker Engine on Linux, for example in a virtual machine.',
    );
  }
  return daemon;
}

/** Stops the private daemon. Returns false if it was not running. */
export async function stopPrivateDaemon(): Promise<boolean> {
  return withLock(join(stateDir, 'daemon.lock'), async () => {
    const pid = await privatePid();
    if (pid === null) return false;
    await step('stopping the private Docker daemon', async () => {
      process.kill(pid, 'SIGTERM');
      await waitFor(`process ${pid} (dockerd) to exit`, stopMaxMs, () =>
        Promise.resolve(isAlive(pid) ? undefined : true),
      );
    });
    // The daemon leaves its handle on the network namespace mounted.
    await attempt(['umount', join(runDir, 'netns/default')]);
    await rm(runDir, { recursive: true, force: true });
    await rm(socket, { force: true });
    return true;
  });
}

async function installOrStart(): Promise<Docker> {
  const found = await findDaemon();
  if (found !== null) return found;
  if (!isRoot()) throw new LabError(await noDaemonMessage());
  if (!(await hasProgram('dockerd')) || !(await hasProgram('docker'))) {
    await installPackages(['docker.io', 'docker-cli', 'iptables', 'iproute2']);
    // On hosts with a service manager, installing the package starts a daemon automatically.
    const installed = await findDaemon();
    if (installed !== null) return installed;
  }
  await step('starting a private Docker daemon', startPrivateDaemon);
  return privateDocker;
}

/** Installs Debian packages, skipping any that the host's release does not provide. */
export async function installPackages(packages: readonly string[]): Promise<void> {
  if (!isRoot() || !(await hasProgram('apt-get'))) {
    throw new LabError(
      `The lab needs ${packages.join(', ')}, and can install them only as root on Debian or Ubuntu. ` +
        'Install them yourself, or start a Docker daemon, and try again.',
    );
  }
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  await step(`installing ${packages.join(', ')}`, async () => {
    const refreshed = await attempt(['apt-get', 'update'], { env });
    if (refreshed.code !== 0) note('could not refresh the package lists; using the cached lists');
    const known: string[] = [];
    for (const name of packages) {
      // The exit status is also 0 for a name that other packages merely mention.
      if ((await attempt(['apt-cache', 'show', name])).stdout !== '') known.push(name);
    }
    await run(['apt-get', 'install', '-y', '--no-install-recommends', ...known], { env });
  });
}

/**
 * The CPU weight of all labs together, as a multiple of one login session's weight. The default of
 * one would starve the nodes, and a much higher weight would starve other users.
 */
const SHARE = 8;
const cgroup = 'pgswarm-lab';

const cgroups = '/sys/fs/cgroup';
const isUnified = existsSync(join(cgroups, 'cgroup.controllers'));
/** The root cgroup, which contains all processes that have not been assigned elsewhere. */
export const rootGroup = isUnified ? cgroups : join(cgroups, 'cpu');

/** Sets the CPU weight of the nodes' cgroup. The setting persists after the daemon exits. */
export async function setLabCpuWeight(share: number): Promise<void> {
  if (isUnified) await writeFile(join(cgroups, 'cgroup.subtree_control'), '+cpu');
  const group = join(rootGroup, cgroup);
  await mkdir(group, { recursive: true });
  const [file, one] = isUnified ? ['cpu.weight', 100] : ['cpu.shares', 1024];
  await writeFile(join(group, file), String(share * one));
}

/** Moves this process and its future children into the nodes' cgroup. */
export async function joinLabCgroup(): Promise<void> {
  const group = join(rootGroup, cgroup, 'beside');
  await mkdir(group, { recursive: true });
  await writeFile(join(group, 'cgroup.procs'), String(process.pid));
}

async function startPrivateDaemon(): Promise<void> {
  await mkdir(stateDir, { recursive: true, mode: 0o711 });
  await setLabCpuWeight(SHARE).catch((error: unknown) =>
    note(`could not set the lab's CPU weight: ${String(error)}`),
  );
  // A killed daemon leaves its PID files behind. If another process has since received one of the
  // PIDs, dockerd mistakes it for a running daemon and fails to start.
  if ((await privatePid()) === null) await rm(pidFile, { force: true });
  if ((await runningPid(containerdPidFile, 'containerd', containerdDir)) === null) {
    await rm(containerdPidFile, { force: true });
  }
  const log = openSync(logFile, 'a');
  const child = spawn(
    'dockerd',
    [
      ...['--data-root', join(stateDir, 'docker'), '--exec-root', runDir],
      ...['-p', pidFile, '-H', `unix://${socket}`, '--cgroup-parent', `/${cgroup}`],
      ...['--bridge', 'none', '--iptables=false', '--ip6tables=false', '--ip-forward=false'],
    ],
    {
      detached: true,
      stdio: ['ignore', log, log],
      env: { ...dockerEnv(privateDocker), PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin` },
    },
  );
  closeSync(log);
  child.unref();
  let ended = false;
  child.on('exit', () => (ended = true));
  child.on('error', () => (ended = true));
  await waitFor('the private Docker daemon to respond', startMaxMs, async () => {
    if (ended) {
      throw new LabError(
        `dockerd exited during startup. Last lines of ${logFile}:\n${await logTail()}`,
      );
    }
    return (await answers(privateDocker)) === null ? true : undefined;
  }).catch(async (error: unknown) => {
    if (!(error instanceof LabError) || ended) throw error;
    throw new LabError(`${error.message} Last lines of ${logFile}:\n${await logTail()}`);
  });
}

function privatePid(): Promise<number | null> {
  return runningPid(pidFile, 'dockerd', pidFile);
}

/** Returns the PID in `file` if that process is still `program` and has `path` as an argument. */
async function runningPid(file: string, program: string, path: string): Promise<number | null> {
  const pid = Number(await readFile(file, 'utf8').catch(() => ''));
  if (!(pid > 0)) return null;
  const command = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  return command.includes(program) && command.includes(path) ? pid : null;
}

/** Returns null if the daemon responds, or the error message. */
async function answers(daemon: Docker): Promise<string | null> {
  const args = ['info', '--format', '{{.ServerVersion}}'];
  const result = await tryDocker(daemon, args, { timeoutMs: answerMaxMs });
  return result.code === 0 && result.stdout.trim() !== ''
    ? null
    : (result.stderr.trim().split('\n').at(-1) ?? 'no response');
}

async function isInsideLab(daemon: Docker): Promise<boolean> {
  const result = await tryDocker(daemon, ['info', '--format', '{{json .Labels}}']);
  return result.stdout.includes(nodeDaemonLabel);
}

async function noDaemonMessage(): Promise<string> {
  const why = await answers({ host: null });
  return (
    `Could not find a Docker daemon for the lab: ${why ?? 'the configured daemon is a lab node'}. ` +
    'Start Docker, set DOCKER_HOST, or run as root so that the lab can start a private daemon.'
  );
}

async function logTail(): Promise<string> {
  const lines = (await readFile(logFile, 'utf8').catch(() => '(no log)')).trim().split('\n');
  return lines.slice(-12).join('\n');
}

/** Whether this process may install packages and start daemons. */
export function isRoot(): boolean {
  return process.getuid?.() === 0;
}
