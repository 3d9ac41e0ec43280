/** Steps that damage a data directory, WAL or a backup, or that mislead a clock. */
import {
  closeSync,
  openSync,
  readdirSync,
  rmdirSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { chmod, chown, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type Report } from '../../../src/core/model/protocol/report';
import { DAY_MS } from '../../../src/core/backups/retention/tiers';
import { dataVolumeName, archiveVolumeName } from '../../../src/core/base/names';
import { type ClusterStatus } from '../../../src/core/reporting/status';
import { type Random } from '../../sim/kernel/random';
import { untilClaimed } from '../checks/copies';
import { isInWindow } from '../checks/offers';
import { findBackupFolder } from '../checks/retention';
import { claimsWritable } from '../checks/writable';
import { Difference, WAIT, type Life } from '../life';
import { CLUSTER, LIST_BUCKET_EVERY_MS } from '../place/place';
import { forceHalfRewound, forceInconsistent } from './interrupted-rewind';
import { forceDiverged } from './lost-upstream';
import {
  forceStarted,
  forceUnseen,
  promoteByHand,
  promoteUnseen,
  startByHand,
} from './manual-promotions';
import { mark, untilEverywhere } from './marks';
import { ordinarily, type Verb } from './verb';
import { restorableUntilMs } from '../checks/off-site-claims';

/** PostgreSQL cannot start without this directory, which never contains anything durable. */
const NEEDED_DIRECTORY = 'pg_notify';
const ARCHIVED_WITHIN_MS = 20_000;

const dataVolume = ({ place }: Life, server: string): string =>
  place.swarm.volume(dataVolumeName(CLUSTER, server));

export function overwrite(path: string, position: number): void {
  const descriptor = openSync(path, 'r+');
  writeSync(descriptor, 'damaged!', position);
  closeSync(descriptor);
}

/** A single server stays down until it is repaired or restored. Otherwise, a standby takes over. */
async function makeUnstartable(life: Life, random: Random): Promise<void> {
  const { place, primary } = life;
  let { lsn } = await untilEverywhere(life, await mark(life));
  const isArchived = (): boolean => isInWindow(life, primary, lsn);
  await life.reaches('the last commit to be archived', isArchived, ARCHIVED_WITHIN_MS);
  // This commit is usually only in pg_wal.
  ({ lsn } = await untilEverywhere(life, await mark(life)));
  const isBackend = random.fork('victim').chance(0.5);
  life.say(
    `removing ${NEEDED_DIRECTORY} on ${primary}, and killing ${isBackend ? 'a backend' : 'its container'}`,
  );
  rmdirSync(join(dataVolume(life, primary), 'pgdata', NEEDED_DIRECTORY));
  await (
    await crashPrimary(life, isBackend)
  )();
  await place.sessions.close();
  await life.until('the outage', (status) => !claimsWritable(status) || status.primary !== primary);
  life.model = { ...life.model, unstartable: { server: primary, lsn } };
  if (life.standbys.length === 0) return;
  // With required durability, writes may wait until the server is repaired.
  await life.until('a failover', (status) => hasFailedOver(status, primary));
  life.reached.add('a failover from a primary that cannot start');
  await repair(life);
}

/** The standby fails at the end of its promotion, and neither server can start again. */
async function failPromotion(life: Life): Promise<void> {
  const { place, primary, standbys } = life;
  const [standby] = standbys;
  if (standby === undefined || standbys.length > 1) return;
  if (!(await untilClaimed(life, await mark(life), listCopies(life)))) return;
  // This commit is usually only in pg_wal.
  await untilEverywhere(life, await mark(life));
  await place.sessions.close();
  for (const server of [primary, standby]) {
    rmdirSync(join(dataVolume(life, server), 'pgdata', NEEDED_DIRECTORY));
  }
  const wal = join(dataVolume(life, standby), 'pgdata/pg_wal');
  await chmod(wal, 0o500);
  const restart = await place.swarm.takeDown(primary);
  await life.until('a promotion', (status) => status.primary === standby);
  restart();
  await life.until(
    'a fallback that fails too',
    (status) =>
      status.primary === primary &&
      JSON.stringify(status).includes(`run: pgswarm restore ${CLUSTER} --latest`) &&
      place
        .reportsSince(0)
        .some(({ server, problem }) => server === primary && problem?.reason === 'StartFailed'),
  );
  await chmod(wal, 0o700);
  await restoreLatest(life);
  await life.type('reclone', CLUSTER, standby, '--replace-data', '--yes');
}

function removeFiles(volume: string, pattern: RegExp): void {
  for (const name of readdirSync(volume, { recursive: true, encoding: 'utf8' })) {
    if (pattern.test(name)) rmSync(join(volume, name));
  }
}

export const emptyWal = (life: Life, server: string): void =>
  removeFiles(dataVolume(life, server), /pg_wal\/\w{24}$/);

const hasFailedOver = ({ servers }: ClusterStatus, from: string): boolean =>
  servers.some(({ name, role }) => role === 'primary' && name !== from);

async function restoreLatest(life: Life, ...options: readonly string[]): Promise<void> {
  for (const option of ['--latest', ...options, '--accept']) {
    await life.type('restore', CLUSTER, option, '--yes', ...WAIT);
  }
}

const listCopies = ({ wanted }: Life): readonly (string | null)[] => [
  ...wanted.servers,
  ...(wanted.keys === undefined ? [] : [null]),
];

/** Returns a function that lets the recovery begin. */
async function crashPrimary(life: Life, isBackend: boolean): Promise<() => Promise<unknown>> {
  if (isBackend) return await crashBackend(life);
  const restart = await life.place.swarm.takeDown(life.primary);
  return () => Promise.resolve().then(restart);
}

/** The postmaster notices the crash only when the returned function is called. */
async function crashBackend({ place, primary }: Life): Promise<() => Promise<unknown>> {
  const run = (text: string): Promise<unknown> =>
    place.swarm.container(primary).run('sh', '-c', text);
  const [writer] = await place.probes.query(
    primary,
    'app',
    "select pid, split_part(pg_read_file('postmaster.pid'), chr(10), 1) as parent from pg_stat_activity where backend_type = 'background writer'",
  );
  await run(`kill -STOP ${String(writer!['parent'])}; kill -KILL ${String(writer!['pid'])}`);
  return () => run(`kill -CONT ${String(writer!['parent'])}`);
}

/** Crash recovery finds its checkpoint, but would end silently before the last commit. */
async function loseTail(life: Life, random: Random): Promise<void> {
  const { place, primary, standbys } = life;
  for (const text of ['checkpoint', 'select pg_switch_wal()']) await life.sql('app', text);
  const last = await mark(life);
  if (!(await untilClaimed(life, last, listCopies(life)))) return;
  const [at] = await life.sql(
    'app',
    `select * from pg_walfile_name_offset('${last.lsn}'::pg_lsn - 16)`,
  );
  const path = join(dataVolume(life, primary), 'pgdata/pg_wal', String(at!['file_name']));
  await place.sessions.close();
  const isBackend = random.fork('victim').chance(0.5);
  const restart = await crashPrimary(life, isBackend);
  const { size } = statSync(path);
  const fault = random.pick(['removing', 'truncating', 'zeroing']);
  life.say(`${fault} ${path}`);
  if (fault === 'removing') rmSync(path);
  else truncateSync(path, fault === 'zeroing' ? 0 : Number(at!['file_offset']));
  if (fault === 'zeroing') truncateSync(path, size);
  if (!isBackend && listCopies(life).length > 1) {
    removeFiles(place.swarm.volume(archiveVolumeName(CLUSTER, primary)), /open\/\w{24}$/);
  }
  const report = (): Report | undefined =>
    place.reportsSince(0).find(({ server }) => server === primary);
  const lastCrash = (): string | undefined => report()?.interruptions?.at(-1)?.id;
  const before = lastCrash();
  await restart();
  life.reached.add('a lost end of pg_wal');
  const isRunning = (): boolean => report()?.postgres.state === 'primary';
  await life.until(
    'a start, a refusal or a failover',
    (status) =>
      hasFailedOver(status, primary) ||
      (lastCrash() !== before &&
        (isRunning() || (standbys.length === 0 && report()?.problem != null))),
  );
  if (standbys.length === 0 && !isRunning()) await restoreLatest(life);
}

/** Every server loses its data. The last commit may survive only on a standby or in the bucket. */
async function loseData(life: Life, random: Random): Promise<void> {
  const { place, primary, standbys, wanted } = life;
  if (!(await untilClaimed(life, await mark(life), listCopies(life)))) return;
  await place.sessions.close();
  const restarts = await Promise.all(wanted.servers.map((server) => place.swarm.takeDown(server)));
  const contents = (volume: string): string[] =>
    readdirSync(volume).map((name) => join(volume, name));
  const data = dataVolume(life, primary);
  const archive = place.swarm.volume(archiveVolumeName(CLUSTER, primary));
  const losesArchive = listCopies(life).length > 1 && random.chance(0.4);
  const lost = [
    ...(random.chance(0.3) ? [join(data, 'pgdata')] : contents(data)),
    ...(losesArchive ? contents(archive) : []),
    ...standbys.flatMap((server) => contents(dataVolume(life, server))),
  ];
  if (standbys.length > 0) removeFiles(archive, /open\/\w{24}$/);
  life.say(`removing ${lost.join(' ')}`);
  for (const path of lost) rmSync(path, { recursive: true });
  if (losesArchive) life.model = { ...life.model, isDamaged: true };
  for (const restart of restarts) restart();
  life.reached.add('a lost data volume');
  await life.until('the outage', (status) => !claimsWritable(status));
  await restoreLatest(life, ...random.pick([[], ['--latest'], ['--undo', '--latest']]));
  for (const server of standbys) await life.type('reclone', CLUSTER, server, '--yes');
}

/** Empties `pg_wal` on every server. The last commit survives only in an archive or in the bucket. */
async function loseWal(life: Life): Promise<void> {
  const { place, primary, standbys, wanted } = life;
  const copies = listCopies(life);
  if (!(await untilClaimed(life, await mark(life), copies))) return;
  await place.sessions.close();
  life.say('killing all servers, and emptying their pg_wal');
  const restarts = await Promise.all(wanted.servers.map((server) => place.swarm.takeDown(server)));
  for (const server of wanted.servers) emptyWal(life, server);
  if (copies.length > 1) {
    removeFiles(place.swarm.volume(archiveVolumeName(CLUSTER, primary)), /open\/\w{24}$/);
  }
  for (const restart of restarts) restart();
  life.reached.add('an emptied pg_wal');
  if (standbys.length > 0) {
    await life.until('a failover', (status) => hasFailedOver(status, primary));
    return;
  }
  await life.until('the outage', (status) => !claimsWritable(status));
  await restoreLatest(life);
}

/**
 * Leaves the primary as an interrupted rewind would, with a partly copied segment that awaits archiving. A
 * cluster has such a primary if it was recreated on that volume.
 */
async function leaveHalfRewound(life: Life, random: Random): Promise<void> {
  const { place, primary, standbys } = life;
  if (!(await untilClaimed(life, await mark(life), listCopies(life)))) return;
  const [next] = await life.sql(
    'app',
    'select pg_walfile_name(pg_current_wal_lsn() + 64e6) as name',
  );
  await place.sessions.close();
  const name = String(next!['name']);
  const files = [
    'rewinding',
    `pgdata/pg_wal/${name}`,
    `pgdata/pg_wal/archive_status/${name}.ready`,
  ];
  const isEverywhere = standbys.length === 0 || random.fork('servers').chance(0.5);
  const servers = isEverywhere ? life.wanted.servers : [primary];
  const restarts = await Promise.all(servers.map((server) => place.swarm.takeDown(server)));
  life.say(`leaving an interrupted rewind on ${servers.join(', ')}`);
  for (const server of servers) {
    for (const file of files) writeFileSync(join(dataVolume(life, server), file), 'partial');
  }
  // The last commit then survives only in the other copies.
  if (listCopies(life).length > 1) {
    removeFiles(place.swarm.volume(archiveVolumeName(CLUSTER, primary)), /open\/\w{24}$/);
  }
  for (const restart of restarts) restart();
  if (!isEverywhere) {
    await life.until('a failover', (status) => hasFailedOver(status, primary));
    return;
  }
  await life.until('the outage', (status) => !claimsWritable(status));
  if (random.chance(0.5)) {
    await life.type('restore', CLUSTER, '--latest', '--yes', ...WAIT);
    const { text } = await life.attempt('restore', CLUSTER, '--undo', ...WAIT);
    if (!/no server can start: .*interrupted rewind/s.test(text)) {
      throw new Difference(`the undo did not report that the original data is unusable:\n${text}`);
    }
  }
  await restoreLatest(life);
}

/** Recreates the directory in the data directory, and in the one that a restore has set aside. */
export async function repair(life: Life): Promise<void> {
  const { unstartable, ...model } = life.model;
  if (unstartable === undefined) return;
  // The container may have just been killed, so the volume is changed directly.
  const volume = dataVolume(life, unstartable.server);
  for (const name of ['pgdata', 'pgdata.before-restore']) {
    const owner = statSync(join(volume, name), { throwIfNoEntry: false });
    if (owner === undefined) continue;
    await mkdir(join(volume, name, NEEDED_DIRECTORY), { recursive: true, mode: 0o700 });
    await chown(join(volume, name, NEEDED_DIRECTORY), owner.uid, owner.gid);
  }
  life.model = model;
}

/** Kills the primary within a record that spans segments. The transaction changes no row. */
async function killWhileWriting(life: Life): Promise<void> {
  const { place, primary } = life;
  const [start] = await life.sql('app', 'select pg_current_wal_insert_lsn()::text as lsn');
  const write = life
    .sql(
      'app',
      "select count(pg_logical_emit_message(true, 'life', repeat('x', 12000000))) from generate_series(1, 20)",
    )
    .then(
      () => false,
      () => true,
    );
  const hasBegun = `select from pg_current_wal_lsn() lsn where lsn - '${String(start!['lsn'])}' > 20e6`;
  while ((await place.probes.query(primary, 'app', hasBegun)).length === 0) await pause(5);
  life.say(`killing the container of ${primary}`);
  (await place.swarm.takeDown(primary))();
  if (await write) life.reached.add('a kill during a large write');
  await place.sessions.close();
}

/**
 * Leaves the state of a crash after PostgreSQL has written the end of a segment, but before it has
 * created the `.ready` file. A random kill rarely occurs at that moment.
 */
async function killBeforeMarking(life: Life): Promise<void> {
  const { place, primary } = life;
  const statuses = join(dataVolume(life, primary), 'pgdata/pg_wal/archive_status');
  await untilEverywhere(life, await mark(life));
  await chmod(statuses, 0o500);
  const [switched] = await life.sql('app', 'select pg_walfile_name(pg_switch_wal()) as name');
  life.say(`killing the container of ${primary}`);
  const restart = await place.swarm.takeDown(primary);
  if (!readdirSync(statuses).some((name) => name.startsWith(String(switched!['name'])))) {
    life.reached.add('a complete segment without a status file');
  }
  await chmod(statuses, 0o700);
  restart();
  await place.sessions.close();
}

/** Overwrites part of a commit in the primary's `pg_wal`, where no crash recovery will need it. */
async function damageWal(life: Life): Promise<void> {
  const { primary } = life;
  const { lsn } = await mark(life);
  const [at] = await life.sql('app', `select * from pg_walfile_name_offset('${lsn}'::pg_lsn - 16)`);
  // PostgreSQL writes the current page again from its buffers, which would repair the damage.
  await life.sql('app', "select pg_logical_emit_message(true, 'life', repeat('x', 20000))");
  await life.sql('app', 'checkpoint');
  await untilEverywhere(life, { lsn });
  const file = join('pgdata/pg_wal', String(at!['file_name']));
  life.say(`damaging ${file} on ${primary} before ${lsn}`);
  overwrite(join(dataVolume(life, primary), file), Number(at!['file_offset']));
  life.model = { ...life.model, isDamaged: true };
  life.reached.add('damaged WAL');
}

/** The status cannot know of the damage at once, so the step waits until it is reported or repaired. */
async function damageBackup(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.wanted.servers);
  const backups = life.place.status()!.backups.filter((each) => each.on.includes(server));
  const intact = backups.filter(({ problem }) => problem === null);
  if (intact.length === 0) return;
  const { id } = random.pick(intact);
  const folder = findBackupFolder(life, server, id);
  if (folder === null) return;
  const [file] = readdirSync(join(folder, 'data'), { recursive: true, encoding: 'utf8' })
    .map((name) => join(folder, 'data', name))
    .filter((path) => statSync(path).isFile())
    .toSorted((a, b) => statSync(b).size - statSync(a).size);
  const { ino, size } = statSync(file!);
  life.say(`damaging ${file!}`);
  overwrite(file!, Math.floor(size / 2));
  const { damagedBackups = [] } = life.model;
  life.model = { ...life.model, isDamaged: true, damagedBackups: [...damagedBackups, id] };
  await life.until(
    `the damage of ${id} to be reported or repaired`,
    (status) =>
      statSync(file!, { throwIfNoEntry: false })?.ino !== ino ||
      status.backups.some((each) => each.id === id && each.problem !== null),
  );
  life.reached.add('a damaged backup');
}

