/**
 * Rules that adapt the synchronous set to the spec and the streaming standbys.
 * `replication/sync.ts` defines the safe order of steps; these rules trigger the steps and report
 * progress.
 */
import { followedNext } from '../replication/cascade';
import { type PrimaryReport } from '../protocol';
import { type View } from '../situation';
import { type SyncState } from '../state';
import {
  describeSet,
  isSameSet,
  nextSyncStep,
  targetSet,
  type SyncStep,
} from '../replication/sync';
import { syncChanged } from '../transitions/roles';
import { recorded, rule, type ConditionRaised, type Rule } from './rule';
import { countable, candidateOf } from '../replication/sync-candidates';

const notSynchronous = (reason: string): ConditionRaised => ({ type: 'Synchronous', reason });

/**
 * The primary's fresh report, if it is acting as this term's primary and no role change is in
 * progress.
 */
function reportOf({ state, primary }: View): PrimaryReport | null {
  const obeys = primary?.report?.obeys;
  const isObeying = obeys?.term === state.term && obeys.task === 'primary';
  return state.change === null && isObeying ? (primary?.asPrimary ?? null) : null;
}

/** Returns null if there is no usable report from the primary. */
function stepOf(view: View): SyncStep | null {
  const report = reportOf(view);
  if (report === null) return null;
  const { sync, primary } = view.state;
  // Exclude standbys that are about to cascade, since they will stop acknowledging commits. They
  // stream from the primary until they have left both sets.
  const candidates = countable(view, primary)
    .filter((server) => followedNext(view, server).server === primary)
    .map((server) => candidateOf(server, view, report));
  return nextSyncStep(
    sync,
    targetSet(view.spec.replication.synchronous, candidates, sync.wanted),
    report,
  );
}

function nextOf(view: View, kind: 'change' | 'barrier' | 'guarantee'): SyncState | null {
  const step = stepOf(view);
  return step?.kind === kind && 'next' in step ? step.next : null;
}

/** The members of the wanted set that the primary does not report as streaming. */
function absentees(view: View, report: PrimaryReport): readonly string[] {
  const streaming = report.standbys.filter(({ state }) => state === 'streaming');
  return (view.state.sync.wanted?.names ?? []).filter(
    (name) => !streaming.some(({ server }) => server === name),
  );
}

export const synchronousRules: readonly Rule[] = [
  rule<SyncState>({
    id: 'sync-change',
    section: 'synchronous',
    about:
      'Commits are to wait for other standbys than before. The record has it first, with a guarantee that holds on the way.',
    when: (view) => nextOf(view, 'change'),
    because: ({ wanted }, { state }) =>
      `a commit waits for ${describeSet(state.sync.wanted)}, and is to wait for ${describeSet(wanted)}`,
    steps: (next, view) =>
      recorded(syncChanged(view.state, next), {
        summary: `let commits wait for ${describeSet(next.wanted)}`,
        message: `commits are to wait for ${describeSet(next.wanted)}, before for ${describeSet(view.state.sync.wanted)}`,
      }),
  }),
  rule<SyncState>({
    id: 'sync-barrier',
    section: 'synchronous',
    about:
      'The new set is in force: it is guaranteed as soon as it has everything that was written until now.',
    when: (view) => nextOf(view, 'barrier'),
    because: ({ wanted, barrier }) =>
      `a commit waits for ${describeSet(wanted)} now; what came before ends at ${barrier ?? ''}`,
    // No event is recorded, because this step is brief and the next event reports the outcome.
    steps: (next, view) => [
      {
        kind: 'record',
        next: syncChanged(view.state, next),
        summary: `note that commits wait for ${describeSet(next.wanted)} from ${next.barrier ?? ''} on`,
      },
    ],
  }),
  rule<SyncState>({
    id: 'sync-guarantee',
    section: 'synchronous',
    about: 'The new set has everything: from now on a failover may rely on it.',
    when: (view) => nextOf(view, 'guarantee'),
    because: ({ wanted }) => `every acknowledged commit is on ${describeSet(wanted)}`,
    steps: (next, view) =>
      recorded(syncChanged(view.state, next), {
        summary: `guarantee that every commit is on ${describeSet(next.wanted)}`,
        message: `every acknowledged commit is on ${describeSet(next.wanted)}`,
      }),
  }),
  rule<readonly string[]>({
    id: 'sync-standby-missing',
    section: 'synchronous',
    about: 'Fewer standbys stream than a commit waits for: writes wait until one is back.',
    when: (view) => {
      const { wanted } = view.state.sync;
      const report = reportOf(view);
      if (report === null || wanted === null) return null;
      const absent = absentees(view, report);
      return wanted.names.length - absent.length < wanted.number ? absent : null;
    },
    because: (absent, { state }) =>
      `writes wait: ${describeSet(state.sync.wanted)} must have each commit, and ${absent.join(' and ')} ${absent.length === 1 ? 'does' : 'do'} not stream`,
    condition: notSynchronous('SyncStandbyMissing'),
  }),
  rule<string>({
    id: 'sync-changing',
    section: 'synchronous',
    about: 'The set is being changed: PostgreSQL is reloading, or standbys are catching up.',
    when: (view) => {
      const { wanted, guaranteed } = view.state.sync;
      if (isSameSet(wanted, guaranteed)) return null;
      const step = stepOf(view);
      const until =
        step?.kind === 'await-flush'
          ? `as soon as ${step.behind.join(' or ')} has caught up`
          : `when ${view.state.primary ?? 'the primary'} has confirmed that they wait for it`;
      const meanwhile = guaranteed === null ? '; until then a failover needs a person' : '';
      return `every commit will be on ${describeSet(wanted)} ${until}${meanwhile}`;
    },
    because: (sentence) => sentence,
    condition: notSynchronous('SyncChanging'),
  }),
  rule<number>({
    id: 'sync-reduced',
    section: 'synchronous',
    about:
      'Fewer standbys stream than declared, and durability is only preferred: commits wait for those, or for none.',
    when: ({ state, spec }) => {
      const number = spec.replication.synchronous?.number ?? 0;
      return state.primary !== null && (state.sync.wanted?.number ?? 0) < number ? number : null;
    },
    because: (number, { state }) =>
      `a commit waits for ${describeSet(state.sync.wanted)}, ${number} ${number === 1 ? 'is' : 'are'} declared: a failover may lose what is acknowledged until so many stream`,
    condition: notSynchronous('SyncReduced'),
  }),
];
