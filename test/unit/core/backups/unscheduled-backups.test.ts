/** A cluster without a backup schedule accumulates no WAL, and loses none that is needed. */
import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { findAutomaticBackup } from '../../../../src/core/backups/automatic';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { collectWarnings } from '../../../../src/core/reporting/conditions/warnings';
import { type Report } from '../../../../src/core/model/protocol';
import { DAY_MS } from '../../../../src/core/backups/retention/tiers';
import { type ClusterSnapshot, type ClusterView } from '../../../../src/core/model/situation';
import { type RetentionContext } from '../../../../src/instance/retention/retention';
import { BACKUP, healthy, withReports } from '../../../support/healthy';
import { Copy, type Taken } from '../../../support/retained-copy';
import { stoppedReport, withReport, withSpec, withState } from '../../../support/world';
import { position } from './archive-world';

const retention = { keep: 2, maxAgeMs: 7 * DAY_MS };
const viewOf = (cluster: ClusterSnapshot): ClusterView => buildClusterView(cluster, cluster.state!);

function withPostgres(cluster: ClusterSnapshot, server: string, changes: object): ClusterSnapshot {
  const { postgres } = cluster.observation.reports[server]!.report;
  return withReport(cluster, server, { postgres: { ...postgres, ...changes } });
}

const scheduled = withState(withReports(healthy(), { backups: [] }), {
  lastBackup: null,
  retention: { local: retention },
});
const { schedules } = scheduled.record.spec.backup;
const fromEarlierRelease = withSpec(scheduled, { backup: { retention, schedules: [] } });
const cluster = withPostgres(
  withPostgres(fromEarlierRelease, 'pg1', { redoLsn: position(20.5) }),
  'pg2',
  { redoLsn: position(9.5) },
);

describe('WAL without a backup', () => {
  async function oldestSegmentAfterPruning(
    situation: ClusterSnapshot,
    contents: Partial<Pick<Copy, 'backups' | 'offered'>> = {},
    rules: RetentionContext['rules'] = retention,
  ): Promise<number | undefined> {
    const { oldestNeededLsn } = findAssignment(viewOf(situation), 'pg1')!;
    const inventory = [{ timeline: 1, from: 1, to: 30 }];
    const volume = Object.assign(new Copy(), { inventory }, contents);
    await volume.prune({ rules, leaderMs: null, oldestNeededLsn });
    return volume.inventory[0]?.from;
  }

  it('is deleted up to the restartpoint of the most delayed server', async () => {
    expect(await oldestSegmentAfterPruning(cluster)).to.equal(8);
  });

  const request = findAutomaticBackup(viewOf(scheduled))!;
  const remote = { volume: 'nfs', secret: 'keys' };
  const standby = (changes: Partial<Report> | null) => withReport(cluster, 'pg2', changes);
  const keeping = {
    'a standby does not report': standby(null),
    'a standby is stopped, for example for a rewind': standby({
      postgres: stoppedReport('shut down'),
    }),
    'a standby is on a different timeline': withPostgres(cluster, 'pg2', { timeline: 2 }),
    'a standby has a backup': standby({ backups: [BACKUP] }),
    'a standby has not listed its backups': standby({ workers: [] }),
    'a standby runs 0.5.0': withPostgres(fromEarlierRelease, 'pg1', { redoLsn: position(20.5) }),
    'a backup has been requested': withState(cluster, { backup: { request, begun: null } }),
    'a backup is scheduled': withSpec(cluster, { backup: { retention, schedules } }),
    'an off-site store may have a backup': withSpec(cluster, {
      archive: { ...cluster.record.spec.archive, remote },
    }),
  };
  for (const [name, situation] of Object.entries(keeping)) {
    it(`is kept if ${name}`, async () => {
      expect(await oldestSegmentAfterPruning(situation)).to.equal(1);
    });
  }

  it('is kept without a retention policy', async () => {
    const none = { keep: null, maxAgeMs: null };
    expect(await oldestSegmentAfterPruning(cluster, {}, none)).to.equal(1);
  });

  it('is kept for a backup that the operator has overlooked, even a damaged one', async () => {
    const wal = { timeline: 1, startLsn: position(1.25), stopLsn: position(1.5) };
    const intact = { ...BACKUP, wal, segment: 1 } as unknown as Taken;
    const damaged = { ...intact, verification: { at: '', problem: 'damaged' } };
    for (const contents of [
      { backups: [intact] },
      { backups: [damaged] },
      { offered: [{ ...BACKUP, wal }] },
    ]) {
      expect(await oldestSegmentAfterPruning(cluster, contents)).to.equal(1);
    }
  });

  it('causes no warning if the file declines schedules', () => {
    const warnsWith = (backup: object): boolean =>
      collectWarnings(
        viewOf({ ...cluster, record: { ...cluster.record, document: { spec: { backup } } } }),
      ).some(({ reason }) => reason === 'NoBackup');
    expect([warnsWith({}), warnsWith({ schedules: [] })]).to.deep.equal([true, false]);
  });
});

describe('an automatic backup', () => {
  it('is renewed after maxAge, unlike the backup of a user', () => {
    const isDue = (id: string, origin: { readonly isAutomatic?: true }): boolean => {
      const lastBackup = { id, server: 'pg1', at: BACKUP.stoppedAt, problem: null, ...origin };
      const backedUp = withReports(cluster, { backups: [{ ...BACKUP, id }] });
      return findAutomaticBackup(viewOf(withState(backedUp, { lastBackup }))) !== null;
    };
    expect([
      isDue('20251224T000000Z', { isAutomatic: true }),
      isDue('20251226T000000Z', { isAutomatic: true }),
      isDue('20251224T000000Z', {}),
    ]).to.deep.equal([true, false, false]);
  });

  it('follows a major upgrade at once, even if a backup failed just before', () => {
    const lastBackup = { id: 'a', server: 'pg1', at: '2026-01-01T00:05:00.000Z', problem: 'full' };
    const failed = withState(scheduled, { lastBackup });
    const systemChanges = [{ from: '1', to: '2', atMs: Date.parse(failed.now), timeline: 1 }];
    expect(findAutomaticBackup(viewOf(failed))).to.equal(null);
    expect(findAutomaticBackup(viewOf(withState(failed, { systemChanges })))?.method).to.equal(
      'base',
    );
  });
});
