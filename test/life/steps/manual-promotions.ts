/** Steps in which a standby is promoted without pgswarm. */
import { errorMessage } from '../../../src/core/base/errors';
import { compareLsn } from '../../../src/core/postgres/lsn';
import { timelineHistoryFileName } from '../../../src/core/postgres/timelines';
import { type ClusterStatus } from '../../../src/core/reporting/status';
import { type Random } from '../../sim/kernel/random';
import { windowOf } from '../checks/offers';
import { Difference, WAIT, type Life } from '../life';
import { CLUSTER } from '../place/place';
import { isWell, KEPT, untilWell } from '../settle';
import { mark, untilEverywhere } from './marks';

const isStreaming = ({ servers }: ClusterStatus, server: string): boolean =>
  servers.some(({ name, streaming }) => name === server && streaming);

export const isRunning = ({ servers }: ClusterStatus, server: string): boolean =>
  servers.some(({ name, state }) => name === server && state === 'running');

/**
 * Promotes a standby, and then runs the shell commands that `submit` returns. `$0` is the data directory,
 * `$pid` is the postmaster, and `archive` builds the `archive_command` for a path.
 */
async function promoteAndSubmit(
  life: Life,
  server: string,
  submit: (file: string, archive: (path: string) => string) => readonly string[],
): Promise<void> {
  const { probes, swarm } = life.place;
  const [settings] = await probes.query(
    server,
    'app',
    "select current_setting('archive_command') as command, current_setting('data_directory') as directory",
  );
  const file = timelineHistoryFileName(life.place.status()!.timeline! + 1);
  // The first part of the command exits as soon as the server is being stopped.
  const archive = (path: string): string =>
    String(settings!['command'])
      .replace(/^.*; exec /, '')
      .replace('%f', file)
      .replace('%p', path);
  // Fencing kills every process whose working directory is the data directory.
  const script = [
    'pid=$(head -n 1 "$0/postmaster.pid") && touch "$0/promote" && kill -USR1 $pid || exit',
    `until [ -f "$0/pg_wal/${file}" ]; do sleep 0.01; done`,
    ...submit(file, archive),
  ].join('\n');
  const directory = String(settings!['directory']);
  await swarm.container(server).run('timeout', '120', 'sh', '-c', script, directory);
}

/**
 * The standby is rewound, but its history file reaches the archives, as it did before 0.5.0. The step
 * submits a copy, because the instance manager declines the file in `pg_wal`.
 */
export async function promoteByHand(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.standbys);
  const windows = (status: ClusterStatus) =>
    status.servers.map(({ archive }) => archive?.recoveryWindow?.timeline);
  const expected = [KEPT, ...(life.model.hasWalGap === true ? ['WalMissing'] : [])];
  const { primary, declaredPrimary } = life.place.status()!;
  await life.until('the standby to stream', (status) => isStreaming(status, server));
  const isLate = random.fork('late').chance(0.5);
  life.say(
    `promoting ${server}, and archiving its history ${isLate ? 'after its stop' : 'at once'}`,
  );
  // The standby can be streaming again before the request is answered.
  await Promise.all([
    promoteAndSubmit(life, server, (file, archive) => [
      `cp "$0/pg_wal/${file}" /dev/shm/${file} || exit`,
      ...(isLate ? ['while [ -d /proc/$pid ]; do sleep 0.01; done'] : []),
      // During the stop, the instance manager declines requests with status 130.
      // A request that overlaps with PostgreSQL's own for that name is declined with it.
      `until answer=$(${archive(`/dev/shm/${file}`)} 2>&1); do`,
      '  case "$? $answer" in "130 "* | *"not promoted by pgswarm"*) sleep 0.01 ;;',
      '  *) echo "$answer" >&2; exit 1 ;; esac',
      'done',
    ]),
    life.until('the standby to leave', (status) => !isStreaming(status, server)),
  ]);
  await life.place.sessions.close();
  await life.until(
    "the archives to offer the primary's timeline",
    (status) =>
      isWell(status, life.wanted.servers) &&
      // The operator switches back only to the declared primary.
      (status.primary === primary || primary !== declaredPrimary) &&
      status.conditions.every((each) => each.status === 'True' || expected.includes(each.reason)) &&
      windows(status).every((each) => each === status.timeline),
  );
}

