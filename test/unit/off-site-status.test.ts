/** Tests the status that the operator derives from the uploader's report. */
import { expect } from 'chai';
import { describeOffSiteProblem } from '../../src/core/major-upgrade/readiness';
import { formatLsn } from '../../src/core/postgres/lsn';
import { type Report } from '../../src/core/protocol';
import { chooseOffSiteUploader, buildUploadContext } from '../../src/core/remote/uploader';
import { newestRecoverablePosition, addWalPositionSample } from '../../src/core/remote/positions';
import { type OffSiteStoreReport, type WalPositionAtTimestamp } from '../../src/core/remote/report';
import { buildOffSiteStatus, findOffSiteProblem } from '../../src/core/remote/status';
import { formatOffSiteSummary } from '../../src/core/remote/summary';
import {
  ZERO_RESTORE_DURATIONS,
  type ScratchRestoreResult,
} from '../../src/core/restore/scratch-restore';
import { buildClusterView, type ClusterView } from '../../src/core/situation';
import { recordScratchRestoreResult } from '../../src/core/transitions/backups';
import { running, withReport, withSpec } from '../support/world';

describe('the off-site status', () => {
  const archive = {
    compression: 'gzip',
    timeoutMs: 300_000,
    remote: { secret: 'keys', volume: 'nfs' },
  } as const;
  const cluster = { ...running({ archive }), now: '2026-11-21T12:00:00.000Z' };
  const COUNTS = { waiting: 0, behindMs: null, backups: 1, problem: null };
  const viewWith = (report: Partial<Report> | null, situation = cluster): ClusterView =>
    buildClusterView(withReport(situation, 'pg2', report), cluster.state!);
  const listed = (changes: Partial<OffSiteStoreReport>): Partial<Report> => ({
    workers: [],
    remote: {
      ...COUNTS,
      store: {
        listingAgeMs: 1000,
        listingMaxAgeMs: 360_000,
        restorableUntil: '2026-11-21T11:59:52.900Z',
        obstacle: null,
        oldKeyItems: null,
        warnings: [],
        ...changes,
      },
    },
  });

  it('shows the recovery point of a current copy', () => {
    const view = viewWith(listed({ oldKeyItems: 0 }));
    expect(findOffSiteProblem(view)).to.equal(null);
    expect(formatOffSiteSummary(buildOffSiteStatus(view).offSite!)).to.equal(
      'restorable up to 2026-11-21T11:59:52Z (1 backup, uploader pg2); the old encryption key is no longer needed for this location (keep it for backups in any other)',
    );
  });

  it('does not release the old key on the word of a server that ignores retired systems', () => {
    const retiredSystems = [{ systemIdentifier: '1', at: cluster.now, hasDumps: false }];
    const isNeeded = (store: Partial<OffSiteStoreReport>): unknown => {
      const situation = withReport(cluster, 'pg2', listed(store));
      const view = buildClusterView(situation, { ...cluster.state!, retiredSystems });
      return buildOffSiteStatus(view).offSite?.oldKeysNeeded;
    };
    expect(isNeeded({ oldKeyItems: 0 })).to.equal(null);
    expect(isNeeded({ oldKeyItems: 1 })).to.equal(true);
    expect(isNeeded({ oldKeyItems: 0, countsAllSystems: true })).to.equal(false);
  });

  it('delays a major upgrade as soon as an upload fails', () => {
    const problem = { reason: 'RemoteUnreachable', message: 'connection refused', forMs: 1000 };
    const view = viewWith({ workers: [], remote: { ...listed({}).remote!, problem } });
    expect(findOffSiteProblem(view)).to.equal(null);
    expect(describeOffSiteProblem(view)).to.equal('connection refused');
    expect(describeOffSiteProblem(viewWith(listed({})))).to.equal(null);
  });

  it('shows the progress of the first upload instead of asking for a backup', () => {
    const { remote } = listed({ obstacle: { reason: 'NoBackup', message: 'no backup' } });
    const progress = 'uploading backup b: 5% of 84 MB';
    const view = viewWith({ workers: [], remote: { ...remote!, progress } });
    expect(formatOffSiteSummary(buildOffSiteStatus(view).offSite!)).to.include(
      `; ${progress}; the off-site copy cannot be restored: no backup. A backup is being uploaded`,
    );
    expect(findOffSiteProblem(view)?.reason).to.equal('NoBackup');
  });

  describe('after an off-site drill', () => {
    const local = {
      id: 'd1',
      server: 'pg1',
      at: cluster.now,
      backup: null,
      restoredTo: null,
      durations: ZERO_RESTORE_DURATIONS,
      problem: null,
    };
    const passed = { ...local, isRemote: true } as const;
    const failed = (reason: string): ScratchRestoreResult => ({
      ...passed,
      problem: { reason, message: 'failed' },
    });
    const damage = { parts: ['a/0'], count: 1, message: 'off-site object x is damaged' };
    const damaged = { ...failed('RestoreIncomplete'), damage };
    const viewAfter = (results: ScratchRestoreResult[], checkedDrill: string): ClusterView =>
      buildClusterView(
        withReport(cluster, 'pg2', listed({ checkedDrill })),
        results.reduce(recordScratchRestoreResult, cluster.state!),
      );
    const cases: [
      title: string,
      results: ScratchRestoreResult[],
      checked: string,
      reason?: string,
    ][] = [
      ['unchecked damage', [damaged, local], 'd0', 'RemoteDamaged'],
      ['repaired damage', [damaged], 'd1'],
      [
        'a truncated list',
        [{ ...damaged, damage: { ...damage, count: 2 } }],
        'd1',
        'RemoteDrillFailed',
      ],
      [
        'an unexplained failure',
        [failed('UnpackFailed'), local, failed('NoRoom')],
        'd1',
        'RemoteDrillFailed',
      ],
      ['a later success', [failed('UnpackFailed'), passed], 'd0'],
      ['a full disk', [failed('NoRoom')], 'd0'],
    ];
    for (const [title, results, checked, reason] of cases) {
      it(`reports ${reason ?? 'no problem'} given ${title}`, () => {
        const view = viewAfter(results, checked);
        expect(findOffSiteProblem(view)?.reason).to.equal(reason);
        expect(buildOffSiteStatus(view).offSite?.restorableUntil === null).to.equal(
          reason !== undefined,
        );
      });
    }

    it('sends the damaged parts to the uploader', () => {
      expect(buildUploadContext(viewAfter([damaged], 'd0')).drill).to.deep.equal({
        id: 'd1',
        parts: ['a/0'],
      });
    });
  });

  it('moves uploads away from a standby whose archive keeps failing or hangs', () => {
    const uploaderWith = (forMs: number, behindMs = 0): string | null => {
      const failure = { reason: 'ArchiveFailed', message: 'denied', file: '', forMs };
      const idle = { last: null, waiting: 0, pausedLeftMs: null, room: null, window: null };
      return chooseOffSiteUploader(viewWith({ archive: { ...idle, failure, behindMs } }));
    };
    expect([uploaderWith(1000), uploaderWith(30_000), uploaderWith(0, 60_000)]).to.deep.equal([
      'pg2',
      'pg1',
      'pg1',
    ]);
  });

  const unverified: Record<string, Partial<Report> | null> = {
    UploaderSilent: null,
    NotVerified: { workers: [], remote: { ...COUNTS, waiting: null } },
    ListingStale: listed({ listingAgeMs: 361_000, oldKeyItems: 0 }),
    NoBackup: listed({
      oldKeyItems: 0,
      restorableUntil: null,
      obstacle: { reason: 'NoBackup', message: 'none' },
    }),
  };
  for (const [reason, report] of Object.entries(unverified)) {
    it(`reports no recovery point with reason ${reason}`, () => {
      const view = viewWith(report);
      expect(findOffSiteProblem(view)?.reason).to.equal(reason);
      expect(buildOffSiteStatus(view).offSite).to.include({
        restorableUntil: null,
        oldKeysNeeded: null,
      });
    });
  }

  it('names a recent error as the cause of an unverified copy', () => {
    const problem = { reason: 'RemoteRefused', message: 'access denied', forMs: 1000 };
    const view = viewWith({ workers: [], remote: { ...COUNTS, problem } });
    expect(findOffSiteProblem(view)?.because).to.equal(
      'pg2 has not verified the contents of the off-site store yet: access denied',
    );
  });

  it('reports an old recovery point even if no file is waiting', () => {
    const view = viewWith(listed({ restorableUntil: '2026-11-21T11:58:00.000Z' }));
    expect(findOffSiteProblem(view)?.reason).to.equal('FarBehind');
  });

  it('reports a lost recovery point, and does not release the old key meanwhile', () => {
    const view = viewWith(listed({ loss: 'backup a is damaged', oldKeyItems: 0 }));
    expect(findOffSiteProblem(view)?.reason).to.equal('RecoveryPointLost');
    expect(buildOffSiteStatus(view).offSite?.oldKeysNeeded).to.not.equal(false);
  });

  it('needs the old key until every server has the new secret', () => {
    const remote = { ...archive.remote, secret: 'new-keys' };
    const view = viewWith(
      listed({ oldKeyItems: 0 }),
      withSpec(cluster, { archive: { ...archive, remote } }),
    );
    expect(buildOffSiteStatus(view).offSite?.oldKeysNeeded).to.equal(true);
  });

  it("dates the primary's position by its report, and omits a stale one", () => {
    const after = (ms: number): WalPositionAtTimestamp | null => {
      const situation = { ...withReport(cluster, 'pg1', {}), nowMs: cluster.nowMs + ms };
      return buildUploadContext(buildClusterView(situation, cluster.state!)).primary;
    };
    expect([after(2000)?.at, after(4000)]).to.deep.equal(['2026-11-21T11:59:53.000Z', null]);
  });

  it('keeps the recovery point during a long outage, in bounded memory', () => {
    const reach = { lineage: { timeline: 1, history: [] }, lsn: '0/7' };
    let samples: readonly WalPositionAtTimestamp[] = [];
    for (let second = 0; second < 1000; second += 1) {
      const sample = { timeline: 1, lsn: formatLsn(BigInt(second)), at: String(second) };
      samples = addWalPositionSample(samples, sample, newestRecoverablePosition(samples, reach));
    }
    expect(newestRecoverablePosition(samples, reach)?.at).to.equal('7');
    expect(samples.length).to.be.at.most(256);
  });

  it('ignores positions that a failover abandoned', () => {
    const lineage = { timeline: 2, history: [{ timeline: 1, endLsn: '0/5' }] };
    const samples = [{ timeline: 1, lsn: '0/6', at: 'lost' }];
    expect(newestRecoverablePosition(samples, { lineage, lsn: '0/9' })).to.equal(null);
  });
});
