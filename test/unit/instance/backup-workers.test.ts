/** The backup workers of two servers, with real files and the real peer protocol. */
import childProcess from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { PeerClient } from '../../../src/adapters/control/peer-client';
import { createPeerServer } from '../../../src/adapters/control/peer-server';
import { createSegmentInventory } from '../../../src/core/backups/archive/inventory';
import { type Backup } from '../../../src/core/model/types/backup';
import { BackupManager } from '../../../src/instance/backup/backups';
import { BackupCatalogue } from '../../../src/instance/backup/catalogue';
import { listFilesWithChecksums } from '../../../src/instance/backup/list-files';
import { parseFileList } from '../../../src/adapters/stored/backup-file-list';
import { verifyBackup } from '../../../src/instance/backup/verify';
import { WorkerSupervisor } from '../../../src/instance/workers/supervisor';
import { type Worker } from '../../../src/instance/workers/worker';
import { eventually } from '../../support/eventually';

const systemIdentifier = '7575';
const key = Buffer.alloc(32, 1);
const log = createLogger({ silent: true });
const { signal } = new AbortController();
const until = (check: () => unknown): Promise<unknown> =>
  eventually(() => Promise.resolve(check()));

class TestServer {
  readonly volume = mkdtempSync(join(tmpdir(), 'pgswarm-backup-workers-'));
  readonly supervisor = new WorkerSupervisor(log);
  readonly discard = sinon.stub().resolves(0);
  readonly backups: BackupManager;
  readonly #start = sinon.spy(this.supervisor, 'start');

  constructor(peers: PeerClient) {
    const { volume, supervisor, discard } = this;
    const inventory = createSegmentInventory([]);
    const here = {
      systemIdentifier,
      segmentBytes: 2 ** 24,
      inventory,
      clusterInventory: inventory,
    };
    const retained = () => Promise.resolve({ ...here, histories: {} });
    this.backups = new BackupManager({
      ...{
        cluster: 'orders',
        machine: null as never,
        findTimelineHistory: () => null,
        dataDirectory: '',
        binDirectory: '',
      },
      ...{ volume, supervisor, peers, log },
      wal: { isPaused: false, retained, setRetentionCutoffs: () => undefined, discard },
    });
    const rules = { keep: 5, maxAgeMs: null };
    this.backups.setRetentionContext({ rules, timeline: 1, replayedLsn: null, leaderMs: null });
    this.backups.use(systemIdentifier);
  }

  get failures(): readonly string[] {
    return this.supervisor
      .report()
      .flatMap(({ name, failure }) => (failure === null ? [] : [`${name}: ${failure.reason}`]));
  }

  get ids(): readonly string[] {
    return this.backups.ids(systemIdentifier).toSorted();
  }

  path(inner: string): string {
    return join(this.volume, systemIdentifier, 'backups', inner);
  }

  worker(name: string): Worker {
    return this.#start.args.find(([worker]) => worker.name === name)![0];
  }

  /** Starts a run of one worker with changed settings. */
  wake(name: string, changes: Partial<Worker> = {}): void {
    const call = this.#start.getCalls().find(({ args }) => args[0].name === name)!;
    Object.assign(call.args[0], changes);
    call.returnValue.wake();
  }

  async dump(
    id: string,
    count = 1,
    folder = 'data',
    at = '2020-01-01T00:00:00.000Z',
  ): Promise<void> {
    const backup: Backup = {
      ...({ method: 'dump', format: 'plain', compression: 'none' } as const),
      ...{ id, cluster: 'orders', server: 'pg2', systemIdentifier, postgresVersion: '17.6' },
      ...{ parent: null, wal: null, spec: null, startedAt: at, stoppedAt: at, bytes: 5 },
      because: 'a test',
    };
    const catalogue = await this.backups.catalogue();
    await catalogue.withWorkDirectory('backup', id, async (directory) => {
      mkdirSync(join(directory, folder), { recursive: true });
      for (let n = 0; n < count; n += 1) writeFileSync(join(directory, folder, `${n}`), `row ${n}`);
      await catalogue.commit(
        directory,
        backup,
        await listFilesWithChecksums(directory, new Map(), signal),
      );
    });
    await this.backups.runWorkersOnce();
  }
}

