/** The valid ranges of sizes and durations in a spec. */
import type { SpecDraft } from '../../model/spec/draft';
import { createFieldError, type ValidationFinding } from '../../model/spec/findings';
import { checkLeaseTtl } from '../../availability/failover/lease';
import {
  formatDuration,
  parseDuration,
  parseSize,
  type ParsedQuantity,
} from '../../base/quantities';
import { MIN_DISK_TIMEOUT_MS } from '../../swarm/servers/disk-health';

const HOUR_MS = 3_600_000;

interface Range {
  readonly minMs: number;
  readonly maxMs: number;
  readonly tooShort: string;
  readonly tooLong: string;
  /** The default, as shown to the user. */
  readonly defaultValue: string;
  /** Set if zero disables the feature, and is therefore valid. */
  readonly allowsZero?: true;
}

/**
 * The valid range of the switchover timeout. The minimum leaves time to stop and start PostgreSQL,
 * and the maximum limits write downtime.
 */
const TIMEOUT: Range = {
  minMs: 1000,
  maxMs: 10 * 60_000,
  tooShort: 'the timeout is too short for a switchover to complete',
  tooLong: 'the timeout is too long and would allow excessive write downtime',
  defaultValue: '10s',
};

const DELAY: Range = {
  minMs: 0,
  maxMs: HOUR_MS,
  tooShort: '',
  tooLong:
    'the failover delay is too long; to require a manual failover instead, set `mode: manual`',
  defaultValue: '0s',
};

const DISK_TIMEOUT: Range = {
  minMs: MIN_DISK_TIMEOUT_MS,
  maxMs: HOUR_MS,
  tooShort: 'the disk timeout is so short that a slow disk or a snapshot could cause a failover',
  tooLong: 'the disk timeout is too long; to disable it, set `diskTimeout: 0s`',
  defaultValue: '15s',
  allowsZero: true,
};

/**
 * The valid range of the failback delay. The minimum gives the former primary time to stabilize.
 */
const FAILBACK_AFTER: Range = {
  minMs: 10_000,
  maxMs: 7 * 24 * HOUR_MS,
  tooShort: 'the failback delay is too short to confirm that the recovered server is stable',
  tooLong: 'the failback delay is so long that the switchover could occur at an unexpected time',
  defaultValue: '5m',
};

/**
 * The valid range of the archive timeout. PostgreSQL accepts an `archive_timeout` of up to 2^30 - 1
 * s, but more than a day is not useful.
 */
const ARCHIVE_TIMEOUT: Range = {
  minMs: 1000,
  maxMs: 24 * HOUR_MS,
  tooShort: 'the timeout is too short and would fill the archive with nearly empty segments',
  tooLong: 'the timeout is too long and could delay WAL archiving excessively',
  defaultValue: '5m',
  allowsZero: true,
};

/**
 * The valid range of the retention period. The minimum leaves time to notice a mistake and restore
 * to an earlier point.
 */
const RETENTION_AGE: Range = {
  minMs: HOUR_MS,
  maxMs: 100 * 365 * 24 * HOUR_MS,
  tooShort: 'the retention period is too short to allow recovery from accidental changes',
  tooLong: 'the retention period is too long; omit `maxAge` if you need no age limit',
  defaultValue: 'to keep everything',
};

/**
 * The valid range of the apply delay. PostgreSQL allows at most 2^31 - 1 ms (manual:
 * "recovery_min_apply_delay").
 */
const APPLY_DELAY: Range = {
  minMs: 1000,
  maxMs: 24 * 24 * HOUR_MS,
  tooShort: 'the apply delay is too short to protect against accidental changes',
  tooLong: 'the apply delay exceeds the supported maximum',
  defaultValue: '0s',
  allowsZero: true,
};

/**
 * The valid range of the update window's duration. The window must be long enough for an image
 * update, which takes seconds per server, or minutes if a standby has to catch up.
 */
const WINDOW: Range = {
  minMs: 10 * 60_000,
  maxMs: 7 * 24 * HOUR_MS,
  tooShort: 'the update window is too short for an image update to start reliably',
  tooLong: 'the update window is too long; schedule a shorter window',
  defaultValue: '2h',
};

const STOP_GRACE_PERIOD: Range = {
  minMs: 30_000,
  maxMs: 24 * HOUR_MS,
  tooShort: 'the grace period is too short for a switchover followed by a clean shutdown',
  tooLong: 'the grace period exceeds the supported maximum',
  defaultValue: '1m',
};

