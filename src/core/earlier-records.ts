/**
 * What an earlier version has written into the record as a sentence only, as the code by which is decided
 * now. The one place that reads sentences: no other may. And what such a version is to read.
 */
/* eslint-disable no-restricted-syntax */
import { type BackupResult } from './backup/task';
import { withinSizeLimit } from './record-size';
import { type Spec, type SpecRecord } from './spec/spec';
import { initialState, type ClusterState, type RoleChange } from './state';
import { withoutStoredContract, withStoredContract } from './stored-contract';
import { withLosses } from './transitions/losses';

/** The version that writes a code writes it always; a change without one may be of either. */
function withCause(change: RoleChange): RoleChange {
  if (change.cause !== undefined) return change;
  const { kind, reason } = change;
  if (reason.startsWith('it cannot run: ')) return { ...change, cause: 'unusable' };
  const isTurn = kind === 'switchover' && reason.includes(' has its turn: ');
  return isTurn ? { ...change, cause: 'turn' } : change;
}

const withCalledOff = (result: BackupResult): BackupResult =>
  result.isCalledOff === undefined && result.problem?.startsWith('called off by ') === true
    ? { ...result, isCalledOff: true }
    : result;

/**
 * Versions before 0.3.0 stored zero for an unknown loss, kept no proof, and did not update
 * `lastChange` when they measured a loss.
 */
function withLossVerdict(state: ClusterState): ClusterState {
  const { lastChange, losses, events, change } = state;
  if (lastChange?.kind !== 'failover' || lastChange.from === null) return state;
  if (lastChange.terms !== undefined) return withLosses(state, losses);
  const { from: server, at, lostBytes } = lastChange;
  const finished = events.findLast((event) => event.rule === 'promotion-finish' && event.at === at);
  const term = (finished?.term ?? state.term - Number(change?.phase === 'promoting')) - 1;
  const isListed = losses.some((loss) => loss.term === term && loss.server === server);
  const unknown = { term, server, at, estimatedBytes: lostBytes || null, measured: null };
  return withLosses(
    { ...state, lastChange: { ...lastChange, terms: [term] } },
    isListed ? losses : [...losses, unknown],
  );
}

/** A record that an earlier version has written, with what it did not know yet. */
function upgradedState(record: ClusterState): ClusterState {
  const { cluster, uid, leaderEpoch } = record;
  const state = { ...initialState(cluster, uid, leaderEpoch), ...withoutStoredContract(record) };
  const { change, lastBackup } = state;
  return {
    ...withLossVerdict(state),
    change: change === null ? null : withCause(change),
    lastBackup: lastBackup === null ? null : withCalledOff(lastBackup),
  };
}

function upgradedSpec(record: SpecRecord): SpecRecord {
  const since: Pick<Spec, 'backup' | 'update'> = {
    backup: { retention: { keep: null, maxAgeMs: null }, schedules: [] },
    update: { primary: 'automatic' },
  };
  return { ...record, spec: { ...since, ...record.spec } };
}

const STATE = '.state';
const UPGRADES: readonly (readonly [suffix: string, upgrade: (record: never) => unknown])[] = [
  ['.spec', upgradedSpec],
  [STATE, upgradedState],
];

/** A record of the store, whichever version has written it, as this one knows it. */
export function upgradedRecord(name: string, record: unknown): unknown {
  const [, upgrade] = UPGRADES.find(([suffix]) => name.endsWith(suffix)) ?? [];
  return upgrade === undefined ? record : upgrade(record as never);
}

/** A record as it is written, so that an earlier version does not misread it. */
export const recordToStore = (name: string, record: unknown): unknown =>
  name.endsWith(STATE) ? withStoredContract(withinSizeLimit(record as ClusterState)) : record;
