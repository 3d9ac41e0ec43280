/** Pure functions that format sizes, durations and times for display. */

const BYTE_UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];

/**
 * Formats a size such as `1.5 kB`. Units are powers of 1024, as in PostgreSQL.
 * @param {number} bytes
 */
export function formatBytes(bytes) {
  const power = bytes < 1 ? 0 : Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(bytes) / 10));
  const value = bytes / 1024 ** power;
  return `${power > 0 && value < 10 ? value.toFixed(1) : Math.round(value)} ${BYTE_UNITS[power] ?? ''}`;
}

const DURATION_UNITS = /** @type {const} */ ([
  [86_400, 'd'],
  [3_600, 'h'],
  [60, 'min'],
  [1, 's'],
]);

/**
 * Formats a duration in the largest unit that fits, rounded down, such as `3 h`.
 * @param {number} ms
 */
export function formatDuration(ms) {
  const seconds = Math.max(0, ms) / 1000;
  const [length, unit] = DURATION_UNITS.find(([each]) => seconds >= each) ?? [1, 's'];
  return `${Math.floor(seconds / length)} ${unit}`;
}

/**
 * Formats a time relative to now, such as `3 h ago`, `in 3 h` or `just now`.
 * @param {string} at ISO 8601
 * @param {number} nowMs
 */
export function formatRelativeTime(at, nowMs) {
  const ms = nowMs - Date.parse(at);
  if (Math.abs(ms) < 1000) return 'just now';
  return ms < 0 ? `in ${formatDuration(-ms)}` : `${formatDuration(ms)} ago`;
}

/**
 * Formats write downtime in milliseconds if it is below one second, and otherwise in seconds.
 * @param {number} ms
 */
export const formatDowntime = (ms) =>
  ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(1)} s`;

/**
 * Formats a count with a singular or plural noun, such as `1 backup` or `2 backups`.
 * @param {number} count
 * @param {string} noun
 */
export const formatCount = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`;

/** @param {string} at ISO 8601 */
export const formatTime = (at) =>
  new Date(at).toLocaleTimeString('en-GB', {
    hour: '2-digit',
    minute: '2-digit',
    second: '2-digit',
  });

/** @param {string} at ISO 8601 */
export const formatDate = (at) =>
  new Date(at).toLocaleDateString('en-GB', { weekday: 'short', day: 'numeric', month: 'short' });

const TICK_SECONDS = [
  1, 5, 15, 60, 300, 900, 3600, 10_800, 21_600, 43_200, 86_400, 172_800, 604_800,
];

/**
 * Returns about `targetCount` axis ticks, placed at round times within the range.
 * @param {number} fromMs
 * @param {number} toMs
 * @param {number} targetCount
 * @returns {readonly { readonly atMs: number, readonly label: string }[]}
 */
export function computeTimeTicks(fromMs, toMs, targetCount = 5) {
  const minSeconds = (toMs - fromMs) / 1000 / targetCount;
  const seconds =
    TICK_SECONDS.find((each) => each >= minSeconds) ?? Math.ceil(minSeconds / 604_800) * 604_800;
  const stepMs = seconds * 1000;
  // Align the ticks with midnight in the local time zone rather than UTC.
  const shiftMs = new Date(toMs).getTimezoneOffset() * 60_000;
  const marks = [];
  for (
    let at = Math.ceil((fromMs - shiftMs) / stepMs) * stepMs + shiftMs;
    at <= toMs;
    at += stepMs
  ) {
    marks.push({ atMs: at, label: formatTickLabel(new Date(at), seconds) });
  }
  return marks;
}

/**
 * @param {Date} at
 * @param {number} seconds
 */
function formatTickLabel(at, seconds) {
  if (seconds >= 86_400 || (at.getHours() === 0 && at.getMinutes() === 0)) {
    return at.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' });
  }
  return formatTime(at.toISOString()).slice(0, seconds < 60 ? 8 : 5);
}
