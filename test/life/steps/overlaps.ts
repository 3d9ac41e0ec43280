/** Steps in which two operations overlap. See `../overlaps`. */
import { type Random } from '../../sim/kernel/random';
import { AcknowledgedRows, CREATE_ACKNOWLEDGED, DROP_ACKNOWLEDGED } from '../checks/acknowledged';
import { type Life } from '../life';
import { overlap, type Pair } from '../overlaps/overlap';
import { ordinarily, type Verb } from './verb';

const MAX_DELAY_MS = 2500;

/** The model of a life knows nothing of imports, major upgrades, moves and rollbacks. */
const FIRST = ['switchover', 'update', 'restart', 'reclone', 'backup', 'drill', 'load'];
const SECOND = [...FIRST, 'pause', 'fence', 'kill-standby', 'kill-primary', 'new-leader'];

async function act(life: Life, random: Random, pair: Pair): Promise<void> {
  await life.sql('app', CREATE_ACKNOWLEDGED);
  await overlap(life, pair, { random, rows: new AcknowledgedRows(life), maxDelayMs: MAX_DELAY_MS });
  await life.sql('app', DROP_ACKNOWLEDGED);
}

/** Random pairs run as `overlap`. Each pair also has a name, such as `load+switchover`. */
export const OVERLAPS: Readonly<Record<string, Verb>> = {
  overlap: {
    weight: ordinarily(3),
    act: (life, random) => act(life, random, [random.pick(FIRST), random.pick(SECOND)]),
  },
  ...Object.fromEntries(
    FIRST.flatMap((first) =>
      SECOND.map((second): [string, Verb] => [
        `${first}+${second}`,
        { weight: () => 0, act: (life, random) => act(life, random, [first, second]) },
      ]),
    ),
  ),
};
