/** Steps that roll back the state record or the primary's node, and then run `pgswarm resolve`. */
import { execFile } from 'node:child_process';
import { rename, rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { type Report } from '../../../src/core/model/protocol';
import { compareLsn } from '../../../src/core/postgres/lsn';
import { claimsWritable } from '../checks/writable';
import { Difference, WAIT, type Life } from '../life';
import { CLUSTER } from '../place/place';
import { mark } from './marks';
import { type Verb } from './verb';

type Side = 'newest' | 'rolled-back';

/** Waits until new reports from these servers satisfy the condition. */
export async function untilReported(
  life: Life,
  goal: string,
  servers: readonly string[],
  isReached: (report: Report) => boolean,
): Promise<void> {
  const sinceMs = performance.now();
  await life.until(goal, () => {
    const reports = life.place.reportsSince(sinceMs).filter(isReached);
    return servers.every((name) => reports.some(({ server }) => server === name));
  });
}

const untilPrimary = (life: Life, server: string): Promise<void> =>
  untilReported(life, `${server} to run`, [server], ({ postgres }) => postgres.state === 'primary');

async function takeDown({ place }: Life, servers: readonly string[]): Promise<() => void> {
  await place.sessions.close();
  const restarts = await Promise.all(servers.map((server) => place.swarm.takeDown(server)));
  return () => restarts.forEach((restart) => restart());
}

async function fillSegments(life: Life, count: number): Promise<void> {
  for (let index = 0; index < count; index += 1) {
    await mark(life);
    await life.sql('app', 'select pg_switch_wal()');
  }
  await mark(life);
}

/** The record misses a failover, and the old primary takes writes before the others return. */
async function rollBackRecord(life: Life, side: Side): Promise<void> {
  const { place, primary, standbys } = life;
  const { contents } = life.model;
  const rollBack = await place.snapshotRecord();
  const startPrimary = await takeDown(life, [primary]);
  await life.until('a failover', (status) => status.primary !== primary && claimsWritable(status));
  await fillSegments(life, 1);
  const newest = { servers: [life.primary], contents: life.model.contents };
  const startOthers = await takeDown(life, standbys);
  await rollBack();
  life.model = { ...life.model, contents };
  startPrimary();
  await untilPrimary(life, primary);
  await fillSegments(life, 1);
  startOthers();
  await resolve(life, 'StaleRecord', side, newest);
}

/** The primary returns from a snapshot and writes past its standbys on the same timeline. */
async function rollBackPrimary(life: Life, side: Side): Promise<void> {
  const { place, primary, standbys } = life;
  const { contents } = life.model;
  const volumes = ['data', 'archive'].map((kind) =>
    place.swarm.volume(`pgswarm.${CLUSTER}.${primary}.${kind}`),
  );
  const whileDown = async (act: (volume: string) => Promise<unknown>): Promise<() => void> => {
    const startOthers = await takeDown(life, standbys);
    const startPrimary = await takeDown(life, [primary]);
    await Promise.all(volumes.map(act));
    startPrimary();
    await untilPrimary(life, primary);
    return startOthers;
  };
  (await whileDown((path) => promisify(execFile)('cp', ['-a', path, `${path}.snapshot`])))();
  await fillSegments(life, 1);
  const { lsn } = await mark(life);
  const { bootId } = place.reportsSince(0).find(({ server }) => server === primary)!;
  await untilReported(
    life,
    'the standbys to catch up',
    standbys,
    ({ ledger, postgres }) =>
      ledger?.witnessed?.bootId === bootId &&
      postgres.state === 'standby' &&
      compareLsn(postgres.replayedLsn, lsn) >= 0,
  );
  const newest = { servers: standbys, contents: life.model.contents };
  const forgetReports = await place.snapshotRecord();
  const startOthers = await whileDown(async (path) => {
    await rm(path, { recursive: true });
    await rename(`${path}.snapshot`, path);
    if (path === volumes[0]) await forgetReports();
  });
  life.model = { ...life.model, contents };
  await fillSegments(life, 3);
  startOthers();
  await resolve(life, 'PrimaryRolledBack', side, newest);
}

async function resolve(
  life: Life,
  reason: string,
  side: Side,
  newest: { readonly servers: readonly string[]; readonly contents: Life['model']['contents'] },
): Promise<void> {
  const { place, wanted } = life;
  await place.sessions.close();
  await untilReported(
    life,
    'all servers to stop',
    wanted.servers,
    ({ postgres, walEndLsn }) => postgres.state === 'stopped' && walEndLsn !== undefined,
  );
  life.say(await life.statusText());
  life.say(await life.type('resolve', CLUSTER));
  const message = place.status()?.conditions.find((each) => each.reason === reason)?.message;
  const named = newest.servers.find((name) => message?.includes(`newest data is on ${name}`));
  if (named === undefined) {
    throw new Difference(`the status does not name the newest server:\n${await life.statusText()}`);
  }
  const command = ['resolve', CLUSTER, '--keep', side === 'newest' ? named : life.primary, '--yes'];
  const known = place.status()!.backups.map(({ id }) => id);
  const { code } = await place.type(...command);
  if (code === 0) throw new Difference('commits were discarded without --accept-data-loss');
  life.say(await life.type(...command, '--accept-data-loss', ...WAIT));
  if (side === 'newest') life.model = { ...life.model, contents: newest.contents };
  await mark(life);
  await life.until('a new backup', ({ backups }) => backups.some(({ id }) => !known.includes(id)));
}

/** These steps take long, so they run only when named with `--steps`. */
const onRequest = (act: Verb['act']): Verb => ({ weight: () => 0, act });

export const ROLLBACKS: Readonly<Record<string, Verb>> = {
  'stale-record': onRequest((life) => rollBackRecord(life, 'newest')),
  'stale-record-kept': onRequest((life) => rollBackRecord(life, 'rolled-back')),
  'stale-primary': onRequest((life) => rollBackPrimary(life, 'newest')),
  'stale-primary-kept': onRequest((life) => rollBackPrimary(life, 'rolled-back')),
};
