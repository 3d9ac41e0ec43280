/** Both a superuser grant and a reconfiguration write pg_hba.conf. Neither may leave it invalid. */
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { renderSettings } from '../../../src/core/databases/settings';
import { type InstanceSettings } from '../../../src/core/model/protocol';
import { type ActionContext } from '../../../src/instance/action-context';
import {
  allowSuperuserLogins,
  reconfigurePostgres,
} from '../../../src/instance/postgres/configuration';
import { dataDirectory } from '../../../src/instance/volume/volume';

const VALID = 'host all all all scram-sha-256';
const INVALID = 'host all all all unsupported';
const MACHINE = {
  ...{ server: 'pg1', majorVersion: 17, port: 5432, volumeBytes: 1024 ** 4 },
  ...{
    socketDirectory: '/run',
    passfile: '/run/passfile',
    wal: { command: 'wal', socket: '/run/wal' },
  },
};

describe('pg_hba.conf after a superuser grant', () => {
  let volume: string;
  const path = (): string => join(dataDirectory(volume), 'pg_hba.conf');

  beforeEach(async () => {
    volume = await mkdtemp(join(tmpdir(), 'pgswarm-hba-'));
    await mkdir(dataDirectory(volume));
    await writeFile(path(), 'previous');
  });
  afterEach(async () => await rm(volume, { recursive: true }));

  /** `onCheck` runs after PostgreSQL has read the file, and before it returns the errors. */
  function createContext(line: string, onCheck?: () => Promise<void>): ActionContext {
    const settings: InstanceSettings = {
      ...{ parameters: {}, hba: [line], subnet: '10.0.200.0/24', database: 'app', owner: 'app' },
      archive: { compression: 'zstd', timeoutMs: 300_000 },
      retention: { keep: null, maxAgeMs: null },
    };
    // Settings that are known to be refused are skipped, so no PostgreSQL program is needed.
    const values = {
      assignment: { settings },
      refused: { text: renderSettings(settings, MACHINE) },
    };
    const query = async (): Promise<object[]> => {
      const isInvalid = (await readFile(path(), 'utf8')).includes(INVALID);
      await onCheck?.();
      return isInvalid ? [{ line: INVALID, error: 'invalid authentication method' }] : [];
    };
    return {
      ...{ archive: {}, machine: MACHINE },
      endpoints: { waitForNarrowedAccess: () => undefined },
      environment: { dataVolume: volume, operators: '127.0.0.1' },
      postgres: { report: { state: 'primary' }, connection: { query }, reload: () => undefined },
      state: { values, set: (changes: object) => Object.assign(values, changes) },
    } as unknown as ActionContext;
  }

  it('has the assigned rules if they are valid', async () => {
    await allowSuperuserLogins(createContext(VALID));
    expect(await readFile(path(), 'utf8')).to.include(VALID);
    expect(await readdir(dataDirectory(volume))).to.deep.equal(['pg_hba.conf']);
  });

  it('has the previous rules if PostgreSQL refuses the assigned ones', async () => {
    await allowSuperuserLogins(createContext(INVALID));
    expect(await readFile(path(), 'utf8')).to.equal('previous');
  });

  it('is valid if an invalid reconfiguration begins during the grant', async () => {
    let granting: Promise<void> = Promise.resolve();
    let reconfiguring: Promise<unknown> = Promise.resolve();
    const invalid = createContext(INVALID, async () => await granting);
    granting = allowSuperuserLogins(
      createContext(VALID, async () => {
        reconfiguring = reconfigurePostgres(invalid).catch((error: unknown) => error);
        // Give the reconfiguration the chance to replace the file.
        for (let reads = 0; reads < 200; reads += 1) await readFile(path());
      }),
    );
    await granting;
    expect(await reconfiguring).to.include({ code: 'HbaRefused' });
    expect(await readFile(path(), 'utf8')).to.include(VALID);
  });
});
