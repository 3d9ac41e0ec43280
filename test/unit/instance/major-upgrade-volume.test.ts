import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { type UpgradeJournal } from '../../../src/core/migration/major-upgrade/journal';
import { markUpgradedDataUsed, revertToKeptData } from '../../../src/instance/major-upgrade/volume';
import { openDataVolume } from '../../../src/instance/volume/volume';

const OWNER = { cluster: 'orders', server: 'pg1' };
const JOURNAL = { before: '17', after: '18', hasRun: false, isIndependent: false };
const [DATA, STAGING, UPGRADED, BEFORE, UNDO] = [
  '',
  '.new',
  '.upgraded',
  '.before-upgrade',
  '.undo',
];

describe('a data volume during a major upgrade', () => {
  let volume: string;
  beforeEach(() => (volume = mkdtempSync(join(tmpdir(), 'upgrade-'))));
  afterEach(() => rmSync(volume, { recursive: true }));

  function write(path: string, text: string): void {
    mkdirSync(dirname(join(volume, path)), { recursive: true });
    writeFileSync(join(volume, path), text);
  }

  /** Each directory's control file contains its version. pg_upgrade has renamed that of 17. */
  function arrange(
    tag: string,
    journal: Partial<UpgradeJournal>,
    directories: Readonly<Record<string, string>>,
  ): void {
    write('pgswarm.json', JSON.stringify({ ...OWNER, systemIdentifier: tag, volumeId: 'v' }));
    write('upgrade.json', JSON.stringify({ ...JOURNAL, ...journal }));
    for (const [suffix, version] of Object.entries(directories)) {
      write(`pgdata${suffix}/global/pg_control${version === '17' ? '.old' : ''}`, version);
    }
  }

  async function expectOpens(version: string, directories: readonly string[]): Promise<void> {
    const tag = { ...OWNER, systemIdentifier: version, volumeId: 'v' };
    expect(await openDataVolume(volume, OWNER)).to.deep.equal({ kind: 'tagged', tag });
    expect(readFileSync(join(volume, 'pgdata/global/pg_control'), 'utf8')).to.equal(version);
    expect(readdirSync(volume).filter((name) => name.startsWith('pgdata'))).to.have.members(
      directories.map((suffix) => `pgdata${suffix}`),
    );
  }

  const crashes: readonly (readonly [UpgradeJournal['phase'], string, Record<string, string>])[] = [
    ['swapping', '17', { [DATA]: '17', [UPGRADED]: '18' }],
    ['swapping', '17', { [BEFORE]: '17', [UPGRADED]: '18' }],
    ['swapping', '17', { [BEFORE]: '17', [DATA]: '18' }],
    ['swapping', '18', { [BEFORE]: '17', [DATA]: '18' }],
    ['unlinking', '18', { [BEFORE]: 'linked', [DATA]: '18', [UNDO]: '17' }],
    ['unlinking', '18', { [DATA]: '18', [UNDO]: '17' }],
    ['unlinking', '18', { [BEFORE]: '17', [DATA]: '18' }],
    ['reverting', '17', { [DATA]: '17', [UPGRADED]: '18' }],
    ['reverting', '18', { [BEFORE]: '17', [DATA]: '18', [STAGING]: '18' }],
    ['reverting', '18', { [BEFORE]: '17', [STAGING]: '18' }],
    ['reverting', '18', { [DATA]: '17', [STAGING]: '18' }],
  ];
  for (const [phase, tag, directories] of crashes) {
    it(`resumes ${phase} with tag ${tag} and ${JSON.stringify(directories)}`, async () => {
      arrange(tag, { phase }, directories);
      if (phase === 'swapping') await expectOpens('18', [DATA, BEFORE]);
      else await expectOpens('17', [DATA]);
    });
  }

  it('finishes deleting the old data', async () => {
    arrange('18', { phase: 'releasing' }, { [UNDO]: '17', [BEFORE]: '17', [DATA]: '18' });
    await expectOpens('18', [DATA]);
  });

  it('reverts to linked data only if the new version has never started', async () => {
    arrange('18', { phase: 'swapped' }, { [BEFORE]: '17', [DATA]: '18' });
    await markUpgradedDataUsed(volume);
    expect(await revertToKeptData(volume).catch(String)).to.include('no longer usable');
    await expectOpens('18', [DATA, BEFORE]);
    arrange('18', { phase: 'swapped' }, {});
    await revertToKeptData(volume);
    await expectOpens('17', [DATA]);
  });

  it('reverts to an undo copy only if it was completed, and still has all its files', async () => {
    const started = { phase: 'swapped', hasRun: true } as const;
    arrange('18', started, { [BEFORE]: 'linked', [DATA]: '18', [UNDO]: '17' });
    expect(await revertToKeptData(volume).catch(String)).to.include('no longer usable');
    arrange('18', { ...started, undoWalBytes: 0, undoSize: '2 files, 5 bytes' }, {});
    expect(await revertToKeptData(volume).catch(String)).to.include('no longer usable');
    write('pgdata.undo/pg_wal/segment', 'wal');
    await revertToKeptData(volume);
    await expectOpens('17', [DATA]);
  });

  it('keeps the new data if the old directory was removed manually', async () => {
    arrange('18', { phase: 'swapped', isIndependent: true }, { [DATA]: '18' });
    expect(await revertToKeptData(volume).catch(String)).to.include('missing');
    await expectOpens('18', [DATA]);
  });
});
