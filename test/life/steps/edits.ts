/** A step that changes several parts of the cluster file at once, twice, while a client writes. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Random } from '../../sim/kernel/random';
import { AcknowledgedRows, CREATE_ACKNOWLEDGED, DROP_ACKNOWLEDGED } from '../checks/acknowledged';
import { Difference, type Life, type Wanted } from '../life';
import { edit } from '../overlaps/action';
import { SERVERS } from '../place/place';
import { untilWell } from '../settle';
import { SETTINGS } from './servers';
import { ordinarily, type Verb } from './verb';

const MAX_DELAY_MS = 8000;
const REQUIRED = { synchronous: { number: 1, durability: 'required' } };

function chooseChanges({ wanted }: Life, random: Random, count: number): Partial<Wanted> {
  const first = random.integer(0, SERVERS.length - 1);
  const servers = [...SERVERS, ...SERVERS].slice(first, first + count).toSorted();
  const name = random.pick(Object.keys(SETTINGS));
  return {
    servers,
    primary: random.pick(servers),
    parameters: { ...wanted.parameters, [name]: random.pick(SETTINGS[name]!) },
    ...(random.chance(0.5) ? { openFiles: (wanted.openFiles ?? 65_536) + 1 } : {}),
  };
}

/** The second edit restores the durability, because other steps rely on it. */
async function editTwice(life: Life, random: Random): Promise<void> {
  const { more = {} } = life.wanted;
  const rows = new AcknowledgedRows(life);
  await life.sql('app', CREATE_ACKNOWLEDGED);
  await life.place.sessions.close();
  await rows.start(SERVERS);
  try {
    const changes = { ...chooseChanges(life, random, 3), more: { ...more, replication: REQUIRED } };
    const { code, text } = await edit(life, changes);
    if (code !== 0) throw new Difference(`the edit was refused:\n${text}`);
    await (random.chance(0.5) ? pause(random.between(0, MAX_DELAY_MS)) : untilWell(life));
    await life.apply({ ...chooseChanges(life, random, random.integer(2, 3)), more });
    await untilWell(life);
  } finally {
    await rows.stop();
  }
  await life.place.sessions.close();
  await rows.check({ mayLose: false });
  await life.sql('app', DROP_ACKNOWLEDGED);
}

export const EDITS: Readonly<Record<string, Verb>> = {
  edit: { weight: ordinarily(2), act: editTwice },
};
