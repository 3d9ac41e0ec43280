/**
 * Opens sessions with pgswarm's settings. Falls back to a different database if users have dropped
 * or renamed `postgres`, or disallowed connections to it.
 */
import { type Client } from 'pg';
import { sessionOptions, type SessionKind } from '../../core/postgres/session';
import { ELSEWHERE } from './sql';

export interface Entrance {
  readonly database: string;
  /** The `options` parameter of the startup message. */
  readonly options: string;
}

interface Doors<Session> {
  readonly open: (entrance: Entrance) => Promise<Session>;
  readonly leave: (session: Session) => void;
}

const USUAL = 'postgres';
const TEMPLATE = 'template1';

const VERSION_MAX = 17;
/** Represents every version before 17. */
const VERSION_BEFORE = 14;
const UNKNOWN_PARAMETER = /unrecognized configuration parameter/;
/**
 * SQLSTATEs that mean a database is unavailable: invalid_catalog_name,
 * object_not_in_prerequisite_state and insufficient_privilege.
 */
const CLOSED: readonly unknown[] = ['3D000', '55000', '42501'];

/**
 * All servers of a cluster have the same version. It is cached because each rejected attempt adds a
 * line to the server log.
 */
let version = VERSION_MAX;

/**
 * Connects to `postgres`, or to a fallback database if that is unavailable. All callers choose the
 * same fallback, because function privileges are per database. If `template1` is unavailable too,
 * the original error is thrown.
 */
export async function enter<Session extends { readonly client: Client }>(
  kind: SessionKind,
  doors: Doors<Session>,
): Promise<Session> {
  const into = async (database: string): Promise<Session> => await enterInto(kind, database, doors);
  try {
    return await into(USUAL);
  } catch (error) {
    if (!CLOSED.includes((error as { code?: unknown }).code)) throw error;
    const looking = await into(TEMPLATE).catch(() => null);
    if (looking === null) throw error;
    const { rows } = await looking.client.query<{ name: string }>(ELSEWHERE);
    const [other] = rows;
    if (other === undefined) return looking;
    // A session in a template database would block CREATE DATABASE.
    doors.leave(looking);
    return await into(other.name);
  }
}

export async function enterInto<Session>(
  kind: SessionKind,
  database: string,
  { open }: Pick<Doors<Session>, 'open'>,
): Promise<Session> {
  return await negotiate(kind, async (options) => await open({ database, options }));
}

async function negotiate<T>(kind: SessionKind, open: (options: string) => Promise<T>): Promise<T> {
  try {
    return await open(sessionOptions(kind, version));
  } catch (error) {
    const isOlder = error instanceof Error && UNKNOWN_PARAMETER.test(error.message);
    if (version === VERSION_BEFORE || !isOlder) throw error;
    version = VERSION_BEFORE;
    return await open(sessionOptions(kind, version));
  }
}
