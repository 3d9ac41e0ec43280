import { expect } from 'chai';
import { findBackupProblem } from '../../../../src/core/backups/health';
import { type BackupResult } from '../../../../src/core/model/types/backup';
import { decide } from '../../../../src/core/reconcile/decide';
import { collectClusterSamples } from '../../../../src/core/reporting/metrics/cluster';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { running } from '../../../support/world';

const NOW = '2026-01-01T12:00:00.000Z';
const result = (problem: string | null): BackupResult => ({
  id: 'b1',
  server: 'pg2',
  at: '2026-01-01T02:00:00.000Z',
  problem,
});

const rows: readonly {
  readonly name: string;
  readonly last: BackupResult | null;
  readonly dueAt?: readonly string[];
  readonly says: RegExp | null;
}[] = [
  { name: 'no backup exists or is scheduled', last: null, says: null },
  { name: 'the last backup succeeded', last: result(null), says: null },
  {
    name: 'the last backup failed',
    last: result('no room'),
    says: /^BackupFailed: .*b1 on pg2.*no room/,
  },
  {
    name: 'the last backup was cancelled',
    last: { ...result('called off by ada'), isCancelled: true },
    says: null,
  },
  {
    name: 'scheduled backups are in the future or within the grace period',
    last: null,
    dueAt: ['2026-01-02T02:00:00.000Z', '2026-01-01T11:00:00.001Z'],
    says: null,
  },
  {
    name: 'a backup is an hour overdue',
    last: result(null),
    dueAt: ['2026-01-02T02:00:00.000Z', '2026-01-01T11:00:00.000Z', '2026-01-01T11:30:00.000Z'],
    says: /^BackupOverdue: .*scheduled for 2026-01-01T11:00/,
  },
];

describe('backup health', () => {
  for (const { name, last, dueAt = [], says } of rows) {
    it(name, () => {
      const trouble = findBackupProblem(last, dueAt, NOW);
      if (says === null) expect(trouble).to.equal(null);
      else expect(`${trouble?.reason ?? ''}: ${trouble?.message ?? ''}`).to.match(says);
    });
  }
});

describe('the backup_last_failed metric', () => {
  it('is set by a failed backup, but not by a cancelled backup', () => {
    const pair = running();
    const valueAfter = (lastBackup: BackupResult): number | undefined => {
      const status = buildClusterStatus(
        buildClusterView(pair, { ...pair.state!, lastBackup }),
        decide(pair),
      );
      return collectClusterSamples(status).find(
        ({ name }) => name === 'pgswarm_cluster_backup_last_failed',
      )?.value;
    };
    expect(valueAfter(result(null))).to.equal(0);
    expect(valueAfter(result('disk full'))).to.equal(1);
    expect(valueAfter({ ...result('called off by ada'), isCancelled: true })).to.equal(0);
  });
});
