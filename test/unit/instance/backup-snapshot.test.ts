import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  readManifestFiles,
  readManifestWalRanges,
  writeManifest,
} from '../../../src/instance/backup/manifest-file';
import { selectBaseBackups } from '../../../src/core/backups/archive/backups';
import { type BackupMethod, type BackupWalRange } from '../../../src/core/model/types/backup';
import {
  isExcludedFromSnapshot,
  parseBackupLabel,
  computeSnapshotWalRanges,
} from '../../../src/core/backups/snapshot';
import { decide } from '../../../src/core/reconcile/decide';
import {
  supportsReflinks,
  reflinkFile,
  copyDataDirectory,
  type ReflinkFunction,
  type CopyDataDirectoryOptions,
} from '../../../src/instance/backup/copy-files';
import { switchover, withState } from '../../support/world';
import { buildBackupRequest } from '../../../src/core/backups/backup';

const SHA256 = 'ab'.repeat(32);

describe('a snapshot', () => {
  const rows: readonly (readonly [path: string, isLeftOut: boolean])[] = [
    ['PG_VERSION', false],
    ['global/pg_control', false],
    ['base/5/16384', false],
    ['base/5/16384_init', false],
    ['pg_xact/0000', false],
    ['postgresql.auto.conf', false],
    ['pg_wal', false],
    ['pg_wal/000000010000000000000001', true],
    ['pg_wal/archive_status', true],
    ['pg_replslot', false],
    ['pg_replslot/pgswarm_pg2/state', true],
    ['pg_stat_tmp/global.stat', true],
    ['pg_stat/pgstat.stat', false],
    ['pg_subtrans/0000', true],
    ['postmaster.pid', true],
    ['postmaster.opts', true],
    ['backup_label', true],
    ['backup_label.old', false],
    ['backup_manifest', true],
    ['base/5/pg_internal.init', true],
    ['global/pg_internal.init.4711', true],
    ['base/pgsql_tmp', true],
    ['base/5/t3_16400', true],
  ];
  for (const [path, expected] of rows) {
    it(`${expected ? 'excludes' : 'includes'} ${path}`, () =>
      expect(isExcludedFromSnapshot(path)).to.equal(expected));
  }
});

it('a snapshot uses the plain format even if tar is requested', () => {
  const { pair } = switchover();
  const request = buildBackupRequest({
    method: 'snapshot',
    format: 'tar',
    bytesPerSecondMax: 1024,
    by: 'ann',
    at: '2026-01-01T00:00:00.000Z',
  });
  const [step] = decide(withState(pair, { backup: { request, begun: null } })).steps;
  const begun = step?.kind === 'record' ? step.next.backup?.begun : null;
  expect(begun?.server).to.equal('pg2');
  expect(begun?.order).to.include({ method: 'snapshot', format: 'plain', bytesPerSecondMax: 1024 });
});

it('snapshots and base backups support point-in-time recovery, but dumps do not', () => {
  const wal = { timeline: 1, startLsn: '0/2000028', stopLsn: '0/2000100' };
  const time = '2026-01-01T00:00:00.000Z';
  const taken = (
    id: string,
    method: BackupMethod,
  ): Parameters<typeof selectBaseBackups>[0][number] => ({
    ...{ id, method, parent: null, format: 'plain', compression: 'none', server: 'pg1', wal },
    ...{ startedAt: time, stoppedAt: time, bytes: 1, because: '', verification: null },
  });
  const all = [taken('a', 'base'), taken('b', 'snapshot'), { ...taken('c', 'dump'), wal: null }];
  expect(selectBaseBackups(all).map(({ id }) => id)).to.deep.equal(['a', 'b']);
});

