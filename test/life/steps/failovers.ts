/** The primary's node fails right after a commit. If the status reports "no data lost", that must be true. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { truncateFileHash } from '../../../src/core/archive/stored-files';
import { archiveVolumeName, dataVolumeName } from '../../../src/core/names';
import { type Random } from '../../sim/kernel/random';
import { eventually } from '../../support/eventually';
import { claimsWritable } from '../checks/writable';
import { Difference, type Life } from '../life';
import { hasMark } from '../model/marks';
import { CLUSTER } from '../place/place';
import { readContents } from '../place/read';
import { emptyWal, overwrite } from './damage';
import { mark, untilEverywhere } from './marks';
import { ordinarily, type Verb } from './verb';

/** Waits for the failover, and returns a function that starts the former primary again. */
async function losePrimary(life: Life): Promise<() => unknown> {
  const { place, primary } = life;
  life.say(`taking down the node of ${primary}`);
  const restart = await place.swarm.takeDown(primary);
  await life.until('a promotion', ({ lastChange }) => lastChange?.from === primary);
  await place.sessions.close();
  await life.until(
    'a failover',
    (status) =>
      status.primary !== primary && status.lastChange?.from === primary && claimsWritable(status),
  );
  return restart;
}

async function untilRejoined(life: Life, server: string): Promise<void> {
  await life.until(`${server} to rejoin`, ({ servers }) =>
    servers.every(({ role, streaming }) => role === 'primary' || streaming),
  );
}

async function failover(life: Life, { isLagging = false, losesWal = false }): Promise<void> {
  const { place, primary } = life;
  if (isLagging) await suspendWalSenders(life);
  const last = await mark(life);
  const restart = await losePrimary(life);
  const isLost = !hasMark(await readContents(place.sessions, life.primary), last.key);
  if (isLost) life.model = { ...life.model, contents: last.before };
  await mark(life);
  if (isLost) await checkLossReported(life);
  if (losesWal) emptyWal(life, primary);
  restart();
  await untilRejoined(life, primary);
  if (isLost) await checkLossReported(life);
}

async function untilArchived(life: Life, server: string, stored: string): Promise<void> {
  const archive = life.place.swarm.volume(archiveVolumeName(CLUSTER, server));
  await life.until(`${server} to archive ${stored}`, () =>
    readdirSync(archive, { recursive: true, encoding: 'utf8' }).some((path) =>
      new RegExp(`/wal/\\w+/${stored}`).test(`/${path}`),
    ),
  );
}

/**
 * The standby replays a switch record, but does not receive the rest of that segment. Its timeline
 * therefore begins at a segment boundary, and its archive needs the unfinished segment. A second
 * standby is behind, and streams that segment from the new primary.
 */
async function failOverDuringSwitch(life: Life): Promise<void> {
  const { place, primary } = life;
  const { standbys } = life;
  const [standby = ''] = standbys;
  await life.sql('app', 'select pg_switch_wal()');
  await untilEverywhere(life, await mark(life));
  const [receiver] = await place.probes.query(
    standby,
    'app',
    'select pid from pg_stat_wal_receiver',
  );
  const signal = (name: string): Promise<string> =>
    place.swarm.container(standby).run('sh', '-c', `kill -${name} ${String(receiver!['pid'])}`);
  const untilTrue = (server: string, text: string): Promise<void> =>
    eventually(async () => {
      const rows = await place.probes.query(server, 'app', text);
      if (rows.length === 0) throw new Error(`no rows on ${server}: ${text}`);
    });
  if (standbys.length > 1) await suspendWalSenders(life, standby);
  // The socket's buffers take the switch record, but not a whole segment.
  await signal('STOP');
  const [end] = await life.sql(
    'app',
    'select lsn::text, pg_walfile_name(lsn) as file from pg_switch_wal() lsn',
  );
  const [lsn, file] = [String(end!['lsn']), String(end!['file'])];
  await untilTrue(primary, `select from pg_stat_replication where sent_lsn >= '${lsn}'`);
  const wal = (server: string): string =>
    join(place.swarm.volume(dataVolumeName(CLUSTER, server)), 'pgdata', 'pg_wal', file);
  const original = readFileSync(wal(primary));
  await suspendWalSenders(life);
  await signal('CONT');
  await untilTrue(standby, `select where pg_last_wal_replay_lsn() >= '${lsn}'`);
  const hash = truncateFileHash(createHash('sha256').update(original).digest('hex'));
  const unsent = await place.probes.query(
    primary,
    'app',
    `select from pg_stat_replication where sent_lsn - '${lsn}' between 0 and ${original.length / 2}`,
  );
  // The kernel can enlarge the buffers so that they take the padding too.
  if (unsent.length > 0) {
    life.reached.add('a promotion without the padding of a segment');
    // A recycled file has old WAL where the padding is missing.
    overwrite(wal(standby), original.length - 1024);
  }
  const restart = await losePrimary(life);
  for (const server of standbys) await untilArchived(life, server, `${file}-${hash}`);
  restart();
  await untilRejoined(life, primary);
}

/** What the readers on the standbys run, and the statements on the primary that conflict with it. */
const CONFLICTS = [
  { read: 'begin; select from report', writes: [] },
  {
    read: 'begin isolation level repeatable read; select 1',
    writes: ['delete from report', 'vacuum report'],
  },
] as const;

/** Leaves a transaction open on every standby, for which WAL replay then waits indefinitely. */
async function blockReplay(life: Life, random: Random): Promise<void> {
  const { read, writes } = random.pick(CONFLICTS);
  const patient = { max_standby_streaming_delay: -1, hot_standby_feedback: 'off' };
  await life.apply({ parameters: { ...life.wanted.parameters, ...patient } });
  await life.sql('app', 'create table report as select 1 as n');
  await untilEverywhere(life, await mark(life));
  life.say(`on the standbys: ${read}`);
  for (const standby of life.standbys) await life.place.sessions.query(standby, 'app', read);
  for (const statement of [...writes, 'drop table report']) await life.sql('app', statement);
}

async function suspendWalSenders(life: Life, except = ''): Promise<void> {
  const rows = await life.sql(
    'postgres',
    `select pid from pg_stat_replication where application_name <> '${except}'`,
  );
  const pids = rows.map(({ pid }) => String(pid)).join(' ');
  await life.place.swarm.container(life.primary).run('sh', '-c', `kill -STOP ${pids}`);
}

async function checkLossReported(life: Life): Promise<void> {
  const text = await life.statusText();
  const { term, losses } = life.place.status()!;
  const isListed = losses.some((loss) => loss.term === term - 1 && loss.isUnacknowledged !== true);
  if (isListed && !/^last change:.*no data lost/m.test(text)) return;
  throw new Difference(`the status does not report the loss of an acknowledged commit:\n${text}`);
}

export const FAILOVERS: Readonly<Record<string, Verb>> = {
  failover: {
    weight: ordinarily(1),
    act: async (life, random) => {
      if (random.chance(0.5)) await blockReplay(life, random);
      await failover(life, { isLagging: false });
    },
  },
  'lossy-failover': { weight: ordinarily(1), act: (life) => failover(life, { isLagging: true }) },
};

export const DAMAGING_FAILOVERS: Readonly<Record<string, Verb>> = {
  'emptied-failover': {
    weight: ordinarily(1),
    act: (life) => failover(life, { isLagging: true, losesWal: true }),
  },
  'boundary-failover': { weight: ordinarily(1), act: failOverDuringSwitch },
};
