/** A backup can be damaged at any moment of its verification, which takes hours for a large database. */
import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { BackupCatalogue } from '../../../src/instance/backup/catalogue';
import { BackupIntegrityChecker } from '../../../src/instance/backup/integrity';
import { listFilesWithChecksums } from '../../../src/instance/backup/list-files';
import { scrubBackups } from '../../../src/instance/backup/scrub';

const FILES = 3;
const HOUR_MS = 3_600_000;
const systemIdentifier = '7575';
const { signal } = new AbortController();
const log = createLogger({ silent: true });
const idle = { signal, progress: () => undefined };

describe('a backup that changes around its verification', () => {
  let volume: string;
  let catalogue: BackupCatalogue;
  let integrity: BackupIntegrityChecker;
  let clock: sinon.SinonFakeTimers;

  beforeEach(async () => {
    volume = mkdtempSync(join(tmpdir(), 'pgswarm-backup-check-'));
    catalogue = await BackupCatalogue.open({ volume, systemIdentifier });
    integrity = new BackupIntegrityChecker(catalogue, log, () => Promise.resolve());
    clock = sinon.useFakeTimers({ now: Date.now(), toFake: ['Date'] });
  });

  afterEach(() => {
    clock.restore();
    rmSync(volume, { recursive: true });
  });

  /** Writes a file with the current time of the fake clock. */
  function write(directory: string, file: number, text: string): void {
    const path = join(directory, 'data', `${file}`);
    writeFileSync(path, text);
    utimesSync(path, new Date(), new Date());
  }

  async function create(id: string): Promise<void> {
    const at = '2020-01-01T00:00:00.000Z';
    await catalogue.withWorkDirectory('backup', id, async (directory) => {
      mkdirSync(join(directory, 'data'));
      clock.setSystemTime(Date.now() - 2 * HOUR_MS);
      for (let file = 0; file < FILES; file += 1) write(directory, file, 'intact');
      clock.setSystemTime(Date.now() + HOUR_MS);
      await catalogue.commit(
        directory,
        {
          ...({ method: 'dump', format: 'plain', compression: 'none' } as const),
          ...{ id, cluster: 'orders', server: 'pg1', systemIdentifier, postgresVersion: '17.6' },
          ...{ parent: null, wal: null, spec: null, startedAt: at, stoppedAt: at, bytes: 18 },
          because: 'a test',
        },
        await listFilesWithChecksums(directory, new Map(), signal),
      );
    });
  }

  async function isSuspect(id: string): Promise<boolean> {
    const onSuspect = sinon.spy();
    await scrubBackups({ catalogue, integrity, onSuspect }, idle);
    return onSuspect.calledWith(id);
  }

  /** Verifies a new backup, and damages one file at the given step. Each step takes a second. */
  async function verify(id: string, file: number, atStep: number) {
    await create(id);
    let steps = 0;
    const progress = (): void => {
      clock.tick(1000);
      if (steps === atStep) write(catalogue.folderOf(id), file, 'broken');
      steps += 1;
    };
    const isIntact = await integrity.check(id, { signal, progress });
    return { isIntact, steps };
  }

  it('is found damaged by the check or by the next scrub, whichever file changes at whichever step', async () => {
    const { isIntact, steps } = await verify('unchanged', 0, -1);
    expect([isIntact, await isSuspect('unchanged')]).to.deep.equal([true, false]);
    for (let file = 0; file < FILES; file += 1) {
      for (let step = 0; step < steps; step += 1) {
        const id = `file${file}-step${step}`;
        const result = await verify(id, file, step);
        expect(!result.isIntact || (await isSuspect(id)), id).to.equal(true);
        // Retention trusts the result, and reading the files takes nearly all the time of a check.
        if (step < steps - FILES) expect(result.isIntact, id).to.equal(false);
      }
    }
  });

  it('is verified again if its last check is dated in the future', async () => {
    await verify('a', 0, -1);
    const future = new Date(Date.now() + 24 * HOUR_MS);
    utimesSync(join(catalogue.folderOf('a'), 'checked'), future, future);
    expect(await isSuspect('a')).to.equal(true);
    await integrity.check('a', idle);
    expect(await isSuspect('a')).to.equal(false);
  });
});
