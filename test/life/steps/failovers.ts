/** The primary's node fails right after a commit. If the status reports "no data lost", that must be true. */
import { existsSync, writeFileSync } from 'node:fs';
import { claimsWritable } from '../checks/writable';
import { Difference, type Life } from '../life';
import { withLostCommit } from '../model/client-log';
import { hasMark } from '../model/marks';
import { readContents } from '../place/read';
import { blockReplay } from './blocked-replay';
import { emptyWal } from './damage';
import { mark, untilEverywhere } from './marks';
import { suspendWalSenders, untilArchived, withholdPadding } from './padding';
import { ordinarily, type Verb } from './verb';

/** Waits for the failover, and returns a function that starts the former primary again. */
async function losePrimary(life: Life): Promise<() => unknown> {
  const { place, primary } = life;
  life.say(`taking down the node of ${primary}`);
  const restart = await place.swarm.takeDown(primary);
  await life.until('a promotion', ({ lastChange }) => lastChange?.from === primary);
  await place.sessions.close();
  await life.until(
    'a failover',
    (status) =>
      status.primary !== primary && status.lastChange?.from === primary && claimsWritable(status),
  );
  return restart;
}

async function untilRejoined(life: Life, server: string): Promise<void> {
  await life.until(`${server} to rejoin`, ({ servers }) =>
    servers.every(({ role, streaming }) => role === 'primary' || streaming),
  );
}

async function failover(life: Life, { isLagging = false, losesWal = false }): Promise<void> {
  const { place, primary } = life;
  if (isLagging) await suspendWalSenders(life);
  const last = await mark(life);
  const restart = await losePrimary(life);
  const isLost = !hasMark(await readContents(place.sessions, life.primary), last.key);
  if (isLost) life.model = withLostCommit(life.model, last.before);
  await mark(life);
  if (isLost) await checkLossReported(life);
  if (losesWal) emptyWal(life, primary);
  restart();
  await untilRejoined(life, primary);
  if (isLost) await checkLossReported(life);
}

/**
 * The new timeline begins at a segment boundary, and its archive needs the unfinished segment. A second
 * standby is behind, and streams that segment from the new primary.
 */
async function failOverDuringSwitch(life: Life): Promise<void> {
  const { primary, standbys } = life;
  const { stored } = await withholdPadding(life, standbys[0]!);
  const restart = await losePrimary(life);
  for (const server of standbys) await untilArchived(life, server, stored);
  restart();
  await untilRejoined(life, primary);
}

/** The standby reconnects after a switch record, and continues with the next segment. */
async function reconnectDuringSwitch(life: Life): Promise<void> {
  const standby = life.standbys[0]!;
  const { stored, status, isCutOff, disconnect } = await withholdPadding(life, standby);
  await disconnect();
  await untilEverywhere(life, await mark(life));
  // A restartpoint marks the segment in this way when it no longer needs it.
  if (isCutOff) writeFileSync(`${status}.ready`, '');
  await life.sql('app', 'select pg_switch_wal()');
  await life.until(`${standby} to acknowledge ${stored}`, () => !existsSync(`${status}.ready`));
  await untilArchived(life, standby, stored);
}

async function checkLossReported(life: Life): Promise<void> {
  const text = await life.statusText();
  const { term, losses } = life.place.status()!;
  const isListed = losses.some((loss) => loss.term === term - 1 && loss.isUnacknowledged !== true);
  if (isListed && !/^last change:.*no data lost/m.test(text)) return;
  throw new Difference(`the status does not report the loss of an acknowledged commit:\n${text}`);
}

export const FAILOVERS: Readonly<Record<string, Verb>> = {
  failover: {
    weight: ordinarily(1),
    act: async (life, random) => {
      if (random.chance(0.5)) await blockReplay(life, random);
      await failover(life, { isLagging: false });
    },
  },
  'lossy-failover': { weight: ordinarily(1), act: (life) => failover(life, { isLagging: true }) },
};

export const DAMAGING_FAILOVERS: Readonly<Record<string, Verb>> = {
  'emptied-failover': {
    weight: ordinarily(1),
    act: (life) => failover(life, { isLagging: true, losesWal: true }),
  },
  'boundary-failover': { weight: ordinarily(1), act: failOverDuringSwitch },
  'boundary-reconnect': { weight: ordinarily(1), act: reconnectDuringSwitch },
};
