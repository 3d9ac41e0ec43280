/** Keeps the log messages that reveal a damaged page, or sessions that PostgreSQL cannot serve. */
import { type LogEntry } from '../../adapters/postgres/log-line';
import { type PageAddress } from '../../core/databases/activity/corruption';
import {
  OCCURRENCES_UNTIL_REPORTED,
  type Occurrence,
} from '../../core/databases/activity/recurring';
import { PAGES_PER_FILE } from '../../core/postgres/page-checksum';

/**
 * System errors, internal errors and errors of a login trigger. Wrong passwords and options are left
 * out, because any client can cause them.
 */
const SERVER_FAULT = /^(58|XX|P0)/;
const PLPGSQL_ERROR = /^P0/;
const RELATION = String.raw`((?:global|base/\d+|pg_tblspc/\d+/\w+/\d+)/\d+)`;
/** From bufmgr.c. The block is counted from the start of the relation. */
const INVALID_PAGE = new RegExp(
  String.raw`^(?:invalid page in block|\d+ invalid pages among blocks) (\d+)(?:\.\.\d+)? of relation "?${RELATION}(?:"|;|$)`,
);
/** From basebackup.c. The block is counted from the start of the file. */
const FAILED_IN_BACKUP = new RegExp(
  String.raw`^checksum verification failed in file "(?:\./)?${RELATION}(\.\d+)?", block (\d+)`,
);
const MAX_ENTRIES = 100;
const MESSAGE_CHARACTERS = 200;

function parsePageAddress(message: string): PageAddress | null {
  const [, block, relation] = INVALID_PAGE.exec(message) ?? [];
  if (relation !== undefined) {
    const segment = Math.floor(Number(block) / PAGES_PER_FILE);
    const file = segment === 0 ? relation : `${relation}.${segment}`;
    return { file, page: Number(block) % PAGES_PER_FILE };
  }
  const [, file, segment = '', page] = FAILED_IN_BACKUP.exec(message) ?? [];
  return file === undefined ? null : { file: `${file}${segment}`, page: Number(page) };
}

export class IncidentLog {
  readonly #pages = new Map<string, PageAddress>();
  readonly #failures = new Map<string, readonly Occurrence[]>();

  add({ level, message, fields }: LogEntry, nowMs: number): void {
    const page = parsePageAddress(message);
    if (page !== null && this.#pages.size < MAX_ENTRIES) {
      this.#pages.set(JSON.stringify(page), page);
    }
    const { sqlstate = '', session } = fields;
    if (level !== 'FATAL' || session === undefined || !SERVER_FAULT.test(sqlstate)) return;
    const role = session.slice(0, session.lastIndexOf('@'));
    // The text of a trigger's error is the user's, and might contain data.
    const cause = PLPGSQL_ERROR.test(sqlstate)
      ? 'a function raised an exception'
      : message.slice(0, MESSAGE_CHARACTERS);
    const all = [...this.listSessionFailures(role), { atMs: nowMs, message: cause }];
    if (this.#failures.size >= MAX_ENTRIES) this.#failures.clear();
    this.#failures.set(role, all.slice(-OCCURRENCES_UNTIL_REPORTED));
  }

  get hasSuspectPages(): boolean {
    return this.#pages.size > 0;
  }

  /** Users can forge log messages, so the caller must verify the pages. */
  takeSuspectPages(): readonly PageAddress[] {
    const pages = [...this.#pages.values()];
    this.#pages.clear();
    return pages;
  }

  listSessionFailures(role: string): readonly Occurrence[] {
    return this.#failures.get(role) ?? [];
  }
}
