/** A step that replaces the only server with a new one, which starts with an empty archive. */
import { type Random } from '../../sim/kernel/random';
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
  await life.until(
    `${from} to leave, or to be kept for its backups`,
    ({ servers, conditions }) =>
      servers.every(({ name }) => name === to) ||
      conditions.some(({ message }) => message.includes('is not copied to other servers')),
  );
  if (place.status()?.servers.length === 1) {
    // At most the store has the archives of replaced versions now.
    life.model = { ...life.model, replaced: [] };
    return;
  }
  await restartKeptServer(life, from);
  await life.apply({ servers: [from], primary: from });
}

/** A new container reports before it has opened its archive. */
async function restartKeptServer(life: Life, server: string): Promise<void> {
  const { place } = life;
  await place.swarm.container(server).kill();
  const sinceMs = performance.now();
  await life.until(`${server} to list its backups again`, ({ servers }) => {
    if (servers.length === 1) throw new Difference(`${server} was released while it restarted`);
    const report = place.reportsSince(sinceMs).find((each) => each.server === server);
    return report?.majorUpgrade?.earlierBackups !== undefined;
  });
}

export const RELOCATING: Readonly<Record<string, Verb>> = {
  relocate: {
    weight: (model) => (model.isDamaged === true ? 0 : ordinarily(3)(model)),
    act: relocate,
  },
};
