/**
 * Sessions on the source and the target of an import. Unlike `LocalConnection`, a session never
 * reconnects, because it may hold a snapshot or a lock.
 */
import { Socket } from 'node:net';
import { type Readable, type Writable } from 'node:stream';
import { Client, DatabaseError, type ClientConfig } from 'pg';
import { from as copyFrom, to as copyTo } from 'pg-copy-streams';
import { errorMessage, OperatingError } from '../../../core/base/errors';
import { hasDedicatedSessions, POOLING_PROBES } from '../../../core/migration/import/pooling';
import {
  describeSourceAddress,
  type SourceAddress,
} from '../../../core/migration/import/source-address';
import { buildSessionOptions } from '../../../core/postgres/session';
import { COLUMN_TYPE_PARSERS } from '../column-types';
import { type LocalPostgresAddress } from '../local-connection';

export interface SqlSession {
  query<Row extends object>(text: string, values?: readonly unknown[]): Promise<readonly Row[]>;
  /** Runs a query that returns exactly one row. */
  one<Row extends object>(text: string, values?: readonly unknown[]): Promise<Row>;
  /** Runs `COPY … TO STDOUT`. */
  copyOut(text: string): Readable;
  /** Runs `COPY … FROM STDIN`. */
  copyIn(text: string): Writable;
  close(): void;
}

interface Connection extends SqlSession {
  /** The process ID that the other end announced at login. A pooler announces an arbitrary one. */
  readonly announcedPid: unknown;
}

const CONNECT_TIMEOUT_MS = 15_000;

/** Makes both sides print values identically, and keeps the source's timeouts from interfering. */
const SETTINGS = {
  search_path: 'pg_catalog',
  DateStyle: 'ISO',
  IntervalStyle: 'postgres',
  TimeZone: 'GMT',
  bytea_output: 'hex',
  lc_monetary: 'C',
  standard_conforming_strings: 'on',
  quote_all_identifiers: 'off',
  row_security: 'off',
  jit: 'off',
  // The planner would call the functions in a table's constraints.
  constraint_exclusion: 'off',
  default_transaction_isolation: 'read committed',
  default_transaction_read_only: 'off',
  synchronous_commit: 'local',
  lock_timeout: '60s',
  statement_timeout: '0',
  transaction_timeout: '0',
  idle_in_transaction_session_timeout: '0',
  idle_session_timeout: '0',
  // Release the locks of a session whose node has failed.
  tcp_keepalives_idle: '5',
  tcp_keepalives_interval: '2',
  tcp_keepalives_count: '5',
};

const APPLY_SETTINGS_SQL = `
select pg_catalog.set_config(key, value, false) from pg_catalog.json_each_text($1)
 where pg_catalog.current_setting(key, true) is not null`;

/** The default, which a database or role may have changed. */
const FLOAT_FORMAT_SQL =
  "select set_config(name, boot_val, false) from pg_settings where name = 'extra_float_digits'";

/** Opens sessions that are all closed when `signal` is aborted. */
export class SessionFactory {
  readonly #signal: AbortSignal;
  readonly #sockets = new Set<Socket>();
  /** The source's databases that are known not to be behind a transaction pooler. */
  readonly #checkedDatabases = new Set<string>();
  readonly #closeAll = (): void => {
    for (const socket of this.#sockets) socket.destroy();
  };

