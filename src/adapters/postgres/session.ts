/**
 * Opens sessions with pgswarm's settings. Falls back to a different database if users have dropped
 * or renamed `postgres`, or disallowed connections to it.
 */
import { Client, type ClientConfig } from 'pg';
import { buildSessionOptions, type SessionKind } from '../../core/postgres/session';
import { FALLBACK_DATABASE_SQL } from './sql';
import { COLUMN_TYPE_PARSERS } from './column-types';

export interface ConnectionTarget {
  readonly database: string;
  /** The `options` parameter of the startup message. */
  readonly options: string;
}

interface SessionFactory<Session> {
  readonly open: (target: ConnectionTarget) => Promise<Session>;
  readonly close: (session: Session) => void;
}

const DEFAULT_DATABASE = 'postgres';
const TEMPLATE = 'template1';

const VERSION_MAX = 17;
/** A placeholder version number for any server older than PostgreSQL 17. */
const PRE_17_VERSION = 14;
const UNKNOWN_PARAMETER = /unrecognized configuration parameter/;
/**
 * SQLSTATEs that mean a database is unavailable: invalid_catalog_name,
 * object_not_in_prerequisite_state and insufficient_privilege.
 */
const DATABASE_UNAVAILABLE_CODES: readonly unknown[] = ['3D000', '55000', '42501'];

/**
 * The assumed PostgreSQL major version, which is lowered if a server does not recognize a session
 * parameter. It is cached because each rejected connection adds a line to the server log. One value
 * is enough, since all servers in a cluster run the same major version.
 */
let version = VERSION_MAX;

/**
 * Connects to the `postgres` database. If it is unavailable, connects to `template1` to look up a
 * fallback database. All callers must choose the same fallback, because function privileges granted
 * in one database do not apply in another. If `template1` is unavailable too, the original error is
 * thrown.
 */
export async function connectWithFallback<Session extends { readonly client: Client }>(
  kind: SessionKind,
  factory: SessionFactory<Session>,
): Promise<Session> {
  const connectTo = async (database: string): Promise<Session> =>
    await connectToDatabase(kind, database, factory);
  try {
    return await connectTo(DEFAULT_DATABASE);
  } catch (error) {
    if (!DATABASE_UNAVAILABLE_CODES.includes((error as { code?: unknown }).code)) throw error;
    const templateSession = await connectTo(TEMPLATE).catch(() => null);
    if (templateSession === null) throw error;
    const { rows } = await templateSession.client.query<{ name: string }>(FALLBACK_DATABASE_SQL);
    const [other] = rows;
    if (other === undefined) return templateSession;
    // Disconnect from the template database, because an open session there would block CREATE
    // DATABASE.
    factory.close(templateSession);
    return await connectTo(other.name);
  }
}

export async function connectToDatabase<Session>(
  kind: SessionKind,
  database: string,
  { open }: Pick<SessionFactory<Session>, 'open'>,
): Promise<Session> {
  try {
    return await open({ database, options: buildSessionOptions(kind, version) });
  } catch (error) {
    const isOlder = error instanceof Error && UNKNOWN_PARAMETER.test(error.message);
    if (version === PRE_17_VERSION || !isOlder) throw error;
    version = PRE_17_VERSION;
    return await open({ database, options: buildSessionOptions(kind, version) });
  }
}

export async function connectClient(config: ClientConfig): Promise<Client> {
  const client = new Client({ ...config, types: COLUMN_TYPE_PARSERS });
  client.on('error', () => undefined);
  try {
    await client.connect();
    return client;
  } catch (error) {
    disconnect(client);
    throw error;
  }
}

/** Closes the connection without waiting. */
export function disconnect(client: Client): void {
  void client.end().catch(() => undefined);
}
