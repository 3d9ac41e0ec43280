import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { SharedStorageMonitor } from '../../../src/instance/shared-storage/shared-storage-monitor';
import { WorkerSupervisor } from '../../../src/instance/workers/supervisor';

describe('the shared storage monitor', () => {
  let folder: string;
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'pgswarm-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  it("does not delete the archive's files from the spool directory", async () => {
    mkdirSync(join(folder, 'pg1/pgdata'), { recursive: true });
    writeFileSync(
      join(folder, 'pg1/pgswarm.json'),
      JSON.stringify({ cluster: 'orders', server: 'pg1', systemIdentifier: '7', volumeId: 'v1' }),
    );
    mkdirSync(join(folder, 'pg2/spool'), { recursive: true });
    writeFileSync(join(folder, 'pg2/spool/00000002.history.repair'), 'from a peer');
    const task = { kind: 'idle', holder: 'pg1' };
    const supervisor = new WorkerSupervisor(createLogger({ silent: true }));
    await new Promise<void>((resolve) => {
      const options = { sharedFolder: folder, dataVolume: join(folder, 'pg2'), onChange: resolve };
      const data = new SharedStorageMonitor({ ...options, supervisor });
      data.follow({ assignment: { task } } as never);
    });
    supervisor.stop();
    expect(readdirSync(join(folder, 'pg2/spool'))).to.deep.equal(['00000002.history.repair']);
  });
});
