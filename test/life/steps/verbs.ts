/** Lists all step types and selects the next step. */
import { Random } from '../../sim/kernel/random';
import { type Model } from '../model/model';
import { type Layout } from '../layout';
import { BACKING, INCREMENTS } from './backups';
import { DAMAGING } from './damage';
import { UPGRADING } from './major-upgrade';
import { OFFERED_RESTORES } from './offered-restores';
import { EDITS } from './edits';
import { FAILOVERS } from './failovers';
import { FEEDING } from './feed';
import { OFF_SITE } from './off-site';
import { OVERLAPS } from './overlaps';
import { PASSWORDS } from './passwords';
import { RESTORING } from './restores';
import { SERVING } from './servers';
import { type Verb } from './verb';
import { COMMITTING, WRITING } from './writes';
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
  ...INCREMENTS,
  ...DAMAGING,
  ...OFFERED_RESTORES,
  ...UPGRADING,
};

/** Every life of a hunt can write, restore, and end a restore or an outage. */
const HUNTED_ALWAYS = [
  'commit',
  'switch',
  'restore',
  'latest',
  'abandoned',
  'accept',
  'undo',
  'repair',
];
const HUNTED_SOMETIMES = [
  ...['fill', 'checkpoint', 'backup', 'increment', 'preview', 'clone', 'kill'],
  ...Object.keys(DAMAGING),
];

/**
 * Lists the steps from which a life draws. A hunt leaves out about half of them in each life, because
 * a sequence of several particular steps is much more likely among few.
 */
export function listVerbs(layout: Layout | null, seed: number): readonly string[] {
  if (layout === null) return Object.keys(ORDINARY);
  const random = new Random(seed).fork('verbs');
  const optional = [
    ...HUNTED_SOMETIMES,
    ...(layout.servers > 1 ? ['switchover'] : []),
    // This step commits while the old primary is down, which may need it as a synchronous standby.
    ...(layout.servers > 1 && layout.durability !== 'required' ? ['failover'] : []),
    ...(layout.version === 17 ? ['upgrade'] : []),
  ];
  return [...new Set([...HUNTED_ALWAYS, ...optional.filter(() => random.chance(0.5))])];
}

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
