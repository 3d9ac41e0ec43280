/** Steps that restore the cluster in place to a recorded recovery target. */
import { stateRecordName } from '../../../src/core/base/names';
import { type ClusterState } from '../../../src/core/model/state';
import { type Random } from '../../sim/kernel/random';
import { eventually } from '../../support/eventually';
import { isWithinBackup, restoreIfOffered, type Offer } from '../checks/offers';
import { WAIT, type Life } from '../life';
import { accepted, restoredTo, undone, type Point } from '../model/model';
import { CLUSTER } from '../place/place';
import { settle } from '../settle';
import { repair } from './damage';
import { subscribeAnew } from './feed';
import { ordinarily, whileRestored, type Verb } from './verb';

const WAYS: readonly ((point: Point) => readonly string[])[] = [
  ({ time }) => ['--time', time],
  ({ name }) => ['--name', name],
  ({ xid }) => ['--xid', xid],
  ({ lsn }) => ['--lsn', lsn, '--exclusive'],
];

export function wayTo(point: Point, random: Random): readonly string[] {
  const way = random.pick(WAYS)(point);
  return way[0] === '--name' && !point.isNamed ? ['--time', point.time] : way;
}

/**
 * Waits until a server has the backups that all other servers have. A new or recloned server cannot
 * run a restore before then.
 */
export async function untilCopied({ place, wanted }: Life, server: string): Promise<void> {
  await eventually(() => {
    const missing = place
      .status()
      ?.backups.find(
        ({ on, problem }) =>
          problem === null &&
          !on.includes(server) &&
          on.length >= Math.max(wanted.servers.length - 1, 1),
      );
    return missing === undefined
      ? Promise.resolve()
      : Promise.reject(new Error(`backup ${missing.id} has not been copied to ${server}`));
  });
}

/** Returns false if a target that was not offered is refused. */
export async function restoreInPlace(
  life: Life,
  target: readonly string[],
  offer: Omit<Offer, 'server'>,
): Promise<boolean> {
  const { restored, unstartable } = life.model;
  if (unstartable !== undefined) life.reached.add('a restore of a primary that cannot start');
  if (restored === null) await untilCopied(life, life.primary);
  await life.place.sessions.close();
  const isRestored = await restoreIfOffered(life, { ...offer, server: life.primary }, () =>
    life.attempt('restore', CLUSTER, ...target, '--yes', ...WAIT),
  );
  if (!isRestored && (await hasRestoreTask(life))) await undo(life);
  return isRestored;
}

async function hasRestoreTask({ place }: Life): Promise<boolean> {
  return (await place.store.read<ClusterState>(stateRecordName(CLUSTER)))?.value.restore != null;
}

export async function undo(life: Life): Promise<void> {
  await life.place.sessions.close();
  // The original data directory of an unstartable server returns as it was, and would not start.
  if (life.model.unstartable !== undefined) await repair(life);
  await life.type('restore', CLUSTER, '--undo', '--yes', ...WAIT);
  if (life.model.restored !== null) life.model = undone(life.model);
}

async function restore(life: Life, random: Random): Promise<void> {
  const { points } = life.model;
  if (points.length === 0) return;
  // Favor the latest target, to cover the case where little or no WAL follows it.
  const point = random.chance(0.4) ? points.at(-1)! : random.pick(points);
  await restoreTo(life, point, random);
}

/** Favors the targets at a boundary: those within a backup, and the most recent ones. */
function pickPoint(life: Life, random: Random): Point {
  const { points } = life.model;
  const recent = points.slice(-3);
  const within = recent.filter(({ lsn }) => isWithinBackup(life, lsn));
  return random.pick(
    within.length > 0 && random.chance(0.85) ? within : random.pick([points, recent]),
  );
}

async function restoreTo(life: Life, point: Point, random: Random): Promise<void> {
  const way = wayTo(point, random);
  if (!(await restoreInPlace(life, way, { lsn: point.lsn }))) return;
  // The transaction precedes the named restore point, so --xid leaves that point on the abandoned
  // timeline.
  const isNamed = point.isNamed && way[0] !== '--xid';
  life.model = restoredTo(life.model, { ...point, isNamed }, way[0] === '--time');
}

async function accept(life: Life): Promise<void> {
  if (life.model.restored === null) return;
  if (isWithinBackup(life, life.model.restored.point.lsn)) {
    life.reached.add('an accepted restore to a target within a backup');
  }
  await life.place.sessions.close();
  await life.type('restore', CLUSTER, '--accept', '--yes', ...WAIT);
  life.model = accepted(life.model);
  await subscribeAnew(life);
}

export const RESTORING: Readonly<Record<string, Verb>> = {
  restore: {
    weight: ({ restored, points }) => (points.length === 0 ? 0 : restored === null ? 6 : 2),
    act: restore,
  },
  undo: {
    weight: whileRestored(8),
    act: async (life) => {
      if (life.model.restored !== null) await undo(life);
    },
  },
  accept: { weight: whileRestored(10), act: accept },
};

export const REWINDING: Readonly<Record<string, Verb>> = {
  rewind: {
    weight: (model) => (model.points.length > 0 ? ordinarily(8)(model) : 0),
    act: async (life, random) => {
      await restoreTo(life, pickPoint(life, random), random);
      await settle(life);
      await accept(life);
    },
  },
};
