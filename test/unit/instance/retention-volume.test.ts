/**
 * Tests retention on a real file system with minimal backups and segments. After a crash at any
 * step, the remaining backups must be restorable and retention must resume.
 */
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import {
  containsSegment,
  createSegmentInventory,
} from '../../../src/core/backups/archive/inventory';
import {
  formatSegmentName,
  parseWalSegmentName,
  parseWalFileName,
  formatWalFileName,
} from '../../../src/core/backups/archive/wal-files';
import { type WalRetentionDecision } from '../../../src/core/backups/retention/wal';
import { type Backup } from '../../../src/core/model/types/backup';
import { type TimelineHistoryFiles } from '../../../src/core/postgres/timelines';
import { BackupManager } from '../../../src/instance/backup/backups';
import { type PeerBackupClient } from '../../../src/instance/backup/peer-backups';
import { WorkerSupervisor } from '../../../src/instance/workers/supervisor';
import { BackupCatalogue } from '../../../src/instance/backup/catalogue';
import { listFilesWithChecksums } from '../../../src/instance/backup/list-files';
import {
  RetentionEnforcer,
  type WalRetentionPort,
} from '../../../src/instance/retention/retention';
import { ArchiveStore } from '../../../src/instance/archive/archive-store';
import { discardWal } from '../../../src/instance/retention/discard-wal';
import { FileSteps, type Ending } from '../../support/file-steps';
import { HOUR_MS, MORNING_MS, position } from '../core/backups/archive-world';
import { type Permitted } from '../../../src/core/backups/retention/permit';

const SYSTEM = '7575';
const segmentBytes = 16 * 1024 ** 2;
const log = createLogger({ silent: true });
const RULES = { keep: 1, maxAgeMs: null };

/** An archive volume and the components that use it. */
class Volume implements WalRetentionPort {
  readonly path = mkdtempSync(join(tmpdir(), 'pgswarm-retention-'));
  readonly closed = new AbortController();
  readonly supervisor = new WorkerSupervisor(log);
  catalogue!: BackupCatalogue;
  store!: ArchiveStore;
  retention!: RetentionEnforcer;
  histories: TimelineHistoryFiles = {};
  floors: readonly WalRetentionDecision[] | null = null;
  isPaused = false;

  /** Opens the volume as the instance manager does at startup. */
  async open(): Promise<void> {
    this.catalogue = await BackupCatalogue.open({ volume: this.path, systemIdentifier: SYSTEM });
    this.store = new ArchiveStore({
      volume: this.path,
      systemIdentifier: SYSTEM,
      segmentBytes,
      compression: 'none',
      mayDiffer: () => false,
      onCorrupt: () => undefined,
    });
    await this.store.open();
    this.retention = new RetentionEnforcer({ wal: this, signal: this.closed.signal, log });
    this.retention.setContext({ rules: RULES, timeline: 1, replayedLsn: null, leaderMs: null });
  }

  async backup(id: string, at: number, changes: Partial<Backup> = {}): Promise<void> {
    const moment = (hour: number): string => new Date(MORNING_MS + hour * HOUR_MS).toISOString();
    const backup: Backup = {
      id,
      method: 'base',
      parent: null,
      format: 'plain',
      compression: 'none',
      cluster: 'orders',
      server: 'pg1',
      systemIdentifier: SYSTEM,
      postgresVersion: '17.6',
      wal: { timeline: 1, startLsn: position(at + 0.5), stopLsn: position(at + 1.5) },
      startedAt: moment(at),
      stoppedAt: moment(at + 0.5),
      bytes: 5,
      because: 'a test',
      spec: null,
      ...changes,
    };
    await this.catalogue.withWorkDirectory('backup', id, async (directory) => {
      mkdirSync(join(directory, 'data'));
      writeFileSync(join(directory, 'data/PG_VERSION'), 'seventeen');
      const list = await listFilesWithChecksums(directory, new Map(), new AbortController().signal);
      await this.catalogue.commit(directory, backup, list);
    });
  }

  async wal(...names: readonly string[]): Promise<void> {
    const path = join(this.path, 'source');
    for (const name of names) {
      writeFileSync(path, name);
      const file = parseWalFileName(name);
      if (file === null) throw new Error(`invalid WAL file name: ${name}`);
      await this.store.put(file, path);
    }
    rmSync(path);
  }

  retained(): ReturnType<WalRetentionPort['retained']> {
    const inventory = createSegmentInventory(
      [...this.store.files()].flatMap(
        ({ file }) => parseWalSegmentName(formatWalFileName(file), segmentBytes) ?? [],
      ),
    );
    const { histories } = this;
    const here = { systemIdentifier: SYSTEM, segmentBytes, inventory, histories };
    return Promise.resolve({ ...here, clusterInventory: inventory });
  }

