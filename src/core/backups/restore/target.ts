/**
 * Validates and normalizes a recovery target and converts it to PostgreSQL settings (see "Recovery
 * Target" in the PostgreSQL manual). Exactly one target must be specified. Replaying all WAL, which
 * is PostgreSQL's default, must be requested explicitly as `latest`.
 */
import {
  createFieldError,
  fieldPath,
  quoteForMessage,
  type ValidationFinding,
} from '../../model/spec/findings';
import { parseTimestamp, resolveRelativeTime } from '../../base/times';
import { advanceLsn, isLsn } from '../../postgres/lsn';
import {
  type DroppedTable,
  type RestorePoint,
  type RestoreTarget,
  type TargetTimeline,
} from '../../model/types/restore';

/** The target as written in a `Restore` document or in command-line options. */
export interface RecoveryTargetDocument {
  readonly time?: string | undefined;
  readonly lsn?: string | undefined;
  readonly xid?: string | number | undefined;
  readonly name?: string | undefined;
  readonly immediate?: boolean | undefined;
  readonly latest?: boolean | undefined;
  readonly exclusive?: boolean | undefined;
  readonly timeline?: string | number | undefined;
}

export type ParsedRecoveryTarget =
  | { readonly kind: 'target'; readonly target: RestoreTarget }
  | { readonly kind: 'findings'; readonly findings: readonly ValidationFinding[] };

const POINTS = ['time', 'lsn', 'xid', 'name', 'immediate', 'latest'] as const;
/** The target kinds to which `recovery_target_inclusive` applies (manual: "Recovery Target"). */
const WITH_EXCLUSIVE: readonly string[] = ['time', 'lsn', 'xid'];
const CHOICE = `specify one of ${POINTS.join(', ')}`;

/**
 * Returns the parsed recovery target, or all validation errors. `at` is the target's field path in
 * the document.
 */
export function parseRecoveryTarget(
  document: RecoveryTargetDocument,
  at = 'spec.target',
): ParsedRecoveryTarget {
  const specified = POINTS.filter((name) => document[name] !== undefined);
  const points = specified.map((name) => parsePoint(name, document, fieldPath(at, name)));
  const timeline = parseTimeline(document.timeline, fieldPath(at, 'timeline'));
  const parts = [...points, timeline];
  const findings = [
    ...checkNumber(specified, at),
    ...checkExclusive(document, specified, fieldPath(at, 'exclusive')),
    ...parts.flatMap((part) => (isFinding(part) ? [part] : [])),
  ];
  const [point] = points;
  if (findings.length > 0 || point === undefined) return { kind: 'findings', findings };
  if (isFinding(point) || isFinding(timeline)) {
    return { kind: 'findings', findings };
  }
  const isExclusive = document.exclusive ?? false;
  return { kind: 'target', target: { point, isExclusive, timeline, action: 'promote' } };
}

/** The PostgreSQL settings for a target. They take effect only with `recovery.signal`. */
export function buildRecoveryTargetParameters(
  target: RestoreTarget,
): Readonly<Record<string, string>> {
  const { point, isExclusive, timeline, action } = target;
  return {
    ...pointParameters(point),
    ...(WITH_EXCLUSIVE.includes(point.kind)
      ? { recovery_target_inclusive: isExclusive ? 'off' : 'on' }
      : {}),
    recovery_target_timeline: String(timeline),
    // Without a target, PostgreSQL ignores the action and promotes at the end of WAL.
    ...(point.kind === 'latest' ? {} : { recovery_target_action: action }),
  };
}

/** Returns a copy of the target that recovers to the end of the WAL on the same timeline. */
export const withLatestRecoveryTarget = <Target extends RestoreTarget>(target: Target): Target => ({
  ...target,
  point: { kind: 'latest' },
  isExclusive: false,
});

/**
 * Describes a recovery target for use after "restored to", for example `just before transaction
 * 731`.
 */
export function describeRecoveryTarget({ point, isExclusive, timeline }: RestoreTarget): string {
  const side = isExclusive ? 'just before ' : '';
  const timelineSuffix = typeof timeline === 'number' ? ` on timeline ${timeline}` : '';
  switch (point.kind) {
    case 'time':
      return `${side}${point.time}${timelineSuffix}`;
    case 'lsn':
      return `${side}LSN ${point.lsn}${timelineSuffix}`;
    case 'xid':
      return `${side}transaction ${point.xid}${timelineSuffix}`;
    case 'name':
      return point.drop === undefined
        ? `restore point ${quoteForMessage(point.name)}${timelineSuffix}`
        : `just before the last drop or truncation of ${formatTableName(point.drop)}${timelineSuffix}`;
    case 'immediate':
      return `the end of the backup${timelineSuffix}`;
    case 'latest':
      return `the end of the WAL${timelineSuffix}`;
  }
}

/** The result is valid in SQL, in `--before-drop` and as a pattern of pg_dump. */
export const formatTableName = ({ schema, name }: Omit<DroppedTable, 'database'>): string =>
  [schema ?? [], name]
    .flat()
    .map((each) => (/^[a-z_][a-z\d_]*$/.test(each) ? each : `"${each.replaceAll('"', '""')}"`))
    .join('.');

function pointParameters(point: RestorePoint): Readonly<Record<string, string>> {
  switch (point.kind) {
    case 'time':
      // Use a numeric offset instead of `Z`, because PostgreSQL parses this setting before it has
      // loaded any time zone abbreviations.
      return { recovery_target_time: point.time.replace('T', ' ').replace('Z', '+00') };
    case 'lsn':
      return { recovery_target_lsn: point.lsn };
    case 'xid':
      return { recovery_target_xid: point.xid };
    case 'name':
      return { recovery_target_name: point.name };
    case 'immediate':
      return { recovery_target: 'immediate' };
    case 'latest':
      return {};
  }
}

