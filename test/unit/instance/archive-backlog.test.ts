/** The WAL backlog is on the data volume, so it must be reported even if the archive is unusable. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { Archive } from '../../../src/instance/archive/archive';
import { WorkerSupervisor } from '../../../src/instance/workers/supervisor';
import { eventually } from '../../support/eventually';
import { startArchiveWorkers } from '../../../src/instance/archive/archive-workers';

describe('the archiving backlog', () => {
  const log = createLogger({ silent: true });
  let root: string;
  let supervisor: WorkerSupervisor;

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-backlog-'));
    supervisor = new WorkerSupervisor(log);
  });

  afterEach(() => {
    supervisor.stop();
    rmSync(root, { recursive: true, force: true });
  });

  async function reportAfterFailedMaintenance(): Promise<ReturnType<Archive['monitor']['report']>> {
    const archive = new Archive({
      volume: join(root, 'volume'),
      socket: join(root, 'wal.sock'),
      walDirectory: join(root, 'pg_wal'),
      spoolDirectory: join(root, 'spool'),
      peers: {} as never,
      backups: () => [],
      log,
    });
    archive.use({ systemIdentifier: '7', segmentBytes: 1024 ** 2 });
    archive.pause(60_000);
    startArchiveWorkers(archive, supervisor, () => null);
    return await eventually(() => {
      const worker = supervisor.report().find(({ name }) => name === 'archive-maintenance');
      expect(worker?.failure).to.be.an('object');
      return Promise.resolve(archive.monitor.report(null));
    });
  }

  it('is counted while the archive volume is unusable', async () => {
    const status = join(root, 'pg_wal', 'archive_status');
    mkdirSync(status, { recursive: true });
    for (const n of [1, 2, 3]) writeFileSync(join(status, `00000001000000000000000${n}.ready`), '');
    writeFileSync(join(root, 'volume'), 'not a directory');
    expect((await reportAfterFailedMaintenance())?.waiting).to.equal(3);
  });

  it('fails the worker if it cannot be counted, but the archive is still measured', async () => {
    writeFileSync(join(root, 'pg_wal'), 'not a directory');
    expect((await reportAfterFailedMaintenance())?.room).to.be.an('object');
  });
});
