import { type Lsn, lsnToBytes } from '../../src/core/postgres/lsn';

/** Returns `ahead` minus `behind` in bytes, or 0 if the difference is negative. */
export const lagBytes = (ahead: Lsn, behind: Lsn): number =>
  Math.max(0, Number(lsnToBytes(ahead) - lsnToBytes(behind)));
