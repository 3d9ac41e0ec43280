/** Passes the policy and the clocks to everything that deletes, and reports why deletions are postponed. */
import { type InstanceSettings, type PostgresReport, type Report } from '../../core/model/protocol';
import { describeClockDisagreement } from '../../core/backups/retention/clocks';
import { mergeOffSiteRetention } from '../../core/backups/retention/off-site';
import { hasRetentionRules } from '../../core/backups/retention/pruning';
import { type ActionDependencies } from '../action-context';
import { type BackupManager } from '../backup/backups';
import { type AssignmentUpdate, type InstanceComponent } from '../instance-component';
import { type OffSiteUploader } from '../off-site/off-site-uploader';
import { type WorkerSupervisor } from '../workers/supervisor';
import { ClockWatch } from './clock-watch';
import { EarlierArchiveExpiry } from './earlier-archive-expiry';
import { readClocks, type RetentionContext } from './retention';

type Dependencies = ActionDependencies<'archive' | 'environment' | 'log' | 'state'> & {
  readonly backups: Pick<BackupManager, 'listed' | 'setRetentionContext'>;
  readonly remote: Pick<OffSiteUploader, 'follow'>;
  readonly supervisor: Pick<WorkerSupervisor, 'start'>;
};

export class RetentionComponent implements InstanceComponent {
  readonly earlierArchives: EarlierArchiveExpiry;
  readonly #dependencies: Dependencies;
  readonly #clock: ClockWatch;
  #disagreement: string | null = null;

  constructor(dependencies: Dependencies) {
    const { environment, archive, log, supervisor } = dependencies;
    this.#dependencies = dependencies;
    this.earlierArchives = new EarlierArchiveExpiry(dependencies, supervisor);
    this.#clock = new ClockWatch(environment.archiveVolume, archive, log);
    supervisor.start(this.#clock);
  }

  follow({ assignment, leaderMs, offSite, storedOffSite, ...update }: AssignmentUpdate): void {
    const { backups, remote, state } = this.#dependencies;
    // The timeline of a restored copy is not the cluster's until the restore is accepted.
    const postgres: PostgresReport =
      state.values.markers.restored === null ? update.postgres : { state: 'unknown' };
    const { settings, copiesOffSite, oldestNeededLsn, upgradeFollowUp = {} } = assignment;
    const spec = copiesOffSite === true ? (settings.archive.remote ?? null) : null;
    const clockHistory = this.#clock.observe(leaderMs);
    const policy = { ...buildRetentionContext(settings, postgres), leaderMs };
    // Uploads must not wait for the clock history. Without a timeline, nothing is deleted.
    const retentionContext =
      clockHistory === null ? { ...policy, timeline: null } : { ...policy, clockHistory };
    remote.follow({ spec, context: offSite, retentionContext, postgres });
    if (clockHistory === null) return;
    backups.setRetentionContext({ ...retentionContext, storedOffSite, oldestNeededLsn });
    this.earlierArchives.follow(upgradeFollowUp, retentionContext);
    const { rules, offSiteRules = rules } = policy;
    const dates = backups.listed.map(({ startedAt }) => startedAt);
    this.#disagreement = hasRetentionRules(rules)
      ? describeClockDisagreement(readClocks(retentionContext), offSiteRules, dates)
      : null;
  }

  report(): Pick<Report, 'postponedDeletions'> {
    const postponedDeletions = this.earlierArchives.refusals.concat(this.#disagreement ?? []);
    return postponedDeletions.length === 0 ? {} : { postponedDeletions };
  }
}

/**
 * Collects the inputs for the retention policy. A standby's timeline is used only if the standby is
 * replicating from the cluster, because a server that is restoring a backup may be recovering to
 * any timeline.
 */
function buildRetentionContext(
  { retention, delayed, archive }: InstanceSettings,
  report: PostgresReport,
): Omit<RetentionContext, 'leaderMs'> {
  const standby = report.state === 'standby' ? report : null;
  const isFollowing =
    standby?.receiver?.status === 'streaming' || delayed?.replication === 'archive';
  return {
    rules: retention,
    offSiteRules: mergeOffSiteRetention(retention, archive.remote?.retention),
    timeline:
      report.state === 'primary'
        ? report.timeline
        : isFollowing
          ? (standby?.timeline ?? null)
          : null,
    replayedLsn: standby?.replayedLsn ?? null,
  };
}
