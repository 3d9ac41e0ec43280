/**
 * The temporary databases into which a dump is loaded. They take the place of the existing ones only
 * after the whole dump has been loaded.
 */
import {
  BEGIN_FUNCTION_PATHS_SQL,
  describeFunctionPaths,
  END_FUNCTION_PATHS_SQL,
  LIST_FUNCTION_PATHS_SQL,
  type FunctionPath,
} from '../function-paths';
import { buildCopiedColumnsSql } from '../outdated-objects-sql';
import { DATABASES_SQL, SETTINGS_SQL } from '../import/sql';
import { describeLogicalReplicationLoadBlocker } from '../../../core/backups/load';
import {
  ASSIGN_OWNER_SQL,
  buildDropDatabaseSql,
  buildSwapSql,
  CONTENTS_SUMMARY_SQL,
  SERVER_START_SQL,
  STAGING_DATABASE_PREFIX,
  USER_OBJECTS_SQL,
  type DatabaseSwap,
} from '../../../core/databases/dump-file/sql';
import {
  buildCreateDatabaseStatement,
  buildDatabasePropertyStatements,
  buildSettingStatement,
} from '../../../core/migration/import/database-statements';
import {
  chooseSubstituteLocale,
  completeOptions,
  isLocaleError,
  renderDatabaseOptions,
  type DatabaseOptions,
} from '../../../core/databases/dump-file/database-options';
import {
  buildReinstatementStatements,
  buildRetirementStatements,
  PREVIOUS_DATABASE_PREFIX,
  type PreviousDatabase,
} from '../../../core/databases/dump-file/previous';
import { buildMarkRoleSql } from '../../../core/databases/dump-file/new-roles';
import { errorMessage, OperatingError } from '../../../core/base/errors';
import { type SourceDatabase, type SourceSetting } from '../../../core/migration/import/source';
import { quoteSqlIdentifier, quoteSqlLiteral } from '../../../core/databases/declared';
import {
  buildRestoreModeSql,
  END_TIMESCALEDB_RESTORE_SQL,
} from '../../../core/databases/timescaledb';
import {
  buildJsonQuery,
  createLoadError,
  queryRows,
  runSql,
  type ClientRunner,
  runClient,
} from './client';
import { EVENT_TRIGGERS_SETTING_SINCE } from '../../../core/postgres/session';
import { formatCount } from '../../../core/base/plural';

export interface StagingOptions {
  readonly runner: ClientRunner;
  readonly cluster: string;
  /** Distinguishes this load's databases from those of others. */
  readonly id: string;
  /** The owner of a new database, unless the file names one. */
  readonly owner: string;
  readonly replace: boolean;
  readonly note: (text: string) => void;
  /** Throws if the load has been cancelled. It is the last step before the swap. */
  readonly beforeSwap?: () => Promise<void> | void;
}

interface ServerFacts {
  readonly startedAt: string;
  readonly majorVersion: number;
  readonly roles: readonly string[];
  readonly databases: readonly SourceDatabase[];
  readonly settings: readonly SourceSetting[];
}

export const ADMIN_DATABASE = 'template1';
export const RESERVED_DATABASES: readonly string[] = ['postgres', 'template0', 'template1'];

const CRON_TEST_DATABASE = 'contrib_regression';

const FACTS_SQL = `
select ${SERVER_START_SQL} as "startedAt",
       current_setting('server_version_num')::int / 10000 as "majorVersion",
       (select json_agg(rolname) from pg_roles) as roles,
       (select json_agg(d) from (${DATABASES_SQL}) d) as databases,
       (select coalesce(json_agg(s), '[]') from (${SETTINGS_SQL}) s) as settings`;

async function readFacts(runner: ClientRunner): Promise<ServerFacts> {
  const [facts] = await queryRows<ServerFacts>(runner, ADMIN_DATABASE, FACTS_SQL);
  if (facts === undefined) throw new Error('the server returned no row');
  return facts;
}

export class Staging {
  readonly #options: StagingOptions;
  readonly #facts: ServerFacts;
  readonly #names: string[] = [];
  readonly #createdRoles: string[] = [];
  #hasSwapBegun = false;
  /** The databases that one load replaces share this time, so that they can be undone together. */
  #replacedAtMs: number | undefined;

