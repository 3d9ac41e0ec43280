import { expect } from 'chai';
import {
  extractHotStandbyLimits,
  renderRestoreConfig,
} from '../../../../src/core/backups/restore/in-place-settings';
import { type ServerEnvironment } from '../../../../src/core/databases/settings';

const machine: ServerEnvironment = {
  ...{ server: 'pg1', majorVersion: 17, port: 5432, socketDirectory: '/run', passfile: '' },
  ...{ volumeBytes: 0, wal: { command: 'wal', socket: '/run/wal.sock' } },
};

const render = (parameters: Readonly<Record<string, string>>): string =>
  renderRestoreConfig({
    target: { point: { kind: 'latest' }, isExclusive: false, timeline: 1, action: 'promote' },
    machine,
    restoreCommand: 'false',
    parameters,
    limits: { max_connections: 300, max_prepared_transactions: 10, max_worker_processes: 32 },
  });

describe('the settings of a restored copy under inspection', () => {
  it('isolate the copy and disable replay delays', () => {
    const lines = render({ recovery_min_apply_delay: '1h' }).split('\n');
    expect(lines).to.include.members([
      "archive_mode = 'off'",
      "hot_standby = 'off'",
      "max_logical_replication_workers = '0'",
      "max_worker_processes = '0'",
      "recovery_min_apply_delay = '0'",
    ]);
  });

  it("raise limits to the original values, but never lower the spec's values", () => {
    const text = render({ max_connections: '500' });
    expect(text).to.include("max_prepared_transactions = '10'");
    expect(text).to.not.include('max_connections');
    expect(render({})).to.include("max_connections = '300'");
  });

  it('are reduced to the raised limits when the restore is accepted', () => {
    expect(extractHotStandbyLimits(render({}))).to.equal(
      "max_connections = '300'\nmax_prepared_transactions = '10'\n",
    );
  });
});