describe('the WAL of a snapshot', () => {
  const LABEL = [
    'START WAL LOCATION: 1/2000028 (file 000000030000000100000002)',
    'CHECKPOINT LOCATION: 1/2000060',
    'BACKUP METHOD: streamed',
    'BACKUP FROM: standby',
    'START TIME: 2026-11-21 18:00:00 UTC',
    'LABEL: pgswarm 20261121T180000Z',
    'START TIMELINE: 3',
    '',
  ].join('\n');

  it('starts at the position in backup_label', () => {
    expect(parseBackupLabel(LABEL)).to.deep.equal({ timeline: 3, startLsn: '1/2000028' });
    expect(parseBackupLabel(LABEL.replace('START TIMELINE: 3', ''))).to.equal(null);
    expect(parseBackupLabel('')).to.equal(null);
  });

  const range = (timeline: number, startLsn: string, stopLsn: string): BackupWalRange => ({
    timeline,
    startLsn,
    stopLsn,
  });
  const history = [
    { timeline: 1, endLsn: '0/3000000' },
    { timeline: 2, endLsn: '0/5000000' },
  ];
  const start = (timeline: number, startLsn: string): { timeline: number; startLsn: string } => ({
    timeline,
    startLsn,
  });

  it('is a single range on a single timeline', () => {
    const lineage = { timeline: 1, history: [] };
    expect(computeSnapshotWalRanges(start(1, '0/20'), '0/90', lineage)).to.deep.equal([
      range(1, '0/20', '0/90'),
    ]);
  });

  it('excludes timelines before the start', () => {
    const found = computeSnapshotWalRanges(start(3, '0/6000000'), '0/7000000', {
      timeline: 3,
      history,
    });
    expect(found).to.deep.equal([range(3, '0/6000000', '0/7000000')]);
  });

  it('spans all timelines that a standby followed during the copy', () => {
    const found = computeSnapshotWalRanges(start(1, '0/2000000'), '0/7000000', {
      timeline: 3,
      history,
    });
    expect(found).to.deep.equal([
      range(1, '0/2000000', '0/3000000'),
      range(2, '0/3000000', '0/5000000'),
      range(3, '0/5000000', '0/7000000'),
    ]);
  });

  it('ends at the stop LSN even if the server has since switched timelines', () => {
    const found = computeSnapshotWalRanges(start(1, '0/2000000'), '0/4000000', {
      timeline: 3,
      history,
    });
    expect(found).to.deep.equal([
      range(1, '0/2000000', '0/3000000'),
      range(2, '0/3000000', '0/4000000'),
    ]);
  });

  it('is unknown if the history lacks the start timeline', () => {
    expect(computeSnapshotWalRanges(start(4, '0/20'), '0/90', { timeline: 3, history })).to.equal(
      null,
    );
    expect(
      computeSnapshotWalRanges(start(2, '0/20'), '0/90', { timeline: 3, history: [] }),
    ).to.equal(null);
  });
});

