/** A segment with invalid pages or records must not count, and must be replaced if possible. */
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { type DiscardWalOptions, discardWal } from '../../../../src/instance/retention/discard-wal';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import {
  findBlockingDamage,
  listGapSegments,
} from '../../../../src/core/backups/archive/damaged-wal';
import { parseTimelineHistory } from '../../../../src/core/postgres/timelines';
import { renderHistoryWithGap } from '../../../../src/core/postgres/wal-gap';
import { SegmentScanner } from '../../../../src/core/backups/archive/segment-scanner';
import { truncateFileHash } from '../../../../src/core/backups/archive/stored-files';
import {
  formatWalFileName,
  parseWalSegmentName,
  segmentFile,
  type WalFile,
} from '../../../../src/core/backups/archive/wal-files';
import { formatLsn } from '../../../../src/core/postgres/lsn';
import { Archive } from '../../../../src/instance/archive/archive';
import { ArchiveStore } from '../../../../src/instance/archive/archive-store';
import { Archiver } from '../../../../src/instance/archive/archiver';
import { listPartialSegments } from '../../../../src/instance/archive/open-segment';
import { OpenSegmentArchiver } from '../../../../src/instance/archive/open-segment-archiver';
import { failureOf } from '../../../support/failure';
import { MemoryObjects, Uploader } from '../../../support/off-site-uploader';
import fc from '../../../support/properties';
import { buildWal, withFlippedByte } from '../../../support/wal-segments';
import { archive as ranges, backup, position } from './archive-world';
import { archiveAtShutdown, putUnfinished } from '../../../../src/instance/archive/last-wal';

/** Smaller than PostgreSQL allows, so that many records cross a boundary. */
const segmentBytes = 16_384;
const DATABASE = { systemIdentifier: '7575', segmentBytes };
const FIRST = { timeline: 1, number: 1 };
const log = createLogger({ silent: true });
const fileAt = (index: number): WalFile =>
  segmentFile({ timeline: 1, number: index + 1 }, segmentBytes);

const anyWal = fc
  .tuple(
    // The second record starts near the end of the first segment.
    fc.integer({ min: 16_250, max: 16_300 }),
    fc.array(fc.oneof(fc.nat(60), fc.nat(9000), fc.nat(40_000)), { maxLength: 5 }),
  )
  .map(([first, others]) => buildWal(DATABASE, FIRST, [first, ...others]));

const anyDamage = fc
  .tuple(anyWal, fc.nat(), fc.nat())
  .map(([{ segments, pieces }, piece, byte]) => {
    const { at, bytes } = pieces[piece % pieces.length]!;
    const offset = at + (byte % bytes);
    const damaged = segments.map((each, index) =>
      withFlippedByte(each, offset - index * segmentBytes),
    );
    return { segments, damaged, [fc.toStringMethod]: () => JSON.stringify({ offset, pieces }) };
  });