/** The wrong time lasts long enough for the retention of the servers and of the store to run. */
async function jumpClock(life: Life, random: Random, server: string | null): Promise<void> {
  const { place } = life;
  const shift = (days: number): void => {
    life.say(`setting the clock of ${server ?? 'the operator'} to differ by ${days} days`);
    if (server === null) place.shiftOperatorClock(days * DAY_MS);
    else place.shiftServerClock(server, days * DAY_MS);
  };
  const size = random.pick([0.05, 40, 400]);
  for (const days of random.shuffled([-size, size])) {
    shift(days);
    await pause(LIST_BUCKET_EVERY_MS * 1.2);
    if (restorableUntilMs(life) > Date.now()) {
      throw new Difference('the off-site copy is reported as restorable up to a future time');
    }
    life.reached.add(days < 0 ? 'a slow clock' : 'a fast clock');
  }
  shift(0);
  if (server !== null) life.reached.add('a wrong clock on a server');
}

const unlessDamaged: Verb['weight'] = (model) =>
  model.isDamaged === true ? 0 : ordinarily(2)(model);

export const DAMAGING: Readonly<Record<string, Verb>> = {
  'failed-promotion': { weight: unlessDamaged, act: failPromotion },
  unstartable: { weight: ordinarily(4), act: makeUnstartable },
  repair: {
    weight: ({ unstartable, restored }) => (unstartable !== undefined && restored === null ? 2 : 0),
    act: repair,
  },
  'lose-wal': { weight: unlessDamaged, act: loseWal },
  'lose-tail': { weight: unlessDamaged, act: loseTail },
  'lose-data': { weight: unlessDamaged, act: loseData },
  'half-rewound': { weight: unlessDamaged, act: leaveHalfRewound },
  'promote-by-hand': { weight: ordinarily(2), act: promoteByHand },
  'promote-unseen': { weight: ordinarily(2), act: promoteUnseen },
  'force-unseen': { weight: ordinarily(1), act: forceUnseen },
  'force-started': { weight: ordinarily(1), act: forceStarted },
  'force-diverged': { weight: ordinarily(1), act: forceDiverged },
  'force-half-rewound': { weight: ordinarily(1), act: forceHalfRewound },
  'force-inconsistent': { weight: ordinarily(1), act: forceInconsistent },
  'start-by-hand': { weight: ordinarily(1), act: startByHand },
  'kill-writing': { weight: ordinarily(2), act: killWhileWriting },
  'kill-unmarked': { weight: ordinarily(1), act: killBeforeMarking },
  'damage-wal': { weight: ordinarily(3), act: damageWal },
  'damage-backup': { weight: ordinarily(1), act: damageBackup },
  clock: { weight: ordinarily(2), act: (life, random) => jumpClock(life, random, null) },
  'server-clock': {
    weight: ordinarily(2),
    act: (life, random) => jumpClock(life, random, random.pick(life.wanted.servers)),
  },
};
