/** Tests the status that the operator derives from the uploader's report. */
import { expect } from 'chai';
import { computeEncryptionKeyId } from '../../../../src/adapters/stores/encryption';
import { verifyOffSiteKeys } from '../../../../src/cli/recovery-file/running-clusters';
import { buildBackupStatuses } from '../../../../src/core/reporting/backup-status';
import { type BackupSummary } from '../../../../src/core/model/types/backup';
import { collectWarnings } from '../../../../src/core/reporting/conditions/warnings';
import { decide } from '../../../../src/core/reconcile/decide';
import { RESTORE_TO_LATEST_REQUEST } from '../../../../src/core/backups/off-site/listing';
import { type EarlierBackup } from '../../../../src/core/model/protocol/major-upgrade';
import { clearDumpDamage } from '../../../../src/core/backups/off-site/known-damage';
import {
  describeOutdatedRecoveryFile,
  summarizeForRecovery,
} from '../../../../src/core/availability/recovery-files/freshness';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { recordingOutput } from '../../../support/cli-ports';
import { describeOffSiteProblem } from '../../../../src/core/migration/major-upgrade/readiness';
import { formatLsn } from '../../../../src/core/postgres/lsn';
import { type Report } from '../../../../src/core/model/protocol';
import {
  chooseOffSiteUploader,
  buildUploadContext,
} from '../../../../src/core/backups/off-site/uploader';
import {
  newestRecoverablePosition,
  addWalPositionSample,
  dateRecoveryPoint,
} from '../../../../src/core/backups/off-site/positions';
import {
  type OffSiteStoreReport,
  type WalPositionAtTimestamp,
} from '../../../../src/core/model/protocol/off-site-report';
import {
  buildOffSiteStatus,
  describeStoredOffSite,
  findOffSiteProblem,
} from '../../../../src/core/backups/off-site/status';
import { formatOffSiteSummary } from '../../../../src/core/backups/off-site/summary';
import { ZERO_RESTORE_DURATIONS } from '../../../../src/core/backups/restore/scratch-restore';
import { type ScratchRestoreResult } from '../../../../src/core/model/types/restore';
import { type ClusterView } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type ClusterState } from '../../../../src/core/model/state';
import { recordScratchRestoreResult } from '../../../../src/core/reconcile/transitions/backups';
import { type Reason } from '../../../../src/core/base/reasons';
import { afterRecord, running, withReport, withSpec } from '../../../support/world';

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

  describe('of a volume without its marker file', () => {
    const unmarked = { isOffSiteVolumeLocal: true } as const;
    const backup = { id: 'a', method: 'dump', verification: null } as BackupSummary;
    const stored = listed({
      oldKeyItems: 0,
      catalogue: { backups: [backup], ids: ['a'], inventory: [] },
    });
    const remote = { ...archive.remote, retention: { keep: 9, maxAgeMs: null } };
    const retaining = withSpec(cluster, { archive: { ...archive, remote } });
    const everywhere = viewWith({ ...stored, ...unmarked }, withReport(retaining, 'pg1', unmarked));

    it('has no recovery point, and names the command', () => {
      expect(findOffSiteProblem(everywhere)?.because).to.match(
        /no marker file on n1, n2, .*: touch pgswarm\.marker$/,
      );
      expect(buildOffSiteStatus(everywhere).offSite).to.include({
        restorableUntil: null,
        backups: null,
        oldKeysNeeded: null,
      });
    });

    it('does not let the servers delete the backups that they owe to the store', () => {
      expect(describeStoredOffSite(viewWith(stored, retaining)).storedOffSite?.ids).to.eql(['a']);
      expect(describeStoredOffSite(everywhere)).to.eql({});
    });

    it('still has an uploader, and lists its backups', () => {
      expect(chooseOffSiteUploader(everywhere)).to.equal('pg2');
      expect(buildBackupStatuses(everywhere).map(({ id }) => id)).to.eql(['a']);
    });

    it('moves the uploads to a server whose node has the marker', () => {
      const view = viewWith(unmarked, withReport(retaining, 'pg1', stored));
      expect(chooseOffSiteUploader(view)).to.equal('pg1');
      expect(findOffSiteProblem(view)?.because).to.include('no marker file on n2,');
      expect(buildOffSiteStatus(view).offSite?.restorableUntil).to.be.a('string');
    });
  });

  it('delays a major upgrade as soon as an upload fails', () => {
    const problem = {
      reason: 'RemoteUnreachable',
      message: 'connection refused',
      forMs: 1000,
    } as const;
    const view = viewWith({ workers: [], remote: { ...listed({}).remote!, problem } });
    expect(findOffSiteProblem(view)).to.equal(null);
    expect(describeOffSiteProblem(view)).to.equal('connection refused');
    expect(describeOffSiteProblem(viewWith(listed({})))).to.equal(null);
  });

  it('does not delay the major upgrade of a test copy', () => {
    const restore = { ...RESTORE_TO_LATEST_REQUEST, volume: '', remoteOf: 'shop', upload: false };
    const view = viewWith({}, withSpec(cluster, { bootstrap: { restore } }));
    expect(findOffSiteProblem(view)?.reason).to.equal('RestoreSource');
    expect(describeOffSiteProblem(view)).to.equal(null);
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

  it('names a failed upload instead of asking for a backup', () => {
    const { remote } = listed({ obstacle: { reason: 'NoBackup', message: 'no backup' } });
    const problem = { reason: 'RemoteFull', message: 'the store is full', forMs: 1000 } as const;
    expect(findOffSiteProblem(viewWith({ remote: { ...remote!, problem } }))?.because).to.equal(
      'the off-site copy cannot be restored: no backup. The last upload failed: the store is full',
    );
  });

  it('keeps a damaged backup in the list, but not as an off-site copy', () => {
    const lost = { id: 'a', method: 'base', verification: null } as BackupSummary;
    const [shown] = buildBackupStatuses(viewWith(listed({ lostBackups: [lost] })));
    expect(shown).to.deep.include({ id: 'a', on: [] }).and.not.have.property('offSite');
    expect(shown?.problem).to.match(/^off site: .*damaged/);
  });

  it('reports a damaged dump from before an upgrade until it has been loaded', () => {
    const earlier = {
      changes: [],
      backups: [{ id: 'old' } as EarlierBackup],
      systemsWithDumps: [],
    };
    const offSiteDamage = { id: 'r', dump: 'old', parts: ['a/0'], count: 1, message: 'damaged' };
    const checked = listed({ earlier, damagedParts: [], checkedDrill: '+r' });
    const found = afterRecord(
      withReport(withReport(cluster, 'pg2', listed({ earlier })), 'pg1', { offSiteDamage }),
    );
    const reasonIn = (situation: typeof found, state = situation.state!): string | undefined =>
      findOffSiteProblem(buildClusterView(situation, state))?.reason;
    expect(reasonIn(found)).to.equal('RemoteDamaged');
    const later = afterRecord(withReport(found, 'pg2', checked));
    expect(decide(later).steps).to.deep.equal([]);
    expect(reasonIn(later)).to.equal('RecoveryPointLost');
    expect(reasonIn(later, clearDumpDamage(later.state!, 'old'))).to.equal(undefined);
  });

  describe('with upgrades that only the store knows', () => {
    const current = cluster.state!.systemIdentifier!;
    const latest = { ...RESTORE_TO_LATEST_REQUEST, volume: '', remoteOf: 'orders' };
    const retiredAfter = (
      steps: readonly (readonly [string, string])[],
      backup: string | null = null,
    ): unknown => {
      const changes = steps.map(([from, to], at) => ({ from, to, atMs: at + 1, timeline: 1 }));
      const situation = withReport(
        withSpec(cluster, { bootstrap: { restore: { ...latest, backup, upload: true } } }),
        'pg2',
        listed({ earlier: { changes, backups: [], systemsWithDumps: ['2'] } }),
      );
      if (decide(situation).rule !== 'record-earlier-upgrades') return null;
      const next = afterRecord(situation);
      expect(decide(next).rule).to.not.equal('record-earlier-upgrades');
      return (next.state?.retiredSystems ?? []).map((each) => [
        each.systemIdentifier,
        each.hasDumps,
      ]);
    };

    it('retires the replaced systems', () => {
      expect(
        retiredAfter([
          ['1', '2'],
          ['2', current],
        ]),
      ).to.deep.equal([
        ['1', false],
        ['2', true],
      ]);
      expect(
        retiredAfter([
          [current, '2'],
          ['2', current],
        ]),
      ).to.deep.equal([['2', true]]);
      expect(
        retiredAfter([
          ['1', current],
          [current, '2'],
        ]),
      ).to.equal(null);
    });

    it('retires nothing after the restore of a chosen backup, whose upgrade may have been undone', () => {
      expect(retiredAfter([['1', current]], '20260101T000000Z')).to.deep.equal([]);
    });
  });

  describe('with a recovery file', () => {
    const key = (digit: string): Buffer => Buffer.from(digit.repeat(64), 'hex');
    const keyTags = ['1', '2'].map((digit) => computeEncryptionKeyId(key(digit)).slice(0, 8));
    const verify = (store: Partial<OffSiteStoreReport>, ...digits: string[]): string => {
      const text = digits.map((each) => `encryption-key = ${key(each).toString('base64')}`);
      const output = recordingOutput();
      verifyOffSiteKeys({ output }, viewWith(listed(store)), {
        secrets: { keys: btoa(text.join('\n')) },
      });
      return output.text();
    };

    it('refuses a copy of the secret that lacks a needed key', () => {
      expect(verify({ keyTags, oldKeyItems: 0 }, '1')).to.equal('');
      expect(verify({ keyTags, oldKeyItems: 3 }, '2', '1')).to.equal('');
      expect(() => verify({ keyTags, oldKeyItems: 0 }, '2')).to.throw('lacks an encryption key');
      expect(() => verify({ keyTags, oldKeyItems: 3 }, '1')).to.throw('lacks an encryption key');
      expect(verify({}, '1')).to.include('was not verified');
    });

    it('is asked for if the cluster has an off-site copy but was never exported', () => {
      expect(describeOutdatedRecoveryFile(viewWith({}))).to.include('no record of a recovery file');
      const local = running();
      expect(describeOutdatedRecoveryFile(buildClusterView(local, local.state!))).to.equal(null);
    });

    it('needs the new root key from the moment that the cluster switches to it', () => {
      const viewOf = (control: string, changes: Partial<ClusterState>): ClusterView => {
        const fingerprints = { control, replication: '', owner: '', endpoint: '' };
        return buildClusterView({ ...cluster, fingerprints }, { ...cluster.state!, ...changes });
      };
      const [before, during] = [viewOf('old', {}), viewOf('old', { key: 'new' })].map((view) => ({
        recoveryFile: { at: cluster.now, contents: summarizeForRecovery(view) },
      }));
      expect(describeOutdatedRecoveryFile(viewOf('old', { ...before, key: 'new' }))).to.include(
        'lacks changes to the root key.',
      );
      expect(describeOutdatedRecoveryFile(viewOf('new', { ...during }))).to.equal(null);
    });

    it('warns about the changes that the file lacks', () => {
      const recoveryFile = { at: cluster.now, contents: summarizeForRecovery(viewWith({})) };
      const warningAfter = (changes: Partial<Spec>): string | undefined =>
        collectWarnings(
          buildClusterView(withSpec(cluster, changes), { ...cluster.state!, recoveryFile }),
        ).find(({ reason }) => reason === 'RecoveryFileOutdated')?.message;
      const { servers, backup } = cluster.record.spec;
      const remote = { volume: 'nfs', secret: 'keys', bytesPerSecondMax: 5 };
      expect(
        warningAfter({
          primary: 'pg2',
          servers: servers.toReversed(),
          archive: { ...archive, remote },
        }),
      ).to.equal(undefined);
      expect(
        warningAfter({
          servers: servers.slice(1),
          backup: { ...backup, retention: { keep: 30, maxAgeMs: null } },
          archive: { ...archive, remote: { volume: 'other', secret: 'new' } },
        }),
      ).to.include(
        'the servers or their disks, the retention policy, the off-site location, the secrets.',
      );
    });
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
    const failed = (reason: Reason): ScratchRestoreResult => ({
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
      reason?: Reason,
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
      const failure = { reason: 'ArchiveFailed', message: 'denied', file: '', forMs } as const;
      const idle = {
        last: null,
        waiting: 0,
        pausedLeftMs: null,
        hasWalOf: [],
        room: null,
        window: null,
      };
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
    const problem = { reason: 'RemoteDenied', message: 'access denied', forMs: 1000 } as const;
    const view = viewWith({ workers: [], remote: { ...COUNTS, problem } });
    expect(findOffSiteProblem(view)?.because).to.equal(
      'pg2 has not verified the contents of the off-site store yet: access denied',
    );
  });

  it('reports an old recovery point even if no file is waiting', () => {
    const view = viewWith(listed({ restorableUntil: '2026-11-21T11:58:00.000Z' }));
    expect(findOffSiteProblem(view)?.reason).to.equal('FarBehind');
  });

  it('dates the recovery point by the slower of two clocks', () => {
    const date = (at: string, now: string): string | null =>
      dateRecoveryPoint(
        { timeline: 1, lsn: '0/7', at: `2026-11-21T${at}Z`, receivedAtMs: 1000 },
        { wallMs: Date.parse(`2026-11-21T${now}Z`), monotonicMs: 11_000 },
      ).restorableUntil;
    expect(date('13:00:00', '12:00:15')).to.equal('2026-11-21T12:00:00.000Z');
    expect(date('12:00:00', '13:00:15')).to.equal('2026-11-21T12:00:00.000Z');
  });

  it('judges the age of the recovery point without the wall clocks', () => {
    const judge = (restorableUntil: string, restorableAgeMs: number): string | undefined =>
      findOffSiteProblem(viewWith(listed({ restorableUntil, restorableAgeMs })))?.reason;
    expect(judge('2026-11-21T13:00:00.000Z', 120_000)).to.equal('FarBehind');
    expect(judge('2026-11-21T11:00:00.000Z', 6000)).to.equal(undefined);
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
