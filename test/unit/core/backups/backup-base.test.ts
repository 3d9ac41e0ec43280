import { expect } from 'chai';
import { buildBackupRequest, summarizeBackup } from '../../../../src/core/backups/backup';
import {
  type Backup,
  type BackupInstruction,
  type BackupSummary,
  type CataloguedBackup,
} from '../../../../src/core/model/types/backup';
import {
  parseBackupMetadata,
  parseBackupVerification,
} from '../../../../src/adapters/stored/backup-metadata';
import {
  buildPgBasebackupArguments,
  estimateBackupBytes,
  parseBaseBackupProgress,
} from '../../../../src/core/backups/base-backup';
import { buildPgDumpArguments, chooseDumpCompression } from '../../../../src/core/backups/dump';
import {
  mergeWalRanges,
  parseManifestFileLine,
  parseManifestWalRanges,
} from '../../../../src/core/backups/manifest';
import { isBackupId, isSafeRelativePath, nextBackupId } from '../../../../src/core/backups/names';
import { decide } from '../../../../src/core/reconcile/decide';
import { OperatingError } from '../../../../src/core/base/errors';
import { explainBackupFailure } from '../../../../src/instance/backup/failures';
import { buildCombineBackupArguments } from '../../../../src/instance/backup/unpack';
import { switchover, withReport, withState } from '../../../support/world';
import { validateBackupFileList } from '../../../../src/adapters/stored/backup-file-list';

const MEGABYTE = 1024 ** 2;
const SHA256 = 'ab'.repeat(32);

const ORDER: BackupInstruction = {
  id: '20261121T180000Z',
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'zstd',
  bytesPerSecondMax: null,
  because: 'a test',
};

const BACKUP: Backup = {
  id: ORDER.id,
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'zstd',
  cluster: 'orders',
  server: 'pg1',
  systemIdentifier: '7575',
  postgresVersion: '17.6',
  wal: { timeline: 1, startLsn: '0/2000028', stopLsn: '0/2000100' },
  startedAt: '2026-11-21T18:00:00.000Z',
  stoppedAt: '2026-11-21T18:01:00.000Z',
  bytes: 100 * MEGABYTE,
  because: 'a test',
  spec: null,
};

describe('pg_basebackup invocation', () => {
  const ask = (
    changes: Partial<BackupInstruction>,
    parentManifest: string | null = null,
  ): readonly string[] =>
    buildPgBasebackupArguments({
      order: { ...ORDER, ...changes },
      directory: '/in/data',
      connection: 'host=127.0.0.1',
      parentManifest,
    });

  it('requests a self-contained backup', () => {
    expect(ask({})).to.deep.equal([
      '--pgdata=/in/data',
      '--dbname=host=127.0.0.1',
      '--no-password',
      '--label=pgswarm 20261121T180000Z',
      '--wal-method=stream',
      '--checkpoint=fast',
      '--manifest-checksums=CRC32C',
      '--progress',
      '--format=tar',
      '--compress=server-zstd:level=1,workers=2',
    ]);
  });

  it('takes the SHA-256 checksums of a plain backup from the manifest', () => {
    expect(ask({ format: 'plain' })).to.include('--manifest-checksums=SHA256');
  });

  it('uses server-side compression only for the tar format', () => {
    expect(ask({ compression: 'lz4' })).to.include('--compress=server-lz4');
    expect(ask({ compression: 'gzip' })).to.include('--compress=server-gzip:level=1');
    expect(ask({ compression: 'none' })).to.include('--compress=none');
    expect(ask({ format: 'plain' }).join(' ')).not.to.contain('--compress');
  });

  it('passes the parent manifest for an incremental backup', () => {
    expect(ask({}, '/b/1/data/backup_manifest')).to.include(
      '--incremental=/b/1/data/backup_manifest',
    );
  });

  it('clamps the rate to the supported range', () => {
    expect(ask({ bytesPerSecondMax: 10 * MEGABYTE })).to.include('--max-rate=10240');
    expect(ask({ bytesPerSecondMax: 1, format: 'tar', compression: 'lz4' })).to.include(
      '--compress=client-lz4',
    );
    expect(ask({ bytesPerSecondMax: 1 })).to.include('--max-rate=32');
    expect(ask({ bytesPerSecondMax: 1e13 })).to.include('--max-rate=1048576');
  });

  it('combines incremental backups from oldest to newest', () => {
    expect(buildCombineBackupArguments(['/full', '/first', '/second'], '/out')).to.deep.equal([
      '--output=/out',
      '--manifest-checksums=CRC32C',
      '/full',
      '/first',
      '/second',
    ]);
  });

  it('reads the progress', () => {
    const line = '123456/307200 kB (40%), 0/1 tablespace (…/base/5/1259 )';
    expect(parseBaseBackupProgress(line)).to.equal(40);
    expect(parseBaseBackupProgress('waiting for checkpoint')).to.equal(null);
  });
});