export async function switchTo(
  life: Life,
  target: string,
  ...flags: readonly string[]
): Promise<void> {
  const timeline = life.place.status()!.timeline!;
  await life.place.sessions.close();
  await life.type('promote', CLUSTER, target, '--yes', ...flags);
  await life.until(
    `${target} to be promoted`,
    (status) => status.primary === target && status.timeline! > timeline,
  );
}

/** Kills the container once `work` has ended, and returns a function that starts it again. */
async function promoteAndTakeDown(
  life: Life,
  server: string,
  work?: Promise<unknown>,
): Promise<() => void> {
  await life.until('the standby to stream', (status) => isStreaming(status, server));
  life.say(`promoting ${server}, and killing its container`);
  // PostgreSQL's archiver does not always get this far before the server is stopped.
  await promoteAndSubmit(life, server, (file, archive) => [
    `until ${archive(`$0/pg_wal/${file}`)}; do [ $? = 130 ] || break; sleep 0.01; done`,
  ]);
  await work;
  const restart = await life.place.swarm.takeDown(server);
  await life.place.sessions.close();
  return restart;
}

/**
 * The standby goes down before the others learn of its timeline, so their next promotion takes the same
 * ID. The standby then returns and becomes the primary.
 */
export async function promoteUnseen(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.standbys);
  const other = random.pick(life.standbys.filter((name) => name !== server));
  const restart = await promoteAndTakeDown(life, server);
  await mark(life);
  await switchTo(life, other);
  await mark(life);
  restart();
  await life.until('the standby to return', (status) => isStreaming(status, server));
  await untilWell(life);
  await switchTo(life, server);
}

export const FORCED = ['--accept-data-loss', '--primary-is-dead'];

/** A restore reads a timeline's last segment from its successor, so only earlier ones can be mixed. */
const FILL_SEGMENTS = `do $$ begin
  while pg_is_in_recovery() loop perform pg_sleep(0.001); end loop;
  for n in 1..2 loop
    perform pg_logical_emit_message(false, 'life', repeat('x', pg_backend_pid() % 1000)), pg_switch_wal();
  end loop;
end $$`;

/**
 * Like `promoteUnseen`, but the standby returns while the others are down, and its promotion is forced. No
 * row changes in between, so every outcome must keep all rows. After a crash, both timelines usually
 * begin at the same LSN and have identical history files.
 */
export async function forceUnseen(life: Life, random: Random): Promise<void> {
  const { place, primary } = life;
  const server = random.pick(life.standbys);
  const other = random.pick(life.standbys.filter((name) => name !== server));
  await untilEverywhere(life, await mark(life));
  // The session must be open before the promotion.
  await place.sessions.query(server, 'postgres', 'select');
  const filling = place.sessions
    .query(server, 'postgres', FILL_SEGMENTS)
    .catch((error: unknown) => life.say(`${server} was stopped first: ${errorMessage(error)}`));
  const restart = await promoteAndTakeDown(life, server, filling);
  if (random.chance(0.5)) {
    const restartPrimary = await place.swarm.takeDown(primary);
    await life.until('the primary to fail', (status) => !isRunning(status, primary));
    await switchTo(life, other, ...FORCED);
    restartPrimary();
  } else await switchTo(life, other);
  await life.until('the former primary to follow', (status) => isStreaming(status, primary));
  await life.sql('postgres', "select pg_logical_emit_message(false, 'life', ''), pg_switch_wal()");
  await forceAlone(life, server, restart);
}

/**
 * Takes all other servers down, and forces the promotion of a server that has run without pgswarm. The others
 * return afterwards. The recovery window may then have a gap, but must reach the present again unaided.
 */
async function forceAlone(life: Life, server: string, bringBack: () => unknown): Promise<void> {
  const { place, primary } = life;
  await place.sessions.close();
  const restarts = [];
  for (const name of life.wanted.servers.filter((each) => each !== server)) {
    restarts.push(await place.swarm.takeDown(name));
  }
  await life.until('the primary to fail', (status) => !isRunning(status, primary));
  const sinceMs = performance.now();
  await bringBack();
  await life.until('the standby to report its manual run', () =>
    place
      .reportsSince(sinceMs)
      .some((each) => each.server === server && 'manualTimeline' in each.postgres),
  );
  const hasBackup = windowOf(life, server)?.points != null;
  await switchTo(life, server, ...FORCED);
  life.model = { ...life.model, isDamaged: true, hasWalGap: true };
  for (const each of restarts) each();
  await life.until('every server to run', (status) => isWell(status, life.wanted.servers));
  const { lsn } = await mark(life);
  if (!hasBackup) return;
  await life.until('the recovery window to reach the present', ({ timeline }) => {
    const window = windowOf(life, server);
    return (
      window?.timeline === timeline && compareLsn(window.points?.latest.lsn ?? '0/0', lsn) >= 0
    );
  });
}