// ── points ───────────────────────────────────────────────────────────────────────────────────

type PointName = (typeof POINTS)[number];

function checkNumber(specified: readonly PointName[], at: string): ValidationFinding[] {
  if (specified.length === 1) return [];
  if (specified.length === 0) {
    return [createFieldError(at, 'no recovery target is specified', CHOICE)];
  }
  const message = `${specified.length} recovery targets are specified: ${specified.join(', ')}`;
  return [createFieldError(at, message, 'specify exactly one recovery target')];
}

function parsePoint(
  name: PointName,
  document: RecoveryTargetDocument,
  at: string,
): RestorePoint | ValidationFinding {
  switch (name) {
    case 'time':
      return parseTime(document.time ?? '', at);
    case 'lsn':
      return parsePosition(document.lsn ?? '', at);
    case 'xid':
      return parseXid(document.xid ?? '', at);
    case 'name':
      return parseName(document.name ?? '', at);
    case 'immediate':
    case 'latest':
      if (document[name] === true) return { kind: name };
      return createFieldError(
        at,
        `${name} must be true if it is specified`,
        `set this field to true, or remove it and ${CHOICE}`,
      );
  }
}

function parseTime(text: string, at: string): RestorePoint | ValidationFinding {
  const parsed = parseTimestamp(text);
  if (parsed.kind === 'value') return { kind: 'time', time: parsed.value };
  // The CLI has already resolved a relative time, so this one is in a file.
  const isRelative = resolveRelativeTime(text, new Date(0)) !== null;
  const message = `the relative time ${quoteForMessage(text)} would change whenever the file is read`;
  return createFieldError(at, isRelative ? message : parsed.message, parsed.hint);
}

function parsePosition(text: string, at: string): RestorePoint | ValidationFinding {
  if (isLsn(text.trim())) return { kind: 'lsn', lsn: advanceLsn(text.trim(), 0) };
  const hint = 'use the format of pg_current_wal_lsn(), such as 0/3000060';
  return createFieldError(at, `invalid LSN ${quoteForMessage(text)}`, hint);
}

/**
 * The lowest normal transaction ID (`FirstNormalTransactionId` in access/transam.h). Lower IDs are
 * reserved.
 */
const MIN_XID = 3n;
const MAX_XID = 2n ** 64n - 1n;
const EPOCH = 2n ** 32n;

function parseXid(specified: string | number, at: string): RestorePoint | ValidationFinding {
  const text = String(specified).trim();
  const hint = 'use the number shown by pg_current_xact_id() or pg_waldump, such as 731';
  if (typeof specified === 'number' && !Number.isSafeInteger(specified)) {
    return createFieldError(
      at,
      `invalid transaction ID ${text}`,
      `${hint}; put very large numbers in quotes`,
    );
  }
  // The WAL stores only the low 32 bits of a transaction ID, so PostgreSQL ignores the rest.
  // Leading zeros are removed because PostgreSQL would read the number as octal.
  const isNumber = /^\d{1,20}$/.test(text) && BigInt(text) <= MAX_XID;
  const xid = isNumber ? BigInt(text) % EPOCH : 0n;
  if (xid < MIN_XID) {
    return createFieldError(at, `invalid transaction ID ${quoteForMessage(text)}`, hint);
  }
  return { kind: 'xid', xid: String(xid) };
}

/**
 * The maximum length of a restore point name: `MAXFNAMELEN` (access/xlog_internal.h) minus the
 * terminating null byte.
 */
const MAX_NAME_BYTES = 63;

function parseName(name: string, at: string): RestorePoint | ValidationFinding {
  const bytes = new TextEncoder().encode(name).length;
  if (bytes >= 1 && bytes <= MAX_NAME_BYTES) return { kind: 'name', name };
  const message =
    bytes === 0
      ? 'the restore point name is empty'
      : `the restore point name is too long (${bytes} bytes)`;
  const hint = `use the name that was passed to pg_create_restore_point() (at most ${MAX_NAME_BYTES} bytes)`;
  return createFieldError(at, message, hint);
}

// ── options ──────────────────────────────────────────────────────────────────────────────────

function checkExclusive(
  { exclusive }: RecoveryTargetDocument,
  specified: readonly PointName[],
  at: string,
): ValidationFinding[] {
  const [point] = specified;
  if (
    exclusive !== true ||
    point === undefined ||
    specified.some((name) => WITH_EXCLUSIVE.includes(name))
  ) {
    return [];
  }
  const message = `exclusive cannot be combined with ${point}`;
  return [
    createFieldError(
      at,
      message,
      `remove this option, which applies only to these targets: ${WITH_EXCLUSIVE.join(', ')}`,
    ),
  ];
}

const MAX_TIMELINE = 2 ** 32 - 1;

function parseTimeline(
  specified: string | number = 'latest',
  at: string,
): TargetTimeline | ValidationFinding {
  if (specified === 'latest' || specified === 'current') return specified;
  const number = /^\d{1,10}$/.test(String(specified)) ? Number(specified) : 0;
  if (number >= 1 && number <= MAX_TIMELINE) return number;
  const hint = 'use latest, current, or a timeline number such as 2';
  return createFieldError(at, `invalid timeline ${quoteForMessage(String(specified))}`, hint);
}

const isFinding = (part: object | string | number): part is ValidationFinding =>
  typeof part === 'object' && 'severity' in part;
