/** One line of the operator's journal. */
import { type HistoryEntry } from '../../core/reconcile/history';
import { parseDocument } from './file';
import { withFormatVersion } from './format-version';

export const encodeHistoryEntry = (entry: HistoryEntry): string =>
  `${JSON.stringify(withFormatVersion(entry))}\n`;

/** Returns null if the line is truncated or in a newer format. */
export function decodeHistoryEntry(line: string): HistoryEntry | null {
  const entry = parseDocument<HistoryEntry>(line);
  return typeof entry === 'string' ? null : (entry as HistoryEntry);
}
