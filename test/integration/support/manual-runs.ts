/** Helpers for the tests of standbys that run without pgswarm. */
import { execFileSync } from 'node:child_process';
import { settingsWith } from './assignments';
import { findBinDirectory, type InstanceProcess, runAs } from './instance-process';
import { LocalCluster } from './local-cluster';

export const NAMES = ['pg1', 'pg2', 'pg3'] as const;

/** The commit must precede the instance manager's reaction. */
export const PROMOTE_AND_COMMIT = `do $$ begin perform pg_promote(false);
  while pg_is_in_recovery() loop perform pg_sleep(0.001); end loop; commit;
  insert into numbers (filler) select 'by hand' from generate_series(1, 500); end $$`;

export async function withCluster(
  test: Mocha.Context,
  use: (servers: LocalCluster<(typeof NAMES)[number]>) => Promise<void>,
): Promise<void> {
  const binDirectory = findBinDirectory();
  if (binDirectory === null || runAs() === null) test.skip();
  const servers = await LocalCluster.create(binDirectory, NAMES, settingsWith({}));
  try {
    await use(servers);
  } finally {
    await servers.end();
  }
}

/** Runs shell commands in a server's data directory, as its owner. */
export const runInDataDirectory = ({ volume }: InstanceProcess, script: string): string =>
  execFileSync('sh', ['-ec', script], {
    cwd: `${volume}/pgdata`,
    env: { PATH: `${findBinDirectory()!}:/usr/bin:/bin`, PGDATA: `${volume}/pgdata` },
    encoding: 'utf8',
    ...runAs(),
  });
