/** A standby replays a switch record, but does not receive the rest of that segment. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { truncateFileHash } from '../../../src/core/backups/archive/stored-files';
import { archiveVolumeName, dataVolumeName } from '../../../src/core/base/names';
import { eventually } from '../../support/eventually';
import { type Life } from '../life';
import { CLUSTER } from '../place/place';
import { overwrite } from './damage';
import { mark, untilEverywhere } from './marks';

interface WithheldPadding {
  /** The name and hash of the primary's version. */
  readonly stored: string;
  /** The standby's file in `archive_status`, without its extension. */
  readonly status: string;
  /** False if the kernel has enlarged the socket's buffers, so that they took the padding too. */
  readonly isCutOff: boolean;
  /** Ends the standby's connection, and lets the WAL senders continue. */
  readonly disconnect: () => Promise<void>;
}

/** Returns the function that resumes them. */
export async function suspendWalSenders(life: Life, except = ''): Promise<() => Promise<string>> {
  const rows = await life.sql(
    'postgres',
    `select pid from pg_stat_replication where application_name <> '${except}'`,
  );
  const pids = rows.map(({ pid }) => String(pid)).join(' ');
  const container = life.place.swarm.container(life.primary);
  await container.run('sh', '-c', `kill -STOP ${pids}`);
  return () => container.run('sh', '-c', `kill -CONT ${pids}`);
}

export async function untilArchived(life: Life, server: string, stored: string): Promise<void> {
  const archive = life.place.swarm.volume(archiveVolumeName(CLUSTER, server));
  await life.until(`${server} to archive ${stored}`, () =>
    readdirSync(archive, { recursive: true, encoding: 'utf8' }).some((path) =>
      new RegExp(`/wal/\\w+/${stored}`).test(`/${path}`),
    ),
  );
}

/** Any other standby receives nothing after the last commit. */
export async function withholdPadding(life: Life, standby: string): Promise<WithheldPadding> {
  const { primary } = life;
  const { probes, swarm } = life.place;
  await life.sql('app', 'select pg_switch_wal()');
  await untilEverywhere(life, await mark(life));
  const [receiver] = await probes.query(standby, 'app', 'select pid from pg_stat_wal_receiver');
  const pid = String(receiver!['pid']);
  const signal = (name: string): Promise<string> =>
    swarm.container(standby).run('sh', '-c', `kill -${name} ${pid}`);
  const untilTrue = (server: string, text: string): Promise<void> =>
    eventually(async () => {
      const rows = await probes.query(server, 'app', text);
      if (rows.length === 0) throw new Error(`no rows on ${server}: ${text}`);
    });
  const walDirectory = (server: string): string =>
    join(swarm.volume(dataVolumeName(CLUSTER, server)), 'pgdata', 'pg_wal');
  if (life.standbys.length > 1) await suspendWalSenders(life, standby);
  // The socket's buffers take the switch record, but not a whole segment.
  await signal('STOP');
  const [end] = await life.sql(
    'app',
    'select lsn::text, pg_walfile_name(lsn) as file from pg_switch_wal() lsn',
  );
  const [lsn, file] = [String(end!['lsn']), String(end!['file'])];
  await untilTrue(primary, `select from pg_stat_replication where sent_lsn >= '${lsn}'`);
  const original = readFileSync(join(walDirectory(primary), file));
  const resume = await suspendWalSenders(life);
  await signal('CONT');
  await untilTrue(standby, `select where pg_last_wal_replay_lsn() >= '${lsn}'`);
  const unsent = await probes.query(
    primary,
    'app',
    `select from pg_stat_replication where sent_lsn - '${lsn}' between 0 and ${original.length / 2}`,
  );
  const isCutOff = unsent.length > 0;
  if (isCutOff) {
    life.reached.add('a segment without its padding');
    // A recycled file has old WAL where the padding is missing.
    overwrite(join(walDirectory(standby), file), original.length - 1024);
  }
  return {
    stored: `${file}-${truncateFileHash(createHash('sha256').update(original).digest('hex'))}`,
    status: join(walDirectory(standby), 'archive_status', file),
    isCutOff,
    disconnect: async () => {
      await signal('TERM');
      await untilTrue(
        standby,
        `select where not exists (select from pg_stat_activity where pid = ${pid})`,
      );
      await resume();
    },
  };
}