  /** Runs `use`, and then closes every session that it has opened. */
  static async use<T>(
    signal: AbortSignal,
    use: (sessions: SessionFactory) => Promise<T>,
  ): Promise<T> {
    const ended = new AbortController();
    const sessions = new SessionFactory(AbortSignal.any([signal, ended.signal]));
    signal.addEventListener('abort', sessions.#closeAll);
    try {
      return await use(sessions);
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    } finally {
      signal.removeEventListener('abort', sessions.#closeAll);
      ended.abort();
      sessions.#closeAll();
    }
  }

  private constructor(signal: AbortSignal) {
    this.#signal = signal;
  }

  async openSource(address: SourceAddress, database: string): Promise<SqlSession> {
    return await configure(await this.connectToSource(address, database));
  }

  /** Connects without changing any setting. A pooler can have a different mode for each database. */
  async connectToSource(
    address: SourceAddress,
    database: string,
    { isReplication = false } = {},
  ): Promise<SqlSession> {
    const session = await this.#logInToSource(address, database, isReplication);
    if (isReplication || this.#checkedDatabases.has(database)) return session;
    if (!(await this.#isDedicated(session, address, database))) {
      session.close();
      const message = `could not use database ${database} on ${describeSourceAddress(address)}: the address belongs to a pooler in transaction or statement mode, which would apply the import's settings to other clients. Use the server's direct address in the import secret`;
      throw new OperatingError('refused', 'ImportRefused', message);
    }
    this.#checkedDatabases.add(database);
    return session;
  }

  /** Opens no transaction and changes no setting, so that nothing remains on a shared connection. */
  async #isDedicated(
    first: Connection,
    address: SourceAddress,
    database: string,
  ): Promise<boolean> {
    if ((await readBackendPid(first)) === first.announcedPid) return true;
    const second = await this.#logInToSource(address, database, false);
    const clients = [first, second] as const;
    const pids: [number[], number[]] = [[], []];
    for (const index of POOLING_PROBES) pids[index].push(await readBackendPid(clients[index]));
    second.close();
    return hasDedicatedSessions(pids);
  }

  async #logInToSource(
    address: SourceAddress,
    database: string,
    isReplication: boolean,
  ): Promise<Connection> {
    const { host, port, user, password, sslMode } = address;
    const config = {
      host,
      port,
      user,
      database,
      password: () => password,
      enableChannelBinding: address.requiresChannelBinding === true,
      ...(isReplication ? { replication: 'database' } : {}),
    };
    try {
      return await this.#connect('source', { ...config, ssl: tlsOptions(address) }).catch(
        async (error: unknown) => {
          if (!['allow', 'prefer'].includes(sslMode) || !mayNeedPlainText(error)) throw error;
          return await this.#connect('source', { ...config, ssl: false });
        },
      );
    } catch (error) {
      const message = `could not connect to database ${database} on ${describeSourceAddress(address)}: ${errorMessage(error)}`;
      throw new OperatingError('transient', 'ImportSourceUnreachable', message, error);
    }
  }

  async openTarget(
    { socketDirectory, port, majorVersion }: LocalPostgresAddress & { majorVersion: number },
    database: string,
  ): Promise<SqlSession> {
    // Before PostgreSQL 17, only this setting keeps the copied event triggers from firing.
    const options = buildSessionOptions('superuser', majorVersion, {
      session_replication_role: 'replica',
    });
    const config = { host: socketDirectory, port, user: 'postgres', database, options };
    return await configure(await this.#connect('cluster', config));
  }

  async #connect(side: 'source' | 'cluster', config: ClientConfig): Promise<Connection> {
    this.#signal.throwIfAborted();
    const socket = new Socket();
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    const client = new Client({
      ...config,
      application_name: 'pgswarm import',
      connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
      keepAlive: true,
      keepAliveInitialDelayMillis: 10_000,
      stream: () => socket,
      types: COLUMN_TYPE_PARSERS,
    });
    // The next query reports the error of an idle connection.
    let failure: Error | null = null;
    client.on('error', (error) => (failure ??= error));
    await client.connect().catch((error: unknown) => {
      socket.destroy();
      throw error;
    });
    const query: SqlSession['query'] = async (text, values = []) => {
      try {
        if (failure !== null) throw failure;
        return (await client.query(text, [...values])).rows as never;
      } catch (error) {
        if (error instanceof DatabaseError && error.severity !== 'FATAL') throw error;
        const message = `lost the connection to the ${side}: ${errorMessage(error)}`;
        throw new Error(message, { cause: error });
      }
    };
    return {
      announcedPid: 'processID' in client ? client.processID : null,
      query,
      one: async <Row extends object>(text: string, values?: readonly unknown[]): Promise<Row> => {
        const [row] = await query<Row>(text, values);
        if (row === undefined) throw new Error(`a query returned no row: ${text}`);
        return row;
      },
      copyOut: (text) => client.query(copyTo(text)),
      copyIn: (text) => client.query(copyFrom(text)),
      close: () => void socket.destroy(),
    };
  }
}

const readBackendPid = async (session: SqlSession): Promise<number> =>
  (await session.one<{ pid: number }>('select pg_catalog.pg_backend_pid() as pid')).pid;

async function configure(session: SqlSession): Promise<SqlSession> {
  await session.query(APPLY_SETTINGS_SQL, [JSON.stringify(SETTINGS)]);
  await session.query(FLOAT_FORMAT_SQL);
  return session;
}

function tlsOptions({ sslMode, rootCertificate }: SourceAddress): NonNullable<ClientConfig['ssl']> {
  if (sslMode === 'disable') return false;
  if (rootCertificate === null) return { rejectUnauthorized: false };
  return {
    ca: rootCertificate,
    ...(sslMode === 'verify-ca' ? { checkServerIdentity: () => undefined } : {}),
  };
}

/** Whether the server has no TLS, or has no `pg_hba.conf` entry for TLS connections. */
const mayNeedPlainText = (error: unknown): boolean =>
  /does not support SSL|pg_hba\.conf/.test(errorMessage(error));
