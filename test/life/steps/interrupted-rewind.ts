/**
 * Steps in which the new primary is lost during the rewind of the former one, so that no running server has
 * usable data. No row changes in between, so every outcome must keep all rows.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { errorMessage } from '../../../src/core/base/errors';
import { dataVolumeName } from '../../../src/core/base/names';
import { type Random } from '../../sim/kernel/random';
import { archiveCopy, tryRestoreCopy, untilClaimed } from '../checks/copies';
import { windowOf } from '../checks/offers';
import { Difference, type Life } from '../life';
import { CLUSTER } from '../place/place';
import { isWell } from '../settle';
import { takeDownPrimary } from './lost-upstream';
import { FORCED, isRunning, switchTo } from './manual-promotions';
import { mark, untilEverywhere } from './marks';
import { untilReported } from './rollbacks';

const EMIT = "pg_logical_emit_message(false, 'life', repeat('x', 8000))";

/** Starts the former primary, loses the new one, and returns a function that starts the new one again. */
type Interruption = (life: Life, former: string, start: () => void) => Promise<() => void>;

/** pg_rewind fails halfway, and no clone can finish either, while the source has an unreadable file. */
const failHalfway: Interruption = async (life, former, start) => {
  const { swarm } = life.place;
  const volume = swarm.volume(dataVolumeName(CLUSTER, life.primary));
  const [settings] = await life.sql('app', 'show data_directory');
  const unreadable = `${String(settings!['data_directory'])}/unreadable`;
  await swarm.container(life.primary).run('sh', '-c', 'echo > "$0" && chmod 000 "$0"', unreadable);
  start();
  await untilReported(life, `the rewind of ${former} to fail`, [former], ({ busy }) =>
    /^cloning from .*interrupted rewind/.test(busy ?? ''),
  );
  const restart = await takeDownPrimary(life);
  rmSync(join(volume, 'pgdata/unreadable'));
  return restart;
};

/**
 * pg_rewind finishes, but the WAL that was written during its copy never arrives. The instance manager is
 * suspended meanwhile, so that it cannot start PostgreSQL before the primary is lost.
 */
const loseLastWal: Interruption = async (life, former, start) => {
  const { swarm } = life.place;
  const [settings] = await life.sql(
    'app',
    "select pid, current_setting('data_directory') as directory from pg_stat_activity where backend_type = 'walwriter'",
  );
  // The primary then loses that WAL too, and returns without reaching the standby's consistency point.
  await swarm.container(life.primary).run('sh', '-c', `kill -STOP ${String(settings!['pid'])}`);
  const writing = life
    .sql('postgres', `do $$ begin loop perform ${EMIT}, pg_sleep(0.01); end loop; end $$`)
    .catch((error: unknown) => life.say(`the writes have ended: ${errorMessage(error)}`));
  start();
  await untilReported(life, `${former} to return`, [former], () => true);
  const script = [
    'until file=$(grep -lx pg_rewind /proc/[0-9]*/comm 2> /dev/null) || [ -n "$file" ]; do sleep 0.01; done',
    'manager=$(cut -d " " -f 4 "${file%comm}stat") && kill -STOP $manager',
    'until [ "$(cut -d " " -f 3 "${file%comm}stat")" = Z ]; do sleep 0.01; done',
    '[ -f "$0/backup_label" ] && echo $manager',
  ].join('\n');
  const container = swarm.container(former);
  const directory = String(settings!['directory']);
  const manager = await container.run('timeout', '120', 'sh', '-c', script, directory);
  const { primary } = life;
  const restart = await swarm.takeDown(primary);
  await writing;
  await life.place.sessions.close();
  await container.run('sh', '-c', `kill -CONT ${manager}`);
  await life.until('the primary to fail', (status) => !isRunning(status, primary));
  await untilReported(
    life,
    `${former} to start`,
    [former],
    ({ postgres }) => postgres.state === 'starting',
  );
  return restart;
};

/** Follows the advice of the refusal, and compares the rows of the new cluster. */
async function restoreArchive(life: Life, server: string): Promise<void> {
  const latest = await tryRestoreCopy(life, archiveCopy(life, server));
  if (latest.code === 0) return;
  const [, lsn, timeline] = /lsn: (\w+\/\w+),\s+timeline: (\d+)/.exec(latest.text) ?? [];
  const target = { lsn, timeline: Number(timeline), exclusive: true };
  const { code, text } =
    lsn === undefined ? latest : await tryRestoreCopy(life, archiveCopy(life, server, { target }));
  if (code !== 0) throw new Difference(`could not restore the archive of ${server}:\n${text}`);
}

/** The forced promotion must begin no term, and must name a way out that works. */
async function forceRewound(life: Life, random: Random, interrupt: Interruption): Promise<void> {
  const { swarm } = life.place;
  const former = life.primary;
  const [successor, ...others] = random.shuffled(life.standbys);
  const last = await untilEverywhere(life, await mark(life));
  const hasBackup = windowOf(life, former)?.points != null;
  if (hasBackup && !(await untilClaimed(life, last, [former]))) return;
  const startSuccessor = await swarm.takeDown(successor!);
  const startOthers = await Promise.all(others.map((name) => swarm.takeDown(name)));
  for (const text of [`select ${EMIT}`, 'checkpoint']) await life.sql('postgres', text);
  const startFormer = await takeDownPrimary(life);
  startSuccessor();
  await untilReported(
    life,
    `${successor!} to return`,
    [successor!],
    ({ postgres }) => postgres.state === 'standby',
  );
  await switchTo(life, successor!, ...FORCED);
  const restartSuccessor = await interrupt(life, former, startFormer);
  if (random.chance(0.5)) {
    life.say(`replacing the container of ${former}`);
    (await swarm.takeDown(former))();
  }
  await untilReported(life, `${former} to be idle`, [former], ({ busy }) => busy === null);

  const words = ['promote', CLUSTER, former, '--yes', ...FORCED, '--wait', '60'];
  const { code, text } = await life.attempt(...words);
  if (code === 0 || life.primary !== successor || !text.includes('spec.bootstrap.restore')) {
    throw new Difference(`the promotion of ${former} was not refused with a way out:\n${text}`);
  }
  if (hasBackup) await restoreArchive(life, former);
  for (const start of [restartSuccessor, ...startOthers]) start();
  await life.until('every server to run', (status) => isWell(status, life.wanted.servers));
}

export const forceHalfRewound = (life: Life, random: Random): Promise<void> =>
  forceRewound(life, random, failHalfway);

export const forceInconsistent = (life: Life, random: Random): Promise<void> =>
  forceRewound(life, random, loseLastWal);
