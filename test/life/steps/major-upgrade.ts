/** A major upgrade that is accepted or undone after a commit on the new version. */
import { type Random } from '../../sim/kernel/random';
import { document, Difference, WAIT, type Life } from '../life';
import { CLUSTER } from '../place/place';
import { settle } from '../settle';
import { mark } from './marks';
import { ordinarily, type Verb } from './verb';

async function upgrade(life: Life, random: Random): Promise<void> {
  const { place, wanted: before, primary } = life;
  if (before.version !== 17) return;
  const run = async (...options: readonly string[]): Promise<void> => {
    await life.until('the backups', ({ backupUnderWay }) => backupUnderWay === null);
    await place.sessions.close();
    await life.type('major-upgrade', CLUSTER, '--yes', ...options, ...WAIT);
  };
  const more = { ...before.more, image: 'pgswarm:both' };
  life.wanted = { ...before, primary, version: 18, more };
  await place.sessions.close();
  const { code, text } = await place.apply(document(life.wanted), ...WAIT);
  if (code !== 0) throw new Difference(`the rehearsal of the upgrade failed:\n${text}`);
  await run();
  await settle(life);
  const { before: contents } = await mark(life);
  // The targets of the old version cannot be restored in place.
  life.model = { ...life.model, points: [], abandoned: [] };
  const isAccepted = random.chance(0.5);
  if (isAccepted) {
    await life.until('a backup of the new version', ({ backups }) => backups.length > 0);
  }
  await run(isAccepted ? '--accept' : '--undo');
  life.reached.add(isAccepted ? 'an accepted upgrade' : 'an undone upgrade');
  if (isAccepted) return;
  life.model = { ...life.model, contents };
  await life.apply({ version: 17 });
}

export const UPGRADING: Readonly<Record<string, Verb>> = {
  upgrade: { weight: ordinarily(3), act: upgrade },
};
