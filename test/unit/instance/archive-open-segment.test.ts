/** Tests that copying the open segment extends the recovery window and never shortens it. */
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildCurrentWindowReport } from '../../../src/core/backups/archive/window-report';
import { expect } from 'chai';
import sinon from 'sinon';
import { LocalConnection } from '../../../src/adapters/postgres/local-connection';
import { observeServer } from '../../../src/adapters/postgres/observe';
import {
  archiveLagMs,
  updateUnarchivedWalSamples,
  getReportedWalEndPosition,
} from '../../../src/core/backups/archive/archive-lag';
import { chooseBackup } from '../../../src/core/backups/archive/choose-backup';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../../../src/core/backups/archive/wal-files';
import { formatLsn, type Lsn } from '../../../src/core/postgres/lsn';
import { type StandbyReport } from '../../../src/core/model/protocol';
import {
  listPartialSegments,
  padPartialSegment,
  OpenSegmentCopier,
} from '../../../src/instance/archive/open-segment';
import { failureOf } from '../../support/failure';
import { FileSteps } from '../../support/file-steps';
import { archive, backup, position } from '../core/backups/archive-world';

const SEGMENT_BYTES = 1024 ** 2;
const SEVENTH = '000000010000000000000007';
const EIGHTH = '000000010000000000000008';
const at = (segment: number, bytes: number): Lsn =>
  formatLsn(BigInt(segment * SEGMENT_BYTES + bytes));

