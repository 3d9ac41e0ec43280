/**
 * The history file of a timeline ID that a promotion has skipped. PostgreSQL takes the first ID that has no
 * history file, and a standby fetches the files of all IDs up to its upstream's. The placeholder names no
 * parent, so no server follows it. Some archives can have the real file instead, which is not a conflict.
 */
export const RESERVED_HISTORY =
  '# This timeline ID is reserved for a promotion whose outcome is unknown.\n';

/** The hash under which `RESERVED_HISTORY` is archived. */
export const RESERVED_HISTORY_HASH = '0f645c0a295e6e1da4e1a03bbd2c6a22';

/** Whether the archived versions of a file contradict each other. */
export const areVersionsInConflict = (hashes: Iterable<string | null>): boolean =>
  new Set([...hashes].filter((hash) => hash !== RESERVED_HISTORY_HASH)).size > 1;
