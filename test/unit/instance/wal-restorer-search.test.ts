/**
 * Sends random sequences of requests to a restorer that reads a real archive. Fetches overlap,
 * because prefetching continues between requests and a client may disconnect during its request.
 */
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { expect } from 'chai';
import { type Compression } from '../../../src/core/backups/archive/stored-files';
import {
  formatSegmentName,
  formatWalFileName,
  parseWalFileName,
  type WalFile,
} from '../../../src/core/backups/archive/wal-files';
import { ArchiveStore } from '../../../src/instance/archive/archive-store';
import { WalRestorer } from '../../../src/instance/archive/restorer';
import { openCopyPath } from '../../../src/instance/archive/salvage';
import { readStoredWal } from '../../../src/instance/archive/stored-wal';
import fc from '../../support/properties';

/** Larger than the chunk size of a copy, so that a fetch takes several steps. */
const SEGMENT_BYTES = 2 * 1024 ** 2;
const HISTORY = '00000002.history';
const SEGMENTS = [1, 2, 3, 4].map((number) =>
  formatSegmentName({ timeline: 1, number }, SEGMENT_BYTES),
);
const OPEN_SEGMENT = SEGMENTS.at(-1)!;
const CONTENTS = new Map([
  [HISTORY, Buffer.from('1\t0/A00000\tno recovery target specified\n')],
  ...SEGMENTS.map((name) => [name, randomBytes(SEGMENT_BYTES)] as const),
]);

interface Request {
  readonly name: string;
  readonly client: 'waits' | 'waits and stops prefetching' | 'disconnects';
}

const requestLists = (...clients: Request['client'][]): fc.Arbitrary<Request[]> =>
  fc.array(
    fc.record({
      name: fc.constantFrom(HISTORY, ...CONTENTS.keys()),
      client: fc.constantFrom(...clients),
    }),
    { minLength: 6, maxLength: 12 },
  );
/** For successive fetches, the number of file system calls that delay each one. */
const delayLists = fc.array(fc.nat(60), { minLength: 5, maxLength: 9 });

describe('random requests to the restorer', () => {
  let place: string;
  let corrupt: string[];

  beforeEach(async () => {
    place = await mkdtemp(join(tmpdir(), 'pgswarm-restorer-'));
  });
  afterEach(async () => await rm(place, { recursive: true }));

  async function createArchive(volume: string, compression: Compression): Promise<ArchiveStore> {
    const store = new ArchiveStore({
      ...{ volume, systemIdentifier: '1', segmentBytes: SEGMENT_BYTES, compression },
      mayDiffer: () => false,
      onCorrupt: (_, because) => corrupt.push(because),
    });
    for (const [name, bytes] of CONTENTS) {
      const file = parseWalFileName(name)!;
      const isOpen = name === OPEN_SEGMENT;
      const path = isOpen ? openCopyPath(store.directory, file) : join(volume, '..', name);
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, bytes);
      if (!isOpen) await store.put(file, path);
    }
    return store;
  }

  /** Returns the requests that were answered wrongly. */
  async function send(restorer: WalRestorer, path: string, requests: Request[]): Promise<string[]> {
    const wrong: string[] = [];
    const abandoned: Promise<unknown>[] = [];
    for (const { name, client } of requests) {
      const connection = new AbortController();
      const request = { verb: 'recover', file: parseWalFileName(name)!, path } as const;
      const answering = restorer.restore(request, connection.signal);
      if (client === 'disconnects') {
        connection.abort();
        abandoned.push(Promise.allSettled([answering]));
        continue;
      }
      const { kind } = await answering;
      // An abandoned request must not replace the file that the current client is about to read.
      await Promise.all(abandoned);
      if (kind !== 'done') wrong.push(`${name}: ${kind}`);
      else if (!(await readFile(path)).equals(CONTENTS.get(name)!)) wrong.push(`${name}: differs`);
      if (client === 'waits and stops prefetching') restorer.stopPrefetching();
    }
    await Promise.all(abandoned);
    return wrong;
  }

  async function check(
    compression: Compression,
    requests: Request[],
    delays: number[],
  ): Promise<void> {
    corrupt = [];
    const root = await mkdtemp(join(place, 'run-'));
    await mkdir(join(root, 'archive'));
    const store = await createArchive(join(root, 'archive'), compression);
    const writing = new Set<string>();
    const overlaps: string[] = [];
    let fetches = 0;
    const get = async (file: WalFile, path: string): Promise<boolean> => {
      if (writing.has(path)) overlaps.push(basename(path));
      writing.add(path);
      fetches += 1;
      for (let left = delays[fetches % delays.length]!; left > 0; left -= 1) await stat(root);
      return await readStoredWal(store, file, path, SEGMENT_BYTES).finally(() =>
        writing.delete(path),
      );
    };
    const restorer = new WalRestorer({
      store: { has: (file) => CONTENTS.has(formatWalFileName(file)), get },
      spoolDirectory: join(root, 'spool'),
      segmentBytes: SEGMENT_BYTES,
      isInHistory: () => true,
      mayAskPeers: () => false,
      fetchFromPeer: async () => await Promise.resolve('absent'),
    });
    await restorer.open();
    const wrong = await send(restorer, join(root, 'RECOVERYXLOG'), requests);
    await restorer.close();
    await rm(root, { recursive: true });
    expect({ wrong, corrupt, overlaps }).to.deep.equal({ wrong: [], corrupt: [], overlaps: [] });
  }

  for (const [situation, lists] of [
    ['prefetches are discarded', requestLists('waits', 'waits', 'waits and stops prefetching')],
    ['clients disconnect', requestLists('waits', 'waits', 'disconnects')],
  ] as const) {
    it(`get the archived bytes, and mark no file as damaged, if ${situation}`, async () => {
      const compressions = fc.constantFrom<Compression>('none', 'none', 'gzip');
      const property = fc.asyncProperty(compressions, lists, delayLists, check);
      await fc.assert(property, { numRuns: 30, endOnFailure: true });
    });
  }
});
