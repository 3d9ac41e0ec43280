/** Tests the backup catalogue on a real file system, using minimal backups. */
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  promises as files,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import sinon from 'sinon';
import { selectReportedEarlierBackups } from '../../../src/core/backups/backup';
import { type Backup } from '../../../src/core/model/types/backup';
import { type BackupFileList } from '../../../src/core/backups/file-list';
import { BackupCatalogue, UNVERIFIED_MARKER_FILE } from '../../../src/instance/backup/catalogue';
import { BackupCopier, type BackupPeers } from '../../../src/instance/backup/copies';
import { listFilesWithChecksums } from '../../../src/instance/backup/list-files';
import {
  listEarlierBackups,
  storeSystemChanges,
} from '../../../src/instance/major-upgrade/earlier-archives';
import { eventually } from '../../support/eventually';
import { failureOf } from '../../support/failure';
import { permit } from '../../../src/core/backups/retention/permit';
import { BackupSender } from '../../../src/instance/backup/sender';

const SYSTEM = '7575';

describe('the backup catalogue', () => {
  let volume: string;
  let catalogue: BackupCatalogue;

  beforeEach(async () => {
    volume = mkdtempSync(join(tmpdir(), 'pgswarm-catalogue-'));
    catalogue = await BackupCatalogue.open({ volume, systemIdentifier: SYSTEM });
  });

  afterEach(() => rmSync(volume, { recursive: true, force: true }));

  const at = (...names: readonly string[]): string => join(volume, SYSTEM, ...names);

  const describing = (
    id: string,
    parent: string | null,
    changes: Partial<Backup> = {},
  ): Backup => ({
    id,
    method: 'base',
    parent,
    format: 'plain',
    compression: 'none',
    cluster: 'orders',
    server: 'pg1',
    systemIdentifier: SYSTEM,
    postgresVersion: '17.6',
    wal: { timeline: 1, startLsn: '0/2000028', stopLsn: '0/2000100' },
    startedAt: '2026-11-21T18:00:00.000Z',
    stoppedAt: '2026-11-21T18:01:00.000Z',
    bytes: 5,
    because: 'a test',
    spec: { kind: 'PostgresCluster' },
    ...changes,
  });

  async function put(
    id: string,
    parent: string | null = null,
    changes: Partial<Backup> = {},
  ): Promise<void> {
    await catalogue.withWorkDirectory('backup', id, async (directory) => {
      mkdirSync(join(directory, 'data/pg_notify'), { recursive: true });
      writeFileSync(join(directory, 'data/PG_VERSION'), 'seventeen');
      writeFileSync(join(directory, 'data/strange \n name'), '');
      const list = await listFilesWithChecksums(directory, new Map(), new AbortController().signal);
      await catalogue.commit(directory, describing(id, parent, changes), list);
    });
  }

  const listed = async (): Promise<readonly string[]> =>
    (await catalogue.list()).backups.map(({ id }) => id);

  it('lists committed backups with their verification results', async () => {
    await put('b');
    await put('a');
    expect(await listed()).to.deep.equal(['a', 'b']);
    const verification = { at: '2026-11-21T19:00:00.000Z', problem: 'a file is missing' };
    await catalogue.recordVerification('a', verification);
    expect(await catalogue.get('a')).to.deep.equal({ ...describing('a', null), verification });
    expect(readdirSync(at('incoming'))).to.deep.equal([]);
  });

  it('finds a dump from before a major upgrade behind many newer backups', async () => {
    await put('a', null, { method: 'dump', wal: null });
    for (let n = 0; n < 40; n += 1) {
      mkdirSync(at(`backups/b${n}`));
      writeFileSync(at(`backups/b${n}/backup.json`), JSON.stringify(describing(`b${n}`, null)));
    }
    await storeSystemChanges(volume, '8', [{ from: SYSTEM, to: '8', atMs: 1, timeline: 1 }]);
    const earlier = await listEarlierBackups(volume, '8');
    expect(earlier[0]?.id).to.equal('a');
    const reported = selectReportedEarlierBackups(earlier);
    expect([reported[0]?.id, reported.length]).to.deep.equal(['a', 31]);
  });

  it('recreates directories that were removed while it was open', async () => {
    for (const name of ['backups', 'incoming']) rmSync(at(name), { recursive: true });
    await put('a');
    expect(await listed()).to.deep.equal(['a']);
  });

  it('marks only locally taken backups as unverified, until they are verified', async () => {
    await catalogue.withWorkDirectory('backup', 'a', async (directory) => {
      writeFileSync(join(directory, UNVERIFIED_MARKER_FILE), '');
      await catalogue.commit(directory, describing('a', null), { directories: [], files: [] });
    });
    await put('b');
    const notes = async (): Promise<unknown> =>
      (await catalogue.list()).backups.map(({ isUnverified }) => isUnverified);
    expect(await notes()).to.deep.equal([true, undefined]);
    await catalogue.recordVerification('a', { at: '2026-11-21T19:00:00.000Z', problem: null });
    expect(await notes()).to.deep.equal([undefined, undefined]);
    expect(readdirSync(at('backups/a'))).not.to.include(UNVERIFIED_MARKER_FILE);
  });

  it('removes the working directory after a failure', async () => {
    const failing = catalogue.withWorkDirectory('backup', 'a', (directory) => {
      writeFileSync(join(directory, 'half'), 'x');
      return Promise.reject(new Error('oh'));
    });
    expect(await failing.catch((error: unknown) => String(error))).to.equal('Error: oh');
    expect(readdirSync(at('incoming'))).to.deep.equal([]);
    expect(await catalogue.find('a')).to.equal(null);
  });

  it("removes incomplete backups at startup, but not the WAL archive's files", async () => {
    await put('a');
    for (const name of ['backup-b', 'copy-c', 'verify-a', 'restore-a', 'removed-d']) {
      mkdirSync(at('incoming', name, 'data'), { recursive: true });
    }
    writeFileSync(at('incoming', '7.000000010000000000000001'), 'wal');
    catalogue = await BackupCatalogue.open({ volume, systemIdentifier: SYSTEM });
    expect(readdirSync(at('incoming'))).to.deep.equal(['7.000000010000000000000001']);
    expect(await listed()).to.deep.equal(['a']);
  });

  it('reports invalid backups and still lists the valid backups', async () => {
    for (const id of ['a', 'b', 'c', 'd', 'e']) await put(id);
    writeFileSync(at('backups/b/backup.json'), '{"id":');
    rmSync(at('backups/c/backup.json'));
    writeFileSync(at('backups/d/backup.json'), JSON.stringify(describing('x', null)));
    const foreign = describing('e', null, { systemIdentifier: '1' });
    writeFileSync(at('backups/e/backup.json'), JSON.stringify(foreign));
    const { backups, broken } = await catalogue.list();
    expect(backups.map(({ id }) => id)).to.deep.equal(['a']);
    expect(broken).to.deep.equal([
      { id: 'b', problem: 'backup.json: invalid JSON' },
      { id: 'c', problem: 'backup.json is missing' },
      { id: 'd', problem: 'backup.json describes a different backup (x)' },
      {
        id: 'e',
        problem: 'the backup belongs to a different database system (system identifier 1)',
      },
    ]);
    expect((await failureOf(catalogue.get('b'))).code).to.equal('BackupBroken');
    await catalogue.remove(permit('b'));
    expect((await catalogue.list()).broken).to.have.length(3);
  });

  it('keeps a downloaded backup that replaces a damaged parent', async () => {
    await put('a');
    await put('b', 'a');
    cpSync(at('backups/a'), at('downloaded'), { recursive: true });
    await catalogue.markDamaged('a', 'a byte is wrong');
    await catalogue.addRecalled(at('downloaded'), 'a');
    catalogue = await BackupCatalogue.open({ volume, systemIdentifier: SYSTEM });
    expect(await listed()).to.deep.equal(['a', 'b']);
    expect(await catalogue.get('a')).to.deep.include({ verification: null });
  });

  it('refuses to remove a backup that is in use or has dependent backups', async () => {
    await put('a');
    await put('b', 'a');
    expect((await failureOf(catalogue.remove(permit('a')))).message).to.contain(
      'incremental backups depend on it (b)',
    );
    const { chain, release } = await catalogue.leaseChain('b');
    expect(chain.map(({ backup }) => backup.id)).to.deep.equal(['a', 'b']);
    const second = await catalogue.lease('b');
    release();
    release();
    expect((await failureOf(catalogue.remove(permit('b')))).code).to.equal('BackupInUse');
    second.release();
    await catalogue.remove(permit('b'));
    await catalogue.remove(permit('a'));
    await catalogue.remove(permit('a'));
    expect(await listed()).to.deep.equal([]);
    expect(readdirSync(at('incoming'))).to.deep.equal([]);
  });

  it('does not remove a backup that is leased just after the removal began', async () => {
    await put('a');
    const refusal = failureOf(catalogue.remove(permit('a')));
    await catalogue.lease('a');
    expect((await refusal).code).to.equal('BackupInUse');
    expect(await listed()).to.deep.equal(['a']);
  });

  it('does not lease a backup that is being removed', async () => {
    await put('a');
    const renaming = sinon.stub(files, 'rename');
    let outcome: unknown;
    renaming.callsFake(async (from, to) => {
      renaming.restore();
      outcome = await catalogue.lease('a').catch((error: unknown) => error);
      await files.rename(from, to);
    });
    await catalogue.remove(permit('a')).finally(() => renaming.restore());
    expect(outcome).to.have.property('code', 'BackupUnknown');
    expect(await listed()).to.deep.equal([]);
  });

  it('rejects a backup chain with a missing parent or a cycle', async () => {
    await put('b', 'a');
    expect((await failureOf(catalogue.leaseChain('b'))).message).to.contain(
      'backup a does not exist',
    );
    await put('c', 'd');
    await put('d', 'c');
    expect((await failureOf(catalogue.leaseChain('d'))).message).to.contain('contains a cycle');
  });

  it('rejects path traversal in backup IDs', async () => {
    for (const id of ['..', '../wal', 'a/b', '']) {
      expect((await failureOf(catalogue.get(id))).code, id).to.equal('BackupUnknown');
      expect((await failureOf(catalogue.remove(permit(id)))).code, id).to.equal('BackupUnknown');
    }
  });

  describe('copies', () => {
    let peerVolume: string;
    let own: BackupCatalogue;
    let copies: BackupCopier;
    let served: BackupSender;
    /** Simulates corruption or a failure during the transfer. */
    let spoil: (path: string, bytes: Buffer) => Buffer | Error;
    let asked: string[];
    let forged: ((list: BackupFileList) => unknown) | null;

    const { signal } = new AbortController();

    beforeEach(async () => {
      peerVolume = mkdtempSync(join(tmpdir(), 'pgswarm-copies-'));
      own = await BackupCatalogue.open({ volume: peerVolume, systemIdentifier: SYSTEM });
      [spoil, asked, forged] = [(_, bytes): Buffer => bytes, [], null];
      const peers: BackupPeers = {
        listBackupFiles: async (_, id) => {
          const list = await served.files(id);
          return forged === null ? list : forged(list);
        },
        openBackupFile: async (_, { id, path, offset }) => {
          asked.push(path);
          const opened = await served.open(id, path, offset);
          if (opened === null) throw new Error(`no ${path}`);
          const chunks = (await opened.stream.toArray()) as Buffer[];
          const bytes = spoil(path, Buffer.concat(chunks));
          if (bytes instanceof Error) throw bytes;
          return Readable.from([bytes.subarray(0, 3), bytes.subarray(3)]);
        },
      };
      served = new BackupSender(catalogue, () => undefined);
      copies = new BackupCopier(own, peers);
    });

    afterEach(() => rmSync(peerVolume, { recursive: true, force: true }));

    const nothingIsLeft = async (): Promise<void> => {
      expect(readdirSync(join(peerVolume, SYSTEM, 'incoming'))).to.deep.equal([]);
      expect((await own.list()).backups).to.deep.equal([]);
    };

    it('are exact, including empty directories and unusual file names', async () => {
      await put('a');
      const verification = { at: '2026-11-21T19:00:00.000Z', problem: null };
      await catalogue.recordVerification('a', verification);
      const copied = await copies.pull({ peer: 'pg1', id: 'a', signal });
      expect(copied).to.deep.equal({ ...describing('a', null), verification: null });
      const there = join(peerVolume, SYSTEM, 'backups/a');
      for (const path of ['data/PG_VERSION', 'data/strange \n name', 'files.json', 'backup.json']) {
        expect(await readFile(join(there, path), 'utf8'), path).to.equal(
          await readFile(at('backups/a', path), 'utf8'),
        );
      }
      expect(readdirSync(join(there, 'data'))).to.include('pg_notify');
      expect(readdirSync(there)).not.to.include('verified.json');
      asked.length = 0;
      await copies.pull({ peer: 'pg1', id: 'a', signal });
      expect(asked).to.deep.equal([]);
      await catalogue.remove(permit('a'));
    });

    it('read the file list only once', async () => {
      await put('a');
      const open = async (path: string): Promise<string> => {
        const opened = await new BackupSender(catalogue, () => undefined).open('a', path);
        return opened === null ? 'none' : await text(opened.stream);
      };
      const first = await open('data/PG_VERSION');
      writeFileSync(at('backups/a/files.json'), 'read again');
      expect(await open('data/PG_VERSION')).to.equal(first);
      expect(await open('data/unknown')).to.equal('none');
    });

    it('are retried a limited number of times after connection errors', async () => {
      await put('a');
      let failures = 2;
      spoil = (path, bytes) =>
        path.endsWith('PG_VERSION') && failures-- > 0 ? new Error('reset') : bytes;
      await copies.pull({ peer: 'pg1', id: 'a', signal });
      await own.remove(permit('a'));
      failures = 3;
      await failureOf(copies.pull({ peer: 'pg1', id: 'a', signal }));
      await nothingIsLeft();
    });

    it('resume a file where the connection broke', async () => {
      await put('a');
      const content = await readFile(at('backups/a/data/PG_VERSION'));
      const offsets: number[] = [];
      async function* firstByte(stream: Readable): AsyncGenerator<Buffer> {
        const bytes = Buffer.concat((await stream.toArray()) as Buffer[]);
        yield bytes.subarray(0, 1);
        // Let the receiver take the byte before the error discards it.
        const path = join(peerVolume, SYSTEM, 'incoming/copy-a/data/PG_VERSION');
        await eventually(async () => expect(await readFile(path)).to.have.length(offsets.length));
        if (bytes.length > 1) throw new Error('reset');
      }
      const fragile = new BackupCopier(own, {
        listBackupFiles: async (_, id) => await served.files(id),
        openBackupFile: async (_, { id, path, offset = 0 }) => {
          const { stream } = (await served.open(id, path, offset))!;
          if (path !== 'data/PG_VERSION') return stream;
          offsets.push(offset);
          return Readable.from(firstByte(stream));
        },
      });
      await fragile.pull({ peer: 'pg1', id: 'a', signal });
      expect(offsets).to.deep.equal([...content.keys()]);
      expect(await readFile(join(own.folderOf('a'), 'data/PG_VERSION'))).to.deep.equal(content);
    });

    it('are rejected if any file is corrupt', async () => {
      await put('a');
      const changes: readonly ((bytes: Buffer) => Buffer)[] = [
        (bytes) => bytes.subarray(0, -1),
        (bytes) => Buffer.concat([bytes, Buffer.from('x')]),
        (bytes) => Buffer.from(bytes.map((byte, index) => (index === 4 ? byte ^ 1 : byte))),
      ];
      for (const path of ['data/PG_VERSION', 'backup.json', 'files.json']) {
        for (const change of changes) {
          spoil = (name, bytes) => (name === path ? change(bytes) : bytes);
          const failure = await failureOf(copies.pull({ peer: 'pg1', id: 'a', signal }));
          expect(failure.code).to.equal('CopyDamaged');
          await nothingIsLeft();
        }
      }
      // Corruption on the peer's disk is detected too.
      writeFileSync(at('backups/a/data/PG_VERSION'), 'Seventeen');
      spoil = (_, bytes) => bytes;
      const failure = await failureOf(copies.pull({ peer: 'pg1', id: 'a', signal }));
      expect(failure.message).to.contain('PG_VERSION does not match its recorded size or checksum');
      await nothingIsLeft();
    });

    it('reject path traversal in the file list', async () => {
      await put('a');
      forged = ({ directories, files }) => ({
        directories,
        files: files.map((file) => ({ ...file, path: `../${file.path}` })),
      });
      const failure = await failureOf(copies.pull({ peer: 'pg1', id: 'a', signal }));
      expect(failure.message).to.contain('outside the backup directory');
      expect(asked).to.deep.equal([]);
      await nothingIsLeft();
    });

    it('require the parent backup to be copied first', async () => {
      await put('a');
      await put('b', 'a');
      const failure = await failureOf(copies.pull({ peer: 'pg1', id: 'b', signal }));
      expect(failure.code).to.equal('ParentMissing');
      expect(asked).to.deep.equal(['backup.json']);
      await copies.pull({ peer: 'pg1', id: 'a', signal });
      await copies.pull({ peer: 'pg1', id: 'b', signal });
    });

    it('can be cancelled', async () => {
      await put('a');
      const ended = new AbortController();
      spoil = (path, bytes) => {
        if (path.endsWith('PG_VERSION')) ended.abort();
        return bytes;
      };
      const pulled = copies.pull({ peer: 'pg1', id: 'a', signal: ended.signal });
      expect(await pulled.catch((error: unknown) => (error as Error).name)).to.equal('AbortError');
      await nothingIsLeft();
    });

    it('run one at a time', async () => {
      await put('a');
      await put('b');
      await Promise.all(['a', 'b'].map((id) => copies.pull({ peer: 'pg1', id, signal })));
      const first = asked.indexOf('backup.json', 1);
      expect(asked.slice(first + 1)).to.have.length(first - 1);
    });

    it('never expose files outside the backup', async () => {
      await put('a');
      symlinkSync('/etc', at('backups/a/data/etc'));
      rmSync(at('backups/a/data/PG_VERSION'));
      symlinkSync('/etc/hostname', at('backups/a/data/PG_VERSION'));
      for (const path of [
        '../a/backup.json',
        '/etc/hostname',
        'data/etc/hostname',
        'verified.json',
      ]) {
        expect(await served.open('a', path), path).to.equal(null);
      }
      expect(await served.open('a', 'data/PG_VERSION')).to.equal(null);
      const opened = await served.open('a', 'backup.json');
      expect((await failureOf(catalogue.remove(permit('a')))).code).to.equal('BackupInUse');
      expect(await text(opened!.stream)).to.contain('"orders"');
      await catalogue.remove(permit('a'));
    });
  });
});
