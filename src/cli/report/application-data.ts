/**
 * Keeps application data out of support bundles. Any text from PostgreSQL or its programs can quote a
 * statement or a row, so only the parts that are known to be safe are kept.
 */
import { parseJsonLogLine } from '../text/log-lines';
import { REDACTION_PLACEHOLDER } from './redact';

/**
 * pgswarm's messages have the form "could not do X: cause". This matches the rest of a message after
 * the first colon, quotation mark or line break. A suggested command and PgBouncer's prefix are kept.
 */
const FOREIGN_TEXT =
  /((?<![CS]-0x[0-9a-f]+): (?!pgswarm )|the query returned |(?="|\n|(?<!\w)'))[^]+/;

/** These fields hold only configuration, which the replay of a decision needs unchanged. */
const CONFIGURATION = new Set(['spec', 'document', 'services', 'syncNames', 'pem']);

const POSTGRES_LOG_FIELDS = new Set([
  ...['timestamp', 'level', 'cluster', 'server', 'component', 'node', 'droppedLines'],
  ...['postgres', 'pid', 'sqlstate', 'backend', 'session'],
]);

/** The values of `backend_type` for processes that neither run statements nor read rows. */
const SYSTEM_PROCESSES = new Set<unknown>([
  ...['postmaster', 'startup', 'checkpointer', 'background writer', 'archiver'],
  ...['walwriter', 'walreceiver', 'walsummarizer', 'autovacuum launcher'],
]);

/** Returns a JSON value of the same shape, without queries and the causes in messages. */
export function hideApplicationData<T>(value: T, isConfiguration = false): T {
  if (typeof value === 'string' && !isConfiguration) {
    return value.replace(FOREIGN_TEXT, `$1${REDACTION_PLACEHOLDER}`) as T;
  }
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) {
    return value.map((each: unknown) => hideApplicationData(each, isConfiguration)) as T;
  }
  const entries = Object.entries(value).map(([name, each]: [string, unknown]) => [
    name,
    name === 'query' && typeof each === 'string'
      ? REDACTION_PLACEHOLDER
      : hideApplicationData(each, isConfiguration || CONFIGURATION.has(name)),
  ]);
  return Object.fromEntries(entries) as T;
}

/** A line that is not JSON is hidden, because it can be a fragment of a long entry. */
export function hideApplicationDataInLog(line: string): string {
  const entry = parseJsonLogLine(line);
  if (entry === null) return REDACTION_PLACEHOLDER;
  if (entry['postgres'] === undefined) return JSON.stringify(hideApplicationData(entry));
  const isSafe = (name: string): boolean =>
    POSTGRES_LOG_FIELDS.has(name) || (name === 'message' && SYSTEM_PROCESSES.has(entry['backend']));
  const fields = Object.entries(entry).filter(([name]) => isSafe(name));
  return JSON.stringify({ message: REDACTION_PLACEHOLDER, ...Object.fromEntries(fields) });
}
