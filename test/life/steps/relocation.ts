/** A step that replaces the only server with a new one, which starts with an empty archive. */
import { type Random } from '../../sim/kernel/random';
import { archiveCopy, tryRestoreCopy } from '../checks/copies';
import { restoreIfOffered } from '../checks/offers';
import { Difference, type Life } from '../life';
import { edit } from '../overlaps/action';
import { SERVERS } from '../place/place';
import { ordinarily, type Verb } from './verb';

async function relocate(life: Life, random: Random): Promise<void> {
  const { place, primary: from } = life;
  const to = random.pick(SERVERS.filter((name) => name !== from));
  await place.sessions.close();
  const { code, text } = await edit(life, { servers: [to], primary: to });
  if (code !== 0) throw new Difference(`the edit was refused:\n${text}`);
  await life.until(`${from} to leave`, ({ servers }) => servers.every(({ name }) => name === to));
  await restoreReplacedVersion(life, to);
}

/** The last target needs the most WAL. */
async function restoreReplacedVersion(life: Life, server: string): Promise<void> {
  const point = life.model.replaced?.at(-1);
  if (point === undefined) return;
  life.say(`the target is ${point.name}, in a replaced version`);
  const copy = archiveCopy(life, server, { target: { time: point.time } });
  await restoreIfOffered(life, { server, lsn: null }, () =>
    tryRestoreCopy(life, { ...copy, point }),
  );
}

export const RELOCATING: Readonly<Record<string, Verb>> = {
  relocate: {
    weight: (model) => (model.isDamaged === true ? 0 : ordinarily(3)(model)),
    act: relocate,
  },
};
