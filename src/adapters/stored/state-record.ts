/**
 * The stored form of a cluster's state record. The first release stored some facts only as message
 * text, which this module translates into the codes that the rules use.
 */
import { maxUnreachablePeers } from '../../core/availability/failover/contract';
import { type LeaseContract } from '../../core/model/protocol';
import {
  createInitialClusterState,
  STATE_DEFAULTS,
  type ClusterState,
  type RoleChange,
} from '../../core/model/state';
import { type BackupResult } from '../../core/model/types/backup';
import { truncateStateRecord } from '../../core/reconcile/record-size';
import {
  recordDataLossAssessment,
  setDataLossRecords,
} from '../../core/reconcile/transitions/losses';
import { IDENTITY_FIELDS } from './identity-record';
import { fromStoredNames, OMITTED, toStoredNames, VALUES, type NameTable } from './renaming';
import { BACKUP_TASK, LOAD_TASK, SCRATCH_RESTORE_TASK } from './tasks';

interface StoredState extends ClusterState {
  /**
   * The lease settings, if they include `maySkip`. `contract` is then null. Operators before 0.3.0
   * ignored this field, so it is valid only in the leader epoch in which it was written.
   */
  readonly contractSkipping?: LeaseContract & { readonly leaderEpoch: number };
  /** Written by 0.3.0 to 0.5.0. It is dropped, because such a primary was not bound by its lease. */
  readonly contractSelfRenewing?: unknown;
  /**
   * The epoch of the last leader that supported `image`. Earlier operators rolled out their own
   * image, so `image` is valid only in this epoch, and the servers otherwise keep what they run.
   */
  readonly imageEpoch?: number;
}

const BACKUP_RESULT = { isCancelled: 'isCalledOff' } as const;

export const STATE_FIELDS: NameTable = {
  [OMITTED]: STATE_DEFAULTS,
  predecessor: IDENTITY_FIELDS,
  initializingServer: 'initialising',
  // The requests of earlier releases do not record how long they wait.
  request: { [OMITTED]: { waitMs: 3_600_000 } },
  members: { delayed: 'late' },
  restart: { rollout: { primary: { [VALUES]: { switchover: 'relieved' } } } },
  lastBackup: BACKUP_RESULT,
  scheduleFailures: BACKUP_RESULT,
  backup: BACKUP_TASK,
  load: LOAD_TASK,
  scratchRestore: ['rehearsal', SCRATCH_RESTORE_TASK],
  lastRestore: { message: 'words' },
  losses: { isDiscarded: 'isGivenUp' },
  change: { stopEvidence: 'harmless', cause: { [VALUES]: { restart: 'turn' } } },
  abortedSwitchover: 'refusal',
};

const decodeFields = fromStoredNames<StoredState>(STATE_FIELDS);
const encodeFields = toStoredNames(STATE_FIELDS);

export function decodeStateRecord(stored: unknown): ClusterState {
  const { imageEpoch, ...record } = decodeFields(stored);
  const image = imageEpoch === record.leaderEpoch ? record.image : null;
  const initial = createInitialClusterState(record.cluster, record.uid, record.leaderEpoch);
  const state = withLossAssessment(
    withLossVerdict(withLeaseContract({ ...initial, ...record, image })),
  );
  const { change, lastBackup } = state;
  return {
    ...state,
    change: change && withCause(change),
    lastBackup: lastBackup && withCancelledFlag(lastBackup),
  };
}

export function encodeStateRecord(state: ClusterState): unknown {
  const { contract, image, leaderEpoch } = state;
  const epoch = image === null ? {} : { imageEpoch: leaderEpoch };
  const skipping =
    contract === null || maxUnreachablePeers(contract) === 0
      ? {}
      : { contract: null, contractSkipping: { leaderEpoch, ...contract } };
  return encodeFields({ ...truncateStateRecord(state), ...epoch, ...skipping });
}

function withLeaseContract({
  contractSkipping,
  contractSelfRenewing: _,
  ...state
}: StoredState): ClusterState {
  if (contractSkipping === undefined || state.contract !== null) return state;
  const { leaderEpoch, ...contract } = contractSkipping;
  return leaderEpoch === state.leaderEpoch ? { ...state, contract } : state;
}

/**
 * Infers a missing `cause` from the text of the reason. Current versions also omit `cause` when
 * none applies, so its absence does not imply that an earlier version wrote the record. Versions
 * up to 0.5.0 store the reason for a restart in the wording of the first release.
 */
function withCause(change: RoleChange): RoleChange {
  const { kind, reason, cause } = change;
  if (cause === undefined && reason.startsWith('it cannot run: ')) {
    return { ...change, cause: 'unusable' };
  }
  const current = reason.replace(' has its turn: ', ' must restart: ');
  const isForRestart = kind === 'switchover' && cause !== 'unusable' && current !== reason;
  return isForRestart ? { ...change, cause: 'restart', reason: current } : change;
}

/** Versions before 0.3.0 recorded the new primary of a failover without assessing the data loss. */
function withLossAssessment(state: ClusterState): ClusterState {
  const { change } = state;
  if (change?.phase !== 'promoting' || change.assessedTerm !== undefined) return state;
  return recordDataLossAssessment(state, { proof: null, at: change.startedAt, subscriptions: [] });
}

const withCancelledFlag = (result: BackupResult): BackupResult =>
  result.problem?.startsWith('called off by ') === true ? { ...result, isCancelled: true } : result;

/**
 * Marks the data loss of an old failover as unknown unless it was measured. Versions before 0.3.0
 * stored an unknown loss as zero bytes, did not record whether loss had been ruled out, and did not
 * update `lastChange` after measuring a loss.
 */
function withLossVerdict(state: ClusterState): ClusterState {
  const { lastChange, losses, events, change } = state;
  if (lastChange?.kind !== 'failover' || lastChange.from === null) return state;
  if (lastChange.terms !== undefined) return setDataLossRecords(state, losses);
  const { from: server, at, lostBytes } = lastChange;
  const finished = events.findLast((event) => event.rule === 'promotion-finish' && event.at === at);
  const term = (finished?.term ?? state.term - Number(change?.phase === 'promoting')) - 1;
  const isListed = losses.some((loss) => loss.term === term && loss.server === server);
  const unknown = { term, server, at, estimatedBytes: lostBytes || null, measured: null };
  return setDataLossRecords(
    { ...state, lastChange: { ...lastChange, terms: [term] } },
    isListed ? losses : [...losses, unknown],
  );
}
