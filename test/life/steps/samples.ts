/** Steps that restore a sampled target by one method, and leave the cluster's data as it was. */
import { compareLsn } from '../../../src/core/postgres/lsn';
import { type BackupStatus } from '../../../src/core/reporting/status';
import { type Random } from '../../sim/kernel/random';
import { archiveCopy, bucketCopy, tryRestoreCopy, untilClaimed } from '../checks/copies';
import {
  isInWindow,
  keepsEverything,
  restoreIfOffered,
  windowOf,
  type Offer,
} from '../checks/offers';
import { Difference, type Life } from '../life';
import { logOf, type Drop } from '../model/client-log';
import { restoredTo } from '../model/model';
import { drawSample, latestSample, wordsOf, type Choices, type Sample } from '../model/samples';
import { settle } from '../settle';
import { type Method } from '../situations';
import { previewPoint } from './backups';
import { dumpSample } from './dumps';
import { mark } from './marks';
import { restoreInPlace, undo, untilCopied } from './restores';
import { ordinarily, type Verb } from './verb';

/** The copies from which a restore may read: the archives of these servers, or the bucket for null. */
type Sources = readonly (string | null)[];

export type Draw = (choices: Choices, random: Random) => Sample;

const COPIED_WITHIN_MS = 15_000;

const isAvailable = ({ problem, isUnverified, on, offSite }: BackupStatus, at: Sources): boolean =>
  problem === null &&
  isUnverified !== true &&
  at.every((source) => (source === null ? offSite === true : on.includes(source)));

/** Draws a target once the sources have the last requested backup, so that it can be among the choices. */
async function drawFrom(life: Life, sources: Sources, draw: Draw, random: Random): Promise<Sample> {
  const last = Object.keys(logOf(life.model).backups).at(-1);
  await life.reaches(
    'the copies of the last backup',
    ({ backups }) => backups.every((each) => each.id !== last || isAvailable(each, sources)),
    COPIED_WITHIN_MS,
  );
  const { model } = life;
  const status = life.place.status()!;
  const backups = status.backups
    .flatMap((each) => {
      const { id, wal, method } = each;
      if (wal === null || method === 'dump') return [];
      const { timeline, stopLsn: lsn } = wal;
      return { id, timeline, lsn, isAvailable: isAvailable(each, sources) };
    })
    .toSorted((a, b) => a.timeline - b.timeline || compareLsn(a.lsn, b.lsn));
  const isNewestKnown = status.backupUnderWay === null && model.isDamaged !== true;
  const sample = draw({ model, backups, isNewestKnown }, random);
  life.say(`the target is ${sample.point.name}: ${wordsOf(sample.options).join(' ')}`);
  return sample;
}

function checkPrintedTime({ sinceMs, untilMs }: Drop, text: string): void {
  const times = text.match(/\d{4}-\d\d-\d\dT[\d:.]+Z/g) ?? [];
  // The time may be printed without its fraction.
  const earliestMs = sinceMs - (sinceMs % 1000);
  if (times.map(Date.parse).some((atMs) => earliestMs <= atMs && atMs <= untilMs)) return;
  throw new Difference(
    `the output lacks the time of the drop, ${new Date(untilMs).toISOString()}:\n${text}`,
  );
}

/** `isOutside` tells whether the server's recovery window does not apply to the sources. */
function offerOf(
  life: Life,
  { options, lsn, isUnreachable, drop }: Sample,
  sources: Sources,
  isOutside = (): boolean => false,
): Offer {
  // The end of a backup needs no archived WAL, so it is reachable even if only a tier keeps the backup.
  const isPromised = (): boolean =>
    options['immediate'] === true &&
    life.model.isDamaged !== true &&
    life.place
      .status()!
      .backups.some((each) => each.id === options['backup'] && isAvailable(each, sources));
  return {
    ...{ server: sources[0] ?? life.primary, lsn, isPromised },
    check: drop && ((text) => checkPrintedTime(drop, text)),
    mayRefuse: () => isUnreachable === true || isOutside(),
  };
}

/** A replaced version can be restored only into a new cluster. Other methods may refuse it. */
const isReplaced = ({ point }: Sample): boolean => point.version !== undefined;

