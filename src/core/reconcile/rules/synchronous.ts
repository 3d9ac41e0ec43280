/**
 * Rules that update the set of synchronous standbys based on the spec and on which standbys are
 * streaming. `availability/replication/sync.ts` defines the safe order of steps; these rules trigger the steps
 * and report progress.
 */
import { preferredUpstream } from '../../availability/replication/cascade';
import {
  adoptDefaultDurability,
  omitsDurability,
} from '../../availability/replication/default-durability';
import { isInUpdateWindow } from '../../swarm/services/image';
import { type PrimaryReport } from '../../model/protocol';
import { laterOverrideNotice } from '../../availability/outdated-state/ledger';
import { getRecordTermHistory } from '../../availability/outdated-state/lineage';
import { type OverrideNotice } from '../../model/types/outdated-state';
import { type ClusterView } from '../../model/situation';
import { type SyncReplicationSpec } from '../../model/spec/spec';
import { type SyncReplicationState } from '../../model/state';
import {
  getAssumedSyncSet,
  initialSyncState,
  isSyncOverridden,
  nextSyncStep,
  raisedSyncSet,
  type SyncStep,
} from '../../availability/replication/sync';
import { rule, type Rule } from './rule';
import {
  eligibleSyncStandbys,
  isInReconnectGracePeriod,
  lastResortField,
  toSyncCandidate,
} from '../../availability/replication/sync-candidates';
import { findDiskFault } from '../../swarm/servers/disk-health';
import { isRetiring } from '../../availability/membership/removal';
import { chooseDurability, findDurabilityBlocker } from '../../availability/membership/durability';
import { isContainerBeingReplaced } from '../../swarm/services/drift';
import { isChangingNode } from '../../swarm/servers/placement';
import { type Reason } from '../../base/reasons';
import { formatCount, pluralize } from '../../base/plural';
import { type FailedCondition } from '../../model/condition-result';
import { describeSyncSet, getCommitHolders, isSameSyncSet } from '../../model/sync-sets';

const notSynchronous = (reason: Reason): FailedCondition => ({ type: 'Synchronous', reason });

/**
 * Returns the primary's latest report. Returns null if the report is stale, the server is not
 * acting as primary in the current term, or a role change is in progress.
 */
function reportOf({ state, primary }: ClusterView): PrimaryReport | null {
  const currentAssignment = primary?.report?.currentAssignment;
  const hasPrimaryTask =
    currentAssignment?.term === state.term && currentAssignment.task === 'primary';
  return state.change === null && hasPrimaryTask ? (primary?.asPrimary ?? null) : null;
}

/**
 * Returns the next step in updating the synchronous standbys, or null if there is no usable report
 * from the primary.
 */
function stepOf(view: ClusterView): SyncStep | null {
  const report = reportOf(view);
  // A primary that receives nothing, or whose disk is stalled, only seems to have lost its standbys.
  // It could not apply a change, and its replacement depends on the current guarantee.
  if (report === null || view.primary?.report?.isUnanswered === true) return null;
  if (findDiskFault(view.primary)?.state === 'stalled') return null;
  const { sync, primary } = view.state;
  // Exclude standbys that are about to switch to cascading replication, because they will stop
  // acknowledging commits. They keep streaming from the primary until they have been removed from
  // both `sync.wanted` and `sync.guaranteed`.
  const candidates = eligibleSyncStandbys(view, primary)
    .filter((server) => preferredUpstream(view, server).server === primary)
    .filter((server) => !isRetiring(server, view))
    .map((server) => ({
      ...toSyncCandidate(server, view, report),
      ...lastResortField(server, view, primary),
      isBeingReplaced: isContainerBeingReplaced(server, view) || isChangingNode(server, view),
    }));
  const durability = { active: view.spec.replication.synchronous, declared: declaredOf(view) };
  // `sync-overridden` would withdraw a barrier for as long as the primary reports an override.
  const isInDoubt = findRestoredOverride(view) !== null || mayPredateOverrideNotice(view);
  const observed = isInDoubt ? { ...report, isSyncInForce: false } : report;
  return nextSyncStep(sync, raisedSyncSet(durability, candidates, sync.wanted), observed);
}

