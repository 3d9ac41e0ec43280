/**
 * Classifies a volume's free space. PostgreSQL exits with a PANIC if it cannot write WAL, so
 * pgswarm responds in increasingly disruptive stages:
 *
 * - `tight`: warn the user.
 * - `short`: stop retaining WAL in the slots of absent servers.
 * - `full`: ordinary sessions cannot start write transactions, but running ones can finish.
 */
import { formatDuration, formatSize } from '../base/quantities';
import { type DiskSpaceLevel, type VolumeSpace } from './types/storage';

export interface VolumeMeasurement {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  /** Growth rate of the used space; null if unknown. */
  readonly bytesPerSecond: number | null;
  /** The rate for the forecast, which excludes short bursts. Defaults to `bytesPerSecond`. */
  readonly trendBytesPerSecond?: number;
  /** The total is 0 on a file system that has no fixed number of inodes. */
  readonly inodes?: { readonly total: number; readonly free: number };
}

const MEGABYTE = 1024 * 1024;
const GIGABYTE = 1024 * MEGABYTE;
/** The stages of low disk space, from most to least severe. */
const STAGES = ['full', 'short', 'tight'] as const;
/**
 * Each stage remains in effect until free space exceeds its threshold by this factor. This prevents
 * settings from flapping.
 */
const HYSTERESIS_FACTOR = 1.5;
/** Time allowed for a protective measure, such as blocking writes, to take effect. */
const REACTION_MS = 5000;
/** Warn if the volume is forecast to fill up within this time. */
const FORECAST_WARNING_MS = 60 * 60_000;
/**
 * No forecast is made while more than this fraction of the volume is free, because a new server's
 * disk usage grows quickly at first and then levels off.
 */
const NEARLY_EMPTY_FRACTION = 0.75;
const AMPLE_INODES = 100_000;

/** The free-space threshold of each stage, in bytes, for a volume of this size. */
export function freeSpaceThresholds(
  sizeBytes: number,
): Readonly<Record<(typeof STAGES)[number], number>> {
  const full = clamp(0.02 * sizeBytes, 64 * MEGABYTE, GIGABYTE);
  return {
    full,
    short: clamp(0.05 * sizeBytes, 1.5 * full, 5 * GIGABYTE),
    tight: clamp(0.1 * sizeBytes, 2 * full, 10 * GIGABYTE),
  };
}

/** Classifies a volume's free space. The previous stage is needed to apply hysteresis. */
export function classifyVolumeSpace(
  measurement: VolumeMeasurement,
  previousStage: DiskSpaceLevel,
): VolumeSpace {
  const { sizeBytes, freeBytes, bytesPerSecond } = measurement;
  const growth = bytesPerSecond ?? 0;
  const isNearlyEmpty = previousStage === 'ample' && freeBytes > NEARLY_EMPTY_FRACTION * sizeBytes;
  const trend = measurement.trendBytesPerSecond ?? growth;
  const fullInMs = trend > 0 && !isNearlyEmpty ? Math.round((freeBytes * 1000) / trend) : null;
  const limits = freeSpaceThresholds(sizeBytes);
  const lost = (growth * REACTION_MS) / 1000;
  const isIn = (stage: (typeof STAGES)[number]): boolean => {
    const wasIn = STAGES.findIndex((each) => each === previousStage) <= STAGES.indexOf(stage);
    const thresholdFactor = wasIn && previousStage !== 'ample' ? HYSTERESIS_FACTOR : 1;
    const isSoon =
      stage === 'tight' && fullInMs !== null && fullInMs < FORECAST_WARNING_MS * thresholdFactor;
    return isSoon || freeBytes - Math.min(lost, limits.tight) < limits[stage] * thresholdFactor;
  };
  const stage = STAGES.find(isIn);
  const freeInodes = findScarceInodes(measurement, previousStage);
  return freeInodes === null
    ? { sizeBytes, freeBytes, fullInMs, stage: stage ?? 'ample' }
    : { sizeBytes, freeBytes, fullInMs, stage: stage ?? 'tight', freeInodes };
}

/**
 * Returns the number of free inodes if it is low. That is only a warning, because neither dropping
 * slots nor blocking writes would free many of them.
 */
function findScarceInodes(
  { inodes }: VolumeMeasurement,
  previousStage: DiskSpaceLevel,
): number | null {
  if (inodes === undefined) return null;
  const limit = Math.min(0.05 * inodes.total, AMPLE_INODES);
  return inodes.free < limit * (previousStage === 'ample' ? 1 : HYSTERESIS_FACTOR)
    ? inodes.free
    : null;
}

/** Formats disk space, such as `512MB of 20GB free, full in about 40m at the current rate`. */
export function describeVolumeSpace({
  freeBytes,
  sizeBytes,
  fullInMs,
  freeInodes,
}: VolumeSpace): string {
  const inodes = freeInodes === undefined ? '' : `, low on inodes (${freeInodes} free)`;
  const free = `${formatRoughSize(freeBytes)} of ${formatRoughSize(sizeBytes)} free${inodes}`;
  return fullInMs === null
    ? free
    : `${free}, full in about ${formatRoughDuration(fullInMs)} at the current rate`;
}

/** Whether disk space is so low that unused replication slots should be dropped to free WAL. */
export const isLowOnSpace = (space: VolumeSpace | null | undefined): boolean =>
  space?.stage === 'short' || space?.stage === 'full';

/** Rounds down to whole MB or GB, so that small fluctuations do not change the text. */
function formatRoughSize(bytes: number): string {
  const unit = bytes >= 10 * GIGABYTE ? GIGABYTE : MEGABYTE;
  return formatSize(Math.floor(bytes / unit) * unit);
}

function formatRoughDuration(ms: number): string {
  const unit = ms >= 10 * 3_600_000 ? 3_600_000 : ms >= 60_000 ? 60_000 : 1000;
  return formatDuration(Math.round(ms / unit) * unit);
}

const clamp = (value: number, least: number, most: number): number =>
  Math.min(Math.max(value, least), Math.max(least, most));
