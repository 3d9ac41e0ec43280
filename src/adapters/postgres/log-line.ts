/** Parses PostgreSQL log lines formatted by `LOG_LINE_PREFIX` (core/databases/settings.ts). */

export type PostgresLogSeverity = 'debug' | 'info' | 'warn' | 'error';

export interface LogEntry {
  readonly severity: PostgresLogSeverity;
  /** PostgreSQL's severity level: `LOG`, `ERROR`, `FATAL`, … */
  readonly level: string;
  readonly message: string;
  readonly fields: Readonly<Record<string, string>>;
}

/**
 * A parsed log line: the start of a new message, a secondary field such as DETAIL, or a
 * continuation line.
 */
export type LogLine =
  | { readonly kind: 'message'; readonly pid: string | null; readonly entry: LogEntry }
  | {
      readonly kind: 'part';
      readonly pid: string | null;
      readonly name: string;
      readonly text: string;
    }
  | { readonly kind: 'continuation'; readonly text: string };

const PREFIX = /^\[\d+\.\d+\|(\d+)\|(\w{5})\|([^\]]*)\] (?:<([^>]*)> )?/;
/**
 * Matches the default log prefix (timestamp, time zone and process ID), which PostgreSQL uses until
 * it has read its configuration.
 */
const EARLY_PREFIX = /^(?:[\d-]+ [\d:.]+ \S+ \[(\d+)\] |postgres: )?/;
const PART = /^(DETAIL|HINT|QUERY|CONTEXT|LOCATION|STATEMENT): {1,2}(.*)$/s;
const MESSAGE = /^([A-Z]+[1-5]?): {1,2}(.*)$/s;

/**
 * Maps PostgreSQL severity levels to pgswarm log levels. ERROR and FATAL are logged as warnings
 * because they usually affect only one client session.
 */
const SEVERITIES: Readonly<Record<string, PostgresLogSeverity>> = {
  LOG: 'info',
  INFO: 'info',
  NOTICE: 'info',
  WARNING: 'warn',
  ERROR: 'warn',
  FATAL: 'warn',
  PANIC: 'error',
};

export function parseLogLine(line: string): LogLine {
  // PostgreSQL indents the continuation lines of a message with a tab.
  if (line.startsWith('\t')) return { kind: 'continuation', text: line.slice(1) };
  const match = PREFIX.exec(line);
  const rest = line.slice(match?.[0].length ?? 0);
  if (match !== null) return parseText(rest, match[1] ?? null, prefixFields(match));
  const early = EARLY_PREFIX.exec(line);
  return parseText(line.slice(early?.[0].length ?? 0), early?.[1] ?? null, {});
}

function parseText(
  text: string,
  pid: string | null,
  fields: Readonly<Record<string, string>>,
): LogLine {
  const part = PART.exec(text);
  if (part?.[1] !== undefined && part[2] !== undefined) {
    return { kind: 'part', pid, name: part[1].toLowerCase(), text: part[2] };
  }
  const [, level = 'LOG', message = text] = MESSAGE.exec(text) ?? [];
  const severity = SEVERITIES[level] ?? 'debug';
  return { kind: 'message', pid, entry: { severity, level, message, fields } };
}

function prefixFields([, pid, sqlstate, backend, session]: readonly (
  string | undefined
)[]): Readonly<Record<string, string>> {
  return {
    ...(pid === undefined ? {} : { pid }),
    ...(sqlstate === undefined || sqlstate === '00000' ? {} : { sqlstate }),
    ...(backend === undefined ? {} : { backend }),
    ...(session === undefined || session === '@' ? {} : { session }),
  };
}