describe('the manifest of a snapshot', () => {
  const wal = [{ timeline: 1, startLsn: '0/2000028', stopLsn: '0/2000100' }];
  const file = { path: 'PG_VERSION', bytes: 3, sha256: SHA256 };
  const content = { systemIdentifier: '7575757575757575757', files: [file], wal };
  let data = '';
  const written = (): string => readFileSync(join(data, 'backup_manifest'), 'utf8');

  beforeEach(() => {
    data = mkdtempSync(join(tmpdir(), 'pgswarm-manifest-'));
    writeFileSync(join(data, file.path), '17\n');
    utimesSync(join(data, file.path), 0, new Date('2026-11-21T18:00:00Z'));
  });

  afterEach(() => rmSync(data, { recursive: true }));

  it('is written as PostgreSQL writes it', async () => {
    await writeManifest(data, { ...content, majorVersion: 17 });
    const text = `{ "PostgreSQL-Backup-Manifest-Version": 2,
"System-Identifier": 7575757575757575757,
"Files": [
{"Path":"PG_VERSION","Size":3,"Last-Modified":"2026-11-21 18:00:00 GMT","Checksum-Algorithm":"SHA256","Checksum":"${SHA256}"}
],
"WAL-Ranges": [
{"Timeline":1,"Start-LSN":"0/2000028","End-LSN":"0/2000100"}
],
`;
    const checksum = createHash('sha256').update(text).digest('hex');
    expect(written()).to.equal(`${text}"Manifest-Checksum": "${checksum}"}\n`);
  });

  it('omits the system identifier before version 17, and is read back in pieces', async () => {
    const files = Array.from({ length: 6001 }, (_, bytes) => ({ ...file, bytes }));
    await writeManifest(data, { ...content, files, majorVersion: 15 });
    expect(written()).to.match(/^\{ "PostgreSQL-Backup-Manifest-Version": 1,\n"Files"/);
    expect((JSON.parse(written()) as { Files: unknown[] }).Files).to.have.length(files.length);
    expect(await readManifestWalRanges(data)).to.deep.equal(wal);
    expect(await Readable.from(readManifestFiles(data)).toArray()).to.deep.equal(files);
  });
});

describe('copying a data directory', () => {
  let root = '';
  let from = '';
  let to = '';

  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), 'pgswarm-copy-'));
    [from, to] = [join(root, 'from'), join(root, 'to')];
    for (const path of ['global', 'pg_wal/archive_status', 'base/1']) {
      await mkdir(join(from, path), { recursive: true });
    }
    await mkdir(to);
    for (const path of ['PG_VERSION', 'global/pg_control', 'pg_wal/1', 'base/1/1259']) {
      await writeFile(join(from, path), path);
    }
    await writeFile(join(from, 'base/1/large'), Buffer.alloc(1024 ** 2, 'x'));
  });

  afterEach(async () => await rm(root, { recursive: true, force: true }));

  const options = (changes: Partial<CopyDataDirectoryOptions> = {}): CopyDataDirectoryOptions => ({
    from,
    to,
    bytesPerSecondMax: null,
    signal: new AbortController().signal,
    onProgress: () => Promise.resolve(),
    isControlFileIntact: () => Promise.resolve(true),
    ...changes,
  });
  const COPIED = ['PG_VERSION', 'base/1/1259', 'base/1/large', 'global/pg_control'];
  const contents = async (): Promise<readonly string[]> => {
    const entries = await readdir(to, { recursive: true, withFileTypes: true });
    const files = entries.filter((entry) => entry.isFile());
    return files.map(({ parentPath, name }) => join(parentPath, name).slice(to.length + 1)).sort();
  };
  const failing = (code: string): Error => Object.assign(new Error(code), { code });
  /** Simulates file system cloning, which is immediate regardless of file size. */
  const cloning =
    (cloned: string[]): ReflinkFunction =>
    async (source, copy) => {
      cloned.push(copy.slice(to.length + 1));
      await writeFile(copy, await readFile(source));
    };

  it('clones without throttling where possible, and copies the control file last', async () => {
    const cloned: string[] = [];
    await copyDataDirectory(options({ bytesPerSecondMax: 1, clone: cloning(cloned) }));
    expect(cloned.toSorted()).to.deep.equal(COPIED);
    expect(cloned.at(-1)).to.equal('global/pg_control');
    expect(await contents()).to.deep.equal(COPIED);
    expect(await readdir(join(to, 'pg_wal'))).to.deep.equal([]);
  });

  for (const code of ['ENOTSUP', 'EXDEV', 'EINVAL']) {
    it(`falls back to copying without retrying the clone after ${code}`, async () => {
      let tries = 0;
      const clone = (): Promise<void> => {
        tries += 1;
        return Promise.reject(failing(code));
      };
      await copyDataDirectory(options({ clone }));
      expect(tries).to.equal(1);
      expect(await contents()).to.deep.equal(COPIED);
      for (const path of COPIED) {
        expect((await readFile(join(to, path))).equals(await readFile(join(from, path)))).to.equal(
          true,
        );
      }
    });
  }

  const failure = async (effect: Promise<unknown>): Promise<Error> =>
    await effect.then(
      () => {
        throw new Error('expected the operation to fail');
      },
      (error: unknown) => error as Error,
    );

  it('propagates other errors', async () => {
    const clone = (): Promise<void> => Promise.reject(failing('EIO'));
    expect((await failure(copyDataDirectory(options({ clone })))).message).to.equal('EIO');
  });

  it('tolerates a deleted source file but not a deleted destination', async () => {
    const clone: ReflinkFunction = async (source, copy) => {
      if (source.endsWith('1259')) await rm(source);
      await reflinkFile(source, copy).catch(async (error: unknown) => {
        if (source.endsWith('1259')) throw error;
        await writeFile(copy, await readFile(source));
      });
    };
    await copyDataDirectory(options({ clone }));
    expect(await contents()).to.deep.equal(COPIED.filter((path) => !path.endsWith('1259')));

    const vanishing: ReflinkFunction = async () => {
      await rm(to, { recursive: true, force: true });
      throw failing('ENOTSUP');
    };
    await rm(to, { recursive: true });
    await mkdir(to);
    const { message } = await failure(copyDataDirectory(options({ clone: vanishing })));
    expect(message).to.match(/^ENOENT/);
  });

  it('rereads the control file after a torn read', async () => {
    const answers = [false, false, true];
    const isControlFileIntact = (): Promise<boolean> => Promise.resolve(answers.shift() ?? false);
    await copyDataDirectory(options({ isControlFileIntact }));
    expect(answers).to.deep.equal([]);
    expect(await contents()).to.deep.equal(COPIED);

    await rm(to, { recursive: true });
    await mkdir(to);
    const { message } = await failure(copyDataDirectory(options({ isControlFileIntact })));
    expect(message).to.contain('changed during every attempt');
  });

  it('rejects directory symlinks and skips file symlinks', async () => {
    await writeFile(join(root, 'key'), 'key');
    await symlink(join(root, 'key'), join(from, 'server.key'));
    await copyDataDirectory(options());
    expect(await contents()).to.deep.equal(COPIED);

    await symlink(root, join(from, 'base/2'));
    const { message } = await failure(copyDataDirectory(options()));
    expect(message).to.match(/^could not copy the data directory: base\/2 is a symbolic link/);
  });

  it('rejects a source that is not a data directory', async () => {
    await rm(join(from, 'global/pg_control'));
    const { message } = await failure(copyDataDirectory(options()));
    expect(message).to.contain('is not a data directory');
  });

  it('respects the read rate limit', async () => {
    const clone = (): Promise<void> => Promise.reject(failing('ENOTSUP'));
    const begunMs = performance.now();
    await copyDataDirectory(options({ bytesPerSecondMax: 8 * 1024 ** 2, clone }));
    expect(performance.now() - begunMs).to.be.above(100);
  });

  it('can be cancelled while throttled', async () => {
    const calling = new AbortController();
    const onProgress = (): Promise<void> => {
      setImmediate(() => calling.abort());
      return Promise.resolve();
    };
    const clone = (): Promise<void> => Promise.reject(failing('ENOTSUP'));
    const { signal } = calling;
    const copying = copyDataDirectory(options({ bytesPerSecondMax: 1, signal, onProgress, clone }));
    expect((await failure(copying)).name).to.equal('AbortError');
  });

  it('propagates errors from the progress callback', async () => {
    const onProgress = (): Promise<void> => Promise.reject(new Error('no room'));
    expect((await failure(copyDataDirectory(options({ onProgress })))).message).to.equal('no room');
  });

  it('detects clone support without leaving files behind', async () => {
    const answer = await supportsReflinks(join(from, 'PG_VERSION'), to);
    const really = await reflinkFile(join(from, 'PG_VERSION'), join(root, 'tried')).then(
      () => true,
      () => false,
    );
    expect(answer).to.equal(really);
    expect(await contents()).to.deep.equal([]);
  });
});