describe('pg_dump invocation', () => {
  const plan = { directory: '/in/16384', database: "it's", jobs: 2 };

  it('uses the directory format and quotes the database name', () => {
    const asked = buildPgDumpArguments({ ...plan, compression: 'zstd', majorVersion: 17 });
    expect(asked.slice(0, -1)).to.deep.equal([
      '--format=directory',
      '--file=/in/16384',
      '--jobs=2',
      '--lock-wait-timeout=300000',
      '--compress=zstd:1',
    ]);
    expect(asked.at(-1)).to.equal("--dbname=dbname='it\\'s'");
  });

  it('uses a compression method that this pg_dump version supports', () => {
    const old = { ...plan, majorVersion: 15 } as const;
    expect(buildPgDumpArguments({ ...old, compression: 'gzip' })).to.include('--compress=1');
    expect(buildPgDumpArguments({ ...old, compression: 'none' })).to.include('--compress=0');
    expect(chooseDumpCompression('zstd', 15)).to.equal('gzip');
    expect(chooseDumpCompression('none', 15)).to.equal('none');
    expect(chooseDumpCompression('zstd', 17)).to.equal('zstd');
  });
});

describe('the estimated backup size', () => {
  const bytes = (changes: Partial<BackupInstruction>, known: readonly Backup[] = []): number =>
    Math.round(estimateBackupBytes({ ...ORDER, ...changes }, 1000 * MEGABYTE, known) / MEGABYTE) -
    64;

  it('is derived from the database size for the first backup', () => {
    expect(bytes({ format: 'plain' })).to.equal(1000);
    expect(bytes({ compression: 'none' })).to.equal(1000);
    expect(bytes({ method: 'snapshot', format: 'plain' })).to.equal(1000);
    expect(bytes({})).to.equal(500);
    expect(bytes({ parent: 'x' })).to.equal(100);
  });

  it('is the size of the last comparable backup plus a margin', () => {
    const older = { ...BACKUP, bytes: 1, stoppedAt: '2026-11-20T18:01:00.000Z' };
    expect(bytes({}, [BACKUP, older])).to.equal(120);
    expect(bytes({ format: 'plain' }, [BACKUP])).to.equal(1000);
    expect(bytes({ compression: 'lz4' }, [BACKUP])).to.equal(500);
    expect(bytes({ parent: 'x' }, [BACKUP])).to.equal(100);
    expect(bytes({}, [{ ...BACKUP, method: 'dump' }])).to.equal(500);
  });
});

