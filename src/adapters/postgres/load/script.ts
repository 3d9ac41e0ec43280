/**
 * Runs a plain SQL dump. Every database that it names is redirected to a temporary one, and roles
 * that already exist are left unchanged.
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
  parseSetCommand,
  removeOwnership,
  type ConnectCommand,
  type DumpStatement,
} from '../../../core/databases/dump-file/statements';
import { buildMarkRoleSql } from '../../../core/databases/dump-file/new-roles';
import { quoteSqlIdentifier } from '../../../core/databases/declared';
import { buildPsqlCommand, createLoadError, runClient, type ClientRunner } from './client';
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
const HARMLESS_COMMAND = /^\\(set|unset|echo|encoding|timing)\b/;
/** These variables would let psql report success although a statement failed or was rolled back. */
const ERROR_HANDLING_COMMAND = /^\\(un)?set\s+(ON_ERROR_STOP|ON_ERROR_ROLLBACK|AUTOCOMMIT)\b/;
/** psql silently rolls back a transaction that is still open at the end of its input. */
const END_OF_SESSION = Buffer.from(`
do $$ begin
  if pg_catalog.now() <> pg_catalog.statement_timestamp() then
    raise exception 'the file is truncated: a transaction is not committed';
  end if;
end $$;
`);
/** Outside quotes, a backslash starts another command, and a backtick runs a shell. */
const hasNestedCommand = (command: string): boolean =>
  /[\\`]/.test(command.slice(1).replaceAll(/'(?:[^'\\]|\\.)*'|"[^"]*"/g, ''));
const createUnsetVariableError = (): Error =>
  createLoadError(
    'it uses \\connect with a variable that has no value, which is supported only with --database and if the file names no other database',
  );
const decode = (bytes: string): string => Buffer.from(bytes, 'latin1').toString();

/**
 * In restricted mode, psql refuses the commands that the scanner cannot see, such as one in the value
 * of a variable. The mode was added in the minor releases of August 2025.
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
  readonly #variables = new Map<string, string | null>();
  /** The variable without a value that stands for the chosen database, if there is one. */
  #placeholder: string | null = null;
  #current: string;
  /** The settings at the start of the current session, which a new session must repeat. */
  #setup = '';
  #isInSetup = true;
  #needsCron = false;
  /** The number of dumps that have begun and not yet ended. */
  #openDumps = 0;
  #sourceVersion = NaN;
  #hasStatement = false;
  #hasContents = false;
  #hasReachedEnd = false;
  /** The key of psql's restricted mode, or null if psql does not have that mode. */
  #restrictKey: string | null = null;

  constructor(options: ScriptOptions) {
    this.#options = options;
    this.#current = options.initial;
  }

  /** Starts a new psql for each `\connect`, because the login of the first one may have expired. */
  async run(bytes: AsyncIterable<Buffer>): Promise<ScriptResult> {
    this.#restrictKey = await chooseRestrictKey(this.#options.runner, this.#options.initial);
    const script = `${buildPsqlCommand(this.#restrictKey)} -o /dev/null`;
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
    if (scanner.isIncomplete) {
      throw createLoadError('it is truncated, or its last statement has no semicolon');
    }
    if (this.#openDumps > 0) {
      throw createLoadError('it is truncated: the comment that ends the dump is missing');
    }
    if (!this.#hasStatement) throw createLoadError('it contains no SQL statement');
    if (this.#placeholder !== null && this.#databases.size > 0) throw createUnsetVariableError();
    this.#hasReachedEnd = true;
  }

  async *#translateParts(parts: readonly ScriptPart[]): AsyncGenerator<Buffer | string> {
    let text = '';
    for (const part of parts) {
      const connect =
        part.kind === 'command' ? parseConnectCommand(part.text, this.#variables) : null;
      const isCron = part.kind === 'statement' && createsCronExtension(part.text);
      if (connect === null && !isCron) {
        const translated = this.#translatePart(part);
        text += typeof translated === 'string' ? translated : await translated;
        continue;
      }
      yield Buffer.from(text, 'latin1');
      // Creating pg_cron renames the database, so the session must end.
      this.#needsCron = isCron;
      if (connect !== null) await this.#connect(connect);
      text = this.#setup;
      yield this.#current;
    }
    yield Buffer.from(text, 'latin1');
  }

  async #connect({ database, hasOptions, isUnset }: ConnectCommand): Promise<void> {
    if (isUnset === true) {
      const isAmbiguous = (this.#placeholder ?? database) !== database;
      if (isAmbiguous || this.#options.keepsNames !== false) throw createUnsetVariableError();
      [this.#placeholder, this.#current] = [database, this.#options.initial];
    } else if (database !== null) this.#current = await this.#findDatabase(decode(database));
    [this.#setup, this.#isInSetup] = ['', true];
    if (hasOptions) {
      this.#notes.add(
        "Only the database in \\connect was used, so objects for which the file sets no owner belong to the database's owner.",
      );
    }
  }

  async #findDatabase(name: string): Promise<string> {
    const { initial, staging } = this.#options;
    if (name === 'postgres') return initial;
    const known = this.#databases.get(name);
    if (known !== undefined) return known;
    await this.#checkTarget(name);
    const database = await staging.create(name);
    if (!RESERVED_DATABASES.includes(name)) await staging.copyProperties(database, name);
    this.#databases.set(name, database);
    return database;
  }

  async #checkTarget(name: string): Promise<void> {
    const { staging, keepsNames } = this.#options;
    if (keepsNames === true && !RESERVED_DATABASES.includes(name)) await staging.checkTarget(name);
  }

  #translatePart({ kind, text }: ScriptPart): string | Promise<string> {
    if (kind === 'raw') return text;
    if (kind === 'embedded') {
      throw createLoadError(
        `it uses the psql command ${decode(text)} inside a statement, which is not supported`,
      );
    }
    if (kind === 'statement') {
      this.#hasStatement = true;
      return this.#isLeadingCleanup(text) ? '' : this.#translateStatement(text);
    }
    if (kind === 'comment') {
      if (Number.isNaN(this.#sourceVersion)) this.#sourceVersion = parseSourceVersion(text);
      const boundary = DUMP_BOUNDARY.exec(text);
      if (boundary !== null) this.#openDumps += boundary[1] === undefined ? 1 : -1;
      return '';
    }
    return this.#translateCommand(text);
  }

  #translateCommand(text: string): string {
    if (/^\\(un)?restrict\b/.test(text) || ERROR_HANDLING_COMMAND.test(text)) return '';
    if (hasNestedCommand(text)) {
      throw createLoadError('it has a psql command that contains a backtick or a second command');
    }
    if (/^\\c(onnect)?\b/.test(text)) {
      throw createLoadError(
        'it uses a form of \\connect that is not supported; give only the name of the database',
      );
    }
    if (HARMLESS_COMMAND.test(text)) {
      const assignment = parseSetCommand(text);
      if (assignment !== null) this.#variables.set(...assignment);
      const key = this.#restrictKey;
      return key === null ? text : `\\unrestrict ${key}\n${text}\n\\restrict ${key}`;
    }
    throw createLoadError(
      `it uses the psql command ${decode(text.split(' ', 1).join())}, which is not supported`,
    );
  }

  #isLeadingCleanup(text: string): boolean {
    if (this.#hasContents) return false;
    const kind = this.#openDumps > 0 ? classifyLeadingStatement(text) : 'contents';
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
        return this.#options.keepsOwners ? adaptStatement(text) : removeOwnership(text);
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
    const { staging, initial, owner, keepsOwners, keepsTablespaces = false } = this.#options;
    const name = decode(statement.name);
    if (RESERVED_DATABASES.includes(name) || (isOwnership && !keepsOwners)) return '';
    if (!isCreation) return `${before}${this.#databases.get(name) ?? initial}${after}`;
    await this.#checkTarget(name);
    const role = Buffer.from(quoteSqlIdentifier(owner)).toString('latin1');
    const options = parseDatabaseOptions(decode(after));
    if (options !== null && hasSortOrder(options)) {
      // psql may not have created the owner yet.
      const omitted = ['owner', ...(keepsTablespaces ? [] : ['tablespace'])];
      const created = await staging.createWithOptions(omitOptions(options, omitted));
      this.#databases.set(name, created);
      this.#sorted.add(name);
      const named = keepsOwners ? options['owner'] : undefined;
      return `alter database ${created} owner to ${named === undefined ? role : Buffer.from(named).toString('latin1')};`;
    }
    const database = staging.reserve();
    this.#databases.set(name, database);
    const setOwner = /\sowner[\s=]/i.test(after)
      ? ''
      : ` alter database ${database} owner to ${role};`;
    const properties = keepsTablespaces
      ? after
      : after.replace(/ TABLESPACE = ("([^"]|"")+"|\w+)/, '');
    return `${before}${database}${properties}${setOwner}`;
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