const DRAIN_TIMEOUT: Range = {
  minMs: 100,
  maxMs: 5 * 60_000,
  tooShort: 'the drain timeout is too short to pause the clients',
  tooLong: 'the drain timeout is too long and would allow excessive write downtime',
  defaultValue: '1s',
};

/** The drain counts toward the switchover timeout, so it must leave time for the shutdown. */
const checkDrainTimeout =
  (switchoverTimeout = TIMEOUT.defaultValue): Check =>
  (at, ms) => {
    const timeout = parseDuration(switchoverTimeout);
    const findings = within(DRAIN_TIMEOUT)(at, ms);
    if (findings.length > 0 || timeout.kind === 'problem' || 2 * ms <= timeout.value) {
      return findings;
    }
    const hint = `set \`spec.switchover.timeout\` to at least ${formatDuration(2 * ms)}`;
    return [createFieldError(at, 'the drain timeout exceeds half of the switchover timeout', hint)];
  };

/** Checks the syntax and range of the sizes and durations in a spec. */
export function checkSpecValueRanges(spec: SpecDraft): ValidationFinding[] {
  const { switchover, failover, archive, backup, servers, update, endpoint } = spec;
  return [
    ...(servers ?? []).flatMap((server, index) =>
      checkDuration(`spec.servers[${index}].applyDelay`, server?.applyDelay, APPLY_DELAY),
    ),
    ...checkQuantity('spec.switchover.maxLag', switchover?.maxLag, parseSize),
    ...checkDuration('spec.switchover.timeout', switchover?.timeout, TIMEOUT),
    ...checkQuantity(
      'spec.endpoint.drainTimeout',
      endpoint?.drainTimeout,
      parseDuration,
      checkDrainTimeout(switchover?.timeout),
    ),
    ...checkQuantity('spec.failover.maxLag', failover?.maxLag, parseSize),
    ...checkQuantity('spec.failover.ttl', failover?.ttl, parseDuration, checkLeaseTtl),
    ...checkDuration('spec.failover.delay', failover?.delay, DELAY),
    ...checkDuration('spec.failover.diskTimeout', failover?.diskTimeout, DISK_TIMEOUT),
    ...checkDuration('spec.failover.failbackAfter', failover?.failbackAfter, FAILBACK_AFTER),
    ...checkDuration('spec.stopGracePeriod', spec.stopGracePeriod, STOP_GRACE_PERIOD),
    ...checkDuration('spec.update.window.duration', update?.window?.duration, WINDOW),
    ...checkQuantity(
      'spec.archive.remote.maxRate',
      archive?.remote?.maxRate,
      parseSize,
      checkUploadRate,
    ),
    ...checkDuration(
      'spec.archive.remote.retention.maxAge',
      archive?.remote?.retention?.maxAge,
      RETENTION_AGE,
    ),
    ...checkDuration('spec.archive.timeout', archive?.timeout, ARCHIVE_TIMEOUT),
    ...checkDuration('spec.backup.retention.maxAge', backup?.retention?.maxAge, RETENTION_AGE),
  ];
}

/** At lower rates, uploading a single part would take more than half a minute. */
const MIN_UPLOAD_BYTES_PER_SECOND = 128 * 1024;

const checkUploadRate: Check = (at, bytes) =>
  bytes >= MIN_UPLOAD_BYTES_PER_SECOND
    ? []
    : [
        createFieldError(
          at,
          'the upload rate is too low',
          'use at least 128kB, or omit `maxRate` for no limit',
        ),
      ];

type Check = (at: string, value: number) => ValidationFinding[];

function checkQuantity(
  at: string,
  text: string | undefined,
  parse: (text: string) => ParsedQuantity,
  check: Check = () => [],
): ValidationFinding[] {
  if (text === undefined) return [];
  const parsed = parse(text);
  if (parsed.kind === 'problem') return [createFieldError(at, parsed.message, parsed.hint)];
  return check(at, parsed.value);
}

const checkDuration = (at: string, text: string | undefined, range: Range): ValidationFinding[] =>
  checkQuantity(at, text, parseDuration, within(range));

function within({ minMs, maxMs, tooShort, tooLong, defaultValue, allowsZero }: Range): Check {
  const [least, most] = [formatDuration(minMs), formatDuration(maxMs)];
  const hint = `use a value between ${least} and ${most}; the default is ${defaultValue}`;
  return (at, ms) => {
    if (ms === 0 && allowsZero === true) return [];
    if (ms < minMs) return [createFieldError(at, tooShort, hint)];
    return ms > maxMs ? [createFieldError(at, tooLong, hint)] : [];
  };
}
