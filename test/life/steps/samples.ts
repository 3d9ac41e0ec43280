/** Steps that restore a sampled target by one method, and leave the cluster's data as it was. */
import { type Random } from '../../sim/kernel/random';
import { archiveCopy, bucketCopy, tryRestoreCopy, untilClaimed } from '../checks/copies';
import { keepsEverything, restoreIfOffered, windowOf } from '../checks/offers';
import { type Life } from '../life';
import { latestPoint, restoredTo, type Point } from '../model/model';
import { settle } from '../settle';
import { type Method, type TargetKind } from '../situations';
import { previewPoint } from './backups';
import { mark, type Mark } from './marks';
import { pickPoint, restoreInPlace, undo, wayTo } from './restores';
import { ordinarily, type Verb } from './verb';

interface Sample {
  readonly kind: TargetKind;
  readonly point: Point;
  /** The options of `pgswarm restore` that select the target. */
  readonly way: readonly string[];
  /** As in `Offer`. */
  readonly lsn: string | null;
}

const latestSample = ({ model }: Life, { lsn }: Mark): Sample => ({
  ...{ kind: 'latest', point: latestPoint(model, lsn), way: ['--latest'], lsn },
});

/** Only a time identifies a target outside the current timeline's history. */
function drawSample(life: Life, last: Mark, random: Random): Sample {
  const { points, abandoned = [], replaced = [] } = life.model;
  const byTime = (kind: TargetKind, point: Point): Sample => ({
    ...{ kind, point, way: ['--time', point.time], lsn: null },
  });
  if (replaced.length > 0 && random.chance(0.6)) {
    return byTime('a time in a replaced version', random.pick(replaced));
  }
  if (abandoned.length > 0 && random.chance(0.4)) {
    return byTime('a time on an abandoned timeline', random.pick(abandoned));
  }
  if (points.length === 0 || random.chance(0.25)) return latestSample(life, last);
  const point = pickPoint(life, random);
  return { kind: 'an earlier target', point, way: wayTo(point, random), lsn: point.lsn };
}

/** A replaced version can be restored only into a new cluster. Other methods may refuse it. */
const isReplaced = ({ point }: Sample): boolean => point.version !== undefined;

function note(life: Life, { kind }: Sample, method: Method): void {
  life.reached.add(`${kind}, ${method}`);
}

async function preview(life: Life, server: string, draw: (last: Mark) => Sample): Promise<void> {
  const last = await mark(life);
  if (!(await untilClaimed(life, last, [server]))) return;
  const sample = draw(last);
  const { point, way, lsn } = sample;
  note(life, sample, 'as a preview');
  await previewPoint(life, point, way, { server, lsn, mayRefuse: () => isReplaced(sample) });
}

async function inPlace(life: Life, random: Random): Promise<void> {
  const sample = drawSample(life, await mark(life), random);
  const { point, way, lsn } = sample;
  note(life, sample, 'in place');
  if (!(await restoreInPlace(life, way, lsn, () => isReplaced(sample)))) return;
  life.model = restoredTo(life.model, point, way[0] === '--time');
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
  const last = await mark(life);
  if (!(await untilClaimed(life, last, [server]))) return;
  const sample = drawSample(life, last, random);
  const { kind, point, way, lsn } = sample;
  const [option = '', value = true, exclusive] = way;
  const target = { [option.slice(2)]: value, ...(exclusive && { exclusive: true }) };
  const copy =
    server === null ? bucketCopy(life, { target }) : archiveCopy(life, server, { target });
  const isStored = (): boolean => server !== null || kind === 'latest' || storeHasWindow(life);
  const wasStored = isStored();
  note(life, sample, server === null ? 'from the store' : 'from an archive volume');
  life.say(`the target is ${point.name}: ${way.join(' ')}`);
  const offer = { server: server ?? life.primary, lsn, mayRefuse: () => !wasStored || !isStored() };
  await restoreIfOffered(life, offer, () => tryRestoreCopy(life, { ...copy, point }));
}

const anyServer = ({ wanted }: Life, random: Random): string => random.pick(wanted.servers);

export const SAMPLES: Readonly<Record<string, Verb>> = {
  /** Restores the newest backup. */
  verify: {
    weight: ordinarily(2),
    act: (life, random) =>
      preview(life, anyServer(life, random), (last) => latestSample(life, last)),
  },
  'sample-preview': {
    weight: ordinarily(2),
    act: (life, random) =>
      preview(life, anyServer(life, random), (last) => drawSample(life, last, random)),
  },
  'sample-in-place': { weight: ordinarily(2), act: inPlace },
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