describe('the open segment', () => {
  let place: string;
  let directory: string;
  let whole: string[];

  beforeEach(async () => {
    place = await mkdtemp(join(tmpdir(), 'pgswarm-open-'));
    directory = join(place, 'archive');
    await mkdir(directory);
    await mkdir(join(place, 'pg_wal/archive_status'), { recursive: true });
    whole = [];
  });
  afterEach(async () => await rm(place, { recursive: true }));

  const store = (): ConstructorParameters<typeof OpenSegmentCopier>[0]['store'] => ({
    checker: null,
    isInvalid: () => false,
    noteDamage: () => Promise.resolve(),
    directory,
    has: (file) => whole.includes('segment' in file ? file.segment : `history ${file.timeline}`),
  });
  const follower = (): OpenSegmentCopier =>
    new OpenSegmentCopier({
      store: store(),
      walDirectory: join(place, 'pg_wal'),
      segmentBytes: SEGMENT_BYTES,
    });
  const written = async (name: string): Promise<Buffer> => {
    const bytes = randomBytes(SEGMENT_BYTES);
    await writeFile(join(place, 'pg_wal', name), bytes);
    return bytes;
  };
  const sizes = async (): Promise<Record<string, number>> =>
    Object.fromEntries(
      (await listPartialSegments(store())).map(({ file, bytes }) => [file.segment, bytes]),
    );

  it('is copied up to the flush position and padded for PostgreSQL', async () => {
    const bytes = await written(SEVENTH);
    const open = follower();
    await open.follow({ timeline: 1, lsn: at(7, 100) });
    await open.follow({ timeline: 1, lsn: at(7, 5000) });
    expect(open.end).to.deep.equal({ timeline: 1, lsn: at(7, 5000) });
    const [begun] = await listPartialSegments(store());
    await padPartialSegment(begun!, join(place, 'back'), SEGMENT_BYTES);
    const back = await readFile(join(place, 'back'));
    expect(
      back.equals(Buffer.concat([bytes.subarray(0, 5000), Buffer.alloc(SEGMENT_BYTES - 5000)])),
    ).to.be.true;
  });

  it('waits for earlier segments to be archived, then deletes their partial copies', async () => {
    await written(SEVENTH);
    await written(EIGHTH);
    const open = follower();
    await open.follow({ timeline: 1, lsn: at(7, 100) });
    const ready = join(place, 'pg_wal/archive_status', `${SEVENTH}.ready`);
    await writeFile(ready, '');
    await open.follow({ timeline: 1, lsn: at(8, 200) });
    expect(await sizes()).to.deep.equal({ [SEVENTH]: 100 });
    expect(open.end?.lsn).to.equal(at(7, 100));
    await rm(ready);
    whole.push(SEVENTH);
    await open.follow({ timeline: 1, lsn: at(8, 200) });
    expect(await readdir(join(directory, 'open'))).to.deep.equal([EIGHTH]);
  });

  it('is kept on the old timeline until the new history file is archived', async () => {
    const next = `00000002${SEVENTH.slice(8)}`;
    await written(SEVENTH);
    await written(next);
    const open = follower();
    await open.follow({ timeline: 1, lsn: at(7, 100) });
    await open.follow({ timeline: 2, lsn: at(7, 300) });
    expect(await sizes()).to.deep.equal({ [SEVENTH]: 100, [next]: 300 });
    whole.push('history 2');
    open.reset();
    await open.follow({ timeline: 2, lsn: at(7, 400) });
    expect(await sizes()).to.deep.equal({ [next]: 400 });
  });

  it('is not replaced by a shorter copy after a restart', async () => {
    await written(SEVENTH);
    await follower().follow({ timeline: 1, lsn: at(7, 5000) });
    const open = follower();
    await open.follow({ timeline: 1, lsn: at(7, 100) });
    expect(await sizes()).to.deep.equal({ [SEVENTH]: 5000 });
    expect(open.end).to.equal(null);
    await open.follow({ timeline: 1, lsn: at(7, 6000) });
    expect(await sizes()).to.deep.equal({ [SEVENTH]: 6000 });
  });

  const DAMAGE: Record<string, (path: string) => Promise<void>> = {
    deleted: (path) => rm(path),
    truncated: (path) => writeFile(path, ''),
    extended: (path) => writeFile(path, Buffer.alloc(9000)),
    overwritten: async (path) => {
      await writeFile(path, Buffer.alloc(100));
      await utimes(path, 1, 1);
    },
  };
  for (const [name, damage] of Object.entries(DAMAGE)) {
    for (const [load, end] of Object.entries({ idle: 100, busy: 5000 })) {
      it(`is copied again after it was ${name} while the server is ${load}`, async () => {
        const bytes = await written(SEVENTH);
        const open = follower();
        await open.follow({ timeline: 1, lsn: at(7, 100) });
        await damage(open.copied!.path);
        await open.follow({ timeline: 1, lsn: at(7, end) });
        expect(await readFile(open.copied!.path)).to.deep.equal(bytes.subarray(0, end));
      });
    }
  }

  it('is not copied again while its checksum matches', async () => {
    await written(SEVENTH);
    const open = follower();
    await open.follow({ timeline: 1, lsn: at(7, 100) });
    const { ino } = await stat(open.copied!.path);
    await open.follow({ timeline: 1, lsn: at(7, 200) });
    const inTwoMinutes = performance.now() + 120_000;
    const clock = sinon.stub(performance, 'now').returns(inTwoMinutes);
    await open.follow({ timeline: 1, lsn: at(7, 300) }).finally(() => clock.restore());
    expect(await stat(open.copied!.path)).to.include({ ino, size: 300 });
  });

  it('reports why copying failed', async () => {
    await written(SEVENTH);
    await rm(directory, { recursive: true });
    const { code } = await failureOf(follower().follow({ timeline: 1, lsn: at(7, 100) }));
    expect(code).to.equal('ArchiveVolumeGone');
  });

  it('is never truncated by a crash at any step', async () => {
    const bytes = await written(SEVENTH);
    await follower().follow({ timeline: 1, lsn: at(7, 1000) });
    for (const moment of ['before', 'after'] as const) {
      for (let step = 1, isOver = false; !isOver; step += 1) {
        const steps = new FileSteps({ step, moment });
        const open = follower();
        const work = (async (): Promise<void> => {
          await open.follow({ timeline: 1, lsn: at(7, 1000) });
          await open.follow({ timeline: 1, lsn: at(7, 2000) });
        })();
        isOver = (await Promise.race([work, steps.reached.then(() => 'cut short')])) === undefined;
        await steps.restore();
        const [begun] = await listPartialSegments(store());
        expect(begun?.bytes).to.be.at.least(1000);
        const stored = await readFile(begun!.path);
        expect(stored.equals(bytes.subarray(0, stored.length)), `${moment} ${step}`).to.be.true;
        await writeFile(begun!.path, bytes.subarray(0, 1000));
      }
    }
  });
});