  static async begin(options: StagingOptions): Promise<Staging> {
    return new Staging(options, await readFacts(options.runner));
  }

  private constructor(options: StagingOptions, facts: ServerFacts) {
    this.#options = options;
    this.#facts = facts;
  }

  get majorVersion(): number {
    return this.#facts.majorVersion;
  }

  /** Describes a database as it was when the load began. */
  findExisting(name: string): SourceDatabase | undefined {
    return this.#facts.databases.find((each) => each.name === name);
  }

  /** Whether the existing databases may have been replaced. */
  get hasSwapBegun(): boolean {
    return this.#hasSwapBegun;
  }

  async drop(names: readonly string[]): Promise<void> {
    await this.#run(names.map(buildDropDatabaseSql).join('\n'));
  }

  hadRole(name: string): boolean {
    return this.#facts.roles.includes(name);
  }

  hasAddedRole(name: string): boolean {
    return this.#createdRoles.includes(name);
  }

  addRole(name: string): void {
    this.#createdRoles.push(name);
  }

  /** Creates the missing roles without a login. `user` names what refers to them. */
  async createMissingRoles(names: readonly string[], user: string): Promise<void> {
    for (const name of names) {
      if (this.hadRole(name) || this.hasAddedRole(name)) continue;
      this.addRole(name);
      await this.#run(
        `create role ${quoteSqlIdentifier(name)} nologin; ${buildMarkRoleSql(name, Date.now())}`,
      );
      this.#options.note(`Role ${name} was created without a login, because ${user} refers to it.`);
    }
  }

  /** Drops the new roles that turned out not to own or be granted anything. */
  async dropUnusedRoles(): Promise<void> {
    const unused = await queryRows<{ name: string }>(
      this.#options.runner,
      ADMIN_DATABASE,
      `select rolname as name from pg_roles r where not exists (
         select from pg_shdepend where (refclassid, refobjid) = ('pg_authid'::regclass, r.oid))`,
    );
    const names = unused.map(({ name }) => name).filter((name) => this.hasAddedRole(name));
    for (const name of names) {
      await this.#run(`drop role ${quoteSqlIdentifier(name)}`);
      this.#options.note(`Role ${name} was dropped again, because the database does not use it.`);
    }
  }

  /** Lists the columns whose values the dump's major version computed differently, as `target: name`. */
  async listOutdatedColumns(
    staged: string,
    target: string,
    dumpedFrom: number,
  ): Promise<readonly string[]> {
    if (!(dumpedFrom < this.majorVersion)) return [];
    const sql = buildCopiedColumnsSql(dumpedFrom, this.majorVersion);
    const rows = await queryRows<{ name: string }>(this.#options.runner, staged, sql);
    return rows.map(({ name }) => `${target}: ${name}`);
  }

  #reserveName(): string {
    const name = `${STAGING_DATABASE_PREFIX}${this.#options.id}_${this.#names.length}`;
    this.#names.push(name);
    return name;
  }

  /** Creates a temporary database, with the owner and locale of `model` if that database exists. */
  async create(model: string): Promise<string> {
    const name = this.#reserveName();
    const existing = this.findExisting(model);
    const statement =
      existing === undefined
        ? `create database ${name} owner ${quoteSqlIdentifier(this.#options.owner)} template template0`
        : buildCreateDatabaseStatement(
            { ...existing, name },
            { usesMusl: false, locale: undefined },
          );
    await this.#run(statement);
    return name;
  }

  /** Creates a temporary database with a dump's sort order, or with the closest one available. */
  async createWithOptions(recorded: DatabaseOptions): Promise<string> {
    const [name, wanted] = [this.#reserveName(), completeOptions(recorded)];
    const create = async (options: DatabaseOptions): Promise<void> =>
      await this.#run(`create database ${name} ${renderDatabaseOptions(options)}`);
    try {
      await create(wanted);
    } catch (error) {
      const substitute = isLocaleError(errorMessage(error)) ? chooseSubstituteLocale(wanted) : null;
      if (substitute === null) throw error;
      await create(substitute.options);
      if (substitute.change !== null) this.#options.note(substitute.change);
    }
    return name;
  }

  /** Gives a temporary database the privileges and settings of the database that it replaces. */
  async copyProperties(name: string, model: string): Promise<void> {
    const existing = this.findExisting(model);
    if (existing === undefined) return;
    const settings = this.#facts.settings.filter(({ database }) => database === model);
    await this.#run(
      [
        ...buildDatabasePropertyStatements({ ...existing, name }),
        ...settings.map((setting) => buildSettingStatement({ ...setting, database: name })),
      ].join(';\n'),
    );
  }

  /** Runs a program that loads into a database. TimescaleDB's hooks and jobs stay off until the commit. */
  async restore(name: string, script: string, input: AsyncIterable<Buffer>): Promise<void> {
    const { runner, note } = this.#options;
    if (name === ADMIN_DATABASE) {
      await runClient(runner, { script, database: name }, input);
      return;
    }
    await this.#run(buildRestoreModeSql(name, true));
    await runSql(runner, name, BEGIN_FUNCTION_PATHS_SQL);
    // The paths are set by event triggers, which pgswarm's sessions disable.
    const enables = this.majorVersion >= EVENT_TRIGGERS_SETTING_SINCE;
    const prelude = enables ? 'export PGOPTIONS="$PGOPTIONS -c event_triggers=on"; ' : '';
    await runClient(runner, { script: prelude + script, database: name }, input);
    const paths = await runSql(
      runner,
      name,
      `${buildJsonQuery(LIST_FUNCTION_PATHS_SQL)}; ${END_FUNCTION_PATHS_SQL}`,
    );
    for (const text of describeFunctionPaths(JSON.parse(paths) as FunctionPath[])) note(text);
  }

  /** pg_cron can be created only in the database that runs its jobs, or in that of its own tests. */
  async createCronExtension(name: string): Promise<void> {
    await this.#run(`alter database ${name} rename to ${CRON_TEST_DATABASE}`);
    try {
      await runSql(this.#options.runner, CRON_TEST_DATABASE, 'create extension pg_cron');
    } finally {
      await this.#run(`alter database ${CRON_TEST_DATABASE} rename to ${name}`);
    }
  }

  async isEmpty(database: string): Promise<boolean> {
    const [row] = await queryRows<{ count: number }>(
      this.#options.runner,
      database,
      USER_OBJECTS_SQL,
    );
    return row?.count === 0;
  }

  /** Throws unless the database is absent or empty, or may be replaced. Returns whether it exists. */
  async checkTarget(name: string): Promise<boolean> {
    if (RESERVED_DATABASES.includes(name)) {
      throw createLoadError(`database ${name} is reserved; choose a different one with --database`);
    }
    const [found] = await queryRows<{
      subscriptions: string[];
      slots: string[];
      isInvalid: boolean;
    }>(
      this.#options.runner,
      ADMIN_DATABASE,
      `select array(select subname from pg_subscription where subdbid = d.oid order by 1) as subscriptions,
              array(select slot_name from pg_replication_slots where datoid = d.oid order by 1) as slots,
              datconnlimit = -2 as "isInvalid"
         from pg_database d where datname = ${quoteSqlLiteral(name)}`,
    );
    if (found === undefined) return false;
    const blocker = describeLogicalReplicationLoadBlocker(name, found.subscriptions, found.slots);
    if (blocker !== null) throw createLoadError(blocker, 'DatabaseReplicated');
    // An interrupted DROP DATABASE leaves an invalid database that cannot be used or renamed.
    if (found.isInvalid) {
      await this.drop([name]);
      return false;
    }
    if (this.#options.replace || (await this.isEmpty(name))) return true;
    throw createLoadError(
      `database ${name} is not empty; use --replace to overwrite it`,
      'DatabaseExists',
    );
  }

  /** Puts the temporary databases in place. `targets` maps them to their final names. */
  async commit(targets: ReadonlyMap<string, string>): Promise<void> {
    for (const staging of targets.keys()) {
      const statements = [
        ASSIGN_OWNER_SQL,
        END_TIMESCALEDB_RESTORE_SQL,
        buildRestoreModeSql(staging, false),
        'analyze',
      ];
      await runSql(this.#options.runner, staging, statements.join(';\n'));
    }
    const swaps: DatabaseSwap[] = [];
    for (const [staging, name] of targets) {
      swaps.push(await this.#planSwap(staging, name, swaps.length));
    }
    await this.#swap(swaps);
  }

  /** Puts previous databases back in one transaction. The current ones are kept in turn. */
  async reinstate(databases: readonly PreviousDatabase[]): Promise<void> {
    const swaps: DatabaseSwap[] = [];
    for (const previous of databases) {
      const swap = await this.#planSwap(previous.name, previous.formerName, swaps.length);
      swaps.push({
        ...swap,
        statements: [...swap.statements, ...buildReinstatementStatements(previous)],
      });
    }
    await this.#swap(swaps);
  }

  /** A database that has contents is kept, so that the load can be undone. */
  async #planSwap(staging: string, name: string, index: number): Promise<DatabaseSwap> {
    const { runner, note } = this.#options;
    if (!(await this.checkTarget(name))) return { staging, name, replaced: null, statements: [] };
    const [current] = await queryRows<{ connectionLimit: number; isOpen: boolean; nowMs: number }>(
      runner,
      ADMIN_DATABASE,
      `select datconnlimit as "connectionLimit", datallowconn as "isOpen",
              floor(extract(epoch from now()) * 1000) as "nowMs"
         from pg_database where datname = ${quoteSqlLiteral(name)}`,
    );
    if (current === undefined) return { staging, name, replaced: null, statements: [] };
    const { connectionLimit, isOpen, nowMs } = current;
    const wasEmpty = isOpen && (await this.isEmpty(name));
    if (!wasEmpty) {
      const before = isOpen ? await this.#summarize(name) : 'closed to connections';
      note(`Replacing database ${name} (${before}) with ${await this.#summarize(staging)}.`);
    }
    this.#replacedAtMs ??= nowMs;
    const replaced = `${PREVIOUS_DATABASE_PREFIX}${this.#replacedAtMs}_${index}`;
    const statements = buildRetirementStatements({
      name: replaced,
      formerName: name,
      connectionLimit,
    });
    return { staging, name, replaced, wasEmpty, statements };
  }

  async #summarize(database: string): Promise<string> {
    const [{ tables, rows } = { tables: 0, rows: 0 }] = await queryRows<{
      tables: number;
      rows: number;
    }>(this.#options.runner, database, CONTENTS_SUMMARY_SQL);
    return `${formatCount(tables, 'table')}, about ${Math.round(rows)} rows`;
  }

  /** The swap may have been committed even if it reports an error. */
  async #swap(swaps: readonly DatabaseSwap[]): Promise<void> {
    await this.#options.beforeSwap?.();
    this.#hasSwapBegun = true;
    let kept = swaps.flatMap(({ replaced }) => replaced ?? []);
    try {
      await this.#run(buildSwapSql(swaps, this.#facts.startedAt));
      this.#createdRoles.length = 0;
      for (const { replaced, wasEmpty = false } of swaps) {
        // Clients could write until the swap, so only this check shows that nothing is lost.
        if (wasEmpty && replaced !== null && (await this.isEmpty(replaced))) {
          this.#names.push(replaced);
        }
      }
      kept = kept.filter((name) => !this.#names.includes(name));
      if (kept.length === 0) return;
      this.#options.note(
        `The previous contents are kept for a day as ${kept.join(', ')}. To return to them, run: pgswarm load ${this.#options.cluster} ${kept[0] ?? ''} --undo`,
      );
    } catch (error) {
      if (kept.length === 0) throw error;
      const message = `${errorMessage(error)}. If ${kept.join(' or ')} exists, the dump was loaded nevertheless, and that database has the previous contents`;
      throw new OperatingError('refused', 'ProgramFailed', message, error);
    }
  }

  /**
   * Drops the temporary databases, which after a commit are the replaced empty ones. After a failure, it
   * also drops the new roles.
   */
  async cleanUp(): Promise<void> {
    const roles = this.#createdRoles.map(
      (name) => `drop role if exists ${quoteSqlIdentifier(name)};`,
    );
    await this.#run([...this.#names.map(buildDropDatabaseSql), ...roles].join('\n'));
  }

  async #run(sql: string): Promise<void> {
    await runSql(this.#options.runner, ADMIN_DATABASE, sql);
  }
}
