/**
 * A timeline can begin with a gap in place of WAL that was written without pgswarm. Its history file notes
 * that in the text after the switch point, which PostgreSQL ignores.
 */
import { type WalPosition } from './replication-types';

const NOTE = '\tpgswarm: WAL gap after a manual promotion';

export const hasWalGapNote = (line: string): boolean => line.endsWith(NOTE);

/** Builds a timeline's history file from that of the parent, which it leaves at `fork`. */
export const renderHistoryWithGap = (parentText: string, fork: WalPosition): string =>
  `${parentText.trimEnd()}\n${fork.timeline}\t${fork.lsn}${NOTE}\n`.trimStart();
