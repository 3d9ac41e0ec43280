/** Drops what loads have left on the primary: expired previous databases, and abandoned databases and roles. */
import { type Log } from '../../adapters/log';
import {
  withLocalConnection,
  type LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import {
  choosePreviousToDrop,
  describePreviousDatabases,
  listAbandonedDatabases,
  PREVIOUS_DATABASE_PREFIX,
  PREVIOUS_DATABASES_SQL,
  type PreviousDatabase,
} from '../../core/databases/dump-file/previous';
import { buildReopenSql, CLOSED_DATABASES_SQL } from '../../core/databases/dump-file/closing';
import {
  buildDropMarkedRolesSql,
  MARKED_ROLES_SQL,
} from '../../core/databases/dump-file/new-roles';
import { STAGING_DATABASE_PREFIX } from '../../core/databases/dump-file/sql';
import { quoteSqlIdentifier } from '../../core/databases/declared';
import { type ActivityFinding, type PostgresReport } from '../../core/model/protocol';
import { type VolumeSpace } from '../../core/model/types/storage';
import { type LocalState } from '../local-state';
import { workerInterval } from '../workers/interval';
import { type Worker } from '../workers/worker';

const INTERVAL_MS = workerInterval(20_000);
const QUERY = { timeoutMs: 10_000 };
/** Dropping a database waits for a checkpoint. */
const DROP = { timeoutMs: 30 * 60_000 };
/** A load that still has a session is running, even if its entry has expired. */
const UNUSED_SQL = `
select datname::text as name from pg_database d where starts_with(datname, '${STAGING_DATABASE_PREFIX}')
   and not exists (select from pg_stat_activity where datid = d.oid and backend_type = 'client backend')`;

/** A temporary database belongs to a running load, or must be dropped before its roles. */
const LEFT_ROLES_SQL = `${MARKED_ROLES_SQL} and not exists (select from pg_database
  where starts_with(datname, '${STAGING_DATABASE_PREFIX}') and not starts_with(datname, '${PREVIOUS_DATABASE_PREFIX}'))`;

export interface LoadCleanerOptions {
  readonly state: LocalState;
  readonly postgres: { readonly report: PostgresReport };
  readonly machine: LocalPostgresAddress;
  readonly space: () => VolumeSpace | null;
  readonly log: Log;
}

export class LoadCleaner implements Worker {
  readonly name = 'load-cleanup';
  readonly intervalMs = INTERVAL_MS;
  readonly stallAfterMs = DROP.timeoutMs;
  readonly #options: LoadCleanerOptions;
  #findings: readonly ActivityFinding[] = [];
  #abandoned: readonly string[] = [];
  #leftRoles: readonly string[] = [];

  constructor(options: LoadCleanerOptions) {
    this.#options = options;
  }

  findings(): readonly ActivityFinding[] {
    return this.isEnabled() ? this.#findings : [];
  }

  /** A restored copy is left as it is while a user inspects it. */
  isEnabled(): boolean {
    const { assignment } = this.#options.state.values;
    return (
      this.#options.postgres.report.state === 'primary' &&
      assignment !== null &&
      assignment.settings.isIsolated !== true
    );
  }

  async run(): Promise<void> {
    const { machine, space, state, log } = this.#options;
    await withLocalConnection(machine, async (connection) => {
      const drop = async (name: string, because: string): Promise<void> => {
        log.warn('Dropping a database that a load has left', { database: name, because });
        await connection.query(
          `alter database ${quoteSqlIdentifier(name)} is_template false`,
          QUERY,
        );
        await connection.query(`drop database ${quoteSqlIdentifier(name)} with (force)`, DROP);
      };
      const all = await connection.query<PreviousDatabase>(PREVIOUS_DATABASES_SQL, QUERY);
      const chosen = choosePreviousToDrop(all, space(), Date.now());
      if (chosen !== null) await drop(chosen.name, chosen.because);
      const kept = all.filter(({ name }) => name !== chosen?.name);
      this.#findings = describePreviousDatabases(kept);
      const listNames = async (sql: string): Promise<readonly string[]> =>
        (await connection.query<{ name: string }>(sql, QUERY)).map(({ name }) => name);
      const [unused, awaited] = [
        await listNames(UNUSED_SQL),
        await listNames(CLOSED_DATABASES_SQL),
      ];
      // A database must be abandoned in two runs, because the assignment may lag behind a new load.
      const before = this.#abandoned;
      const loads = state.values.assignment?.fileLoads ?? [];
      this.#abandoned = listAbandonedDatabases([...new Set([...awaited, ...unused])], loads);
      for (const name of this.#abandoned.filter((each) => before.includes(each))) {
        if (awaited.includes(name)) {
          log.warn('Opening the database that a load has left closed', { copy: name });
          await connection.query(buildReopenSql(name), QUERY);
        }
        if (unused.includes(name)) await drop(name, 'its load has ended without a result');
      }
      await this.#dropLeftRoles(connection);
    });
  }

  /** As with the databases, the roles must be abandoned in two runs. */
  async #dropLeftRoles(connection: LocalConnection): Promise<void> {
    const { state, log } = this.#options;
    const { fileLoads = [], load, settings } = state.values.assignment ?? {};
    const isLoading = fileLoads.length > 0 || load != null;
    const before = this.#leftRoles;
    const rows = isLoading ? [] : await connection.query<{ name: string }>(LEFT_ROLES_SQL, QUERY);
    const roles = rows.map(({ name }) => name);
    this.#leftRoles = roles;
    if (roles.length === 0 || !roles.every((each) => before.includes(each))) return;
    log.warn('Dropping the roles that a load has left, unless they are in use', { roles });
    const declared = (settings?.roles ?? []).map(({ name }) => name);
    await connection.query(buildDropMarkedRolesSql(declared, Date.now()), QUERY);
  }
}