describe('backup workers', () => {
  let own: TestServer;
  let peer: TestServer;
  let server: Server;
  let client: PeerClient;

  beforeEach(async () => {
    peer = new TestServer(null as never);
    server = createPeerServer({
      ...{ cluster: 'orders', server: 'pg2', key, log, backups: peer.backups },
      onPromise: () => ({ promised: true }),
      archive: null as never,
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const resolve = (name: string) => Promise.resolve(name === 'down' ? [] : ['127.0.0.1']);
    client = new PeerClient({ cluster: 'orders', key, port, resolve });
    own = new TestServer(client);
    await own.backups.runWorkersOnce();
    own.backups.setPeers(['down', 'pg2']);
  });

  afterEach(() => {
    sinon.restore();
    client.close();
    server.closeAllConnections();
    server.close();
    for (const { backups, volume } of [own, peer]) {
      backups.close();
      rmSync(volume, { recursive: true, force: true });
    }
  });

  it('report a peer that returns an error, but not a peer that is down', async () => {
    await own.backups.runWorkersOnce();
    expect(own.failures).to.deep.equal([]);
    await peer.dump('a');
    own.backups.setPeers(['misdirected', 'pg2']);
    await own.backups.runWorkersOnce();
    expect([own.ids, own.failures]).to.deep.equal([['a'], ['backup-discovery: NotAnswered']]);
  });

  it('report a failed copy until it succeeds, and copy the other backups', async () => {
    await peer.dump('a');
    await peer.dump('b');
    sinon.stub(peer.backups, 'suspect');
    writeFileSync(peer.path('a/data/0'), 'wrong');
    await own.backups.runWorkersOnce();
    await until(() =>
      expect([own.ids, own.failures]).to.deep.equal([['b'], ['backup-copy: CopyDamaged']]),
    );
    writeFileSync(peer.path('a/data/0'), 'row 0');
    await own.backups.runWorkersOnce();
    await until(() => expect([own.ids, own.failures]).to.deep.equal([['a', 'b'], []]));
  });

  it('report a hung copy, and copy the other backups before retrying it', async () => {
    await peer.dump('a');
    await peer.dump('b');
    const hang = sinon
      .stub(peer.backups, 'openFile')
      .callThrough()
      .withArgs('a', 'data/0')
      .callsFake(() => Promise.resolve({ bytes: 5, stream: new PassThrough() }));
    const original = { ...own.worker('backup-copy') };
    // Report progress until the hang, so that a slow machine does not count as a stall.
    const run: Worker['run'] = async (work) => {
      const hangs = hang.callCount;
      const ticks = setInterval(() => {
        if (hang.callCount === hangs) work.progress();
      }, 10);
      await original.run(work).finally(() => clearInterval(ticks));
    };
    own.wake('backup-copy', { run, stallAfterMs: 300, maxBackoffMs: 1 });
    own.wake('backup-discovery');
    await until(() =>
      expect([own.ids, own.failures]).to.deep.equal([['b'], ['backup-copy: WorkerStalled']]),
    );
  });

  for (const [reason, discard] of [
    ['WorkerFailed', () => Promise.reject(new Error('EIO'))],
    ['WorkerStalled', () => new Promise(() => undefined)],
  ] as const) {
    it(`continue to copy while retention reports ${reason}`, async () => {
      own.discard.callsFake(discard);
      own.wake('backup-retention', { stallAfterMs: 150 });
      await until(() => expect(own.failures).to.deep.equal([`backup-retention: ${reason}`]));
      await peer.dump('a');
      own.wake('backup-discovery');
      await until(() => expect(own.ids).to.deep.equal(['a']));
    });
  }

  it('do not attribute the failure of an aborted backup to its next attempt', async () => {
    const order = { id: 'b1', method: 'base', parent: null } as never;
    let failFirst: (error: Error) => void = () => undefined;
    const catalogue = sinon.stub(own.backups, 'catalogue');
    catalogue.returns(new Promise((_, reject) => (failFirst = reject)));
    own.backups.applyOrder(order);
    await Promise.resolve();
    catalogue.rejects(new Error('second attempt'));
    own.backups.applyOrder(null);
    own.backups.applyOrder(order);
    failFirst(new Error('first attempt'));
    await nextTurn();
    await until(() => expect(own.backups.report().backup?.state).to.equal('failed'));
    expect(own.backups.report().backup?.words).to.equal('second attempt');
  });

  it('report an unreadable backup, which suspends retention', async () => {
    mkdirSync(own.path('x'));
    await own.backups.runWorkersOnce();
    expect(own.failures).to.deep.equal(['backup-catalogue: BackupBroken']);
  });

  it('copy a backup whose file list exceeds 1 MB', async () => {
    const folder = `${'x'.repeat(250)}/`.repeat(14);
    await peer.dump('a', 300, folder);
    expect(await client.listBackupFiles('pg2', 'a', signal))
      .to.have.property('files')
      .with.length(2);
    const complete = await peer.backups.files('a');
    expect(JSON.stringify(complete).length).to.be.above(1024 ** 2);
    await own.backups.runWorkersOnce();
    for (let n = 0; n < 300; n += 1) {
      expect(readFileSync(own.path(`a/${folder}${n}`), 'utf8')).to.equal(`row ${n}`);
    }
  });

  describe('with a damaged copy', () => {
    const rows = (): readonly string[] =>
      [0, 1].map((n) => readFileSync(own.path(`a/data/${n}`), 'utf8'));
    const damage = ({ backups }: TestServer): unknown =>
      backups.report().backups[0]?.verification?.problem;
    const MISMATCH = 'damaged: data/1 does not match its checksum';

    beforeEach(async () => {
      await peer.dump('a', 2);
      await own.backups.runWorkersOnce();
      writeFileSync(own.path('a/data/1'), 'wrong');
    });

    it('record and report the damage until a peer repairs it', async () => {
      own.backups.setPeers(['down']);
      own.backups.suspect('a');
      await until(() => expect(own.failures).to.deep.equal(['backup-verification: BackupDamaged']));
      expect([own.ids, damage(own)]).to.deep.equal([[], MISMATCH]);
      const stored = await BackupCatalogue.view({ volume: own.volume, systemIdentifier }).get('a');
      expect(stored.verification?.problem).to.equal(MISMATCH);
      own.backups.setPeers(['down', 'pg2']);
      await own.backups.runWorkersOnce();
      own.wake('backup-verification');
      await until(() => expect(own.failures).to.deep.equal([]));
      expect([own.ids, rows()]).to.deep.equal([['a'], ['row 0', 'row 1']]);
    });

    const age = (path: string, days: number): void => {
      const time = new Date(Date.now() - days * 24 * 3_600_000);
      utimesSync(peer.path(`a/${path}`), time, time);
    };
    const scrub = () => peer.worker('backup-scrub').run({ signal, progress: () => undefined });
    const overwrite = (): void => writeFileSync(peer.path('a/data/1'), 'wrong');

    it('find a missing file in a backup that is never read', async () => {
      rmSync(peer.path('a/data/1'));
      await scrub();
      await until(() => expect(damage(peer)).to.equal('damaged: data/1 is missing'));
    });

    for (const [name, backupAge, fileAge] of [
      ['a file that was overwritten after the backup', 2, 1],
      ['silent corruption after 30 days', 31, 32],
    ] as const) {
      it(`find ${name}`, async () => {
        overwrite();
        age('data/0', 40);
        age('data/1', fileAge);
        age('backup.json', backupAge);
        await scrub();
        await until(() => expect(damage(peer)).to.equal(MISMATCH));
      });
    }

    it('do not read a new or recently verified backup again', async () => {
      const suspect = sinon.spy(peer.backups, 'suspect');
      await scrub();
      age('backup.json', 31);
      await peer.backups.ensureIntact('a', signal);
      age('data/1', -1);
      await scrub();
      expect(suspect.args).to.deep.equal([]);
    });

    for (const path of ['data', 'data/0', 'files.json']) {
      it(`repair a copy that lacks ${path}`, async () => {
        rmSync(own.path(`a/${path}`), { recursive: true });
        expect(await own.backups.ensureIntact('a', signal)).to.equal(true);
        expect(rows()).to.deep.equal(['row 0', 'row 1']);
        expect(await own.backups.files('a')).to.deep.equal(await peer.backups.files('a'));
      });
    }

    it('keep the copy if the replacement is damaged too, which the sender records', async () => {
      writeFileSync(peer.path('a/data/1'), 'worse');
      expect(await own.backups.ensureIntact('a', signal)).to.equal(false);
      expect(rows()).to.deep.equal(['row 0', 'wrong']);
      await until(() => expect(damage(peer)).to.equal(MISMATCH));
    });

    it('do not mark an intact copy as damaged after a cancelled check or a false alarm', async () => {
      const result = await peer.backups.ensureIntact('a', AbortSignal.abort()).catch(String);
      expect(result).to.include('AbortError');
      expect(damage(peer)).to.equal(undefined);
      peer.backups.suspect('a');
      await until(async () => expect(await peer.backups.wasIntactAfter('a', 0)).to.equal(true));
      expect(peer.ids).to.deep.equal(['a']);
    });

    it('do not delete the last intact backup in favor of an unchecked one', async () => {
      await own.dump('0', 1, 'data', '2019-01-01T00:00:00.000Z');
      own.backups.setPeers([]);
      const rules = { keep: 1, maxAgeMs: null };
      own.backups.setRetentionContext({ rules, timeline: 1, replayedLsn: null, leaderMs: null });
      await own.backups.runWorkersOnce();
      expect(own.ids).to.deep.equal(['0']);
      own.backups.setPeers(['pg2']);
      await own.backups.runWorkersOnce();
      await own.backups.runWorkersOnce();
      expect([own.ids, rows()]).to.deep.equal([['a'], ['row 0', 'row 1']]);
    });

    it('refuse a load, even if the damage cannot be written to the volume', async () => {
      own.backups.setPeers([]);
      mkdirSync(own.path('a/damaged.json.new'));
      own.backups.load({ id: 'l1', backup: 'a', database: 'app', replace: true });
      await until(() => expect(own.backups.report().load?.words).to.include(MISMATCH));
      expect(own.ids).to.deep.equal([]);
    });
  });

  it('verify many files with few processes', async () => {
    await peer.dump('a', 600);
    const catalogue = await peer.backups.catalogue();
    const options = { catalogue, binDirectory: '', machine: null as never, signal };
    writeFileSync(peer.path('a/data/99'), 'wrong');
    const spawn = sinon.spy(childProcess, 'spawn');
    expect((await verifyBackup('a', options)).problem).to.equal(
      'data/99 does not match its checksum',
    );
    expect(spawn.callCount).to.equal(2);
    rmSync(peer.path('a/data/7'));
    expect((await verifyBackup('a', options)).problem).to.include('data/7: No such file');
  });
});

describe('a long file list', () => {
  const sha256 = 'ab'.repeat(32);
  const files = Array.from({ length: 9000 }, (_, bytes) => ({
    path: `d${bytes}/,{"path":,{`,
    bytes,
    sha256,
  }));
  const text = JSON.stringify({ directories: ['d'], files });

  it('is parsed exactly, without blocking the event loop', async () => {
    const turn = sinon.spy();
    setImmediate(turn);
    expect(JSON.stringify(await parseFileList(text))).to.equal(text);
    expect(turn.called).to.equal(true);
  });

  it('is rejected if it is incomplete or any entry is invalid', async () => {
    expect(await parseFileList(text.slice(0, -500))).to.equal('invalid JSON');
    expect(await parseFileList(text.replace('d5000/', '../'))).to.include(
      'outside the backup directory',
    );
  });
});
