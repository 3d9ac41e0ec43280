/** Rules that declare, rehearse and begin a major upgrade while the cluster serves clients. */
import {
  findUpgradeBlocker,
  hasPhysicalBackup,
  mayBeginUnconfirmed,
} from '../../migration/major-upgrade/readiness';
import { describePendingUpgrade, type PendingUpgrade } from '../../migration/major-upgrade/status';
import { isMajorUpgradeActive } from '../../model/major-upgrade-task';
import { type MajorUpgradeTask } from '../../model/types/major-upgrade';
import { findOffSiteStore } from '../../backups/off-site/status';
import { type ClusterView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { isInUpdateWindow } from '../../swarm/services/image';
import {
  adoptSystemChanges,
  beginUpgradeAttempt,
  declareMajorUpgrade,
  endUpgradeAttempt,
  repeatUpgradeRehearsal,
  requestUpgradeBackup,
  updateMajorUpgrade,
  withdrawMajorUpgrade,
} from '../transitions/major-upgrade';
import { rule, type Rule } from './rule';
import { chooseLinkedServers, chooseUpgradeMethod } from '../../migration/major-upgrade/linking';
import { recordTaskRequest } from '../transitions/tasks';
import { buildScratchRestoreRequest } from '../../backups/restore/scratch-restore';

const declaredVersion = ({ situation }: ClusterView): number =>
  situation.record.spec.postgres.version;

const findPending = ({ state }: ClusterView): MajorUpgradeTask | null =>
  state.majorUpgrade?.phase === 'pending' ? state.majorUpgrade : null;

function findUnblocked(view: ClusterView): MajorUpgradeTask | null {
  const task = findPending(view);
  return task !== null && findUpgradeBlocker(view, task) === null ? task : null;
}

/** Returns the primary's major version if the records disagree, as after adopting kept volumes. */
function findUnrecordedVersion({ primary, spec, state }: ClusterView): number | null {
  if (primary?.asPrimary == null || isMajorUpgradeActive(state)) return null;
  const version = primary.report?.majorUpgrade?.version;
  const isCurrent = primary.asPrimary.systemIdentifier === state.systemIdentifier;
  return isCurrent && version !== undefined && version !== spec.postgres.version ? version : null;
}

/** Such a restore selects the last system from the histories of all systems in the store. */
function wasRestoredToLatest({ cluster, bootstrap }: Spec): boolean {
  const { remoteOf, backup, target } = bootstrap?.restore ?? {};
  return remoteOf === cluster && backup === null && target?.point.kind === 'latest';
}

/** Returns why the upgrade should begin now, or null if it should not. */
function findStartReason(task: MajorUpgradeTask, { spec, situation }: ClusterView): string | null {
  if (task.confirmedBy !== undefined) return `${task.confirmedBy} confirmed it`;
  const { window } = spec.update;
  const isDue = window !== undefined && isInUpdateWindow(window, situation.now);
  return isDue && mayBeginUnconfirmed(task) ? 'the update window is open' : null;
}

export const pendingMajorUpgradeRules: readonly Rule[] = [
  rule<number>({
    id: 'record-version',
    about: "Records the major version of the primary's data if it differs from the expected one.",
    when: findUnrecordedVersion,
    because: (version) => `the primary runs PostgreSQL ${version}`,
    update: (postgresVersion, { state }) => ({
      next: { ...withdrawMajorUpgrade(state), postgresVersion },
      summary: `record that the data belongs to PostgreSQL ${postgresVersion}`,
      message: `the cluster's data belongs to PostgreSQL ${postgresVersion}`,
    }),
  }),
  rule<ClusterState>({
    id: 'record-earlier-upgrades',
    about: 'Records the major upgrades that only the off-site store knows, after a recovery.',
    when: (view) => {
      const earlier = findOffSiteStore(view)?.earlier;
      if (earlier === undefined) return null;
      const isLatest = wasRestoredToLatest(view.spec);
      return adoptSystemChanges(view.state, earlier, { at: view.situation.now, isLatest });
    },
    because: () => 'the off-site store records a major upgrade that the state record lacks',
    update: (next) => ({
      next,
      summary: 'record the earlier major upgrades',
      message: 'the major upgrades in the off-site store were added to the history',
    }),
  }),
  rule<MajorUpgradeTask>({
    id: 'major-upgrade-withdraw',
    about: 'Cancels a pending major upgrade if the spec no longer declares its version.',
    when: (view) => (findPending(view)?.to === declaredVersion(view) ? null : findPending(view)),
    because: ({ to }) => `the spec no longer declares PostgreSQL ${to}`,
    update: ({ to }, { state }) => ({
      next: withdrawMajorUpgrade(state),
      summary: `cancel the upgrade to PostgreSQL ${to}`,
      message: `the upgrade to PostgreSQL ${to} was cancelled`,
    }),
  }),
  rule<{ from: number; to: number }>({
    id: 'major-upgrade-declare',
    about: 'Records a major upgrade when the spec declares a later version than that of the data.',
    when: (view) => {
      const [from, to] = [view.spec.postgres.version, declaredVersion(view)];
      return view.state.majorUpgrade === null && to > from ? { from, to } : null;
    },
    because: ({ from, to }) => `the spec declares PostgreSQL ${to}, but the data is from ${from}`,
    update: ({ from, to }, { state, generation }) => ({
      next: declareMajorUpgrade(state, { from, to, generation }),
      summary: `rehearse the upgrade from PostgreSQL ${from} to ${to} on a restored backup`,
      message: `an upgrade from PostgreSQL ${from} to ${to} was declared`,
    }),
    condition: { type: 'UpToDate', reason: 'MajorUpgradeWaiting' },
  }),
  rule<number>({
    id: 'major-version-older',
    about: 'The spec declares an earlier major version than that of the data.',
    when: (view) =>
      declaredVersion(view) < view.spec.postgres.version ? declaredVersion(view) : null,
    because: (declared, { spec }) =>
      `the spec declares PostgreSQL ${declared}, but the data is from ${spec.postgres.version}; correct spec.postgres.version`,
    condition: { type: 'SpecValid', reason: 'SpecRefused' },
  }),
  rule<MajorUpgradeTask>({
    id: 'major-upgrade-rehearse-again',
    about: 'Discards the rehearsal of a pending major upgrade when the spec changes.',
    when: (view) => (findPending(view)?.generation === view.generation ? null : findPending(view)),
    because: () => 'the spec has changed since the rehearsal was requested',
    update: ({ to }, { state, generation }) => ({
      next: repeatUpgradeRehearsal(state, generation),
      summary: `rehearse the upgrade to PostgreSQL ${to} again`,
      message: `the spec has changed, so the upgrade to PostgreSQL ${to} will be rehearsed again`,
    }),
    condition: { type: 'UpToDate', reason: 'MajorUpgradeWaiting' },
  }),
  rule<MajorUpgradeTask>({
    id: 'major-upgrade-backup',
    about:
      'Requests a base backup for the rehearsal if there is none other than the automatic one.',
    when: (view) => {
      const task = findUnblocked(view);
      const isNeeded = (task?.rehearsal ?? task?.hasRequestedBackup) === undefined;
      // An automatic backup is usually that of the new, empty cluster.
      const hasBackup = hasPhysicalBackup(view) && view.state.lastBackup?.isAutomatic !== true;
      return task !== null && isNeeded && !hasBackup ? task : null;
    },
    because: () => 'the rehearsal of the major upgrade needs a base backup',
    update: (_, { state, situation }) => ({
      next: updateMajorUpgrade(requestUpgradeBackup(state, null, situation.now), {
        hasRequestedBackup: true,
      }),
      summary: 'request a base backup',
      message: 'a backup was requested for the rehearsal',
    }),
  }),
  rule<MajorUpgradeTask>({
    id: 'major-upgrade-rehearse',
    about: 'Requests a restore drill that also runs pg_upgrade on the restored copy.',
    when: (view) => {
      const task = findUnblocked(view);
      return task !== null && task.rehearsal === undefined && hasPhysicalBackup(view) ? task : null;
    },
    because: ({ to }) => `the upgrade to PostgreSQL ${to} has not been rehearsed`,
    update: ({ to }, view) => ({
      next: recordTaskRequest(
        view.state,
        buildScratchRestoreRequest({
          by: 'the major upgrade',
          at: view.situation.now,
          upgrade: { to, method: chooseUpgradeMethod(view) },
        }),
      ),
      summary: 'request the rehearsal',
      message: `a rehearsal of the upgrade to PostgreSQL ${to} was requested`,
    }),
  }),
  rule<string>({
    id: 'major-upgrade-refuse',
    about: 'Drops the confirmation of an upgrade that cannot begin, so that it never begins later.',
    when: (view) => {
      const task = findPending(view);
      if (task?.confirmedBy === undefined) return null;
      return findUpgradeBlocker(view, task)?.because ?? null;
    },
    update: (blocker, { state }) => ({
      next: endUpgradeAttempt(state, blocker),
      summary: 'drop the confirmation of the major upgrade',
      message: `could not begin the major upgrade: ${blocker}`,
    }),
  }),
  rule<{ reason: string; server: string; bootId: string }>({
    id: 'major-upgrade-begin',
    about: 'Begins a rehearsed major upgrade on confirmation, or during the update window.',
    when: (view) => {
      const task = findUnblocked(view);
      const report = view.primary?.report ?? null;
      if (task?.rehearsal?.problem !== null || report === null) return null;
      const reason = findStartReason(task, view);
      return reason === null ? null : { reason, server: report.server, bootId: report.bootId };
    },
    because: ({ reason }) => `the major upgrade can begin: ${reason}`,
    update: ({ reason, ...primary }, view) => {
      const linked = chooseLinkedServers(view);
      return {
        next: beginUpgradeAttempt(view.state, {
          ...primary,
          method: chooseUpgradeMethod(view),
          startedAt: view.situation.now,
          ...(linked.length === 0 ? {} : { linked }),
          ...(view.state.majorUpgrade?.confirmedBy === undefined ? { isScheduled: true } : {}),
        }),
        summary: 'prepare the major upgrade',
        message: `the major upgrade began: ${reason}`,
      };
    },
  }),
  rule<PendingUpgrade>({
    id: 'major-upgrade-pending',
    about: 'A major upgrade is waiting for its image, its rehearsal or a confirmation.',
    when: (view) => {
      const task = findPending(view);
      return task === null ? null : describePendingUpgrade(task, view);
    },
    because: ({ message }) => message,
    condition: ({ reason }) => ({ type: 'UpToDate', reason }),
  }),
];
