/** Every stored file is read in the forms of earlier releases, and written in a form that 0.5.0 reads. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { ARCHIVE_FORMAT } from '../../../src/adapters/stored/archive-format';
import { BACKUP_DAMAGE, BACKUP_VERIFICATION } from '../../../src/adapters/stored/backup-metadata';
import { DIVERGENCE } from '../../../src/adapters/stored/divergence';
import { DUMPED_DATABASES } from '../../../src/adapters/stored/dumped-databases';
import { type StoredFile } from '../../../src/adapters/stored/file';
import { decodeHistoryEntry, encodeHistoryEntry } from '../../../src/adapters/stored/history-entry';
import { IMPORT_MANIFEST } from '../../../src/adapters/stored/import-manifest';
import { INHERITED_SUBSCRIPTIONS } from '../../../src/adapters/stored/inherited-subscriptions';
import { CARRIED_RELATIONS, UPGRADE_JOURNAL } from '../../../src/adapters/stored/major-upgrade';
import { PAGE_CHECK } from '../../../src/adapters/stored/page-check';
import { RESTORE_JOURNAL } from '../../../src/adapters/stored/restore-journal';
import { TABLESPACE_LOCATIONS } from '../../../src/adapters/stored/tablespace-locations';
import {
  PRIMARY_TERM,
  RECLONE_REQUEST,
  STRAY_LSN,
  SYNC_OVERRIDE,
} from '../../../src/adapters/stored/volume-markers';
import { updateVolumeTag, VOLUME_TAG } from '../../../src/adapters/stored/volume-tag';
import { MANUAL_PROMOTION, STANDBY_RECORD } from '../../../src/adapters/stored/manual-runs';

const AT = '2026-11-21T18:00:00.000Z';
const TAG = { cluster: 'orders', server: 'pg1', systemIdentifier: '7', volumeId: 'v1' };
const LEDGER = { lineage: { recordId: 'r', revision: 1, terms: [] }, written: [] };
const RESTORE = { id: 'r1', backup: 'b1', target: { point: { kind: 'latest' } }, startedAt: AT };
const RESTORE_DEFAULTS = { replay: null, caveat: null, isBehindAll: false, hasNoOriginal: false };
const PLANNED = { replay: { wal: {}, expected: {} }, caveat: 'c', isBehindAll: true };
const RESTORED = { ...RESTORE, ...PLANNED, phase: 'restored', hasNoOriginal: true };
const DATABASE = { database: 'app', name: 'pgswarm_app', fingerprint: {} };
const EXCLUSIONS = { schemas: ['audit'], extensions: [] };
const FOLLOWED = {
  controlDatabase: 'postgres',
  databases: [{ ...DATABASE, excluded: EXCLUSIONS }],
  knownDatabases: [],
  exclusions: { schemas: [], extensions: [] },
  keepsMd5Passwords: true,
};
const PLAIN_IMPORT = { outdatedColumns: null, sourceChange: null, followed: null };

interface Row {
  readonly file: Pick<StoredFile<unknown>, 'name' | 'read'> & Pick<StoredFile<never>, 'write'>;
  readonly about: string;
  /** The text of the file, or its JSON value. */
  readonly stored: string | object;
  readonly value: unknown;
}

const versioned = (file: Row['file'], fields: object, about = 'as 0.5.0 writes it'): Row => ({
  file,
  about,
  stored: { formatVersion: 1, ...fields },
  value: fields,
});

const list = (file: Row['file'], items: readonly object[]): Row => ({
  file,
  about: 'without a format version',
  stored: items,
  value: items,
});