const START = '"$1/pg_ctl" -D "$0" -l /dev/shm/by-hand.log -w start';
const STOP = '"$1/pg_ctl" -D "$0" stop';
const PUT_BACK = 'touch "$0/standby.signal"';
const RUN_AS_PRIMARY = ['rm "$0/standby.signal"', START, STOP];
/** This run is harmless. */
const RUN_AS_STANDBY = [START, STOP];
/** Nothing is archived, and the control file ends up as that of a standby. */
const RUN_AS_BOTH = [
  'rm "$0/standby.signal"',
  START,
  `"$1/psql" -h "$2" -p "$3" -c 'set synchronous_commit = local' -c 'create table by_hand as select generate_series(1, 5000)'`,
  `${STOP} -m immediate`,
  PUT_BACK,
  ...RUN_AS_STANDBY,
];

/** Fences a standby and runs the shell commands on it. Returns a function that reads its directory's inode. */
async function runWhileFenced(
  life: Life,
  server: string,
  commands: readonly string[],
): Promise<() => Promise<string>> {
  const { place } = life;
  await life.until('the standby to stream', (status) => isStreaming(status, server));
  const [settings] = await place.probes.query(
    server,
    'app',
    "select current_setting('data_directory') as directory, current_setting('unix_socket_directories') as sockets, current_setting('port') as port, setting as programs from pg_config where name = 'BINDIR'",
  );
  await place.sessions.close();
  const sinceMs = performance.now();
  await life.type('fence', CLUSTER, server, '--yes');
  await life.until('the standby to stop', () =>
    place
      .reportsSince(sinceMs)
      .some((each) => each.server === server && each.postgres.state === 'stopped'),
  );
  const script = commands.join(' && ');
  life.say(`running on ${server}: ${script}`);
  const values = ['directory', 'programs', 'sockets', 'port'].map((name) =>
    String(settings![name]),
  );
  await place.swarm.container(server).run('sh', '-c', script, ...values);
  return async () => await place.swarm.container(server).run('stat', '-c', '%i', values[0]!);
}

/**
 * A fenced standby runs without `standby.signal`, and thus writes WAL of its own on the cluster's timeline.
 * The file may be put back, and the container may be replaced before the server is unfenced.
 */
export async function startByHand(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.standbys);
  const [isPutBack, isReplaced] = [random.chance(0.5), random.chance(0.5)];
  const scripts = isPutBack ? [RUN_AS_PRIMARY, RUN_AS_BOTH, RUN_AS_STANDBY] : [RUN_AS_PRIMARY];
  const commands = random.pick(scripts);
  const readInode = await runWhileFenced(life, server, [
    ...commands,
    ...(isPutBack ? [PUT_BACK] : []),
  ]);
  const inode = await readInode();
  if (isReplaced) {
    life.say(`replacing the container of ${server}`);
    (await life.place.swarm.takeDown(server))();
  }
  await mark(life);
  await life.type('unfence', CLUSTER, server);
  await life.until('the standby to return', (status) => isStreaming(status, server));
  if (commands === RUN_AS_STANDBY && (await readInode()) !== inode) {
    throw new Difference(`${server} was recloned after a harmless run`);
  }
}

/**
 * Like `startByHand`, but the others are down when the server is unfenced, and its promotion is forced. Both
 * sides have filled the same segments meanwhile, and the cluster may have taken a backup in them.
 */
export async function forceStarted(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.standbys);
  await untilEverywhere(life, await mark(life));
  const fill = `"$1/psql" -h "$2" -p "$3" -c "${FILL_SEGMENTS.replaceAll('$', String.raw`\$`)}"`;
  await runWhileFenced(life, server, [
    'rm "$0/standby.signal"',
    START,
    fill,
    random.pick([STOP, `${STOP} -m immediate`]),
    ...(random.chance(0.5) ? [PUT_BACK] : []),
  ]);
  await life.sql('postgres', FILL_SEGMENTS);
  if (random.chance(0.5)) {
    await life.until('any automatic backup', ({ backupUnderWay }) => backupUnderWay === null);
    await life.type('backup', CLUSTER, '--server', life.primary, ...WAIT);
  }
  await forceAlone(life, server, async () => await life.type('unfence', CLUSTER, server));
}
