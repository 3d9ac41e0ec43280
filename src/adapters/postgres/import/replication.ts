/**
 * Manages the objects that following needs. In each source database, a slot, a publication and a
 * schema share one name. The schema holds a marker table, whose updates show how far the target has
 * applied the source's changes.
 */
import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { OperatingError } from '../../../core/base/errors';
import { type ComparedTable } from './checksums';
import { revertReplicaIdentities } from './replica-identity';
import { type SqlSession } from './session';
import { IMPORT_OBJECT_PREFIX } from './sql';

const MARKER_POLL_MS = 2;
const MARKER_POLL_MAX_MS = 100;
const SLOT_RELEASE_POLL_MS = 50;

/** The name does not depend on the attempt, so that a retry can remove what a crash left behind. */
export function replicationObjectName(cluster: string, database: string): string {
  const digest = createHash('sha256').update(database).digest('hex').slice(0, 10);
  return `${IMPORT_OBJECT_PREFIX}${cluster.replaceAll('-', '_')}_${digest}`;
}

export async function createMarker(source: SqlSession, name: string): Promise<void> {
  await source.query(`
    create schema ${name};
    create table ${name}.marker (id int primary key, token text not null, checks int not null default 0);
    insert into ${name}.marker values (1, '')`);
}

/**
 * Detects a source that has returned to an earlier state with its slot, as from a disk snapshot. Each
 * call increments a replicated counter, unless the copy's is already higher. Unlike a WAL position,
 * the counter of such a source therefore never catches up. Markers before version 0.5.0 have none.
 */
export async function isSourceRolledBack(
  source: SqlSession,
  target: SqlSession,
  name: string,
): Promise<boolean> {
  const { checks } = await target.one<{ checks?: number }>(`table ${name}.marker`);
  if (checks === undefined) return false;
  const updated = await source.query(
    `update ${name}.marker set checks = checks + 1 where checks >= $1 returning id`,
    [checks],
  );
  return updated.length === 0;
}

/** Lists the tables explicitly, so that a new table without a primary key can still be updated. */
export async function createPublication(
  source: SqlSession,
  name: string,
  tables: readonly ComparedTable[],
): Promise<void> {
  const list = [`${name}.marker`, ...tables.map((table) => `only ${table.name}`)].join(', ');
  await source.query(`create publication ${name} for table ${list}`);
}

/** Also removes the marker, and reverts the changed replica identities. */
export async function dropPublication(session: SqlSession, name: string): Promise<void> {
  await session.query(`drop publication if exists ${name}`);
  await revertReplicaIdentities(session, name);
  await session.query(`drop schema if exists ${name} cascade`);
}

/** Removes from a copy the objects of other imports that follow the same source. */
export async function dropOtherImports(target: SqlSession, own: string | null): Promise<void> {
  const statements = await target.query<{ sql: string }>(
    `select format('drop publication if exists %1$I; drop schema %1$I cascade', nspname) as sql
       from pg_namespace where starts_with(nspname, $1) and nspname is distinct from $2
        and to_regclass(format('%I.marker', nspname)) is not null`,
    [IMPORT_OBJECT_PREFIX, own],
  );
  for (const { sql } of statements) await target.query(sql);
}

/** Creates the slot, and returns a snapshot that is valid until the session's next command. */
export async function createSlot(replication: SqlSession, name: string): Promise<string> {
  const row = await replication.one<{ snapshot_name: string }>(
    `CREATE_REPLICATION_SLOT ${name} LOGICAL pgoutput EXPORT_SNAPSHOT`,
  );
  return row.snapshot_name;
}

export async function assertPrimary(source: SqlSession): Promise<void> {
  if ((await source.query('select where pg_is_in_recovery()')).length === 0) return;
  const message = 'the source has become a standby. Make that server the primary again';
  throw new OperatingError('transient', 'ImportSourceUnreachable', message);
}

export interface SlotState {
  readonly isActive: boolean;
  readonly isLost: boolean;
  readonly lagBytes: number | null;
}

export async function readSlot(source: SqlSession, name: string): Promise<SlotState | undefined> {
  const [slot] = await source.query<SlotState>(
    `select active as "isActive", coalesce(to_jsonb(s) ->> 'wal_status' = 'lost', false) as "isLost",
            greatest(pg_current_wal_lsn() - confirmed_flush_lsn, 0)::int8 as "lagBytes"
       from pg_replication_slots s where slot_name = $1`,
    [name],
  );
  return slot;
}

/** Waits for the slot's WAL sender to exit, and then drops the slot if it exists. */
export async function dropSlot(source: SqlSession, name: string, waitMs: number): Promise<void> {
  const untilMs = performance.now() + waitMs;
  while ((await readSlot(source, name))?.isActive === true && performance.now() < untilMs) {
    await sleep(SLOT_RELEASE_POLL_MS);
  }
  await source.query(
    'select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = $1',
    [name],
  );
}

export interface SubscriptionState {
  readonly isEnabled: boolean;
  readonly hasSlot: boolean;
  readonly isSynchronous: boolean;
}

export async function readSubscription(
  target: SqlSession,
  name: string,
): Promise<SubscriptionState | undefined> {
  const [row] = await target.query<SubscriptionState>(
    `select subenabled as "isEnabled", subslotname is not null as "hasSlot",
            subsynccommit = 'on' as "isSynchronous"
       from pg_subscription where subname = $1`,
    [name],
  );
  return row;
}

/** Stops the subscription, and detaches it from its slot so that it no longer needs the source. */
export async function detachSubscription(target: SqlSession, name: string): Promise<void> {
  if ((await readSubscription(target, name))?.hasSlot !== true) return;
  await target.query(`alter subscription ${name} disable`);
  await target.query(`alter subscription ${name} set (slot_name = none)`);
}

/**
 * Waits until the target has applied every transaction that the source has committed so far.
 * Transactions are applied in commit order. Returns false after `timeoutMs`. `check` is called after
 * every poll, and can throw to end the wait.
 */
export async function waitUntilApplied(
  { source, target, name }: { source: SqlSession; target: SqlSession; name: string },
  timeoutMs: number,
  check?: (waitedMs: number) => void,
): Promise<boolean> {
  const token = randomUUID();
  const startMs = performance.now();
  await source.one(`update ${name}.marker set token = $1 returning id`, [token]);
  for (;;) {
    const rows = await target.query(`select from ${name}.marker where token = $1`, [token]);
    const waitedMs = performance.now() - startMs;
    if (rows.length > 0 || waitedMs >= timeoutMs) return rows.length > 0;
    check?.(waitedMs);
    await sleep(Math.min(Math.max(MARKER_POLL_MS, waitedMs / 20), MARKER_POLL_MAX_MS));
  }
}
