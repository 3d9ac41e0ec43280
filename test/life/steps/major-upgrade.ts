/** A major upgrade that is accepted or undone after a commit on the new version. */
import { type Random } from '../../sim/kernel/random';
import { untilClaimed } from '../checks/copies';
import { document, Difference, WAIT, type Life, type Wanted } from '../life';
import { EMPTY_LOG, logOf } from '../model/client-log';
import { type Point } from '../model/model';
import { CLUSTER } from '../place/place';
import { settle } from '../settle';
import { beginAudit, checkAudit } from './login-audit';
import { mark } from './marks';
import { beginPrices, checkPrices } from './prices';
import { untilCopied } from './restores';
import { ordinarily, type Verb } from './verb';
import { remember } from './writes';

const ofVersion = (version: number, points: readonly Point[]): readonly Point[] =>
  points.map((point) => ({ ...point, version }));

/** Adds objects that the temporary servers of an upgrade could change. */
async function addHazards(
  life: Life,
  random: Random,
): Promise<Pick<Wanted, 'parameters'> & { readonly check: () => Promise<void> }> {
  const isAudited = random.fork('audit').chance(0.5);
  if (isAudited) await beginAudit(life);
  const hasPrices = random.fork('prices').chance(0.5);
  return {
    parameters: { ...life.wanted.parameters, ...(hasPrices ? await beginPrices(life) : {}) },
    check: async () => {
      if (isAudited) await checkAudit(life);
      if (hasPrices) await checkPrices(life);
    },
  };
}

async function upgrade(life: Life, random: Random): Promise<void> {
  const { place, wanted: before, primary } = life;
  if (before.version !== 17) return;
  const run = async (...options: readonly string[]): Promise<void> => {
    await life.until('the backups', ({ backupUnderWay }) => backupUnderWay === null);
    await place.sessions.close();
    await life.type('major-upgrade', CLUSTER, '--yes', ...options, ...WAIT);
  };
  const { parameters, check } = await addHazards(life, random);
  const more = { ...before.more, image: 'pgswarm:both' };
  life.wanted = { ...before, primary, version: 18, parameters, more };
  await place.sessions.close();
  const { code, text } = await place.apply(document(life.wanted), ...WAIT);
  if (code !== 0) throw new Difference(`the rehearsal of the upgrade failed:\n${text}`);
  await run();
  // The new version has its own timelines and backups.
  const log = logOf(life.model);
  life.model = { ...life.model, log: EMPTY_LOG };
  await settle(life);
  await check();
  const { contents, points, abandoned = [], replaced = [] } = life.model;
  life.model = { ...life.model, points: [], abandoned: [], log: EMPTY_LOG };
  const isAccepted = random.chance(0.5);
  if (isAccepted || random.chance(0.7)) {
    await life.until('a backup of the new version', ({ backups }) => backups.length > 0);
    await untilCopied(life, life.primary);
    await remember(life);
    await untilClaimed(life, await mark(life), [...before.servers, ...(before.keys ? [null] : [])]);
  } else await mark(life);
  await run(isAccepted ? '--accept' : '--undo');
  life.reached.add(isAccepted ? 'an accepted upgrade' : 'an undone upgrade');
  if (isAccepted) {
    const old = ofVersion(17, [...points, ...abandoned]);
    life.model = { ...life.model, isUpgraded: true, replaced: [...replaced, ...old] };
    return;
  }
  const undone = ofVersion(18, life.model.points);
  life.model = {
    ...life.model,
    contents,
    points,
    abandoned,
    log,
    replaced: [...replaced, ...undone],
  };
  await life.apply({ version: 17 });
}

export const UPGRADING: Readonly<Record<string, Verb>> = {
  upgrade: { weight: (model) => (model.isUpgraded ? 0 : ordinarily(8)(model)), act: upgrade },
};