describe('backup metadata', () => {
  const range = (timeline: number, start: string, end: string): object => ({
    Timeline: timeline,
    'Start-LSN': start,
    'End-LSN': end,
  });
  const manifest = (files: readonly object[], ranges: readonly object[]): string =>
    JSON.stringify({ Files: files, 'WAL-Ranges': ranges });

  it('is read from the manifest', () => {
    const rest = `"Size": 3, "Checksum-Algorithm": "SHA256", "Checksum": "${SHA256}" }`;
    const lines = [
      '"Files": [',
      `{ "Path": "base/1/1", ${rest},`,
      `{ "Encoded-Path": "ff", ${rest},`,
      `{ "Path": "a},", ${rest}`,
    ];
    expect(lines.map(parseManifestFileLine)).to.deep.equal([
      null,
      { path: 'base/1/1', bytes: 3, algorithm: 'SHA256', checksum: SHA256 },
      { path: '\uFFFD', bytes: 3, algorithm: 'SHA256', checksum: SHA256 },
      { path: 'a},', bytes: 3, algorithm: 'SHA256', checksum: SHA256 },
    ]);
  });

  it('spans all timelines that a standby followed during the backup', () => {
    const ranges = [range(2, '0/3000000', '0/3000100'), range(1, '0/9000', '0/3000000')];
    expect(parseManifestWalRanges(manifest([], ranges))).to.deep.equal([
      { timeline: 2, startLsn: '0/3000000', stopLsn: '0/3000100' },
      { timeline: 1, startLsn: '0/9000', stopLsn: '0/3000000' },
    ]);
    expect(mergeWalRanges(parseManifestWalRanges(manifest([], ranges)))).to.deep.equal({
      timeline: 2,
      startLsn: '0/9000',
      stopLsn: '0/3000100',
    });
    expect(() => parseManifestWalRanges('{}')).to.throw('contains no WAL range');
  });

  it('is read from backup.json', () => {
    expect(parseBackupMetadata(JSON.stringify(BACKUP))).to.deep.equal(BACKUP);
    const without = { ...BACKUP, wal: null };
    expect(parseBackupMetadata(JSON.stringify(without))).to.deep.equal(without);
  });

  const useless: readonly (readonly [string, string, string])[] = [
    ['truncated', JSON.stringify(BACKUP).slice(0, 50), 'invalid JSON'],
    ['empty', '', 'invalid JSON'],
    ['null', 'null', 'invalid JSON'],
    ['invalid LSN', JSON.stringify({ ...BACKUP, wal: { timeline: 1, startLsn: 'x' } }), 'wal'],
    ['no wal', JSON.stringify({ ...BACKUP, wal: undefined }), 'wal'],
    ['unknown method', JSON.stringify({ ...BACKUP, method: 'magic' }), 'method'],
    ['invalid timestamp', JSON.stringify({ ...BACKUP, stoppedAt: 'yesterday' }), 'stoppedAt'],
    ['negative', JSON.stringify({ ...BACKUP, bytes: -1 }), 'bytes'],
  ];
  for (const [name, text, words] of useless) {
    it(`is rejected if invalid: ${name}`, () =>
      expect(parseBackupMetadata(text)).to.contain(words));
  }

  it('includes the result from a valid verified.json', () => {
    const found = { at: '2026-11-21T18:00:00.000Z', problem: null };
    expect(parseBackupVerification(JSON.stringify(found))).to.deep.equal(found);
    expect(parseBackupVerification('{"at":"once"}')).to.equal(null);
    expect(parseBackupVerification('nonsense')).to.equal(null);
  });
});

describe('backup IDs and paths', () => {
  it('accepts only well-formed IDs', () => {
    for (const id of ['20261121T180000Z', '20261121T180000Z-2']) {
      expect(isBackupId(id), id).to.equal(true);
    }
    for (const id of ['', '.', '..', 'a/b', '-rf', 'a.b', 'a\n', 'x'.repeat(64)]) {
      expect(isBackupId(id), id).to.equal(false);
    }
  });

  it('rejects path traversal', () => {
    for (const path of ['data/base/1/1259', 'backup.json', 'data/..a']) {
      expect(isSafeRelativePath(path), path).to.equal(true);
    }
    for (const path of ['', '/etc/passwd', '../x', 'a/../b', 'a//b', 'a/', './a', 'a\0b', '..']) {
      expect(isSafeRelativePath(path), path).to.equal(false);
    }
  });

  it('rejects invalid entries in a file list', () => {
    const file = { path: 'data/a', bytes: 1, sha256: SHA256 };
    const list = { directories: ['data'], files: [file] };
    expect(validateBackupFileList(list)).to.deep.equal(list);
    expect(validateBackupFileList({ ...list, files: [{ ...file, path: '../a' }] })).to.contain(
      'outside',
    );
    expect(validateBackupFileList({ ...list, directories: ['/tmp'] })).to.contain('outside');
    expect(validateBackupFileList({ ...list, directories: [1] })).to.contain('outside');
    expect(validateBackupFileList({ ...list, files: [{ ...file, sha256: 'x' }] })).to.contain(
      'SHA-256',
    );
    expect(validateBackupFileList({ ...list, files: [{ ...file, bytes: -1 }] })).to.contain('size');
    expect(validateBackupFileList(null)).to.contain('array is missing');
  });

  it('generates unique IDs', () => {
    const now = new Date('2026-11-21T18:00:00.123Z');
    expect(nextBackupId(now, [])).to.equal('20261121T180000Z');
    expect(nextBackupId(now, ['20261121T180000Z', '20261121T180000Z-2'])).to.equal(
      '20261121T180000Z-3',
    );
  });
});

