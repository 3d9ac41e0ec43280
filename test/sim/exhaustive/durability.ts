/**
 * The withdrawal and restoration of the guarantee. The primary writes commits, and acknowledges each as
 * soon as its applied setting allows. Standbys receive WAL late, and stop and resume streaming and
 * reporting. In every state, the primary can fail, and any set of standbys can answer the roll call.
 */
import { type PrimaryReport, type SyncStandbySet } from '../../../src/core/model/protocol';
import {
  synchronousReplicationRules,
  syncOverrideRules,
} from '../../../src/core/reconcile/rules/synchronous';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type Spec } from '../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../src/core/model/state';
import { withReport, withState } from '../../support/world';
import { changesOf, clusterOf, elect, nextRecord, reportOf, withPostgres } from './cluster';
import { memoize, subsetsOf, toggled, type Model } from './search';
import { renderSynchronousStandbyNames } from '../../../src/core/model/sync-sets';

/** Positions count commits. */
interface Observable {
  readonly record: Partial<ClusterState>;
  readonly applied: SyncStandbySet | null;
  readonly written: number;
  readonly flushed: Readonly<Record<string, number>>;
  readonly silent: readonly string[];
  readonly detached: readonly string[];
}

export interface DurabilityState {
  readonly seen: Observable;
  readonly acknowledged: number;
  readonly eventsLeft: number;
}

const COMMITS = 2;
const RULES = [...syncOverrideRules, ...synchronousReplicationRules];

const lsnOf = (commits = 0): string => `0/3000${commits}00`;

function snapshotOf(base: ClusterSnapshot, seen: Observable): ClusterSnapshot {
  const { record, applied, written, flushed, silent, detached } = seen;
  const { standbys } = reportOf(base, 'pg1').postgres as PrimaryReport;
  let situation = withPostgres(base, 'pg1', {
    lsn: lsnOf(written),
    syncNames: renderSynchronousStandbyNames(applied),
    standbys: standbys
      .filter(({ server }) => !detached.includes(server))
      .map((row) => ({ ...row, flushedLsn: lsnOf(flushed[row.server]) })),
  });
  for (const name of detached) situation = withPostgres(situation, name, { receiver: null });
  for (const name of silent) situation = withReport(situation, name, null);
  return withState(situation, { ...record, lastChange: null });
}

/** The last commit that the primary may acknowledge now. */
function countConfirmed({ applied, written, flushed, detached }: Observable): number {
  if (applied === null) return written;
  const positions = applied.names.map((name) => (detached.includes(name) ? 0 : flushed[name]!));
  return positions.toSorted((a, b) => b - a)[applied.number - 1] ?? 0;
}

export function durabilityModel(
  standbys: readonly string[],
  replication: Spec['replication'],
  events: number,
): Model<DurabilityState> {
  const base = clusterOf(standbys, { replication });
  const syncOf = (record: Partial<ClusterState>) => record.sync ?? base.state!.sync;
  const write = memoize((seen: Observable) => {
    const next = nextRecord(RULES, snapshotOf(base, seen));
    return next === null ? seen.record : changesOf(base, next);
  });
  // The leader has seen none of the commits, which is the worst case.
  const primaryPosition = { term: base.state!.term, timeline: 1, lsn: lsnOf(0) };
  const fail = memoize(({ record, flushed }: Pick<Observable, 'record' | 'flushed'>) => {
    const observation = { ...base.observation, primaryPosition };
    const situation = withState({ ...base, observation }, record);
    return subsetsOf(standbys).map((answering) =>
      elect(situation, Object.fromEntries(answering.map((name) => [name, lsnOf(flushed[name])]))),
    );
  });
  const flushed = Object.fromEntries(standbys.map((name) => [name, 0]));
  const applied = syncOf({}).wanted;
  const first = { record: {}, applied, written: 0, flushed, silent: [], detached: [] };
  return {
    initial: [{ seen: first, acknowledged: 0, eventsLeft: events }],
    check({ seen: { record, flushed }, acknowledged }) {
      const elected = fail({ record, flushed });
      if (elected.some((name) => name !== null && flushed[name]! < acknowledged)) {
        return 'an acknowledged commit is lost';
      }
      return syncOf(record).guaranteed !== null && elected.at(-1) === null
        ? 'no standby is promoted despite a guarantee'
        : null;
    },
    *successors({ seen, acknowledged, eventsLeft }) {
      const after = (changes: Partial<Observable>, cost = 0): DurabilityState => {
        const next = { ...seen, ...changes };
        const confirmed = Math.max(acknowledged, countConfirmed(next));
        return { seen: next, acknowledged: confirmed, eventsLeft: eventsLeft - cost };
      };
      const { record, written, flushed, silent, detached } = seen;
      yield ['record written', after({ record: write(seen) })];
      yield ['assignment applied', after({ applied: syncOf(record).wanted })];
      if (written < COMMITS) yield ['commit written', after({ written: written + 1 })];
      for (const name of standbys) {
        if (!detached.includes(name) && flushed[name]! < written) {
          yield [`${name} flushed`, after({ flushed: { ...flushed, [name]: flushed[name]! + 1 } })];
        }
        if (eventsLeft === 0) continue;
        yield [`${name} reports changed`, after({ silent: toggled(silent, name) }, 1)];
        yield [`${name} streaming changed`, after({ detached: toggled(detached, name) }, 1)];
      }
    },
  };
}
