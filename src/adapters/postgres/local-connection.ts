/** A superuser connection to the local server over its Unix socket, with peer authentication. */
import { Socket } from 'node:net';
import { Client } from 'pg';
import { awaitWithTimeout } from '../timeout';
import { COLUMN_TYPE_PARSERS } from './column-types';
import { connectWithFallback, connectToDatabase, type ConnectionTarget } from './session';

export interface LocalPostgresAddress {
  readonly socketDirectory: string;
  readonly port: number;
  /**
   * The database to connect to. The default is `postgres`, with a fallback to another database if
   * it is unavailable.
   */
  readonly database?: string;
  /**
   * Whether to open a replication connection, which accepts replication commands as well as SQL.
   */
  readonly isReplication?: boolean;
}

const CONNECT_MAX_MS = 60_000;
/**
 * A PostgreSQL client and its socket. The socket is stored so that the connection can be closed
 * without waiting for a hung server.
 */
interface Session {
  readonly client: Client;
  readonly socket: Socket;
  /** Resolves when the last queued statement finishes. The client runs one statement at a time. */
  idle: Promise<unknown>;
}

/**
 * A connection that is opened on first use and reopened after a failure. Statements run one at a
 * time.
 */
export class LocalConnection {
  readonly #address: LocalPostgresAddress;
  #session: Session | null = null;
  #opening: Promise<Session> | null = null;
  #newestSocket: Socket | null = null;
  #isAborted = false;

  constructor(address: LocalPostgresAddress) {
    this.#address = address;
  }

  /**
   * Runs one statement and returns its rows. After a connection error, the next call reconnects,
   * which can take up to another `timeoutMs`. A statement with a `name` is prepared once per
   * connection.
   */
  async query<Row extends object>(
    text: string,
    options: { values?: readonly unknown[]; timeoutMs: number; name?: string },
  ): Promise<readonly Row[]> {
    const session = this.#session ?? (await this.#openOnce(options.timeoutMs));
    const before = session.idle;
    const dueMs = performance.now() + options.timeoutMs;
    const ask = async (): Promise<readonly Row[]> => {
      // Time spent waiting for earlier statements counts toward the timeout.
      await awaitWithTimeout(
        options.timeoutMs,
        before,
        () => new Error('timed out waiting for an earlier statement to finish'),
      );
      // pg supports `query_timeout` per query, but its type definitions omit it.
      const timeout = { query_timeout: Math.max(1, dueMs - performance.now()) };
      const values = [...(options.values ?? [])];
      const name = options.name === undefined ? {} : { name: options.name };
      return (await session.client.query<Row>({ text, values, ...name, ...timeout })).rows;
    };
    const asking = ask();
    session.idle = asking.catch(() => undefined);
    try {
      return await asking;
    } catch (error) {
      if (isConnectionError(error)) this.#drop(session);
      throw error;
    }
  }

  close(): void {
    if (this.#session !== null) this.#drop(this.#session);
  }

  /** Closes the connection permanently, even if it is still being opened. */
  abort(): void {
    this.#isAborted = true;
    this.#newestSocket?.destroy();
  }

  async #openOnce(timeoutMs: number): Promise<Session> {
    this.#opening ??= this.#open(timeoutMs).finally(() => {
      this.#opening = null;
    });
    return await this.#opening;
  }

  async #open(timeoutMs: number): Promise<Session> {
    const { database } = this.#address;
    const factory = {
      open: async (target: ConnectionTarget): Promise<Session> =>
        await this.#begin(target, timeoutMs),
      close: ({ socket }: Session): void => void socket.destroy(),
    };
    this.#session = await (database === undefined
      ? connectWithFallback('superuser', factory)
      : connectToDatabase('superuser', database, factory));
    return this.#session;
  }

  async #begin({ database, options }: ConnectionTarget, timeoutMs: number): Promise<Session> {
    if (this.#isAborted) throw new Error('the connection to PostgreSQL was aborted');
    const socket = new Socket();
    this.#newestSocket = socket;
    const client = new Client({
      host: this.#address.socketDirectory,
      port: this.#address.port,
      user: 'postgres',
      database,
      application_name: 'pgswarm',
      connectionTimeoutMillis: Math.min(timeoutMs, CONNECT_MAX_MS),
      options,
      ...(this.#address.isReplication === true ? { replication: 'database' } : {}),
      stream: () => socket,
      types: COLUMN_TYPE_PARSERS,
    });
    const session: Session = { client, socket, idle: Promise.resolve() };
    // Without a listener, losing an idle connection (at shutdown, for example) would crash the
    // process.
    client.on('error', () => this.#drop(session));
    try {
      await client.connect();
    } catch (error) {
      socket.destroy();
      throw error;
    }
    return session;
  }

  #drop(session: Session): void {
    if (this.#session === session) this.#session = null;
    session.socket.destroy();
  }
}

/** Runs `work` with a new connection, and closes the connection afterwards. */
export async function withLocalConnection<T>(
  address: LocalPostgresAddress,
  work: (connection: LocalConnection) => Promise<T>,
): Promise<T> {
  const connection = new LocalConnection(address);
  try {
    return await work(connection);
  } finally {
    connection.close();
  }
}

/** True for errors without a SQLSTATE, and for 57P codes, which indicate a server shutdown. */
function isConnectionError(error: unknown): boolean {
  const code = (error as { code?: unknown } | null)?.code;
  return typeof code !== 'string' || !/^[0-9A-Z]{5}$/.test(code) || code.startsWith('57P');
}
