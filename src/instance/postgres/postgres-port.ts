/** The interface through which the instance uses PostgreSQL, and which the simulation implements. */
import { type LocalPostgres } from './local-postgres';

/** The subset of `LocalPostgres` needed to observe, stop and fence the server. */
export type PostgresPort = Pick<
  LocalPostgres,
  | 'report'
  | 'externalReport'
  | 'details'
  | 'hasSeenReload'
  | 'queryProblem'
  | 'streamProblem'
  | 'isUpstreamUnreachable'
  | 'isClientAccessDisabled'
  | 'isUnreadable'
  | 'mayWrite'
  | 'hasRun'
  | 'lacksWal'
  | 'pollIntervalMs'
  | 'inspect'
  | 'refreshStatus'
  | 'stop'
  | 'fence'
>;
