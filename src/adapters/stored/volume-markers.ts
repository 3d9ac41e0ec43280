/** The plain-text markers of a data volume. See `instance/volume/volume.ts` for its layout. */
import { type SyncOverride } from '../../core/model/protocol';
import { storedFile, type TextCodec } from './file';

const LINE: TextCodec<string> = { decode: (text) => text.trim(), encode: (line) => `${line}\n` };

/** The LSN from which the server replayed WAL that its upstream never wrote. */
export const STRAY_LSN = storedFile('stray', LINE);

/**
 * The ID of the reclone request that created the data directory. It is kept inside that directory,
 * so that the two always move together.
 */
export const RECLONE_REQUEST = storedFile('pgswarm-reclone', LINE);

/**
 * The prefix that indicates that no commits were lost. It is not a marker of its own, because
 * version 0.1.0 rejected volumes with unknown files.
 */
const LOSSLESS = 'lossless ';

/** The last term in which the server was primary. */
export const PRIMARY_TERM = storedFile<{ term: number; isLossless: boolean }>('primary-term', {
  decode: (text) => ({
    term: Number(text.replace(LOSSLESS, '')),
    isLossless: text.startsWith(LOSSLESS),
  }),
  encode: ({ term, isLossless }) => `${isLossless ? LOSSLESS : ''}${term}\n`,
});

/** Kept in the data directory. Holds the term and, on the following lines, the value. */
export const SYNC_OVERRIDE = storedFile<SyncOverride>('pgswarm-sync-override', {
  decode: (text) => {
    const [term, ...lines] = text.split('\n');
    return { term: Number(term), syncNames: lines.join('\n') };
  },
  encode: ({ term, syncNames }) => `${term}\n${syncNames}`,
});
