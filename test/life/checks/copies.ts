/** Restores each copy alone into a new cluster in an empty Swarm, and compares it with the model. */
import { join } from 'node:path';
import { archiveVolumeName } from '../../../src/core/names';
import { compareLsn } from '../../../src/core/postgres/lsn';
import { type ServerStatus } from '../../../src/core/status';
import { archiveSpec, Difference, WAIT, type Life } from '../life';
import { differences, type Contents } from '../model/contents';
import { type Objects } from '../place/bucket';
import { CLUSTER, Place, type PlaceOptions } from '../place/place';
import { readContents } from '../place/read';
import { mark } from '../steps/marks';
import { keysInUse, restorableUntilMs } from './off-site-claims';

export interface Copy {
  readonly name: string;
  /** The only data that the new Swarm contains. */
  readonly data: Pick<PlaceOptions, 'objects' | 'volumes'>;
  /** The fields of the new cluster's spec that refer to the copy. */
  readonly spec: Readonly<Record<string, unknown>>;
}

/** Twice the longest pause between upload attempts. */
const COMPLETE_WITHIN_MS = 120_000;
const RESTORED = 'restored';
const LATEST = { from: CLUSTER, target: { latest: true } };

/** The bucket as it is now, with only the keys that the status says are needed. */
export function bucketCopy(life: Life): Copy {
  const objects: Objects = new Map(life.place.bucket.objects);
  const bootstrap = { restore: { ...LATEST, remote: true } };
  return {
    name: 'bucket',
    data: { objects },
    spec: { bootstrap, ...archiveSpec(keysInUse(life)) },
  };
}

function archiveCopy({ place }: Life, server: string): Copy {
  const volume = archiveVolumeName(CLUSTER, server);
  return {
    name: `${server}-archive`,
    data: { volumes: { [volume]: place.swarm.volume(volume) } },
    spec: { bootstrap: { restore: { ...LATEST, server } } },
  };
}

/**
 * Commits a last row, and returns all copies as soon as the status claims that they contain it. If it never
 * does, the life fails, but the copies are still restored to show which rows are at risk.
 */
export async function finalCopies(
  life: Life,
): Promise<{ readonly copies: readonly Copy[]; readonly problem: string | null }> {
  const { lsn, atMs } = await mark(life);
  const hasBucket = life.wanted.keys !== undefined;
  const hasRow = ({ archive }: ServerStatus): boolean =>
    compareLsn(archive?.recoveryWindow?.points?.latest.lsn ?? '0/0', lsn) >= 0;
  const goal = `every copy to be restorable up to ${lsn}`;
  const isClaimed = await life.reaches(
    goal,
    ({ servers }) => servers.every(hasRow) && (!hasBucket || restorableUntilMs(life) > atMs),
    COMPLETE_WITHIN_MS,
  );
  const archives = life.wanted.servers.map((server) => archiveCopy(life, server));
  const copies = hasBucket ? [...archives, bucketCopy(life)] : archives;
  const windows = life.place
    .status()
    ?.servers.map(({ name, archive }) => `${name}: ${JSON.stringify(archive?.recoveryWindow)}`);
  const status = [await life.statusText(), ...(windows ?? [])].join('\n');
  life.say(status);
  return { copies, problem: isClaimed ? null : `timed out waiting for ${goal}:\n${status}` };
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

function compareCopy({ model }: Life, { name }: Copy, found: Contents): void {
  const wrong = differences(model.contents, found, { mayHaveLaterSequences: true });
  if (wrong.length === 0) return;
  throw new Difference(`the restore from ${name} differs from the model:\n${wrong.join('\n')}`);
}

export async function restoreCopy(life: Life, { name, data, spec }: Copy): Promise<Contents> {
  life.say(`restoring from ${name}`);
  const place = await Place.open(life.place.build, { cluster: RESTORED, ...data });
  // Missing rows must not be supplied by a publisher.
  const parameters = { ...life.wanted.parameters, max_logical_replication_workers: 0 };
  const file = {
    apiVersion: 'pgswarm.dev/v1',
    kind: 'PostgresCluster',
    metadata: { name: RESTORED },
    spec: {
      postgres: { version: 17, parameters },
      failover: { mode: 'manual' },
      network: { subnet: '10.0.201.0/24' },
      primary: 'pg1',
      servers: [{ name: 'pg1', node: { hostname: 'n1' } }],
      ...spec,
    },
  };
  try {
    const { code, text } = await place.apply(file, ...WAIT);
    if (code !== 0) throw new Difference(`could not restore from ${name}:\n${text}`);
    life.say(`restored from ${name}`);
    return await readContents(place.sessions, 'pg1');
  } finally {
    await place.close(join(life.place.root, 'logs', `from-${name}`));
  }
}
