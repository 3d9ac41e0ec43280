/** Steps that inject bucket faults and rotate the encryption key. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Random } from '../../sim/kernel/random';
import { bucketCopy, checkCopies, restoreCopy } from '../checks/copies';
import {
  ALL_WAL_LAG_MS,
  keysInUse,
  offSiteOf,
  restorableUntilMs,
  untilRestorable,
} from '../checks/off-site-claims';
import { Difference, type Life } from '../life';
import { differences } from '../model/contents';
import { hasMark } from '../model/marks';
import { type BucketFault } from '../place/bucket';
import { mark, type Mark } from './marks';
import { rollOut } from './servers';
import { ordinarily, type Verb } from './verb';

/** Long enough for a status that ignores the fault to claim a commit made during it. */
const FAULT_MS = ALL_WAL_LAG_MS + 5000;
const POLL_MS = 250;
/** Restores are expensive, so claims that are not suspicious are only sampled. */
const RESTORE_CHANCE = 0.3;

/** Also enables off-site copies in a cluster that was saved without them. */
async function rekey(life: Life): Promise<void> {
  const keys = keysInUse(life);
  await rollOut(life, { keys: [(keys[0] ?? 0) + 1, ...keys] });
}

async function untilUploaded(life: Life): Promise<void> {
  life.place.bucket.fault = null;
  if (life.wanted.keys === undefined) await rekey(life);
  await untilRestorable(life, Date.now());
}

async function withFault(life: Life, fault: BucketFault, act: () => Promise<void>): Promise<void> {
  life.say(`bucket fault: ${fault}`);
  life.place.bucket.fault = fault;
  await act();
  life.place.bucket.fault = null;
  life.say('the bucket works again');
}

/** Commits a row that cannot be uploaded, and checks the status against the bucket during the fault. */
async function blockUploads(life: Life, random: Random, fault: BucketFault): Promise<void> {
  const [isSwitched, isSampled] = [random.chance(0.3), random.chance(RESTORE_CHANCE)];
  await untilUploaded(life);
  await withFault(life, fault, async () => {
    const last = await mark(life);
    if (isSwitched) await life.sql('postgres', 'select pg_switch_wal()');
    const isClaimed = (): boolean => restorableUntilMs(life) > last.atMs;
    while (!isClaimed() && Date.now() < last.atMs + FAULT_MS) await pause(POLL_MS);
    if (isClaimed() || isSampled) await checkClaim(life, last);
  });
}

/** Everything before `last` was claimed already; `last` itself may be missing only if it is not claimed. */
async function checkClaim(life: Life, last: Mark): Promise<void> {
  const [isClaimed, copy] = [restorableUntilMs(life) > last.atMs, bucketCopy(life)];
  const status = await life.statusText();
  const found = await restoreCopy(life, copy);
  const expected = isClaimed || hasMark(found, last.key) ? life.model.contents : last.before;
  const wrong = differences(expected, found, { mayHaveLaterSequences: true });
  if (wrong.length === 0) return;
  throw new Difference(
    `the bucket lacks commits that the status claims:\n${wrong.join('\n')}\n${status}`,
  );
}

/** Refuses uploads from a lightly used cluster until the condition reports it, which takes a minute. */
async function alarm(life: Life): Promise<void> {
  await untilUploaded(life);
  await withFault(life, 'PUT', async () => {
    const last = await mark(life);
    await life.until('OffSiteCopy to become false', ({ conditions }) =>
      conditions.some(({ type, status }) => type === 'OffSiteCopy' && status === 'False'),
    );
    if (restorableUntilMs(life) > last.atMs) await checkClaim(life, last);
  });
}

/** Uploads must continue although the parts of a completed segment cannot be deleted. */
async function refuseDelete(life: Life, random: Random): Promise<void> {
  if (life.wanted.keys === undefined) await rekey(life);
  await withFault(life, 'DELETE', async () => {
    await life.sql('postgres', 'select pg_switch_wal()');
    await untilRestorable(life, (await mark(life)).atMs);
    await untilRestorable(life, (await mark(life)).atMs);
    if (random.chance(RESTORE_CHANCE)) await checkCopies(life, [bucketCopy(life)]);
  });
}

/** Deletes the oldest objects, as a lifecycle rule does, or arbitrary ones. */
async function expire(life: Life, random: Random): Promise<void> {
  await untilUploaded(life);
  const { objects } = life.place.bucket;
  const share = random.pick([0.1, 0.5, 1]);
  const keys = random.chance(0.6) ? [...objects.keys()] : random.shuffled([...objects.keys()]);
  const expired = keys.slice(0, Math.ceil(keys.length * share));
  for (const key of expired) objects.delete(key);
  const atMs = Date.now();
  life.say(`expired: ${expired.join(' ')}`);
  await life.until(
    'the bucket to be listed and repaired',
    () => Date.parse(offSiteOf(life)?.listedAt ?? '') > atMs && restorableUntilMs(life) > atMs,
  );
  await checkCopies(life, [bucketCopy(life)]);
}

export const OFF_SITE: Readonly<Record<string, Verb>> = {
  outage: {
    weight: ordinarily(1),
    act: (life, random) => blockUploads(life, random, random.pick(['reset', 'busy'] as const)),
  },
  'refuse-put': { weight: ordinarily(1), act: (life, random) => blockUploads(life, random, 'PUT') },
  'refuse-delete': { weight: ordinarily(1), act: refuseDelete },
  alarm: { weight: ordinarily(0.2), act: alarm },
  /** The fault lasts through the next step, such as a switchover or a backup. */
  disconnect: {
    weight: ordinarily(2),
    act: (life, random) => {
      life.place.bucket.fault = random.pick(['reset', 'busy', 'PUT', 'DELETE'] as const);
      life.say(`bucket fault during the next step: ${life.place.bucket.fault}`);
      return Promise.resolve();
    },
  },
  expire: { weight: ordinarily(1), act: expire },
  rekey: { weight: ordinarily(1), act: rekey },
};
