/**
 * Writes logs as JSON, or as human-readable text when attached to a terminal. Messages are constant
 * strings, and variable data goes in fields. Fields with sensitive names are redacted.
 */
import { createLogger, format, transports, type Logger } from 'winston';

export type Log = Logger;

const SECRET = /password|secret|passfile|token|controlKey|rootKey/i;

const redact = format((info) => {
  for (const name of Object.keys(info)) if (SECRET.test(name)) info[name] = '[hidden]';
  return info;
});

/** Node.js buffers output without limit while Docker's log driver is blocked. */
const BACKLOG_MAX_BYTES = 8 * 1024 ** 2;
let droppedLines = 0;

/** Drops lines while the backlog is full. The next line that is written has their number. */
const limitBacklog = format((info) => {
  if (process.stdout.writableLength > BACKLOG_MAX_BYTES) {
    droppedLines += 1;
    return false;
  }
  if (droppedLines > 0) info['droppedLines'] = droppedLines;
  droppedLines = 0;
  return info;
});

const readable = format.printf(({ level, message, timestamp, ...fields }) => {
  const rest = Object.entries(fields).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return [timestamp, level.padEnd(5), message, ...rest].join(' ');
});

/** Creates a logger that adds `fields`, such as the component and node, to every line. */
export function createLog(fields: Readonly<Record<string, string>>): Log {
  return createLogger({
    level: process.env['PGSWARM_LOG_LEVEL'] ?? 'info',
    defaultMeta: fields,
    format: format.combine(
      limitBacklog(),
      redact(),
      format.timestamp(),
      process.stdout.isTTY ? readable : format.json(),
    ),
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- winston types its transports in two ways
    transports: new transports.Console(),
  });
}
