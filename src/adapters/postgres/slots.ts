/**
 * Manages replication slots: a physical slot for each standby, and the subscribers' logical slots.
 */
import { type Lsn } from '../../core/postgres/lsn';
import { along, bytesBehind, type Position, positionAt } from '../../core/postgres/position';
import { slotName } from '../../core/base/names';
import { type LocalConnection } from './local-connection';
import { type PhysicalSlotInfo } from './observe';
import {
  ADVANCE_SLOT_SQL,
  CREATE_SLOT_SQL,
  DROP_STALE_LOGICAL_SLOT_SQL,
  DROP_SLOT_SQL,
  DISCONNECT_WAL_CONSUMERS_SQL,
} from './sql';

const TIMEOUT_MS = 10_000;
/**
 * The timeout for disconnecting subscribers. It is kept short because this step delays the shutdown
 * while clients are waiting.
 */
const END_TIMEOUT_MS = 500;
/**
 * A standby's copy of a replication slot is advanced only when it lags its target LSN by this many
 * bytes (one WAL segment).
 */
const BEHIND_BYTES = 16 * 1024 * 1024;

/**
 * Returns the slots to create and the slots to drop. An invalidated slot that is still needed
 * appears in both lists, so that it is recreated.
 */
export function planSlotChanges(
  wanted: readonly string[],
  existing: readonly PhysicalSlotInfo[],
): { readonly create: readonly string[]; readonly drop: readonly string[] } {
  const drop = existing
    .filter((slot) => !slot.active && (slot.lost || !wanted.includes(slot.name)))
    .map(({ name }) => name);
  const kept = existing.map(({ name }) => name).filter((name) => !drop.includes(name));
  return { create: wanted.filter((name) => !kept.includes(name)), drop };
}

/**
 * Creates missing replication slots and drops obsolete ones. Active slots are never dropped,
 * because their consumers would lose their positions.
 */
export async function reconcileSlots(
  connection: LocalConnection,
  wanted: readonly string[],
  existing: readonly PhysicalSlotInfo[],
): Promise<void> {
  const { create, drop } = planSlotChanges(wanted, existing);
  for (const name of drop) {
    await connection.query(DROP_SLOT_SQL, { values: [name], timeoutMs: TIMEOUT_MS });
  }
  for (const name of create) {
    await connection.query(CREATE_SLOT_SQL, { values: [name], timeoutMs: TIMEOUT_MS });
  }
}

/**
 * Returns the slots that a standby should advance, each with its target LSN. A standby keeps slots
 * for the other servers in case it is promoted. The target is the other server's LSN in
 * `positions`, capped at the local replay LSN (manual: `pg_replication_slot_advance`).
 */
export function findSlotsToAdvance(
  existing: readonly PhysicalSlotInfo[],
  positions: Readonly<Record<string, Lsn>>,
  end: Position,
): Readonly<Record<string, Lsn>> {
  const moves = Object.entries(positions).flatMap(([server, position]) => {
    const slot = existing.find(({ name }) => name === slotName(server));
    if (slot?.restartLsn == null || slot.active || slot.lost) return [];
    const target = along(end).earliest(position, end.lsn);
    const bytes = bytesBehind(positionAt(end, slot.restartLsn), positionAt(end, target), {
      diverged: null,
      unknown: null,
    });
    return bytes !== null && bytes >= BEHIND_BYTES ? [[slot.name, target] as const] : [];
  });
  return Object.fromEntries(moves);
}

/**
 * Disconnects logical subscribers before a shutdown. Otherwise, PostgreSQL would first send every
 * pending change to the subscribers, which can mean waiting for standbys that are down. The next
 * primary can send those changes without delaying clients. Clones and base backups are disconnected
 * too, because PostgreSQL would wait for a stalled one until its long `wal_sender_timeout` expires.
 */
export async function disconnectWalConsumers(connection: LocalConnection): Promise<void> {
  await connection.query(DISCONNECT_WAL_CONSUMERS_SQL, { timeoutMs: END_TIMEOUT_MS });
}

/**
 * Drops logical slots left over from when this server was the primary. PostgreSQL cannot
 * synchronize a slot if a local slot with the same name exists.
 */
export async function dropStaleLogicalSlots(
  connection: LocalConnection,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    await connection.query(DROP_STALE_LOGICAL_SLOT_SQL, { values: [name], timeoutMs: TIMEOUT_MS });
  }
}

export async function advanceSlots(
  connection: LocalConnection,
  to: Readonly<Record<string, Lsn>>,
): Promise<void> {
  for (const [name, lsn] of Object.entries(to)) {
    await connection.query(ADVANCE_SLOT_SQL, { values: [name, lsn], timeoutMs: TIMEOUT_MS });
  }
}