describe('archive lag', () => {
  it('is the age of the oldest unarchived WAL', () => {
    const look = (
      before: Parameters<typeof updateUnarchivedWalSamples>[0],
      lsn: Lsn,
      archivedLsn: Lsn | null,
      nowMs: number,
    ): ReturnType<typeof updateUnarchivedWalSamples> =>
      updateUnarchivedWalSamples(before, {
        end: { timeline: 1, lsn },
        archived: archivedLsn === null ? null : { timeline: 1, lsn: archivedLsn },
        nowMs,
      });
    const first = look([], '0/100', null, 1000);
    expect(archiveLagMs(first, 1500)).to.equal(500);
    const second = look(first, '0/200', '0/100', 2000);
    expect(archiveLagMs(second, 2500)).to.equal(500);
    const third = look(second, '0/300', '0/100', 9000);
    expect(archiveLagMs(third, 9000)).to.equal(7000);
    expect(archiveLagMs(look(third, '0/300', '0/300', 9500), 9999)).to.equal(0);
  });

  it('is tracked in bounded memory while archiving is stalled', () => {
    let left: ReturnType<typeof updateUnarchivedWalSamples> = [];
    for (let second = 1; second < 5000; second += 1) {
      const end = { timeline: 1, lsn: formatLsn(BigInt(second)) };
      left = updateUnarchivedWalSamples(left, { end, archived: null, nowMs: second * 1000 });
    }
    expect(left.length).to.be.below(100);
    expect(archiveLagMs(left, 5_000_000)).to.equal(4_999_000);
  });

  it('is known for a standby only while it is streaming', () => {
    const standby: StandbyReport = {
      state: 'standby',
      ...{ systemIdentifier: '7', timeline: 3, pendingRestart: [], upstreamLsn: null },
      receivedLsn: '0/20',
      replayedLsn: '0/10',
      receiver: { status: 'streaming', host: 'pg1' },
    };
    expect(getReportedWalEndPosition(standby)).to.deep.equal({ timeline: 3, lsn: '0/20' });
    expect(getReportedWalEndPosition({ ...standby, receiver: null })).to.equal(null);
    expect(getReportedWalEndPosition({ state: 'unknown' })).to.equal(null);
  });

  it('is unknown while the WAL receiver rewrites the start of the segment', async () => {
    const endWith = async (writtenLsn: Lsn, flushedLsn: Lsn): Promise<Lsn | undefined> => {
      const row = {
        ...{ is_standby: true, timeline: 3, blocker: null, standbys: [] },
        ...{ received_lsn: '0/3000800', replayed_lsn: '0/3000800' },
        receiver: { status: 'streaming', host: 'pg1', writtenLsn, flushedLsn },
      };
      const connection = sinon.createStubInstance(LocalConnection);
      connection.query.resolves([row]);
      return getReportedWalEndPosition(await observeServer(connection, []))?.lsn;
    };
    expect(await endWith('0/3000100', '0/3000000')).to.equal(undefined);
    expect(await endWith('0/3000800', '0/3000000')).to.equal('0/3000800');
    expect(await endWith('0/3000800', '0/3000800')).to.equal('0/3000800');
  });
});

describe('a restore from an archive with an open segment', () => {
  const world = {
    ...{ segmentBytes: DEFAULT_WAL_SEGMENT_BYTES, histories: {} },
    backups: [backup('a', 2)],
  };
  const latest = {
    target: {
      point: { kind: 'latest' },
      isExclusive: false,
      timeline: 'latest',
      action: 'promote',
    },
    backup: null,
  } as const;

  it('reaches into the open segment', () => {
    const partialSegmentEnds = [{ timeline: 1, lsn: position(8.25) }];
    const choice = chooseBackup(latest, {
      ...world,
      inventory: archive([1, 0, 8]),
      partialSegmentEnds,
    });
    expect(choice).to.have.nested.property('wal.endLsn', position(8.25));
    expect(choice).to.have.nested.property('replayRange.untilLsn', position(8.25));
  });

  it('stops at a gap before the open segment', () => {
    const partialSegmentEnds = [{ timeline: 1, lsn: position(8.25) }];
    const inventory = archive([1, 0, 6], [1, 8, 8]);
    const choice = chooseBackup(latest, { ...world, inventory, partialSegmentEnds });
    expect(choice).to.have.nested.property('replayRange.untilLsn', position(7));
  });

  it('includes the open segment in the recovery window only if no earlier WAL is missing', () => {
    const at = '2026-11-21T07:00:00.000Z';
    const backups = [backup('a', 1)];
    const latestWith = (last: number, end: number, timeline = 1): unknown =>
      buildCurrentWindowReport(
        { segmentBytes: 16 * 1024 ** 2, backups, inventory: archive([1, 1, last]) },
        {},
        { timeline, lsn: position(end), at },
      ).points?.latest;
    expect([
      latestWith(4, 5.5),
      latestWith(5, 5.5),
      latestWith(3, 5.5),
      latestWith(4, 5.5, 2),
    ]).to.deep.equal([
      { lsn: position(5.5), at },
      { lsn: position(6), at },
      { lsn: position(4), at: null },
      { lsn: position(5), at: null },
    ]);
  });
});
