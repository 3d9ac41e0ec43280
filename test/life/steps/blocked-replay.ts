/** Reports on the standbys, for which WAL replay waits. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Random } from '../../sim/kernel/random';
import { type Life } from '../life';
import { COLUMNS } from '../model/writes';
import { backup } from './backups';
import { mark, untilEverywhere } from './marks';
import { ordinarily, type Verb } from './verb';
import { remember } from './writes';

/** What the readers on the standbys run, and the statements on the primary that conflict with it. */
const CONFLICTS = [
  { read: 'begin; select from report', writes: [] },
  {
    read: 'begin isolation level repeatable read; select 1',
    writes: ['delete from report', 'vacuum report'],
  },
] as const;

/** Longer than a backup takes, but below the default of `max_standby_streaming_delay`. */
const REPORT_MS = 15_000;

async function beginReports(
  life: Life,
  { read, writes }: (typeof CONFLICTS)[number],
): Promise<void> {
  await life.sql('app', `create table report (${COLUMNS}); insert into report values (1, '', '')`);
  await untilEverywhere(life, await mark(life));
  life.say(`on the standbys: ${read}`);
  for (const standby of life.standbys) await life.place.sessions.query(standby, 'app', read);
  for (const statement of [...writes, 'drop table report']) await life.sql('app', statement);
}

/** Leaves a transaction open on every standby, for which WAL replay then waits indefinitely. */
export async function blockReplay(life: Life, random: Random): Promise<void> {
  const conflict = random.pick(CONFLICTS);
  const patient = { max_standby_streaming_delay: -1, hot_standby_feedback: 'off' };
  await life.apply({ parameters: { ...life.wanted.parameters, ...patient } });
  await beginReports(life, conflict);
}

/** The standbys have received the last commits when the backup is requested, but have not replayed them. */
async function backUpDuringReports(life: Life, random: Random): Promise<void> {
  await life.until('any automatic backup', ({ backupUnderWay }) => backupUnderWay === null);
  // A lock conflicts whatever the parameters are.
  await beginReports(life, CONFLICTS[0]);
  await remember(life);
  life.reached.add('a backup while replay is blocked');
  const taking = backup(life, random);
  // pgswarm may wait for the standby, so the reports must not wait for the backup.
  await Promise.race([taking, pause(REPORT_MS)]);
  life.say('ending the reports');
  await life.place.sessions.close();
  await taking;
}

export const BLOCKED_REPLAY: Readonly<Record<string, Verb>> = {
  'blocked-backup': { weight: ordinarily(10), act: backUpDuringReports },
};