/** A primary that has just lost contact with the operator still has a fresh report, without the edit. */
function mayPredateOverrideNotice({ primary, state }: ClusterView): boolean {
  if (state.overrideNotice?.term !== state.term) return false;
  return (primary?.report?.ledger?.lineage.revision ?? 0) <= state.overrideNotice.afterRevision;
}

const declaredOf = ({ situation, spec }: ClusterView): SyncReplicationSpec | null =>
  situation.record.spec.replication.synchronous ?? spec.replication.synchronous;

/** Whether too few of the synchronous standbys are streaming promptly for commits to complete. */
function isWaitingInVain(view: ClusterView): boolean {
  const { names = [], number = 0 } = view.state.sync.wanted ?? {};
  const members = view.servers.filter(({ name }) => names.includes(name));
  return (
    members.filter((each) => toSyncCandidate(each, view, reportOf(view)).isStreaming).length <
    number
  );
}

/** Why a cluster from before 0.6.0 gets the default now, or null if it does not. */
function findAdoptionCause({ state, situation, spec }: ClusterView): string | null {
  if (state.usesDefaultDurability) return null;
  if (!omitsDurability(situation.record.spec)) {
    return 'the cluster file sets replication.synchronous';
  }
  const { window } = spec.update;
  const isOpen = window !== undefined && isInUpdateWindow(window, situation.now);
  return isOpen ? 'the update window is open' : null;
}

function nextOf(
  view: ClusterView,
  kind: 'change' | 'barrier' | 'guarantee',
): SyncReplicationState | null {
  const step = stepOf(view);
  return step?.kind === kind && 'next' in step ? step.next : null;
}

/** Returns the configured synchronous standbys that are not streaming, according to the primary. */
function missingStandbys(view: ClusterView, report: PrimaryReport): readonly string[] {
  const streaming = report.standbys.filter(({ state }) => state === 'streaming');
  return (view.state.sync.wanted?.names ?? []).filter(
    (name) => !streaming.some(({ server }) => server === name),
  );
}

/** Returns the overriding value of `synchronous_standby_names` if it invalidates the record. */
function findOverride(view: ClusterView): string | null {
  const { sync, leaderEpoch } = view.state;
  if (getAssumedSyncSet(sync) === null) return null;
  const syncNames = reportOf(view)?.syncNames;
  // A report that was built for an earlier leader can predate the record.
  const isCurrent = view.primary?.report?.currentAssignment?.leaderEpoch === leaderEpoch;
  return syncNames != null && isCurrent && isSyncOverridden(sync, syncNames)
    ? syncNames
    : findRestoredOverride(view);
}

/** Returns an override that the primary has undone, but whose commits the standbys may still lack. */
function findRestoredOverride({ primary, state }: ClusterView): string | null {
  const override = primary?.lastReport?.syncOverride;
  return override?.term === state.term ? override.syncNames : null;
}

/**
 * Returns the notice that a primary gave its peers while it could not reach the operator, unless the
 * guarantee has already been withdrawn for it.
 */
function findNewOverrideNotice({ servers, state }: ClusterView): OverrideNotice | undefined {
  if (getAssumedSyncSet(state.sync) === null) return undefined;
  const known = state.overrideNotice?.term === state.term ? state.overrideNotice : undefined;
  const latest = servers
    .flatMap(({ lastReport }) => lastReport?.primaryOverrideNotice ?? [])
    .filter(({ term }) => term === state.term)
    .reduce(laterOverrideNotice, known);
  return latest === known ? undefined : latest;
}

