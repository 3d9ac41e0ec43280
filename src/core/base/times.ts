/**
 * Parses the points in time that users supply. A timestamp must include its time zone, because the
 * CLI and the servers may be in different ones.
 */
import { parseDuration, type ParsedQuantity } from './quantities';

const EXAMPLE_TIME = '2026-11-21T17:14:59Z';

/** ISO 8601, which psql, PostgreSQL's log and Docker print with small differences. */
const TIMESTAMP =
  /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(?::(\d\d)(?:[.,](\d+))?)?\s?([A-Z]+|[+-]\d\d(?::?\d\d)?)?$/i;
const BACKUP_ID = /^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\dZ)(-\d+)?$/;
/** The output of `date` in English locales, which differ in the order of the fields. */
const DATE_OUTPUT =
  /^[A-Z][a-z]{2},? (?:(\w{3}) +(\d\d?)| ?(\d\d?) (\w{3}))(?: (\d{4}))? (\d\d)(:\d\d:\d\d)(?: ([AP]M))? (\S+)(?: (\d{4}))?$/;
const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];

/**
 * Further digits are discarded. PostgreSQL would round them, which could move a recovery target
 * past the intended commit.
 */
const MAX_FRACTION_DIGITS = 6;

/** Resolves `10m ago`, or just `10m`, to a timestamp. Returns null for any other text. */
export function resolveRelativeTime(text: string, now: Date): string | null {
  const ago = parseDuration(text.trim().replace(/ ago$/, ''));
  return ago.kind === 'value' ? new Date(now.getTime() - ago.value).toJSON() : null;
}

/** Converts a timestamp to ISO 8601 in UTC. */
export function parseTimestamp(text: string): ParsedQuantity<string> {
  const shown = JSON.stringify(text);
  const iso = convertDateOutput(expandBackupId(text.trim()));
  const [, date, time, seconds = '00', fraction = '', zone] = TIMESTAMP.exec(iso) ?? [];
  const problem = (
    message: string,
    hint = `use a timestamp with a time zone, such as ${EXAMPLE_TIME}`,
  ): ParsedQuantity<string> => ({ kind: 'problem', message, hint });
  if (date === undefined || time === undefined) return problem(`invalid timestamp ${shown}`);
  const example = `${date}T${time}:${seconds}+02:00`;
  if (zone === undefined) {
    const message = `timestamp ${shown} is ambiguous because it has no time zone`;
    return problem(message, `add Z for UTC, or a UTC offset, as in ${example}`);
  }
  if (!/^(Z|UTC|GMT|[+-].*)$/i.test(zone)) {
    const message = `timestamp ${shown} has a time zone abbreviation, which can be ambiguous`;
    return problem(message, `replace ${zone} with its UTC offset, as in ${example}`);
  }
  const moment = toUtc(`${date}T${time}:${seconds}`, zone);
  if (moment === null) return problem(`timestamp ${shown} is out of range`);
  // Offsets are whole minutes, so converting to UTC does not affect the fractional seconds.
  const decimals = fraction === '' ? '' : `.${fraction.slice(0, MAX_FRACTION_DIGITS)}`;
  return { kind: 'value', value: `${moment}${decimals}Z` };
}

/** Converts a backup ID to the timestamp that it contains. Any other text is returned unchanged. */
export const expandBackupId = (text: string): string => text.replace(BACKUP_ID, '$1-$2-$3:$4:$5');

/** Any text other than the output of `date` is returned unchanged. */
function convertDateOutput(text: string): string {
  const match = DATE_OUTPUT.exec(text);
  if (match === null) return text;
  const [, month1, day1, day2, month2, year1, hour, rest, half, zone, year2] = match;
  const pad = (value: unknown): string => String(value).padStart(2, '0');
  const month = MONTHS.indexOf(month1 ?? month2 ?? '') + 1;
  const hours = half === undefined ? hour : (Number(hour) % 12) + (half === 'PM' ? 12 : 0);
  return `${year1 ?? year2}-${pad(month)}-${pad(day1 ?? day2)} ${pad(hours)}${rest} ${zone}`;
}

/**
 * Converts a timestamp to UTC, omitting the fractional seconds and the zone suffix. Returns null
 * for an invalid date or offset.
 */
function toUtc(local: string, zone: string): string | null {
  const asIfUtc = new Date(`${local}Z`);
  if (Number.isNaN(asIfUtc.getTime()) || asIfUtc.toISOString().slice(0, 19) !== local) return null;
  const [, sign, hours, minutes = '0'] = /^([+-])(\d\d):?(\d\d)?$/.exec(zone) ?? [];
  // PostgreSQL rejects time zone offsets greater than 15:59.
  if (Number(hours ?? 0) > 15 || Number(minutes) > 59) return null;
  const eastMinutes = (sign === '-' ? -1 : 1) * (Number(hours ?? 0) * 60 + Number(minutes));
  return new Date(asIfUtc.getTime() - eastMinutes * 60_000).toISOString().slice(0, 19);
}