const ROWS: readonly Row[] = [
  { ...versioned(VOLUME_TAG, TAG, 'without a ledger'), value: { ...TAG, ledger: null } },
  versioned(VOLUME_TAG, { ...TAG, ledger: LEDGER, later: 1 }, 'with a ledger and an unknown field'),
  {
    ...versioned(RESTORE_JOURNAL, { ...RESTORE, phase: 'going back' }, 'without a plan'),
    value: { ...RESTORE, ...RESTORE_DEFAULTS, phase: 'undoing' },
  },
  {
    ...versioned(RESTORE_JOURNAL, RESTORED),
    value: { ...RESTORED, replay: { wal: {}, expected: { maxLsn: null } } },
  },
  versioned(UPGRADE_JOURNAL, { phase: 'swapped', before: '1', after: '2', hasRun: false }),
  versioned(CARRIED_RELATIONS, { from: 17, to: 18, nextOid: 20_000, fileNumbers: [16_384] }),
  versioned(DIVERGENCE, { term: 2, fromLsn: '0/10', toLsn: '0/20', firstCommitAt: null }),
  versioned(ARCHIVE_FORMAT, {}),
  versioned(BACKUP_VERIFICATION, { at: AT, problem: null }),
  versioned(BACKUP_DAMAGE, { at: AT, problem: 'damaged: data/base.tar', isCorrupt: true }),
  versioned(PAGE_CHECK, { dueAtMs: 1, next: { file: '', page: 0 }, damaged: [] }, 'with a version'),
  versioned(INHERITED_SUBSCRIPTIONS, { subscriptions: [{ oid: 1 }] }, 'with a version'),
  list(DUMPED_DATABASES, [{ folder: '5', name: 'postgres' }]),
  list(TABLESPACE_LOCATIONS, [{ oid: '16384', location: '/data/fast' }]),
  {
    file: IMPORT_MANIFEST,
    about: 'of a plain import',
    stored: { notes: ['n'] },
    value: { notes: ['n'], ...PLAIN_IMPORT },
  },
  {
    file: IMPORT_MANIFEST,
    about: 'of 0.3.0, whose exclusions are unknown',
    stored: { notes: [], followed: { controlDatabase: 'postgres', databases: [DATABASE] } },
    value: {
      notes: [],
      ...PLAIN_IMPORT,
      followed: {
        controlDatabase: 'postgres',
        databases: [{ ...DATABASE, excluded: { schemas: [], extensions: [] } }],
        knownDatabases: null,
        exclusions: null,
        keepsMd5Passwords: false,
      },
    },
  },
  {
    file: IMPORT_MANIFEST,
    about: 'of 0.5.0, whose empty lists are known',
    stored: { notes: [], followed: FOLLOWED },
    value: { notes: [], ...PLAIN_IMPORT, followed: FOLLOWED },
  },
  { file: PRIMARY_TERM, about: 'alone', stored: '4\n', value: { term: 4, isLossless: false } },
  {
    file: PRIMARY_TERM,
    about: 'without loss',
    stored: 'lossless 4\n',
    value: { term: 4, isLossless: true },
  },
  {
    file: STANDBY_RECORD,
    about: 'without a position',
    stored: '0\n',
    value: { term: 0, position: null, isStopped: false },
  },
  {
    file: STANDBY_RECORD,
    about: 'after a clean shutdown',
    stored: '4 2 0/60 stopped\n',
    value: { term: 4, position: { timeline: 2, lsn: '0/60' }, isStopped: true },
  },
  { file: MANUAL_PROMOTION, about: 'with a new timeline', stored: '3\n', value: { timeline: 3 } },
  {
    file: MANUAL_PROMOTION,
    about: 'before it is verified',
    stored: '2 0/60 unverified\n',
    value: { timeline: 2, fromLsn: '0/60', isUnverified: true },
  },
  { file: STRAY_LSN, about: 'as one line', stored: '0/60\n', value: '0/60' },
  { file: RECLONE_REQUEST, about: 'as one line', stored: 'r6\n', value: 'r6' },
  {
    file: SYNC_OVERRIDE,
    about: 'with a value of two lines',
    stored: '3\npg2,\npg3',
    value: { term: 3, syncNames: 'pg2,\npg3' },
  },
];

describe('stored files', () => {
  let directory: string;
  const put = async (name: string, stored: Row['stored']): Promise<void> =>
    await writeFile(
      join(directory, name),
      typeof stored === 'string' ? stored : JSON.stringify(stored),
    );
  const failureOf = async (work: Promise<unknown>): Promise<unknown> =>
    await work.then(
      () => null,
      (error: unknown) => error,
    );

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'pgswarm-stored-'));
  });
  afterEach(async () => await rm(directory, { recursive: true }));

  for (const { file, about, stored, value } of ROWS) {
    it(`read and write ${file.name} ${about}`, async () => {
      expect(await file.read(directory)).to.equal(null);
      await put(file.name, stored);
      expect(await file.read(directory)).to.deep.equal(value);
      await rm(join(directory, file.name));
      await file.write(directory, value as never);
      const text = await readFile(join(directory, file.name), 'utf8');
      expect(typeof stored === 'string' ? text : JSON.parse(text)).to.deep.equal(stored);
    });
  }

  it('tell damage from a format that is too new', async () => {
    for (const damaged of ['{"cluster"', 'null', { ...TAG, volumeId: 1 }]) {
      await put(VOLUME_TAG.name, damaged);
      expect(await failureOf(VOLUME_TAG.read(directory))).to.be.instanceOf(SyntaxError);
    }
    await put(VOLUME_TAG.name, { formatVersion: 2 });
    expect(await failureOf(VOLUME_TAG.read(directory))).to.include({ code: 'FormatTooNew' });
  });

  it('keep both of two concurrent updates of the volume tag', async () => {
    await put(VOLUME_TAG.name, TAG);
    await Promise.all([
      updateVolumeTag(directory, { ledger: LEDGER }),
      updateVolumeTag(directory, { systemIdentifier: '8' }),
    ]);
    const expected = { ...TAG, systemIdentifier: '8', ledger: LEDGER };
    expect(await VOLUME_TAG.read(directory)).to.deep.equal(expected);
  });

  it('do not create a volume tag by updating it', async () => {
    expect(await failureOf(updateVolumeTag(directory, { ledger: LEDGER }))).to.be.an('error');
    expect(await VOLUME_TAG.read(directory)).to.equal(null);
  });

  it('read and write a line of the journal, and skip those that are truncated or too new', () => {
    const line = `{"formatVersion":1,"at":"${AT}","rule":"pause"}\n`;
    const entry = decodeHistoryEntry(line);
    expect(entry).to.deep.equal({ at: AT, rule: 'pause' });
    expect(encodeHistoryEntry(entry!)).to.equal(line);
    const skipped = ['', line.slice(0, 30), line.replace(':1,', ':2,')];
    expect(skipped.map(decodeHistoryEntry)).to.deep.equal([null, null, null]);
  });
});
