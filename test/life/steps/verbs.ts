/** Lists all step types and selects the next step. */
import { type Random } from '../../sim/kernel/random';
import { type Model } from '../model/model';
import { BACKING, HUNTED_BACKUPS } from './backups';
import { BLOCKED_REPLAY } from './blocked-replay';
import { DAMAGING } from './damage';
import { UPGRADING } from './major-upgrade';
import { OFFERED_RESTORES } from './offered-restores';
import { DROPS } from './drops';
import { EDITS } from './edits';
import { DAMAGING_FAILOVERS, FAILOVERS } from './failovers';
import { FEEDING } from './feed';
import { OFF_SITE } from './off-site';
import { OVERLAPS } from './overlaps';
import { PASSWORDS } from './passwords';
import { RELOCATING } from './relocation';
import { RESTORING, REWINDING } from './restores';
import { SAMPLES } from './samples';
import { SERVING } from './servers';
import { type Verb } from './verb';
import { COMMITTING, WRITING } from './writes';
import { WRONG_CLOCKS } from './wrong-clock';
import { ROLLBACKS } from './rollbacks';

const ORDINARY: Readonly<Record<string, Verb>> = {
  ...WRITING,
  ...SERVING,
  ...BACKING,
  ...RESTORING,
  ...FEEDING,
  ...FAILOVERS,
  ...OFF_SITE,
  ...PASSWORDS,
  ...ROLLBACKS,
  ...OVERLAPS,
  ...EDITS,
};

export const VERBS: Readonly<Record<string, Verb>> = {
  ...ORDINARY,
  ...COMMITTING,
  ...HUNTED_BACKUPS,
  ...DAMAGING,
  ...DAMAGING_FAILOVERS,
  ...OFFERED_RESTORES,
  ...UPGRADING,
  ...REWINDING,
  ...SAMPLES,
  ...RELOCATING,
  ...BLOCKED_REPLAY,
  ...WRONG_CLOCKS,
  ...DROPS,
};

/** The steps from which a life draws outside a hunt. */
export const ORDINARY_VERBS = Object.keys(ORDINARY);

/** A step, written as `restore.4711` on the command line. */
export interface Step {
  readonly verb: string;
  /** Seeds the random choices within the step. */
  readonly seed: number;
}

const SEEDS = 9999;

export function nextStep(verbs: readonly string[], model: Model, random: Random): Step {
  const weights = verbs.map((verb) => [verb, VERBS[verb]!.weight(model)] as const);
  const sum = weights.reduce((all, [, weight]) => all + weight, 0);
  let left = random.between(0, sum);
  const [verb] = weights.find(([, weight]) => (left -= weight) < 0) ?? weights[0]!;
  return { verb, seed: random.integer(1, SEEDS) };
}

export const stepText = ({ verb, seed }: Step): string => `${verb}.${seed}`;

export function parseSteps(text: string): readonly Step[] {
  return text
    .split(/[\s,]+/)
    .filter((each) => each !== '')
    .map((each) => {
      const [verb = '', seed = ''] = each.split('.');
      if (VERBS[verb] === undefined || !/^\d+$/.test(seed)) {
        throw new Error(
          `invalid step "${each}": expected NAME.SEED, such as write.17. Valid names: ${Object.keys(VERBS).join(', ')}`,
        );
      }
      return { verb, seed: Number(seed) };
    });
}
