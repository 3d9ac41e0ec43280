/** Writes the operator leader's decisions and the state record's events to the journal. */
import { type Decision } from '../../core/reconcile/decide';
import {
  describeServerStates,
  describeSpecSource,
  type HistoryEntry,
} from '../../core/reconcile/history';
import { type ClusterView } from '../../core/model/situation';
import { type SpecRecord } from '../../core/model/spec/spec';
import { type ClusterState } from '../../core/model/state';
import { describeSteps } from '../../core/model/steps';
import { type EventJournal } from '../journal';

export class ClusterHistory {
  readonly #cluster: string;
  readonly #journal: Pick<EventJournal, 'add'> | null;
  #events: ClusterState['events'] = [];
  #generation: number | null = null;

  constructor(cluster: string, journal: Pick<EventJournal, 'add'> | null) {
    this.#cluster = cluster;
    this.#journal = journal;
  }

  /**
   * Adds new spec generations and events to the journal, including events recorded by the CLI or by
   * previous leaders.
   */
  recordEvents(state: ClusterState | null, spec: SpecRecord | null): void {
    if (this.#journal === null || state === null) return;
    if (state.events !== this.#events) {
      this.#events = state.events;
      this.#journal.add(this.#cluster, state.events);
    }
    if (spec === null || spec.generation === this.#generation) return;
    this.#generation = spec.generation;
    this.#journal.add(this.#cluster, [specAppliedEntry(spec, state)]);
  }

  /** Adds a decision to the journal after its steps have been applied, unless they are internal. */
  recordDecision({ rule, because, steps }: Decision, view: ClusterView, durationMs: number): void {
    const described = describeSteps(steps);
    if (described.length === 0) return;
    const { record, now } = view.situation;
    const known = new Set(view.state.events);
    const events = steps.flatMap((step) =>
      step.kind === 'record' ? step.next.events.filter((event) => !known.has(event)) : [],
    );
    const entry: HistoryEntry = events.at(-1) ?? {
      at: now,
      term: view.state.term,
      rule,
      message: `${because}: ${described.join(', ')}`,
      generation: record.generation,
      appliedBy: describeSpecSource(record.source),
    };
    this.#journal?.add(this.#cluster, [
      { ...entry, evidence: describeServerStates(view), durationMs },
    ]);
  }
}

const specAppliedEntry = (
  { generation, source, appliedAt }: SpecRecord,
  { term }: ClusterState,
): HistoryEntry => ({
  at: appliedAt,
  term,
  rule: 'apply',
  message: `spec generation ${generation} was applied by ${describeSpecSource(source)}`,
  generation,
  appliedBy: describeSpecSource(source),
});