function describeOverride(view: ClusterView): string | null {
  const { cluster, primary } = view.state;
  const syncNames = findOverride(view);
  if (syncNames === null && findNewOverrideNotice(view) === undefined) return null;
  const value = syncNames === null ? '' : ` to '${syncNames}'`;
  return `synchronous_standby_names was changed${value} outside pgswarm, so the standbys may lack acknowledged commits. If the primary does not restore the setting, run: pgswarm restart ${cluster} ${primary ?? ''}`;
}

/** These rules precede the failover rules, which rely on the guarantee. */
export const syncOverrideRules: readonly Rule[] = [
  rule<string>({
    id: 'sync-overridden',
    // A pause does not stop commits, and the primary must still be able to report the override.
    actsWhilePaused: true,
    about:
      'Withdraws the durability guarantee if `synchronous_standby_names` was changed on the primary outside pgswarm.',
    when: describeOverride,
    update: (message, view) => {
      const notice = findNewOverrideNotice(view);
      const afterRevision = getRecordTermHistory(view.state).revision;
      const next = { ...view.state, sync: initialSyncState(view.state.sync.wanted) };
      return {
        next:
          notice === undefined ? next : { ...next, overrideNotice: { ...notice, afterRevision } },
        summary: 'withdraw the durability guarantee',
        message,
      };
    },
    condition: notSynchronous('SyncChanging'),
  }),
];