describe('a backup failure', () => {
  const explain = (words: string): OperatingError =>
    explainBackupFailure(
      new OperatingError('transient', 'ProgramFailed', words),
      'taking backup 1 of pg2',
    ) as OperatingError;

  const rows: readonly (readonly [string, string])[] = [
    [
      'pg_basebackup: error: could not get COPY data stream: ERROR:  the standby was promoted during online backup',
      'PromotedMeanwhile',
    ],
    [
      'pg_basebackup: error: connection to server at "127.0.0.1", port 5432 failed: FATAL:  number of requested standby connections exceeds max_wal_senders (currently 2)',
      'WalSendersExhausted',
    ],
    [
      'pg_basebackup: error: could not send replication command "CREATE_REPLICATION_SLOT": ERROR:  all replication slots are in use',
      'WalSendersExhausted',
    ],
    [
      'pg_basebackup: error: could not write to file "/a/base.tar.zst": No space left on device',
      'ArchiveVolumeFull',
    ],
    ['ENOSPC: no space left on device, write', 'ArchiveVolumeFull'],
    [
      'pg_basebackup: error: could not read COPY data: server closed the connection unexpectedly',
      'ConnectionLost',
    ],
    ['pg_basebackup: error: checksum error occurred', 'DataDamaged'],
    [
      'pg_basebackup: error: could not initiate base backup: ERROR:  zstd compression not supported by this build',
      'CompressionUnavailable',
    ],
    [
      'ERROR:  incremental backups cannot be taken unless WAL summarization is enabled; set summarize_wal',
      'SummariesMissing',
    ],
    [
      'ERROR:  manifest requires WAL from final timeline 1 ending at 0/5 but this backup starts at 0/4',
      'NothingReplayed',
    ],
    ["ERROR:  timeline 3 found in manifest, but not in this server's history", 'ParentUnusable'],
    ['WAL required by the backup has been removed: 000000010000000000000005', 'WalGone'],
    ['Connection terminated unexpectedly', 'ConnectionLost'],
    ['connect ENOENT /run/.s.PGSQL.5432', 'ConnectionLost'],
    ['backup is not in progress', 'ConnectionLost'],
    ['something else', 'BackupFailed'],
  ];
  for (const [words, reason] of rows) {
    it(`is classified as ${reason}: ${words.slice(-50)}`, () => {
      expect(explain(words).code).to.equal(reason);
      expect(explain(words).message).to.match(/^taking backup 1 of pg2: /);
    });
  }

  it('is reported without progress lines or program name prefixes', () => {
    const words =
      '  1/20 kB (5%), 0/1 tablespace\npg_basebackup: error: could not read COPY data: oh\n' +
      'pg_basebackup: removing data directory "/x"';
    expect(explain(words).message).to.equal(
      'taking backup 1 of pg2: could not read COPY data: oh; removing data directory "/x" (PostgreSQL stopped or crashed during the operation; check the server with pgswarm status before you retry)',
    );
  });
});

it('an incremental backup never uses a damaged or unverified parent', () => {
  const { pair } = switchover();
  const request = buildBackupRequest({
    incremental: true,
    format: 'tar',
    server: 'pg2',
    by: 'ann',
    at: '2026-01-01T00:00:00.000Z',
  });
  const taken = (id: string, changes: Partial<CataloguedBackup> = {}): BackupSummary =>
    summarizeBackup({ ...BACKUP, id, startedAt: id, verification: null, ...changes });
  const damage = { at: '2026-11-21T19:00:00.000Z', problem: 'a byte is wrong' };
  const backups = [
    taken('2026-11-21'),
    taken('2026-11-22'),
    taken('2026-11-23', { verification: damage }),
    taken('2026-11-24', { isUnverified: true }),
  ];
  const asked = withState(withReport(pair, 'pg2', { backups }), {
    backup: { request, begun: null },
  });
  const [step] = decide(asked).steps;
  const begun = step?.kind === 'record' ? step.next.backup?.begun : null;
  expect(begun?.order.parent).to.equal('2026-11-22');
});
