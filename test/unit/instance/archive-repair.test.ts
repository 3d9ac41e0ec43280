/** Archive repair must fetch all missing files from a peer, except those that retention deleted. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { type PeerClient } from '../../../src/adapters/control/peer-client';
import { truncateFileHash } from '../../../src/core/backups/archive/stored-files';
import {
  formatSegmentName,
  parseWalSegmentName,
} from '../../../src/core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../../src/core/base/errors';
import { type Reason } from '../../../src/core/base/reasons';
import { Archive } from '../../../src/instance/archive/archive';
import { WorkerSupervisor } from '../../../src/instance/workers/supervisor';
import { eventually } from '../../support/eventually';
import { archive as ranges } from '../core/backups/archive-world';
import { buildWal } from '../../support/wal-segments';
import { permit } from '../../../src/core/backups/retention/permit';
import { startArchiveWorkers } from '../../../src/instance/archive/archive-workers';

const DATABASE = { systemIdentifier: '7575', segmentBytes: 1024 ** 2 };
const LAST = 9;
const segment = (number: number): string =>
  formatSegmentName({ timeline: 1, number }, DATABASE.segmentBytes);

describe('archive repair', () => {
  let root: string;
  let archive: Archive;
  const fetched: string[] = [];

  /** A peer that has every segment up to `LAST`. */
  const peer: Pick<PeerClient, 'listArchive' | 'openArchived'> = {
    listArchive: () =>
      Promise.resolve({ ...DATABASE, ranges: ranges([1, 0, LAST]), histories: {} }),
    openArchived: (_, { file }) => {
      fetched.push(file);
      const bytes = buildWal(DATABASE, parseWalSegmentName(file, DATABASE.segmentBytes)!)
        .segments[0]!;
      const hash = truncateFileHash(createHash('sha256').update(bytes).digest('hex'));
      return Promise.resolve({ stored: `${file}-${hash}`, stream: Readable.from([bytes]) });
    },
  };

  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-repair-'));
    for (const folder of ['volume', 'pg_wal', 'spool', 'run']) mkdirSync(join(root, folder));
    archive = new Archive({
      volume: join(root, 'volume'),
      socket: join(root, 'run/wal'),
      walDirectory: join(root, 'pg_wal'),
      spoolDirectory: join(root, 'spool'),
      peers: peer,
      backups: () => [],
      log: createLogger({ silent: true }),
    });
    await archive.server.listen();
    archive.peers.setPeers(['pg2']);
    archive.use(DATABASE);
    archive.compression = 'none';
    fetched.splice(0);
  });

  afterEach(() => {
    archive.server.close();
    rmSync(root, { recursive: true, force: true });
  });

  const stored = (): readonly string[] => {
    const folder = join(root, 'volume', DATABASE.systemIdentifier, 'wal');
    return readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .flatMap((path) => /\/([0-9A-F]{24})-/.exec(path)?.[1] ?? [])
      .toSorted();
  };
  const from = (first: number): readonly string[] =>
    Array.from({ length: LAST - first + 1 }, (_, index) => segment(first + index));

  /** Repeats the repair, because a segment is fetched only after it is missing in two passes. */
  async function lookAfter(until: () => boolean | Promise<boolean>): Promise<void> {
    await eventually(async () => {
      await archive.repair(new AbortController().signal);
      if (!(await until())) throw new Error(stored().join(', '));
    });
  }

  /**
   * Checks the catalogue instead of the disk, because a file is renamed before it is catalogued.
   */
  const isWhole = async (): Promise<boolean> => {
    const here = await archive.retained();
    return isDeepStrictEqual(here?.inventory, ranges([1, 0, LAST]));
  };

  it('fetches no segments until the retention limits are known', async () => {
    let looks = 0;
    const { listArchive: holdingsOf } = peer;
    peer.listArchive = async (name) => {
      looks += 1;
      return await holdingsOf(name);
    };
    await lookAfter(() => looks > 4);
    expect(fetched).to.deep.equal([]);
    archive.setRetentionCutoffs([]);
    await lookAfter(isWhole);
    peer.listArchive = holdingsOf;
  });

  it('fetches nothing while archiving is paused', async () => {
    let looks = 0;
    const { listArchive: holdingsOf } = peer;
    peer.listArchive = async (name) => {
      looks += 1;
      return await holdingsOf(name);
    };
    archive.setRetentionCutoffs([]);
    archive.pause(60_000);
    await lookAfter(() => looks > 4);
    expect(fetched).to.deep.equal([]);
    archive.pause(null);
    await lookAfter(isWhole);
    peer.listArchive = holdingsOf;
  });

  describe('with a second peer that is unreachable', () => {
    const { listArchive: holdingsOf } = peer;
    afterEach(() => (peer.listArchive = holdingsOf));

    async function repairTwice(code: Reason): Promise<string | null> {
      const error = new OperatingError('transient', code, 'pg3 timed out');
      peer.listArchive = (name) => (name === 'pg3' ? Promise.reject(error) : holdingsOf(name));
      archive.peers.setPeers(['pg3', 'pg2']);
      archive.setRetentionCutoffs([]);
      const repair = (): Promise<string | null> =>
        archive.repair(new AbortController().signal).then(() => null, errorMessage);
      await repair();
      return await repair();
    }

    it('uses the other peer, and reports the unreachable one', async () => {
      expect(await repairTwice('PeerUnreachable')).to.equal('pg3 timed out');
      expect(stored()).to.include(segment(0));
    });

    it('does not report a peer that has no container', async () => {
      expect(await repairTwice('PeerUnknown')).to.equal(null);
    });
  });

  it('replaces a truncated file that the scrub worker finds', async () => {
    archive.setRetentionCutoffs([]);
    await lookAfter(isWhole);
    const { locate } = (await archive.stored())!;
    const { path } = locate({ kind: 'segment', timeline: 1, segment: segment(6) })!;
    const intact = readFileSync(path);
    truncateSync(path);
    const supervisor = new WorkerSupervisor(createLogger({ silent: true }));
    startArchiveWorkers(archive, supervisor, () => null);
    await eventually(async () => expect(await isWhole()).to.equal(false)).finally(() =>
      supervisor.stop(),
    );
    await lookAfter(isWhole);
    expect(readFileSync(path).equals(intact)).to.equal(true);
    expect(archive.damaged()).to.deep.equal([]);
  });

  it('does not fetch segments that retention deleted', async () => {
    archive.setRetentionCutoffs([]);
    await lookAfter(isWhole);
    const floors = [{ timeline: 1, below: 6, because: 'a test' }];
    archive.setRetentionCutoffs(floors);
    const here = await archive.retained();
    if (here === null) throw new Error('the archive inventory is unavailable');
    const { signal } = new AbortController();
    const foreign = { ...here, systemIdentifier: '1' };
    expect(await archive.discard(foreign, permit(floors), signal)).to.equal(0);
    expect(await archive.discard(here, permit(floors), signal)).to.equal(6);
    expect(stored()).to.deep.equal(from(6));
    fetched.splice(0);
    const lost = join(root, 'volume', DATABASE.systemIdentifier, 'wal');
    for (const path of readdirSync(lost, { recursive: true, encoding: 'utf8' })) {
      if (path.includes(segment(8))) rmSync(join(lost, path));
    }
    archive.use(DATABASE);
    archive.setRetentionCutoffs(floors);
    await lookAfter(() => stored().includes(segment(8)));
    expect(fetched).to.deep.equal([segment(8)]);
    expect(stored()).to.deep.equal(from(6));
  });
});