export const synchronousReplicationRules: readonly Rule[] = [
  rule<string>({
    id: 'sync-default-adopt',
    about:
      'Makes synchronous replication the default of a cluster from before 0.6.0, during its update window or once its file names the setting.',
    when: findAdoptionCause,
    update: (cause, { state }) => ({
      next: adoptDefaultDurability(state),
      summary: 'make synchronous replication the default',
      message: `synchronous replication is now the default, because ${cause}`,
    }),
  }),
  rule<SyncReplicationState>({
    id: 'sync-change',
    // Even during a pause, commits must not wait for a standby that they can do without.
    actsWhilePaused: isWaitingInVain,
    about:
      'Starts changing the set of synchronous standbys. The operator first records a durability guarantee that remains valid throughout the change.',
    when: (view) => nextOf(view, 'change'),
    because: ({ wanted }, { state }) =>
      `the synchronous standbys need to change from ${describeSyncSet(state.sync.wanted)} to ${describeSyncSet(wanted)}`,
    update: (next, view) => ({
      next: { ...view.state, sync: next },
      summary:
        next.wanted === null
          ? 'disable synchronous replication'
          : `replicate synchronously to ${describeSyncSet(next.wanted)}`,
      message: `changing the synchronous standbys from ${describeSyncSet(view.state.sync.wanted)} to ${describeSyncSet(next.wanted)}`,
    }),
  }),
  rule<SyncReplicationState>({
    id: 'sync-barrier',
    about:
      "Records the primary's WAL position once the new `synchronous_standby_names` is in effect. The new synchronous standbys must reach this position before failover can rely on them.",
    when: (view) => nextOf(view, 'barrier'),
    because: ({ wanted, barrier }) =>
      `commits after LSN ${barrier ?? ''} are replicated synchronously to ${describeSyncSet(wanted)}`,
    // No event is recorded, because this step is brief and the next event reports the outcome.
    update: (next, view) => ({
      next: { ...view.state, sync: next },
      summary: `wait for ${describeSyncSet(next.wanted)} to receive WAL up to ${next.barrier ?? ''}`,
      message: null,
    }),
  }),
  rule<SyncReplicationState>({
    id: 'sync-guarantee',
    about:
      'Records that the new synchronous standbys have every acknowledged commit, so that failover can rely on them.',
    when: (view) => nextOf(view, 'guarantee'),
    because: ({ wanted }) =>
      `every acknowledged commit is replicated to ${describeSyncSet(wanted)}`,
    update: (next, view) => ({
      // The durability is recorded together with the guarantee, which the next role change resets.
      next: { ...view.state, sync: next, durability: chooseDurability(view, next) },
      summary: `record that every acknowledged commit is replicated to ${describeSyncSet(next.wanted)}`,
      message: `every acknowledged commit is replicated to ${describeSyncSet(next.wanted)}`,
    }),
  }),
  rule<readonly string[]>({
    id: 'sync-standby-missing',
    about:
      'Too few synchronous standbys are streaming. Commits are blocked until a standby reconnects.',
    when: (view) => {
      const { wanted } = view.state.sync;
      const report = reportOf(view);
      if (report === null || wanted === null) return null;
      const absent = missingStandbys(view, report);
      return wanted.names.length - absent.length < wanted.number ? absent : null;
    },
    because: (absent, view) =>
      isInReconnectGracePeriod(view)
        ? `commits are waiting for ${absent.join(' and ')} to connect to the new primary`
        : `writes are blocked: each commit must reach ${describeSyncSet(view.state.sync.wanted)}, but ${absent.join(' and ')} ${pluralize(absent.length, 'is', 'are')} not streaming`,
    condition: notSynchronous('SyncStandbyMissing'),
  }),
  rule<string>({
    id: 'sync-changing',
    about:
      'The synchronous standbys are being changed. PostgreSQL is reloading its configuration, or standbys are catching up.',
    when: (view) => {
      const { wanted, guaranteed } = view.state.sync;
      if (isSameSyncSet(wanted, guaranteed)) return null;
      const step = stepOf(view);
      const until =
        step?.kind === 'await-flush'
          ? `as soon as ${step.behind.join(' or ')} has caught up`
          : `once ${view.state.primary ?? 'the primary'} has applied the new synchronous_standby_names`;
      const meanwhile =
        getCommitHolders(view.state.sync) === null && view.spec.replication.isAsynchronous !== true
          ? '; until then, failover requires manual intervention'
          : '';
      return `every commit will be replicated to ${describeSyncSet(wanted)} ${until}${meanwhile}`;
    },
    condition: notSynchronous('SyncChanging'),
  }),
  rule<SyncReplicationSpec>({
    id: 'sync-raise-waits',
    about:
      'The spec declares a higher durability, which takes effect once enough standbys have caught up.',
    when: (view) => {
      const declared = declaredOf(view);
      const isPending = declared !== view.spec.replication.synchronous;
      return isPending && declared?.durability === 'required' ? declared : null;
    },
    because: (declared, view) =>
      `durability: required takes effect once ${findDurabilityBlocker(declared, view) ?? 'the operator has recorded it'}; until then, commits wait for ${describeSyncSet(view.state.sync.wanted)}`,
    condition: notSynchronous('SyncChanging'),
  }),
  rule<number>({
    id: 'sync-reduced',
    about:
      'Too few standbys are streaming and durability is `preferred`, so commits wait only for the available standbys, if any.',
    when: (view) => {
      const { state } = view;
      const declared = declaredOf(view);
      const isCounted =
        declared?.durability === 'preferred' || declared === view.spec.replication.synchronous;
      const number = isCounted ? (declared?.number ?? 0) : 0;
      const isReduced = (state.sync.wanted?.number ?? 0) < number;
      return view.primary?.asPrimary != null && isReduced ? number : null;
    },
    because: (number, { state, primary }) => {
      const slow = primary?.asPrimary?.slowStandbys?.join(' and ');
      const cause = slow === undefined ? '' : `; ${slow} did not keep up`;
      const resume = state.paused === null ? '' : ` after pgswarm resume ${state.cluster}`;
      return state.sync.wanted === null
        ? `new commits have only one copy, on ${state.primary ?? ''}${cause}. No standby is promoted automatically until one has caught up${resume}`
        : `commits wait for ${describeSyncSet(state.sync.wanted)}, but the spec requires ${formatCount(number, 'synchronous standby')}${cause}`;
    },
    condition: notSynchronous('SyncReduced'),
  }),
];
