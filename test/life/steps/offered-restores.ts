/** Steps that restore what the status offers: the latest state, an abandoned timeline or a named backup. */
import { type Random } from '../../sim/kernel/random';
import { archiveCopy, bucketCopy, tryRestoreCopy, untilClaimed } from '../checks/copies';
import { restoreIfOffered, windowOf } from '../checks/offers';
import { type Life } from '../life';
import { latestPoint, restoredTo } from '../model/model';
import { settle } from '../settle';
import { previewPoint } from './backups';
import { mark } from './marks';
import { restoreInPlace, undo } from './restores';
import { ordinarily, type Verb } from './verb';

async function latest(life: Life): Promise<void> {
  const [row] =
    life.model.unstartable === undefined
      ? await life.sql('app', 'select pg_current_wal_flush_lsn()::text as lsn')
      : [life.model.unstartable];
  const lsn = String(row.lsn);
  if (!(await restoreInPlace(life, ['--latest'], { lsn }))) return;
  life.reached.add('a restore to latest in place');
  life.model = restoredTo(life.model, latestPoint(life.model, lsn), false);
}

/** A time on an abandoned timeline must give the rows that clients saw at that time. */
async function abandoned(life: Life, random: Random): Promise<void> {
  const point = random.pick(life.model.abandoned ?? []);
  const target = ['--time', point.time];
  life.reached.add('a restore into an abandoned timeline');
  if (random.chance(0.5)) {
    await previewPoint(life, point, target, {
      server: random.pick(life.wanted.servers),
      lsn: null,
    });
  } else if (await restoreInPlace(life, target, { lsn: null })) {
    life.model = restoredTo(life.model, point, true);
    await settle(life);
    await undo(life);
  }
}

/** Restores a listed backup with all later WAL, from one copy alone, into a new cluster. */
async function clone(life: Life, random: Random): Promise<void> {
  const last = await mark(life);
  const { servers, keys } = life.wanted;
  const server = random.pick([...servers, ...(keys === undefined ? [] : [null])]);
  if (!(await untilClaimed(life, last, [server]))) return;
  const {
    backups,
    servers: [{ timeline } = { timeline: null }],
  } = life.place.status()!;
  const listed = backups.filter(
    ({ wal, problem, on, offSite }) =>
      wal !== null && problem === null && (server === null ? offSite : on.includes(server)),
  );
  if (listed.length === 0) return;
  const earliest = windowOf(life, server ?? life.primary)?.points?.earliest.lsn;
  // The oldest backup of the window replays the most WAL.
  const oldest = listed.find((each) => each.wal?.stopLsn === earliest);
  const { id, wal, on } = (random.chance(0.5) ? oldest : undefined) ?? random.pick(listed);
  const copy =
    server === null ? bucketCopy(life, { backup: id }) : archiveCopy(life, server, { backup: id });
  // The list does not say whether a restore has abandoned a backup, and a tier keeps no later WAL.
  const isOffered =
    wal !== null && on.length > 0 && (wal.timeline === timeline || id === oldest?.id);
  life.reached.add('a restore of a named backup into a new cluster');
  const restore = (): ReturnType<typeof tryRestoreCopy> => tryRestoreCopy(life, copy);
  if (isOffered) {
    await restoreIfOffered(life, { server: server ?? life.primary, lsn: wal.stopLsn }, restore);
  } else await restore();
}

export const OFFERED_RESTORES: Readonly<Record<string, Verb>> = {
  latest: { weight: ({ restored }) => (restored === null ? 4 : 0), act: latest },
  abandoned: {
    weight: (model) => ((model.abandoned ?? []).length > 0 ? ordinarily(6)(model) : 0),
    act: abandoned,
  },
  clone: { weight: ordinarily(2), act: clone },
};
