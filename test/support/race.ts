/**
 * Connects to the first suitable server. All servers are tried concurrently and repeatedly with a
 * short timeout, so an unresponsive server causes no delay.
 */
import { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';
import { type Host, type LibpqUri, type SessionAttributes } from './libpq-uri';

export interface RaceOptions {
  readonly connectTimeoutMs: number;
  /** The timeout for each statement. */
  readonly answerTimeoutMs: number;
  /** The delay before retrying an unsuitable or unreachable server. */
  readonly retryMs: number;
  readonly signal: AbortSignal;
}

/** A connection that tracks whether it has been lost. */
export interface Session {
  /** `host:port`, as in the URI. */
  readonly server: string;
  readonly client: Client;
  readonly isLost: () => boolean;
  /** Closes the socket without notifying the server. */
  readonly close: () => void;
}

/** Returns `host:port`, which identifies a server throughout the tests. */
export const serverOf = ({ host, port }: Host): string => `${host}:${port}`;

/** Connects to the first server that satisfies `target_session_attrs`. Rejects only if aborted. */
export async function raceForSession(uri: LibpqUri, options: RaceOptions): Promise<Session> {
  const race = new AbortController();
  const signal = AbortSignal.any([race.signal, options.signal]);
  try {
    return await Promise.any(uri.hosts.map((host) => insist(uri, host, { ...options, signal })));
  } catch (error) {
    options.signal.throwIfAborted();
    throw error;
  } finally {
    race.abort();
  }
}

/** The maximum backoff factor. Each attempt forks a backend, which slows the measured shutdown. */
const PATIENCE_MAX = 5;

/** Keeps the connection open while waiting, because a standby may be promoted at any time. */
async function insist(uri: LibpqUri, host: Host, options: RaceOptions): Promise<Session> {
  for (let patience = 1; ; patience = Math.min(patience + 1, PATIENCE_MAX)) {
    options.signal.throwIfAborted();
    const session = prepare(uri, host, options);
    options.signal.addEventListener('abort', session.close);
    try {
      await session.client.connect();
      while (!(await fits(session.client, uri.targetSessionAttributes))) {
        await rest(options);
        await session.client.query(UNTIL_PROMOTED);
      }
      if (!options.signal.aborted) return session;
    } catch {
      // The connection was refused, timed out or was lost. Retry with a new connection.
    } finally {
      options.signal.removeEventListener('abort', session.close);
    }
    session.close();
    await rest({ ...options, retryMs: options.retryMs * patience });
  }
}

const rest = ({ retryMs, signal }: RaceOptions): Promise<void> =>
  sleep(retryMs, undefined, { signal });

function prepare(uri: LibpqUri, host: Host, options: RaceOptions): Session {
  // Supply the socket, because node-postgres cannot abort a connection attempt.
  const socket = new Socket();
  const client = new Client({
    ...host,
    ...(uri.user === null ? {} : { user: uri.user }),
    ...(uri.password === null ? {} : { password: uri.password }),
    ...(uri.database === null ? {} : { database: uri.database }),
    application_name: 'writer',
    stream: () => socket,
    connectionTimeoutMillis: options.connectTimeoutMs,
    query_timeout: options.answerTimeoutMs,
  });
  let isLost = false;
  const lose = (): void => void (isLost = true);
  client.on('error', lose);
  socket.on('close', lose);
  return {
    server: serverOf(host),
    client,
    isLost: () => isLost,
    close: () => void socket.destroy(),
  };
}

/**
 * Returns when the server is a primary, or after half a second. Polling inside PostgreSQL is cheap,
 * whereas repeated queries would take CPU time from the promotion being measured.
 */
const UNTIL_PROMOTED = `do $$
begin
  for i in 1..125 loop
    exit when not pg_is_in_recovery();
    perform pg_sleep(0.004);
  end loop;
end $$`;

const ROLE = `select pg_is_in_recovery() as "isStandby",
  pg_is_in_recovery() or current_setting('default_transaction_read_only')::bool as "isReadOnly"`;

/** Evaluates `target_session_attrs` like libpq, except that `prefer-standby` accepts any server. */
async function fits(client: Client, wanted: SessionAttributes): Promise<boolean> {
  if (wanted === 'any' || wanted === 'prefer-standby') return true;
  const { rows } = await client.query<{ isStandby: boolean; isReadOnly: boolean }>(ROLE);
  const [row] = rows;
  if (row === undefined) return false;
  const answers: Record<typeof wanted, boolean> = {
    'read-write': !row.isReadOnly,
    'read-only': row.isReadOnly,
    primary: !row.isStandby,
    standby: row.isStandby,
  };
  return answers[wanted];
}
