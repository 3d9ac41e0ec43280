/**
 * The synchronous set with required durability. Standbys stop and resume streaming and reporting,
 * and the primary applies its assignment at any time. In every state, the primary can fail after a commit.
 */
import { assignedLeaseContract } from '../../../src/core/availability/failover/contract';
import {
  type LeaseContract,
  type PrimaryReport,
  type SyncStandbySet,
} from '../../../src/core/model/protocol';
import { leaseContractRules } from '../../../src/core/reconcile/rules/contract';
import {
  synchronousReplicationRules,
  syncOverrideRules,
} from '../../../src/core/reconcile/rules/synchronous';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type ClusterState } from '../../../src/core/model/state';
import { spec, withReport, withState } from '../../support/world';
import {
  changesOf,
  clusterOf,
  elect,
  nextRecord,
  reportOf,
  viewOf,
  withCurrentAssignment,
  withPostgres,
} from './cluster';
import { memoize, subsetsOf, toggled, type Model } from './search';
import { renderSynchronousStandbyNames } from '../../../src/core/model/sync-sets';

export interface ElectionState {
  readonly record: Partial<ClusterState>;
  readonly applied: { readonly contract: LeaseContract | null; readonly sync: SyncStandbySet };
  readonly silent: readonly string[];
  readonly detached: readonly string[];
  readonly eventsLeft: number;
}

const STANDBYS = ['pg2', 'pg3'];
const RULES = [...syncOverrideRules, ...leaseContractRules, ...synchronousReplicationRules];

function snapshotOf(
  base: ClusterSnapshot,
  { record, applied, silent, detached }: ElectionState,
): ClusterSnapshot {
  const { standbys } = reportOf(base, 'pg1').postgres as PrimaryReport;
  let situation = withPostgres(
    withCurrentAssignment(base, 'pg1', { contract: applied.contract }),
    'pg1',
    {
      syncNames: renderSynchronousStandbyNames(applied.sync),
      standbys: standbys.filter(({ server }) => !detached.includes(server)),
    },
  );
  for (const name of detached) situation = withPostgres(situation, name, { receiver: null });
  for (const name of silent) situation = withReport(situation, name, null);
  return withState(situation, { ...record, lastChange: null });
}

/** Only `holder` has the last commit. */
function checkElections(situation: ClusterSnapshot, holder: string): string | null {
  const elected = subsetsOf(STANDBYS).map((answering) =>
    elect(
      situation,
      Object.fromEntries(answering.map((name) => [name, name === holder ? '1/100' : '1/0'])),
    ),
  );
  if (elected.some((name) => name !== null && name !== holder)) return 'a commit is lost';
  const isPossible =
    situation.state!.contract!.peers.length > 0 &&
    situation.record.spec.failover.priorities[holder] !== 0;
  return isPossible && elected.at(-1) === null
    ? 'no standby is promoted, although all have answered'
    : null;
}

export function electionModel(
  mode: 'any' | 'first',
  priorities: Readonly<Record<string, number>>,
  events: number,
): Model<ElectionState> {
  const base = clusterOf(STANDBYS, {
    failover: { ...spec().failover, mode: 'automatic', priorities },
    replication: { synchronous: { mode, number: 1, durability: 'required' } },
  });
  const assigned = (situation: ClusterSnapshot): ElectionState['applied'] => ({
    contract: assignedLeaseContract(viewOf(situation)),
    sync: situation.state!.sync.wanted!,
  });
  const act = memoize((state: ElectionState) => {
    const situation = snapshotOf(base, state);
    const next = nextRecord(RULES, situation);
    return { applied: assigned(situation), record: next && changesOf(base, next) };
  });
  const fail = memoize(([record, holder]: readonly [Partial<ClusterState>, string]) =>
    checkElections(withState(base, record), holder),
  );
  return {
    initial: [
      { record: {}, applied: assigned(base), silent: [], detached: [], eventsLeft: events },
    ],
    check(state) {
      const { record, applied } = act(state);
      const holders = state.applied.sync.names.filter((name) => !state.detached.includes(name));
      const isSettled =
        record === null && JSON.stringify(applied) === JSON.stringify(state.applied);
      const hasStandby = STANDBYS.some(
        (name) => ![...state.silent, ...state.detached].includes(name),
      );
      if (isSettled && hasStandby && holders.length === 0) {
        return 'commits wait beside a streaming standby';
      }
      const { contract, sync } = { ...base.state!, ...state.record };
      return (
        holders.map((name) => fail([{ contract, sync }, name])).find((what) => what !== null) ??
        null
      );
    },
    *successors(state) {
      const { record, applied } = act(state);
      if (record !== null) yield ['record written', { ...state, record }];
      yield ['assignment applied', { ...state, applied }];
      const eventsLeft = state.eventsLeft - 1;
      for (const name of eventsLeft < 0 ? [] : STANDBYS) {
        yield [
          `${name} reports changed`,
          { ...state, eventsLeft, silent: toggled(state.silent, name) },
        ];
        yield [
          `${name} streaming changed`,
          { ...state, eventsLeft, detached: toggled(state.detached, name) },
        ];
      }
    },
  };
}
