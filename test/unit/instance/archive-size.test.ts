/** Periodic work on an archive must not grow with the number of archived files. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { createSegmentInventory } from '../../../src/core/backups/archive/inventory';
import {
  formatStoredWalFileName,
  walSubdirectory,
  type StoredWalFile,
} from '../../../src/core/backups/archive/stored-files';
import {
  formatSegmentName,
  parseWalSegmentName,
} from '../../../src/core/backups/archive/wal-files';
import { Archive } from '../../../src/instance/archive/archive';
import { WalCatalogue } from '../../../src/instance/archive/catalogue';
import { archive as ranges } from '../core/backups/archive-world';
import fc from '../../support/properties';
import { permit } from '../../../src/core/backups/retention/permit';
import { serveArchive } from '../../../src/instance/archive/peer-service';

const DATABASE = { systemIdentifier: '7575', segmentBytes: 16 * 1024 ** 2 };
const { segmentBytes } = DATABASE;
const SEGMENTS_PER_FOLDER = 256;
const SEGMENTS = 8 * SEGMENTS_PER_FOLDER;

const storedSegment = (timeline: number, number: number, hash = 'a'): StoredWalFile => ({
  file: {
    kind: 'segment',
    timeline,
    segment: formatSegmentName({ timeline, number }, segmentBytes),
  },
  hash: hash.repeat(32),
  compression: 'none',
});

describe('the segment inventory of a catalogue', () => {
  const change = fc.record({
    isAdded: fc.boolean(),
    isPartial: fc.boolean(),
    timeline: fc.integer({ min: 1, max: 2 }),
    number: fc.integer({ min: SEGMENTS_PER_FOLDER - 2, max: SEGMENTS_PER_FOLDER + 1 }),
    hash: fc.constantFrom('a', 'b'),
  });

  it('matches the files after any additions and removals', () => {
    const property = fc.property(fc.array(change, { maxLength: 80, size: 'max' }), (changes) => {
      const catalogue = new WalCatalogue(segmentBytes);
      for (const { isAdded, isPartial, timeline, number, hash } of changes) {
        const whole = storedSegment(timeline, number, hash);
        const file = { ...whole.file, kind: isPartial ? 'partial' : 'segment' };
        const stored = { ...whole, file } as StoredWalFile;
        if (isAdded) catalogue.add(stored);
        else catalogue.remove(stored);
      }
      const segments = [...catalogue.files()].flatMap(({ file }) =>
        file.kind === 'segment' ? (parseWalSegmentName(file.segment, segmentBytes) ?? []) : [],
      );
      expect(catalogue.inventory).to.deep.equal(createSegmentInventory(segments));
    });
    fc.assert(property);
  });
});

describe('a large archive', () => {
  const { signal } = new AbortController();
  let root: string;
  let archive: Archive;
  /** The number of files that were read from the catalogue's iterator. */
  let visited = 0;
  let peerSegments = ranges();
  let onFetch: (file: string) => void = () => undefined;

  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-size-'));
    for (let number = 0; number < SEGMENTS; number += 1) {
      const stored = storedSegment(1, number);
      const folder = join(root, DATABASE.systemIdentifier, 'wal', walSubdirectory(stored.file));
      mkdirSync(folder, { recursive: true });
      writeFileSync(join(folder, formatStoredWalFileName(stored)), '');
    }
    archive = new Archive({
      ...{ volume: root, socket: join(root, 'socket'), walDirectory: root, spoolDirectory: root },
      peers: {
        listArchive: () => Promise.resolve({ ...DATABASE, ranges: peerSegments, histories: {} }),
        openArchived: (_, { file }) => {
          onFetch(file);
          return Promise.resolve('absent');
        },
      },
      backups: () => [],
      checksRecords: false,
      log: createLogger({ silent: true }),
    });
    archive.compression = 'none';
    archive.use(DATABASE);
    await archive.retained();
    visited = 0;
    const files = sinon.stub(WalCatalogue.prototype, 'files');
    files.callsFake(function* (this: WalCatalogue) {
      for (const stored of files.wrappedMethod.call(this)) {
        visited += 1;
        yield stored;
      }
    });
  });

  afterEach(() => {
    sinon.restore();
    archive.server.close();
    rmSync(root, { recursive: true, force: true });
  });

  it('reports a new segment without visiting the existing files', async () => {
    writeFileSync(join(root, 'new'), 'wal');
    await archive.put(storedSegment(1, SEGMENTS).file, join(root, 'new'));
    expect((await archive.retained())?.inventory).to.deep.equal(ranges([1, 0, SEGMENTS]));
    expect(serveArchive(archive).walInventory()?.ranges).to.deep.equal(ranges([1, 0, SEGMENTS]));
    expect(visited).to.equal(0);
  });

  it('deletes expired WAL without visiting the other files', async () => {
    const below = SEGMENTS_PER_FOLDER + 3;
    const cutoff = { timeline: 1, below, because: 'expired' };
    expect(await archive.discard((await archive.retained())!, permit([cutoff]), signal)).to.equal(
      below,
    );
    expect(serveArchive(archive).walInventory()?.ranges).to.deep.equal(
      ranges([1, below, SEGMENTS - 1]),
    );
    expect(visited).to.equal(0);
  });

  it('starts a repair without listing every missing segment', async () => {
    // No array can hold this many file names.
    peerSegments = ranges([1, 0, 2 ** 33]);
    archive.peers.setPeers(['pg2']);
    archive.setRetentionCutoffs([]);
    const abort = new AbortController();
    const fetched: string[] = [];
    onFetch = (file) => {
      if (fetched.push(file) === 2) abort.abort();
    };
    await archive.repair(abort.signal);
    await archive.repair(abort.signal);
    expect(fetched).to.deep.equal(['000000010000000800000000', '000000010000000800000001']);
  });
});