describe('damaged WAL', () => {
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-damaged-wal-'));
    mkdirSync(join(root, 'archive_status'));
  });
  afterEach(() => {
    sinon.restore();
    rmSync(root, { recursive: true, force: true });
  });

  const write = (index: number, content: Buffer): string => {
    const path = join(root, formatWalFileName(fileAt(index)));
    writeFileSync(path, content);
    return path;
  };
  const openStore = (volume: string, isChecked = true): ArchiveStore =>
    new ArchiveStore({
      ...DATABASE,
      volume,
      compression: isChecked ? 'none' : 'gzip',
      mayDiffer: () => false,
      onCorrupt: () => undefined,
      ...(isChecked ? { recordCheck: { mayBeUnfinished: () => Promise.resolve(false) } } : {}),
    });

  /** The peers do not check what they send. */
  function openArchive(volume: string, peers: Record<string, readonly Buffer[]>): Archive {
    const archive = new Archive({
      ...{ volume, log, socket: join(root, 'wal'), walDirectory: root, spoolDirectory: root },
      backups: () => [],
      peers: {
        listArchive: (peer) =>
          Promise.resolve({
            ...DATABASE,
            ranges: ranges([1, 1, peers[peer]!.length]),
            histories: {},
          }),
        openArchived: (peer, { file }) => {
          const bytes = peers[peer]![parseWalSegmentName(file, segmentBytes)!.number - 1]!;
          const hash = truncateFileHash(createHash('sha256').update(bytes).digest('hex'));
          return Promise.resolve({ stored: `${file}-${hash}`, stream: Readable.from([bytes]) });
        },
      },
    });
    archive.peers.setPeers(Object.keys(peers));
    archive.use(DATABASE);
    archive.compression = 'none';
    archive.setRetentionCutoffs([]);
    return archive;
  }

  it('is not found in valid WAL, wherever the reads end', () => {
    fc.assert(
      fc.property(anyWal, fc.integer({ min: 1, max: 70 }), ({ segments }, step) => {
        for (const [index, segment] of segments.entries()) {
          const [whole, parts] = [0, 1].map(
            () => new SegmentScanner({ timeline: 1, number: index + 1 }, DATABASE),
          );
          whole!.push(segment);
          for (let at = 0; at < segmentBytes; at += step) {
            parts!.push(segment.subarray(at, at + step));
          }
          expect(parts!.finish()).to.deep.equal({ ...whole!.finish(), problem: null });
        }
      }),
    );
  });

  for (const origin of ['pg_wal', 'pg_wal in parallel', 'a peer', 'an earlier release']) {
    it(`from ${origin} is found, kept and replaced with the intact copy`, async () => {
      const property = fc.asyncProperty(anyDamage, async ({ segments, damaged }) => {
        const volume = mkdtempSync(join(root, 'volume'));
        const archive = openArchive(volume, { pg2: damaged, pg3: segments });
        const target = origin === 'an earlier release' ? openStore(volume, false) : archive;
        const puts = damaged.map(
          (each, index) => () => target.put(fileAt(index), write(index, each)),
        );
        if (origin === 'pg_wal in parallel') {
          await Promise.all(puts.toReversed().map((put) => put()));
        } else if (origin !== 'a peer') for (const put of puts) await put();
        if (target instanceof ArchiveStore) {
          for (const stored of [...target.files()].toReversed()) {
            await (await archive.stored())!.verify(stored);
          }
        }
        if (origin !== 'a peer') expect(archive.damaged()).not.to.be.empty;
        for (let pass = 0; pass < 2; pass += 1) await archive.repair(new AbortController().signal);
        expect(archive.damaged()).to.be.empty;
        const store = openStore(volume);
        for (const [index, segment] of segments.entries()) {
          // PostgreSQL can submit a file again.
          await store.put(fileAt(index), write(index, damaged[index]!));
          expect(await store.get(fileAt(index), join(root, 'read'))).to.be.true;
          expect(readFileSync(join(root, 'read')).equals(segment)).to.be.true;
        }
        expect(new Set(store.invalidVersions.map(({ hash }) => hash)).size).to.equal(1);
        const verdicts = [
          { timeline: FIRST.timeline, below: Infinity },
        ] as unknown as DiscardWalOptions['verdicts'];
        await discardWal(store, { ...DATABASE, verdicts, signal: new AbortController().signal });
        expect(readdirSync(join(store.directory, 'invalid'))).to.deep.equal([]);
      });
      await fc.assert(property, { numRuns: 25, endOnFailure: true });
    });
  }

  it('is found between intact segments of two histories, in either order of arrival', async () => {
    const anyLength = fc.integer({ min: 0, max: 3 }).map((count) => count * 8);
    const property = fc.asyncProperty(
      anyLength,
      anyLength,
      fc.boolean(),
      async (own, other, isReversed) => {
        // The switch record follows the long page header and one record.
        const link = FIRST.number * segmentBytes + 40 + 24 + other;
        const segments = [
          buildWal(DATABASE, FIRST, [own]).segments[0]!,
          buildWal(DATABASE, { timeline: 1, number: 2 }, [100], link).segments[0]!,
        ];
        const store = openStore(mkdtempSync(join(root, 'volume')));
        const results: string[] = [];
        for (const index of isReversed ? [1, 0] : [0, 1]) {
          results.push(await store.put(fileAt(index), write(index, segments[index]!)));
        }
        expect(results).to.deep.equal(['stored', own === other ? 'stored' : 'damaged']);
      },
    );
    await fc.assert(property, { numRuns: 30 });
  });

  // The records end at offsets 1040, 2040, 3040 and 3064.
  const intact = buildWal(DATABASE, FIRST, [976, 976, 976]).segments[0]!;
  const damaged = withFlippedByte(intact, 1500);

  it('leaves its valid part and proof of later WAL if there is no intact copy', async () => {
    expect(await openStore(root).put(fileAt(0), write(0, damaged))).to.equal('damaged');
    const store = openStore(root, false);
    await store.open();
    expect(store.inventory).to.be.empty;
    expect(store.losses.segments('damaged')).to.deep.equal(ranges([1, 1, 1]));
    expect((await listPartialSegments(store))[0]).to.include({ bytes: 1040 });
    expect(store.otherFiles[0]?.file).to.include({ kind: 'label', offsetBytes: segmentBytes - 1 });
    const kept = join(store.directory, 'invalid');
    expect(readFileSync(join(kept, readdirSync(kept)[0]!)).equals(damaged)).to.be.true;
  });

  it('is not assumed in the last segment of a timeline that only pg_wal knows to have ended', async () => {
    writeFileSync(join(root, '00000002.history'), '1\t0/4410\tno recovery target specified\n');
    const archive = openArchive(root, {});
    await archive.put(fileAt(0), write(0, damaged));
    expect(archive.damaged()).to.be.empty;
  });

  describe('after the switch record of a recycled file', () => {
    const recycled = Buffer.from(intact).fill('old WAL', 3064);
    const PAGE = 8192;
    const promote = (): void =>
      writeFileSync(join(root, '00000002.history'), '1\t0/8000\tno recovery target specified\n');
    const readArchived = async (archive: Archive, index = 0): Promise<Buffer> => {
      expect(await archive.fetchFile(fileAt(index), join(root, 'read'))).to.be.true;
      return readFileSync(join(root, 'read'));
    };

    for (const status of ['ready', 'unmarked']) {
      it(`is not archived at shutdown from a segment that is ${status}`, async () => {
        promote();
        const path = write(0, recycled);
        writeFileSync(join(root, '000000020000000000000002'), '');
        if (status === 'ready') {
          writeFileSync(join(root, 'archive_status', `${basename(path)}.ready`), '');
        }
        const archive = openArchive(root, {});
        await archiveAtShutdown(archive);
        expect((await readArchived(archive)).equals(intact)).to.be.true;
      });
    }

    it("never makes a segment differ from the primary's version", async () => {
      const anyPadding = fc.uint8Array({ minLength: 1, maxLength: 50 });
      const property = fc.asyncProperty(anyWal, anyPadding, async ({ segments }, padding) => {
        const last = segments.length - 1;
        const written = segments[last]!;
        // A standby receives whole pages.
        const pages = Math.ceil((written.findLastIndex((byte) => byte !== 0) + 1) / PAGE);
        const received = Buffer.from(written).fill(padding, pages * PAGE);
        const archive = openArchive(mkdtempSync(join(root, 'volume')), {});
        for (const [index, each] of segments.with(last, received).entries()) {
          await archive.put(fileAt(index), write(index, each));
        }
        for (const each of [written, received]) await archive.put(fileAt(last), write(last, each));
        expect((await readArchived(archive, last)).equals(written)).to.be.true;
      });
      await fc.assert(property, { numRuns: 50 });
    });

    it('is not archived from a stopped server', async () => {
      write(0, recycled);
      const archive = openArchive(root, {});
      await putUnfinished(archive, null);
      expect((await readArchived(archive)).equals(intact)).to.be.true;
    });

    it('is kept without a conflict if an earlier release has archived it', async () => {
      await openStore(root, false).put(fileAt(0), write(0, recycled));
      const archive = openArchive(root, {});
      for (const each of [recycled, intact]) await archive.put(fileAt(0), write(0, each));
      expect((await readArchived(archive)).equals(recycled)).to.be.true;
    });

    it("is kept in a copy of a peer's file", async () => {
      const archive = openArchive(root, { pg2: [recycled] });
      for (let pass = 0; pass < 2; pass += 1) await archive.repair(new AbortController().signal);
      expect((await archive.stored())!.locate(fileAt(0))).not.to.be.null;
      expect((await readArchived(archive)).equals(recycled)).to.be.true;
    });

    it('does not make a conflict of a damaged segment that is submitted again', async () => {
      const [first, second] = buildWal(DATABASE, FIRST, [17_000, 500]).segments;
      const broken = withFlippedByte(second!, 200).fill('old WAL', PAGE);
      const store = openStore(root);
      await store.put(fileAt(0), write(0, first!));
      const results = [];
      for (const each of [broken, second!, broken]) {
        results.push(await store.put(fileAt(1), write(1, each)));
      }
      expect(results).to.deep.equal(['damaged', 'stored', 'present']);
    });

    it('is not assumed if the end of a record only resembles a switch record', () => {
      // The last 8 bytes of the first record are in the second segment, at offset 40.
      const second = buildWal(DATABASE, FIRST, [16_304, 500, 9000]).segments[1]!;
      second.writeUInt16LE(0x40, 40);
      second.fill(0, 48, 52);
      const scanned = Buffer.from(second);
      const scanner = new SegmentScanner({ timeline: 1, number: 2 }, DATABASE);
      scanner.pushAndClearPadding(scanned);
      expect(scanner.finish().problem).to.equal('invalid record length at offset 48');
      expect(scanned.equals(second)).to.be.true;
    });

    it('does not hide a conflict between different records', async () => {
      const archive = openArchive(root, {});
      await archive.put(fileAt(0), write(0, recycled));
      const other = buildWal(DATABASE, FIRST, [976, 900]).segments[0]!;
      const error = await archive.put(fileAt(0), write(0, other)).catch((each: unknown) => each);
      expect(error).to.include({ code: 'ArchiveConflict' });
    });
  });

  it('requires a backup until the segment is replaced or a backup follows it', () => {
    const blocking = (stop: number, last: number): string | null =>
      findBlockingDamage(
        {
          segmentBytes: 16 * 1024 ** 2,
          inventory: ranges([1, 1, last]),
          backups: [{ ...backup('b', 1), stopLsn: position(stop + 0.5) }],
        },
        ranges([1, 5, 5]),
        { timeline: 1, history: [] },
      );
    expect([blocking(5, 4), blocking(5, 5), blocking(6, 4)]).to.deep.equal([
      '000000010000000000000005',
      null,
      null,
    ]);
  });

  it('includes the gap with which a timeline begins', () => {
    const text = renderHistoryWithGap('1\t0/3000000\tno recovery target specified\n', {
      timeline: 2,
      lsn: position(5.5),
    });
    const history = parseTimelineHistory(`${text}\n4\t0/9000000\tno recovery target specified\n`);
    expect(listGapSegments({ timeline: 5, history }, 16 * 1024 ** 2)).to.deep.equal(
      ranges([4, 5, 5]),
    );
  });

  it('ends the off-site recovery point until the intact version has replaced its upload', async () => {
    const [uploader, objects] = [new Uploader(), new MemoryObjects()];
    try {
      uploader.backUp(1);
      for (const number of [1, 2, 3]) await uploader.completeSegment(number);
      uploader.start(objects, [randomBytes(32)]);
      await uploader.untilCurrent();
      const stored = [...uploader.archive.files()][1]!;
      const isStored = (): boolean =>
        [...objects.objects.keys()].some((name) => name.includes(stored.hash));
      await uploader.archive.invalidate(stored, 'test');
      await uploader.until(({ store }) => store?.obstacle?.reason === 'RemoteDamaged');
      await uploader.untilListed();
      expect(isStored()).to.be.true;
      await uploader.completeSegment(2);
      await uploader.completeSegment(4);
      await uploader.untilCurrent();
      expect(isStored()).to.be.false;
    } finally {
      uploader.dispose();
    }
  });

  describe('in the open segment', () => {
    let store: ArchiveStore;
    let archiver: Archiver;
    let open: OpenSegmentArchiver;
    let switchWal: sinon.SinonSpy<[], Promise<boolean>>;
    const follow = (content: Buffer, bytes: number): Promise<void> => {
      write(0, content);
      return open.follow({ timeline: 1, lsn: formatLsn(BigInt(segmentBytes + bytes)) });
    };

    beforeEach(() => {
      store = openStore(root);
      switchWal = sinon.spy(() => Promise.resolve(true));
      const shared = { store, walDirectory: root, segmentBytes };
      archiver = new Archiver({ ...shared, log });
      open = new OpenSegmentArchiver({
        ...shared,
        archiver,
        switchWal,
        histories: { tryLoad: () => Promise.resolve() },
      });
    });

    it('is repaired from the earlier copy, even after a restart', async () => {
      await follow(intact, 2040);
      open.reset();
      await follow(damaged, 3040);
      expect(await store.put(fileAt(0), write(0, damaged))).to.equal('stored');
      expect(readFileSync(store.locate(fileAt(0))!.path).equals(intact)).to.be.true;
    });

    it('leaves no trace if it disappears at once', async () => {
      await follow(damaged, 2040);
      await follow(intact, 3040);
      expect(open.segment).to.include({ bytes: 3040 });
      expect(store.otherFiles).to.be.empty;
    });

    it('stops the copy, is reported, and causes one switch', async () => {
      await follow(damaged, 3040);
      expect(open.segment).to.include({ bytes: 1040 });
      sinon.replace(performance, 'now', sinon.fake.returns(performance.now() + 6000));
      for (let pass = 0; pass < 2; pass += 1) await failureOf(follow(damaged, 3040));
      expect(open.failure).to.include({ reason: 'WalDamaged' });
      expect(store.otherFiles[0]?.file).to.include({ kind: 'label', offsetBytes: 3039 });
      expect(switchWal.callCount).to.equal(1);
      expect(await archiver.archive(fileAt(0), write(0, damaged))).to.include({ kind: 'done' });
      await follow(damaged, segmentBytes);
      expect([open.failure, open.archived]).to.deep.equal([null, null]);
    });
  });
});
