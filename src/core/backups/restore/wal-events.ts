/**
 * Parses the pg_waldump records that determine where recovery can stop: transaction ends, restore
 * points, and destructive changes that take effect before commit. The patterns match versions 15 to
 * 17 (access/rmgrdesc).
 */
import { type Lsn, normalizeLsn } from '../../postgres/lsn';

export type WalEvent =
  /** A commit or abort. `at` is ISO 8601 with microseconds. */
  | {
      readonly kind: 'end';
      readonly lsn: Lsn;
      readonly xid: string;
      readonly at: string;
      readonly isCommit: boolean;
    }
  /** A restore point. */
  | { readonly kind: 'name'; readonly lsn: Lsn; readonly name: string }
  /** The running transactions. The list is empty after a shutdown. */
  | { readonly kind: 'running'; readonly lsn: Lsn; readonly xids: readonly string[] }
  /** An in-place update of a shared catalog row, which happens only in pg_database. */
  | { readonly kind: 'changed in place'; readonly lsn: Lsn; readonly row: string }
  /** A row of a shared catalog was deleted. */
  | { readonly kind: 'deleted'; readonly lsn: Lsn; readonly row: string; readonly xid: string }
  | { readonly kind: 'tablespace dropped'; readonly lsn: Lsn; readonly xid: string };

/** The WAL resource managers whose records this module parses. */
export const RELEVANT_RESOURCE_MANAGERS = [
  'Heap',
  'Standby',
  'Tablespace',
  'Transaction',
  'XLOG',
] as const;

export type WalResourceManager = (typeof RELEVANT_RESOURCE_MANAGERS)[number];

const RECORD = /^rmgr: (\w+)\s.*?, tx:\s*(\d+), lsn: ([0-9A-F]+\/[0-9A-F]+),.*? desc: (.*)$/;
/**
 * Matches a commit or abort record. Timestamps are always in UTC, because `buildProgramEnvironment` sets
 * pg_waldump's time zone.
 */
const END =
  /^(COMMIT|ABORT)(?:_PREPARED)? (?:(\d+): )?(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d(?:\.\d+)?) UTC/;
/** Matches rows in the pg_global tablespace, which contains only shared catalogs. */
const SHARED_ROW =
  /^(INPLACE|DELETE) .*?\boff:? (\d+).*?blkref #0: rel (1664\/0\/\d+) .*?blk (\d+)/;

/** The start LSN of a record, or null if the line does not describe a record. */
export const parseWalRecordLsn = (line: string): Lsn | null => optionalLsn(RECORD.exec(line)?.[3]);

/**
 * Parses one line of pg_waldump output. Returns null for records that do not affect where recovery
 * can stop.
 */
export function parseWalEvent(line: string): WalEvent | null {
  const [, manager, xid = '', position, description = ''] = RECORD.exec(line) ?? [];
  const lsn = optionalLsn(position);
  if (lsn === null) return null;
  switch (manager) {
    case 'Transaction':
      return endOf(description, lsn, xid);
    case 'XLOG':
      return pointOf(description, lsn);
    case 'Standby':
      return description.startsWith('RUNNING_XACTS')
        ? { kind: 'running', lsn, xids: parseRunningXids(description) }
        : null;
    case 'Tablespace':
      return description.startsWith('DROP') ? { kind: 'tablespace dropped', lsn, xid } : null;
    case 'Heap':
      return rowOf(description, lsn, xid);
    default:
      return null;
  }
}

function endOf(description: string, lsn: Lsn, own: string): WalEvent | null {
  const [, verb, prepared, date, time] = END.exec(description) ?? [];
  if (date === undefined || time === undefined) return null;
  const isCommit = verb === 'COMMIT';
  return { kind: 'end', lsn, xid: prepared ?? own, at: `${date}T${time}Z`, isCommit };
}

function pointOf(description: string, lsn: Lsn): WalEvent | null {
  const name = /^RESTORE_POINT (.*)$/.exec(description)?.[1];
  if (name !== undefined) return { kind: 'name', lsn, name };
  // A shutdown checkpoint or end-of-recovery record implies that no DROP is still in progress.
  const isStart = /^(CHECKPOINT_SHUTDOWN|END_OF_RECOVERY)/.test(description);
  return isStart ? { kind: 'running', lsn, xids: [] } : null;
}

function rowOf(description: string, lsn: Lsn, xid: string): WalEvent | null {
  const [, verb, offset, relation, block] = SHARED_ROW.exec(description) ?? [];
  if (relation === undefined) return null;
  const row = `${relation} ${block ?? ''} ${offset ?? ''}`;
  return verb === 'DELETE'
    ? { kind: 'deleted', lsn, row, xid }
    : { kind: 'changed in place', lsn, row };
}

const parseRunningXids = (description: string): readonly string[] =>
  /\d xacts: ([\d ]+)/.exec(description)?.[1]?.trim().split(' ') ?? [];

const optionalLsn = (lsn: string | undefined): Lsn | null =>
  lsn === undefined ? null : normalizeLsn(lsn);
