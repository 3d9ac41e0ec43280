/**
 * Runs the SQL output of pg_dump or pg_dumpall. Every database that it names is redirected to a
 * temporary one, and roles that already exist are left unchanged.
 */
import { randomBytes } from 'node:crypto';
import {
  hasSortOrder,
  omitOptions,
  parseDatabaseOptions,
} from '../../../core/databases/dump-file/database-options';
import { parseSourceVersion } from '../../../core/databases/dump-file/source-version';
import { SqlScanner, type ScriptPart } from '../../../core/databases/dump-file/sql-scanner';
import {
  adaptRoleStatement,
  adaptStatement,
  createsCronExtension,
  isSessionSetup,
  listPolicyRoles,
  classifyLeadingStatement,
  classifyStatement,
  parseConnectCommand,
  isData,
  type DumpStatement,
} from '../../../core/databases/dump-file/statements';
import { buildMarkRoleSql } from '../../../core/databases/dump-file/new-roles';
import { quoteSqlIdentifier } from '../../../core/databases/declared';
import {
  buildPsqlCommand,
  createDataOnlyError,
  createLoadError,
  createUnsupportedInputError,
  runClient,
  type ClientRunner,
} from './client';
import { RESERVED_DATABASES, type Staging } from './staging';

export interface ScriptOptions {
  readonly runner: ClientRunner;
  readonly staging: Staging;
  /** The temporary database in which the script starts. It also receives the contents of `postgres`. */
  readonly initial: string;
  readonly owner: string;
  readonly keepsOwners: boolean;
  readonly allowsSuperusers: boolean;
  /** Whether a database stays in the tablespace that the script names. */
  readonly keepsTablespaces?: boolean;
  /** Whether the script's databases keep their names, so that each can be checked when it is named. */
  readonly keepsNames?: boolean;
}

export interface ScriptResult {
  /** The temporary databases, by the name that they have in the script. */
  readonly databases: ReadonlyMap<string, string>;
  /** The names of those that have a sort order from the script. */
  readonly sorted: ReadonlySet<string>;
  readonly notes: readonly string[];
  /** The major version that the script was dumped from, or NaN. */
  readonly sourceVersion: number;
}

const DUMP_BOUNDARY = /^-- PostgreSQL database (?:cluster )?dump( complete)?$/;
/** These are omitted, because each `\connect` starts a new psql, which has its own restricted mode. */
const SESSION_COMMAND = /^\\((un)?restrict \w+|encoding SQL_ASCII)$/;
/** psql silently rolls back a transaction that is still open at the end of its input. */
const END_OF_SESSION = Buffer.from(`
do $$ begin
  if pg_catalog.now() <> pg_catalog.statement_timestamp() then
    raise exception 'the file is truncated: a transaction is not committed';
  end if;
end $$;
`);
const decode = (bytes: string): string => Buffer.from(bytes, 'latin1').toString();

/**
 * In restricted mode, psql refuses the commands that the scanner cannot see, for example after a
 * function has changed the syntax of strings. The mode was added in the minor releases of August 2025.
 */
async function chooseRestrictKey(runner: ClientRunner, database: string): Promise<string | null> {
  const help = await runClient(runner, { script: 'psql --help=commands', database }, []);
  return help.includes('\\restrict') ? randomBytes(16).toString('hex') : null;
}

export class ScriptLoader {
  readonly #options: ScriptOptions;
  readonly #databases = new Map<string, string>();
  readonly #notes = new Set<string>();
  readonly #sorted = new Set<string>();
  #current: string;
  /** The settings at the start of the current session, which a new session must repeat. */
  #setup = '';
  #isInSetup = true;
  #needsCron = false;
  /** The number of dumps that have begun and not yet ended. */
  #openDumps = 0;
  #sourceVersion = NaN;
  /** Whether an object has been created since the last `\connect`. */
  #hasSchema = false;
  #hasContents = false;
  #hasReachedEnd = false;

  constructor(options: ScriptOptions) {
    this.#options = options;
    this.#current = options.initial;
  }