  setRetentionCutoffs(floors: readonly WalRetentionDecision[]): void {
    this.floors = floors;
  }

  async discard(
    _: unknown,
    verdicts: Permitted<readonly WalRetentionDecision[]>,
    signal: AbortSignal,
  ): Promise<number> {
    return await discardWal(this.store, { segmentBytes, verdicts, signal });
  }

  get folders(): readonly string[] {
    return readdirSync(join(this.path, SYSTEM, 'backups')).toSorted();
  }
}

const segment = (number: number, timeline = 1): string =>
  formatSegmentName({ timeline, number }, segmentBytes);
const range = (from: number, to: number): readonly string[] =>
  Array.from({ length: to - from + 1 }, (_, index) => segment(from + index));

describe('retention on an archive volume', () => {
  const volumes: Volume[] = [];

  async function volume(): Promise<Volume> {
    const made = new Volume();
    volumes.push(made);
    await made.open();
    return made;
  }

  /**
   * Creates full backups a and c, their incremental backups b and d, and WAL that spans all four.
   */
  async function four(): Promise<Volume> {
    const made = await volume();
    await made.wal(
      ...range(0, 12),
      `${segment(1)}.00000028.backup`,
      `${segment(4)}.00000028.backup`,
    );
    await made.wal(`${segment(2)}.partial`, '00000002.history');
    await made.backup('a', 1);
    await made.backup('b', 3, { parent: 'a' });
    await made.backup('c', 5);
    await made.backup('d', 7, { parent: 'c' });
    return made;
  }

  afterEach(() => {
    sinon.restore();
    for (const { supervisor } of volumes) supervisor.stop();
    for (const { path } of volumes.splice(0)) rmSync(path, { recursive: true, force: true });
  });

  const LEFT = [...range(5, 12), '00000002.history'];
  const names = ({ store }: Volume): readonly string[] =>
    [...store.files()].map(({ file }) => formatWalFileName(file));

  it('deletes expired incremental backups, their parents and their WAL', async () => {
    const made = await four();
    await made.retention.apply(made.catalogue, []);
    expect(made.folders).to.deep.equal(['c', 'd']);
    expect(names(made)).to.deep.equal(LEFT);
    expect(readdirSync(join(made.path, SYSTEM, 'incoming'))).to.deep.equal([]);
    expect(made.floors?.map(({ below }) => below)).to.deep.equal([5]);
    await made.open();
    expect(names(made)).to.deep.equal(LEFT);
  });

  it('explains why each backup is kept or deleted', async () => {
    const made = await four();
    const reasons = await made.retention.apply(made.catalogue, []);
    expect(reasons.get('d')).to.equal('kept: newest usable backup');
    expect(reasons.get('c')).to.equal('kept: required by incremental backup d');
    expect(reasons.get('b')).to.match(
      /^will be deleted: the backup exceeds the retention count of 1/,
    );
  });

  it("uses the operator leader's time if the local clock has jumped ahead", async () => {
    const made = await four();
    const rules = { keep: null, maxAgeMs: 24 * HOUR_MS };
    const atMs = MORNING_MS + 10 * HOUR_MS;
    sinon.stub(Date, 'now').returns(atMs + 1000 * HOUR_MS);
    const guidance = { rules, timeline: 1, replayedLsn: null };
    made.retention.setContext({ ...guidance, leaderMs: atMs });
    await made.retention.apply(made.catalogue, []);
    expect(made.folders).to.deep.equal(['a', 'b', 'c', 'd']);
    made.retention.setContext({ ...guidance, leaderMs: null });
    await made.retention.apply(made.catalogue, []);
    expect(made.folders).to.deep.equal(['c', 'd']);
  });

  it('deletes nothing without a retention rule', async () => {
    const made = await four();
    const before = names(made);
    made.retention.setContext({
      rules: { keep: null, maxAgeMs: null },
      timeline: 1,
      replayedLsn: null,
      leaderMs: null,
    });
    await made.retention.apply(made.catalogue, []);
    expect(made.folders).to.have.length(4);
    expect(names(made)).to.deep.equal(before);
    expect(made.floors).to.deep.equal([]);
  });

  const obstacles: readonly (readonly [string, (made: Volume) => void, RegExp])[] = [
    [
      'PostgreSQL is not replicating',
      ({ retention }) =>
        retention.setContext({ rules: RULES, timeline: null, replayedLsn: null, leaderMs: null }),
      /neither the primary nor replicating from the primary/,
    ],
    [
      'PostgreSQL is not on the latest timeline',
      (made) => (made.histories = { 2: [{ timeline: 1, endLsn: position(9) }] }),
      /on timeline 1, but the latest timeline in the archive is 2/,
    ],
    [
      'a backup cannot be read',
      ({ path }) => mkdirSync(join(path, SYSTEM, 'backups/x')),
      /backup x is unreadable \(backup.json is missing\)/,
    ],
    [
      'archiving is paused',
      (made) => (made.isPaused = true),
      /but deletion is suspended because archiving is paused$/,
    ],
    [
      'the operator leader is unreachable',
      () => {
        const later = performance.now() + 60_001;
        sinon.stub(performance, 'now').returns(later);
      },
      /the operator leader has not responded/,
    ],
  ];
  for (const [name, happen, because] of obstacles) {
    it(`deletes nothing while ${name}`, async () => {
      const made = await four();
      const before = names(made);
      happen(made);
      const reasons = await made.retention.apply(made.catalogue, []);
      expect(made.folders).to.include.members(['a', 'b', 'c', 'd']);
      expect(names(made)).to.deep.equal(before);
      expect(reasons.get('a')).to.match(because);
    });
  }

  it('keeps WAL that a delayed standby has not replayed', async () => {
    const made = await four();
    made.retention.setContext({
      rules: RULES,
      timeline: 1,
      replayedLsn: position(3.5),
      leaderMs: null,
    });
    await made.retention.apply(made.catalogue, []);
    expect(made.folders).to.deep.equal(['c', 'd']);
    expect(names(made)[0]).to.equal(segment(3));
  });

  it('keeps a backup that is in use, and its WAL', async () => {
    const made = await four();
    const lease = await made.catalogue.leaseChain('b');
    await made.retention.apply(made.catalogue, []);
    expect(made.folders).to.deep.equal(['a', 'b', 'c', 'd']);
    expect(names(made)[0]).to.equal(segment(1));
    lease.release();
    await made.retention.apply(made.catalogue, []);
    expect(names(made)).to.deep.equal(LEFT);
  });

  it('keeps the WAL of a backup that is leased just before its deletion', async () => {
    const made = await four();
    const remove = made.catalogue.remove.bind(made.catalogue);
    sinon.stub(made.catalogue, 'remove').callsFake(async (id) => {
      if (id === 'b') await made.catalogue.leaseChain('b');
      await remove(id);
    });
    await made.retention.apply(made.catalogue, []);
    expect(made.folders).to.deep.equal(['a', 'b', 'c', 'd']);
    expect(names(made)[0]).to.equal(segment(1));
  });

  it('leaves restorable backups after a crash at any step, and then resumes', async () => {
    const whole = await four();
    const copied = async (): Promise<Volume> => {
      const made = new Volume();
      volumes.push(made);
      cpSync(whole.path, made.path, { recursive: true });
      await made.open();
      return made;
    };
    const length = await stepsOf(await copied(), null);
    expect(length).to.be.greaterThan(20);
    for (let step = 1; step <= length; step += 1) {
      for (const moment of ['before', 'after'] as const) {
        const made = await copied();
        await stepsOf(made, { step, moment });
        await made.open();
        const { backups, broken } = await made.catalogue.list();
        expect(broken).to.deep.equal([]);
        expect(readdirSync(join(made.path, SYSTEM, 'incoming'))).to.deep.equal([]);
        const ids = backups.map(({ id }) => id);
        expect(ids, `killed ${moment} step ${step}`).to.include.members(['c', 'd']);
        if (ids.includes('b')) expect(ids).to.include('a');
        const { inventory } = (await made.retained())!;
        for (const first of backups.map(({ startedAt }) => hourOf(startedAt))) {
          for (let number = first; number <= 12; number += 1) {
            expect(
              containsSegment(inventory, { timeline: 1, number }),
              `segment ${number}`,
            ).to.equal(true);
          }
        }
        await made.retention.apply(made.catalogue, []);
        expect(made.folders).to.deep.equal(['c', 'd']);
        expect(names(made)).to.deep.equal(LEFT);
        rmSync(made.path, { recursive: true, force: true });
      }
    }
  }).timeout(120_000);

  /** Returns the number of steps that ran before completion or the simulated crash. */
  async function stepsOf(made: Volume, ending: Ending | null): Promise<number> {
    const steps = new FileSteps(ending);
    try {
      await Promise.race([made.retention.apply(made.catalogue, []), steps.reached]);
    } finally {
      await steps.restore();
    }
    return steps.steps.length;
  }

  const hourOf = (moment: string): number => (Date.parse(moment) - MORNING_MS) / HOUR_MS;

  describe('with a peer', () => {
    /** Creates a backup manager for `own` that copies from `peer`. */
    function backupsOf(own: Volume, peer: Volume, failing = ''): BackupManager {
      const theirs = new BackupManager({ ...options(peer), peers: NO_PEERS, wal: peer });
      theirs.use(SYSTEM);
      const peers: PeerBackupClient = {
        listBackups: async () => {
          await theirs.runWorkersOnce().catch(() => undefined);
          return theirs.ids(SYSTEM);
        },
        listBackupFiles: async (_, id) => await theirs.files(id),
        openBackupFile: async (_, { id, path }) => {
          asked.push(`${id}/${path}`);
          if (`${id}/${path}` === failing) throw new Error('connection reset');
          const opened = await theirs.openFile(id, path);
          if (opened === null) throw new Error('there is no such file');
          return opened.stream;
        },
      };
      const backups = new BackupManager({ ...options(own), peers, wal: own });
      backups.use(SYSTEM);
      backups.setPeers(['pg2']);
      backups.setRetentionContext({ rules: RULES, timeline: 1, replayedLsn: null, leaderMs: null });
      return backups;
    }

    const asked: string[] = [];
    const NO_PEERS: PeerBackupClient = {
      listBackups: () => Promise.resolve([]),
      listBackupFiles: () => Promise.reject(new Error('the peer is unreachable')),
      openBackupFile: () => Promise.reject(new Error('the peer is unreachable')),
    };
    const options = ({
      path,
      supervisor,
    }: Volume): Omit<ConstructorParameters<typeof BackupManager>[0], 'peers' | 'wal'> => ({
      cluster: 'orders',
      machine: null as never,
      findTimelineHistory: () => null,
      volume: path,
      dataDirectory: '',
      binDirectory: '',
      supervisor,
      log,
    });

    beforeEach(() => asked.splice(0));

    it('does not copy expired backups again, and fetches their metadata only once', async () => {
      const [own, peer] = [await four(), await four()];
      const backups = backupsOf(own, peer);
      await backups.runWorkersOnce();
      await backups.runWorkersOnce();
      await backups.runWorkersOnce();
      expect(own.folders).to.deep.equal(['c', 'd']);
      expect(asked).to.deep.equal(['a/backup.json', 'b/backup.json']);
      backups.close();
    });

    it('stops reporting a backup before it deletes its WAL', async () => {
      const own = await four();
      const backups = backupsOf(own, await volume());
      const reported = new Set<string>();
      own.discard = () => {
        for (const { id } of backups.listed) reported.add(id);
        return Promise.resolve(0);
      };
      await backups.runWorkersOnce();
      expect([...reported]).to.deep.equal(['c', 'd']);
      backups.close();
    });

    it('copies retained backups and their parents', async () => {
      const [own, peer] = [await volume(), await four()];
      await own.wal(...range(0, 12));
      const backups = backupsOf(own, peer);
      await backups.runWorkersOnce();
      expect(own.folders).to.deep.equal(['c', 'd']);
      await backups.runWorkersOnce();
      expect(own.folders).to.deep.equal(['c', 'd']);
      expect(backups.listed.map(({ retention }) => retention)).to.deep.equal([
        'kept: required by incremental backup d',
        'kept: newest usable backup',
      ]);
      backups.close();
    });

    it('keeps the parents of an incremental backup whose copy keeps failing', async () => {
      const [own, peer] = [await volume(), await four()];
      await own.backup('e', 9);
      await peer.backup('f', 10, { parent: 'd' });
      const backups = backupsOf(own, peer, 'f/data/PG_VERSION');
      await backups.runWorkersOnce();
      expect(own.folders).to.deep.equal(['c', 'd', 'e']);
      asked.splice(0);
      await backups.runWorkersOnce();
      expect(own.folders).to.deep.equal(['c', 'd', 'e']);
      expect(asked.filter((path) => !path.startsWith('f/'))).to.deep.equal([]);
      backups.close();
    });

    it('copies nothing while archiving is paused', async () => {
      const [own, peer] = [await volume(), await four()];
      const backups = backupsOf(own, peer);
      own.isPaused = true;
      await backups.runWorkersOnce();
      expect(own.folders).to.deep.equal([]);
      own.isPaused = false;
      await backups.runWorkersOnce();
      expect(own.folders).to.deep.equal(['c', 'd']);
      backups.close();
    });

    it('copies all backups without a retention rule', async () => {
      const [own, peer] = [await volume(), await four()];
      const backups = backupsOf(own, peer);
      backups.setRetentionContext({
        rules: { keep: null, maxAgeMs: null },
        timeline: 1,
        replayedLsn: null,
        leaderMs: null,
      });
      await backups.runWorkersOnce();
      expect(own.folders).to.deep.equal(['a', 'b', 'c', 'd']);
      backups.close();
    });
  });
});
