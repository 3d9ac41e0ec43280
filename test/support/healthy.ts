/** A cluster whose servers report recent, positive evidence for every condition. */
import { type BackupSummary } from '../../src/core/model/types/backup';
import { type ArchiveReport, type Report } from '../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import { type WorkerReport } from '../../src/core/model/workers';
import { running, withReport, withState } from './world';

const AT = '2026-01-01T00:05:00.000Z';

export const SPACE = { sizeBytes: 1e11, freeBytes: 9e10, fullInMs: null, stage: 'ample' } as const;

export const ARCHIVE: ArchiveReport = {
  last: null,
  failure: null,
  waiting: 0,
  pausedLeftMs: null,
  hasWalOf: [],
  behindMs: 0,
  room: SPACE,
  window: {
    timeline: 1,
    points: { earliest: { lsn: '0/2000000', at: AT }, latest: { lsn: '0/3000000', at: AT } },
    because: null,
    isDisturbed: false,
  },
};

export const BACKUP: BackupSummary = {
  id: '20260101T000500Z',
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'zstd',
  server: 'pg2',
  wal: null,
  startedAt: AT,
  stoppedAt: AT,
  bytes: 1000,
  because: 'the schedule',
  verification: { at: AT, problem: null },
  retention: null,
};

export const WORKERS: readonly WorkerReport[] = [
  'disk-space',
  'archive-maintenance',
  'open-segment',
  'database-contents',
  'activity',
  'declared-objects',
  'backup-catalogue',
  'off-site-wal',
].map((name) => ({ name, lastSuccessAgeMs: 500, failure: null }));

export const withReports = (
  situation: ClusterSnapshot,
  changes: Partial<Report> | null,
): ClusterSnapshot => withReport(withReport(situation, 'pg1', changes), 'pg2', changes);

export function healthy(): ClusterSnapshot {
  const nightly = { schedule: '0 3 * * *', timeZone: 'UTC', server: null };
  const pair = running({
    tls: { mode: 'offered', secret: 'orders-tls' },
    roles: [],
    replication: { synchronous: { mode: 'any', number: 1, durability: 'required' } },
    endpoint: { port: 6432, readOnlyPort: null, pooling: 'session', clientsMax: 100, networks: [] },
    backup: {
      retention: { keep: null, maxAgeMs: null },
      schedules: [
        { ...nightly, name: 'nightly', method: 'base', incremental: false, suspend: false },
      ],
      drill: { ...nightly, query: null },
    },
  });
  const lastBackup = { id: BACKUP.id, server: 'pg2', at: AT, problem: null };
  return withReports(withState(pair, { lastBackup }), {
    workers: WORKERS,
    findings: [],
    dataVolume: SPACE,
    archive: ARCHIVE,
    backups: [BACKUP],
    contents: { collations: [], unlogged: { count: 0, names: [] }, slots: [] },
    certificateExpiresAt: '2026-03-01T00:00:00.000Z',
    isVerifiable: true,
  });
}
