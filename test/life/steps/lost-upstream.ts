/** A step in which the primary is lost while a standby is rejoining. */
import { type Random } from '../../sim/kernel/random';
import { type Life } from '../life';
import { isWell, untilReplayed } from '../settle';
import { FORCED, isRunning, switchTo } from './manual-promotions';
import { mark, untilEverywhere } from './marks';
import { untilReported } from './rollbacks';

export async function takeDownPrimary(life: Life): Promise<() => void> {
  const { place, primary } = life;
  await place.sessions.close();
  const restart = await place.swarm.takeDown(primary);
  await life.until('the primary to fail', (status) => !isRunning(status, primary));
  return restart;
}

/**
 * A standby is ahead of a failover that it has missed. The new primary is lost during its reclone, and the
 * promotion of the standby is forced. No row changes in between, so every outcome must keep all rows.
 */
export async function forceDiverged(life: Life, random: Random): Promise<void> {
  const { swarm, probes } = life.place;
  const server = random.pick(life.standbys);
  const other = random.pick(life.standbys.filter((name) => name !== server));
  await untilEverywhere(life, await mark(life));
  const restartOther = await swarm.takeDown(other);
  await life.sql('postgres', 'checkpoint');
  const [end] = await life.sql('postgres', 'select pg_switch_wal()::text as lsn');
  await untilReplayed(life, server, String(end!['lsn']));
  // Without a restartpoint, the standby would merely discard that WAL.
  await probes.query(server, 'app', 'checkpoint');
  const restartServer = await swarm.takeDown(server);
  const restartFirst = await takeDownPrimary(life);
  restartOther();
  await untilReported(
    life,
    `${other} to return`,
    [other],
    ({ postgres }) => postgres.state === 'standby',
  );
  await switchTo(life, other, ...FORCED);

  // A crashed standby is recloned, and no clone can finish while this file exists.
  const [settings] = await probes.query(other, 'app', 'show data_directory');
  const unreadable = `${String(settings!['data_directory'])}/unreadable`;
  await swarm.container(other).run('install', '-m', '000', '/dev/null', unreadable);
  restartServer();
  await untilReported(life, `${server} to begin its reclone`, [server], ({ busy }) =>
    (busy ?? '').startsWith('cloning from'),
  );
  const restartSecond = await takeDownPrimary(life);
  if (random.chance(0.5)) {
    life.say(`replacing the container of ${server}`);
    (await swarm.takeDown(server))();
  }
  await untilReported(
    life,
    `${server} to give up its reclone`,
    [server],
    ({ busy }) => busy === null,
  );
  await switchTo(life, server, ...FORCED);
  restartFirst();
  restartSecond();
  await life.until('every server to run', (status) => isWell(status, life.wanted.servers));
}
