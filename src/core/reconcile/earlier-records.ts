/**
 * Converts records to and from the formats of earlier pgswarm versions. Those versions stored some
 * facts only as message text, which this module translates into the codes that the rules use. No
 * other module may parse message text.
 */
/* eslint-disable no-restricted-syntax */
import { type BackupResult } from '../model/types/backup';
import { truncateStateRecord } from './record-size';
import { type Spec, type SpecRecord } from '../model/spec/spec';
import { createInitialClusterState, type ClusterState, type RoleChange } from '../model/state';
import { decodeStoredLeaseContract, encodeStoredLeaseContract } from './stored-contract';
import { setDataLossRecords } from './transitions/losses';

/**
 * The reason for a switchover that precedes a restart is stored in its original wording, because
 * the first release compares it with that exact text after a downgrade.
 */
const RESTART_WORDING = { stored: ' has its turn: ', shown: ' must restart: ' };

function withRestartWording(state: ClusterState, to: keyof typeof RESTART_WORDING): ClusterState {
  const { change } = state;
  if (change?.cause !== 'turn') return state;
  const from = RESTART_WORDING[to === 'stored' ? 'shown' : 'stored'];
  const reason = change.reason.replace(from, RESTART_WORDING[to]);
  return { ...state, change: { ...change, reason } };
}

/**
 * Infers a missing `cause` from the text of the reason. Current versions also omit `cause` when
 * none applies, so its absence does not imply that an earlier version wrote the record.
 */
function withCause(change: RoleChange): RoleChange {
  if (change.cause !== undefined) return change;
  const { kind, reason } = change;
  if (reason.startsWith('it cannot run: ')) return { ...change, cause: 'unusable' };
  const isForRestart = kind === 'switchover' && reason.includes(RESTART_WORDING.stored);
  return isForRestart ? { ...change, cause: 'turn' } : change;
}

const withCancelledFlag = (result: BackupResult): BackupResult =>
  result.isCalledOff === undefined && result.problem?.startsWith('called off by ') === true
    ? { ...result, isCalledOff: true }
    : result;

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

/** Fills in the fields that are missing from a state record written by an earlier version. */
function upgradeState(record: ClusterState): ClusterState {
  const { cluster, uid, leaderEpoch } = record;
  const state = {
    ...createInitialClusterState(cluster, uid, leaderEpoch),
    ...decodeStoredLeaseContract(record),
  };
  const { change, lastBackup } = state;
  const upgraded = {
    ...withLossVerdict(state),
    change: change === null ? null : withCause(change),
    lastBackup: lastBackup === null ? null : withCancelledFlag(lastBackup),
  };
  return withRestartWording(upgraded, 'shown');
}

function upgradeSpec(record: SpecRecord): SpecRecord {
  const since: Pick<Spec, 'backup' | 'update'> = {
    backup: { retention: { keep: null, maxAgeMs: null }, schedules: [] },
    update: { primary: 'automatic' },
  };
  return { ...record, spec: { ...since, ...record.spec } };
}

const STATE = '.state';
const UPGRADES: readonly (readonly [suffix: string, upgrade: (record: never) => unknown])[] = [
  ['.spec', upgradeSpec],
  [STATE, upgradeState],
];

/** Converts a stored record of any supported version to the current form. */
export function upgradeStoredRecord(name: string, record: unknown): unknown {
  const [, upgrade] = UPGRADES.find(([suffix]) => name.endsWith(suffix)) ?? [];
  return upgrade === undefined ? record : upgrade(record as never);
}

/**
 * Converts a record to its storage format, which is designed to be safe for earlier versions to
 * read.
 */
export const toStoredRecord = (name: string, record: unknown): unknown =>
  name.endsWith(STATE)
    ? encodeStoredLeaseContract(
        truncateStateRecord(withRestartWording(record as ClusterState, 'stored')),
      )
    : record;