function note(life: Life, { kind, options }: Sample, method: Method): void {
  life.reached.add(`${kind}, ${method}`);
  if (life.model.wrongClock !== undefined && 'time' in options) {
    life.reached.add('a target time while a clock is wrong');
  }
}

export async function samplePreview(life: Life, random: Random, draw: Draw): Promise<void> {
  const server = random.pick(life.wanted.servers);
  if (!(await untilClaimed(life, await mark(life), [server]))) return;
  const sample = await drawFrom(life, [server], draw, random);
  note(life, sample, 'as a preview');
  const offer = offerOf(life, sample, [server], () => isReplaced(sample));
  await previewPoint(life, sample.point, wordsOf(sample.options), offer);
}

/** The operator chooses the server for a dump. */
export async function sampleDump(life: Life, random: Random, draw: Draw): Promise<void> {
  const { servers } = life.wanted;
  if (!(await untilClaimed(life, await mark(life), servers))) return;
  for (const server of servers) await untilCopied(life, server);
  const sample = await drawFrom(life, servers, draw, random);
  note(life, sample, 'as a dump');
  const { lsn } = sample;
  const isEverywhere =
    keepsEverything(life) || servers.every((each) => lsn !== null && isInWindow(life, each, lsn));
  const offer = offerOf(life, sample, servers, () => isReplaced(sample) || !isEverywhere);
  await dumpSample(life, sample, offer, random);
}

export async function sampleInPlace(life: Life, random: Random, draw: Draw): Promise<void> {
  await mark(life);
  const sample = await drawFrom(life, [life.primary], draw, random);
  const { point, options } = sample;
  note(life, sample, 'in place');
  const offer = offerOf(life, sample, [life.primary], () => isReplaced(sample));
  if (!(await restoreInPlace(life, wordsOf(options), offer))) return;
  life.model = restoredTo(life.model, point, 'time' in options);
  await settle(life);
  await undo(life);
}

/** The store has no recovery window of its own. It has the primary's if it has that window's first backup. */
function storeHasWindow(life: Life): boolean {
  const earliest = windowOf(life, life.primary)?.points?.earliest.lsn;
  const first = life.place.status()?.backups.find(({ wal }) => wal?.stopLsn === earliest);
  return keepsEverything(life) || (life.model.isDamaged !== true && first?.offSite === true);
}

/** `server` is null for the bucket. */
async function intoNewCluster(life: Life, server: string | null, random: Random): Promise<void> {
  if (!(await untilClaimed(life, await mark(life), [server]))) return;
  const sample = await drawFrom(life, [server], drawSample, random);
  const { kind, point } = sample;
  const { backup, ...target } = sample.options;
  const selection = { target, ...(backup === undefined ? {} : { backup: String(backup) }) };
  const copy = server === null ? bucketCopy(life, selection) : archiveCopy(life, server, selection);
  const isStored = (): boolean =>
    server !== null || (kind === 'latest' && backup === undefined) || storeHasWindow(life);
  const wasStored = isStored();
  note(life, sample, server === null ? 'from the store' : 'from an archive volume');
  const offer = offerOf(life, sample, [server], () => !wasStored || !isStored());
  await restoreIfOffered(life, offer, () => tryRestoreCopy(life, { ...copy, point }));
}

export const SAMPLES: Readonly<Record<string, Verb>> = {
  /** Restores the newest backup. */
  verify: {
    weight: ordinarily(2),
    act: (life, random) => samplePreview(life, random, ({ model }) => latestSample(model)),
  },
  'sample-preview': {
    weight: ordinarily(2),
    act: (life, random) => samplePreview(life, random, drawSample),
  },
  'sample-dump': {
    weight: ordinarily(2),
    act: (life, random) => sampleDump(life, random, drawSample),
  },
  'sample-in-place': {
    weight: ordinarily(2),
    act: (life, random) => sampleInPlace(life, random, drawSample),
  },
  'sample-cluster': {
    weight: ordinarily(4),
    act: (life, random) => {
      const { servers, keys } = life.wanted;
      return intoNewCluster(life, random.pick([...servers, ...(keys ? [null] : [])]), random);
    },
  },
  'sample-store': {
    weight: ordinarily(4),
    act: (life, random) => intoNewCluster(life, null, random),
  },
};
