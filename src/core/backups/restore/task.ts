/** Interprets the in-place restore in the state record. `types.ts` describes its phases. */
import type { RestoreTask } from '../../model/types/restore';

/**
 * Whether PostgreSQL is running, or about to run, on a restored copy. Switchovers and failovers
 * must wait until the restore ends.
 */
export const isRestoring = ({ restore }: { readonly restore: RestoreTask | null }): boolean =>
  restore !== null && restore.current !== null;
