/** Restores each copy alone into a new cluster in an empty Swarm, and compares it with the model. */
import { join } from 'node:path';
import { archiveVolumeName } from '../../../src/core/base/names';
import { compareLsn } from '../../../src/core/postgres/lsn';
import { archiveSpec, Difference, WAIT, type Life } from '../life';
import { differences, type Contents } from '../model/contents';
import { differencesAt, type Point } from '../model/model';
import { type Objects } from '../place/bucket';
import { CLUSTER, Place, type PlaceOptions, type Typed } from '../place/place';
import { readContents } from '../place/read';
import { mark, type Mark } from '../steps/marks';
import { keysInUse, restorableUntilMs } from './off-site-claims';

export interface Copy {
  readonly name: string;
  /** The only data that the new Swarm contains. */
  readonly data: Pick<PlaceOptions, 'objects' | 'volumes'>;
  /** The fields of the new cluster's spec that refer to the copy. */
  readonly spec: Readonly<Record<string, unknown>>;
  /** The target in the spec, unless it is the cluster's current state. */
  readonly point?: Point;
}

/** Twice the longest pause between upload attempts. */
const COMPLETE_WITHIN_MS = 120_000;
const RESTORED = 'restored';
/** Damaged WAL may keep a copy incomplete for good. */
const COMPLETE_AFTER_DAMAGE_MS = 20_000;

const LATEST = { from: CLUSTER, target: { latest: true } };

/** Fields of `bootstrap.restore`. */
interface Selection {
  readonly backup?: string;
  readonly target?: object;
}

/** The bucket as it is now, with only the keys that the status says are needed. */
export function bucketCopy(life: Life, selection?: Selection): Copy {
  const objects: Objects = new Map(life.place.bucket.objects);
  const bootstrap = { restore: { ...LATEST, ...selection, remote: true } };
  return {
    name: 'bucket',
    data: { objects },
    spec: { bootstrap, ...archiveSpec(keysInUse(life)) },
  };
}

export function archiveCopy({ place }: Life, server: string, selection?: Selection): Copy {
  const volume = archiveVolumeName(CLUSTER, server);
  return {
    name: `${server}-archive`,
    data: { volumes: { [volume]: place.swarm.volume(volume) } },
    spec: { bootstrap: { restore: { ...LATEST, ...selection, server } } },
  };
}

/** Whether the status claims that a server's archive, or the bucket for null, has the commit. */
function isClaimed(life: Life, { lsn, atMs }: Mark, server: string | null): boolean {
  if (server === null) return restorableUntilMs(life) > atMs;
  const { archive } = life.place.status()?.servers.find(({ name }) => name === server) ?? {};
  return compareLsn(archive?.recoveryWindow?.points?.latest.lsn ?? '0/0', lsn) >= 0;
}

/** Returns whether the status claims in time that these copies have the commit. */
export async function untilClaimed(
  life: Life,
  last: Mark,
  sources: readonly (string | null)[],
): Promise<boolean> {
  return await life.reaches(
    `the copies to be restorable up to ${last.lsn}`,
    () => sources.every((source) => isClaimed(life, last, source)),
    life.model.isDamaged === true ? COMPLETE_AFTER_DAMAGE_MS : COMPLETE_WITHIN_MS,
  );
}

/**
 * Commits a last row, and returns all copies as soon as the status claims that they contain it. If it never
 * does, the life fails, but the copies are still restored to show which rows are at risk. After damage,
 * only the copies for which the status makes that claim count.
 */
export async function finalCopies(
  life: Life,
): Promise<{ readonly copies: readonly Copy[]; readonly problem: string | null }> {
  const last = await mark(life);
  const { servers, keys } = life.wanted;
  const sources = [...servers, ...(keys === undefined ? [] : [null])];
  const isComplete = await untilClaimed(life, last, sources);
  const isDamaged = life.model.isDamaged === true;
  const copies = sources
    .filter((source) => !isDamaged || isClaimed(life, last, source))
    .map((source) => (source === null ? bucketCopy(life) : archiveCopy(life, source)));
  const windows = life.place
    .status()
    ?.servers.map(({ name, archive }) => `${name}: ${JSON.stringify(archive?.recoveryWindow)}`);
  const status = [await life.statusText(), ...(windows ?? [])].join('\n');
  life.say(status);
  const problem = `timed out waiting for every copy to be restorable up to ${last.lsn}:\n${status}`;
  return { copies, problem: isComplete || isDamaged ? null : problem };
}

/** Reports every copy that differs, not only the first. */
export async function checkCopies(life: Life, copies: readonly Copy[]): Promise<void> {
  const results = await Promise.allSettled(
    copies.map(async (copy) => compareCopy(life, copy, await restoreCopy(life, copy))),
  );
  const errors = results.flatMap((each) =>
    each.status === 'rejected' ? [each.reason as Error] : [],
  );
  if (errors.length > 0) throw new Difference(errors.map(({ message }) => message).join('\n'));
}

function compareCopy({ model }: Life, { name, point }: Copy, found: Contents): void {
  const wrong = differencesAt(point ?? { held: model }, (expected) =>
    differences(expected, found, { mayHaveLaterSequences: true }),
  );
  if (wrong.length === 0) return;
  const target = point === undefined ? '' : ` to ${point.name}`;
  throw new Difference(
    `the restore from ${name}${target} differs from the model:\n${wrong.join('\n')}`,
  );
}

/** Compares the copy with the model, unless its restore is refused. */
export async function tryRestoreCopy(life: Life, copy: Copy): Promise<Typed> {
  const { contents, ...typed } = await restoreIntoNewCluster(life, copy);
  if (contents !== null) compareCopy(life, copy, contents);
  return typed;
}

export async function restoreCopy(life: Life, copy: Copy): Promise<Contents> {
  const { contents, text } = await restoreIntoNewCluster(life, copy);
  if (contents === null) throw new Difference(`could not restore from ${copy.name}:\n${text}`);
  return contents;
}

async function restoreIntoNewCluster(
  life: Life,
  { name, data, spec, point }: Copy,
): Promise<Typed & { readonly contents: Contents | null }> {
  life.say(`restoring from ${name}`);
  const place = await Place.open(life.place.build, { cluster: RESTORED, ...data });
  // Missing rows must not be supplied by a publisher.
  const parameters = { ...life.wanted.parameters, max_logical_replication_workers: 0 };
  const file = {
    apiVersion: 'pgswarm.dev/v1',
    kind: 'PostgresCluster',
    metadata: { name: RESTORED },
    spec: {
      postgres: { version: point?.version ?? life.wanted.version ?? 17, parameters },
      failover: { mode: 'manual' },
      network: { subnet: '10.0.201.0/24' },
      primary: 'pg1',
      servers: [{ name: 'pg1', node: { hostname: 'n1' } }],
      ...spec,
    },
  };
  try {
    const typed = await place.apply(file, ...WAIT);
    if (typed.code !== 0) return { ...typed, contents: null };
    life.say(`restored from ${name}`);
    return { ...typed, contents: await readContents(place.sessions, 'pg1') };
  } finally {
    await place.close(join(life.place.root, 'logs', `from-${name}`));
  }
}
