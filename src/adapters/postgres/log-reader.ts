/** Groups PostgreSQL log lines into complete messages. */
import { createInterface } from 'node:readline';
import { type Readable } from 'node:stream';
import { parseLogLine, type LogEntry, type LogLine } from './log-line';

/**
 * How long to wait for additional lines such as DETAIL and HINT. The wait can be short because
 * PostgreSQL writes them together with the main message.
 */
const PARTS_WAIT_MS = 20;
/** Log text is truncated to this length, because a statement can be megabytes long. */
const TEXT_LENGTH_MAX = 8000;

/**
 * Emits each message with its DETAIL, HINT, CONTEXT and STATEMENT as fields. PostgreSQL writes a
 * message in one piece, so a line from a different process ends the current message.
 */
export class LogReader {
  readonly #onEntry: (entry: LogEntry) => void;
  readonly #onMessage: (entry: LogEntry) => void;
  #entry: LogEntry | null = null;
  #pid: string | null = null;
  /**
   * The field that continuation lines are appended to, or null to append them to the main message.
   */
  #part: string | null = null;
  #timer: NodeJS.Timeout | null = null;

  /**
   * `onMessage` is called immediately with the first line, and `onEntry` with the complete message.
   */
  constructor(
    onEntry: (entry: LogEntry) => void,
    onMessage: (entry: LogEntry) => void = () => undefined,
  ) {
    this.#onEntry = onEntry;
    this.#onMessage = onMessage;
  }

  follow(stream: Readable): void {
    const lines = createInterface({ input: stream, crlfDelay: Infinity });
    lines.on('line', (line) => this.read(line));
    lines.on('close', () => this.flush());
  }

  read(line: string): void {
    if (line.trim() === '') return;
    const parsed = parseLogLine(line);
    const isOtherProcess = parsed.kind === 'part' && parsed.pid !== this.#pid;
    if (this.#entry === null || parsed.kind === 'message' || isOtherProcess) this.#begin(parsed);
    else this.#entry = this.#append(this.#entry, parsed);
    this.#timer ??= setTimeout(() => this.flush(), PARTS_WAIT_MS);
  }

  /** Emits the pending message, if any. */
  flush(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    const entry = this.#entry;
    this.#entry = null;
    if (entry !== null) this.#onEntry(entry);
  }

  #begin(line: LogLine): void {
    this.flush();
    this.#part = null;
    if (line.kind === 'message') {
      this.#pid = line.pid;
      this.#entry = line.entry;
      this.#onMessage(line.entry);
      return;
    }
    this.#pid = line.kind === 'part' ? line.pid : null;
    this.#entry = { severity: 'info', level: 'LOG', message: line.text, fields: {} };
  }

  #append(entry: LogEntry, line: Exclude<LogLine, { kind: 'message' }>): LogEntry {
    if (line.kind === 'part') this.#part = line.name;
    const { fields, message } = entry;
    if (this.#part === null) return { ...entry, message: truncate(`${message}\n${line.text}`) };
    const before = fields[this.#part];
    const text = before === undefined ? line.text : `${before}\n${line.text}`;
    return { ...entry, fields: { ...fields, [this.#part]: truncate(text) } };
  }
}

const truncate = (text: string): string =>
  text.length <= TEXT_LENGTH_MAX ? text : `${text.slice(0, TEXT_LENGTH_MAX)} […]`;