  /** Starts a new psql for each `\connect`, because the login of the first one may have expired. */
  async run(bytes: AsyncIterable<Buffer>): Promise<ScriptResult> {
    const restrictKey = await chooseRestrictKey(this.#options.runner, this.#options.initial);
    const script = `${buildPsqlCommand(restrictKey)} -o /dev/null`;
    const pieces = this.#translate(bytes);
    const next = { database: this.#options.initial as string | null };
    async function* untilConnect(): AsyncIterable<Buffer> {
      for (let piece = await pieces.next(); piece.done !== true; piece = await pieces.next()) {
        if (typeof piece.value === 'string') {
          next.database = piece.value;
          break;
        }
        yield piece.value;
      }
      yield END_OF_SESSION;
    }
    while (next.database !== null) {
      const { database } = next;
      next.database = null;
      if (this.#needsCron) await this.#options.staging.createCronExtension(database);
      this.#needsCron = false;
      await this.#options.staging.restore(database, script, untilConnect());
    }
    if (!this.#hasReachedEnd) throw createLoadError('psql exited before the end of the input');
    return {
      databases: this.#databases,
      sorted: this.#sorted,
      notes: [...this.#notes],
      sourceVersion: this.#sourceVersion,
    };
  }

  /** Yields the text for psql, or the name of the database in which to continue. */
  async *#translate(bytes: AsyncIterable<Buffer>): AsyncGenerator<Buffer | string> {
    const scanner = new SqlScanner();
    for await (const chunk of bytes) {
      yield* this.#translateParts(scanner.scan(chunk.toString('latin1')));
    }
    yield* this.#translateParts(scanner.scan('', true));
    if (scanner.isIncomplete || this.#openDumps > 0) {
      throw createLoadError('it is truncated: the comment that ends the dump is missing');
    }
    this.#hasReachedEnd = true;
  }

  async *#translateParts(parts: readonly ScriptPart[]): AsyncGenerator<Buffer | string> {
    let text = '';
    for (const part of parts) {
      if (part.kind === 'command' && SESSION_COMMAND.test(part.text)) continue;
      this.#assertInCompleteDump(part);
      const connect = part.kind === 'command' ? parseConnectCommand(part.text) : null;
      const isCron = part.kind === 'statement' && createsCronExtension(part.text);
      if (connect === null && !isCron) {
        const translated = this.#translatePart(part);
        text += typeof translated === 'string' ? translated : await translated;
        continue;
      }
      yield Buffer.from(text, 'latin1');
      // Creating pg_cron renames the database, so the session must end.
      this.#needsCron = isCron;
      if (connect !== null) await this.#connect(decode(connect));
      text = this.#setup;
      yield this.#current;
    }
    yield Buffer.from(text, 'latin1');
  }

  #assertInCompleteDump({ kind, text }: ScriptPart): void {
    if (this.#openDumps <= 0 && kind !== 'comment' && text.trim() !== '') {
      throw createUnsupportedInputError('it has SQL before or after the dump');
    }
    this.#hasSchema ||= /^create\s/i.test(text);
    if (!this.#hasSchema && isData(text)) throw createDataOnlyError();
  }

  async #connect(name: string): Promise<void> {
    const { initial, staging } = this.#options;
    // pg_dumpall creates neither template1 nor postgres.
    if (name === 'template1' && !this.#databases.has(name)) {
      this.#databases.set(name, await staging.create(name));
    }
    const database = name === 'postgres' ? initial : this.#databases.get(name);
    if (database === undefined) {
      throw createUnsupportedInputError(`it connects to database ${name} without creating it`);
    }
    [this.#current, this.#setup, this.#isInSetup, this.#hasSchema] = [database, '', true, false];
  }

  #translatePart({ kind, text }: ScriptPart): string | Promise<string> {
    if (kind === 'raw') return text;
    if (kind === 'statement') {
      return this.#isLeadingCleanup(text) ? '' : this.#translateStatement(text);
    }
    if (kind === 'comment') {
      if (Number.isNaN(this.#sourceVersion)) this.#sourceVersion = parseSourceVersion(text);
      const boundary = DUMP_BOUNDARY.exec(text);
      if (boundary !== null) this.#openDumps += boundary[1] === undefined ? 1 : -1;
      return '';
    }
    throw createUnsupportedInputError(
      `it has a psql command that pg_dump does not write (${decode(text.split(' ', 1).join())})`,
    );
  }

  #isLeadingCleanup(text: string): boolean {
    if (this.#hasContents) return false;
    const kind = classifyLeadingStatement(text);
    this.#hasContents = kind === 'contents';
    return kind === 'cleanup';
  }

  #translateStatement(text: string): string | Promise<string> {
    const statement = classifyStatement(text);
    this.#isInSetup &&= isSessionSetup(text);
    switch (statement.kind) {
      case 'other':
        if (this.#isInSetup) this.#setup += text;
        return /^create\s+policy\s/i.test(text)
          ? this.#translatePolicy(text)
          : adaptStatement(text);
      case 'omitted':
        if (statement.because !== null) this.#notes.add(`${statement.because} were not loaded.`);
        return '';
      case 'ownership':
        return this.#options.keepsOwners ? adaptStatement(text) : '';
      case 'database':
        return this.#translateDatabaseStatement(statement);
      case 'role':
        return this.#translateRoleStatement(text, statement);
    }
  }

  async #translatePolicy(text: string): Promise<string> {
    const { staging, keepsOwners } = this.#options;
    // A policy cannot be loaded without its roles, and omitting it would change who sees which rows.
    const roles = keepsOwners ? [] : listPolicyRoles(text).map(decode);
    await staging.createMissingRoles(roles, 'a policy');
    return text;
  }

  async #translateDatabaseStatement({
    around: [before, after],
    isCreation,
    isOwnership,
    ...statement
  }: Extract<DumpStatement, { kind: 'database' }>): Promise<string> {
    const { staging, initial, owner, keepsOwners, keepsNames, keepsTablespaces } = this.#options;
    const name = decode(statement.name);
    if (RESERVED_DATABASES.includes(name) || (isOwnership && !keepsOwners)) return '';
    if (!isCreation) return `${before}${this.#databases.get(name) ?? initial}${after}`;
    if (keepsNames === true) await staging.checkTarget(name);
    const options = parseDatabaseOptions(decode(after));
    if (options === null) {
      throw createUnsupportedInputError('it has a CREATE DATABASE that pg_dump does not write');
    }
    // psql may not have created the owner yet.
    const omitted = ['owner', ...(keepsTablespaces === true ? [] : ['tablespace'])];
    const created = await staging.createWithOptions(omitOptions(options, omitted));
    this.#databases.set(name, created);
    if (hasSortOrder(options)) this.#sorted.add(name);
    const role = (keepsOwners ? options['owner'] : undefined) ?? quoteSqlIdentifier(owner);
    return `alter database ${created} owner to ${Buffer.from(role).toString('latin1')};`;
  }

  #translateRoleStatement(
    text: string,
    { isCreation, group, ...statement }: Extract<DumpStatement, { kind: 'role' }>,
  ): string {
    const { staging, allowsSuperusers } = this.#options;
    const name = decode(statement.name);
    const isInternal = /^(postgres$|pgswarm_)/.test(name);
    // An existing role needs its memberships in the file's own roles to read the file's tables.
    const joinsNewRole =
      group !== undefined &&
      !isInternal &&
      staging.hasAddedRole(decode(group)) &&
      !group.startsWith('pgswarm_');
    if ((staging.hadRole(name) && !joinsNewRole) || name.startsWith('pgswarm_')) {
      if (!isInternal) {
        this.#notes.add(
          `Role ${name} already exists, so it keeps its attributes, password and settings.`,
        );
        if (group !== undefined || /^alter role .* set /i.test(text)) {
          this.#notes.add(`Skipped: ${decode(text)}`);
        }
      }
      // Privileges in the file can refer to pgswarm's roles.
      if (staging.hadRole(name) || !isCreation) return '';
    }
    if (isCreation) staging.addRole(name);
    if (/ PASSWORD 'md5[\da-f]{32}'/.test(text)) {
      this.#notes.add(
        `Role ${name} has an MD5 password, which works only with postgres.allowMd5Passwords.`,
      );
    }
    const adapted = adaptRoleStatement(text, allowsSuperusers) ?? '';
    if (adapted === '' || (adapted !== text && adapted.startsWith('ALTER'))) {
      this.#notes.add(
        `Role ${name} is not a superuser, because postgres.networkSuperuser is not set.`,
      );
    }
    return isCreation ? `${adapted}${buildMarkRoleSql(statement.name, Date.now())}` : adapted;
  }
}
