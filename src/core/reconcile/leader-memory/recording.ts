/**
 * A recording of the operator leader's events and decisions. Replaying the events must produce the
 * same decisions.
 */
import { decide } from '../decide';
import { type ClusterSnapshot } from '../../model/situation';
import { type ClusterCacheEvent } from './events';
import { buildObservation, applyCacheEvent, type ClusterCacheState } from './memory';

/** The inputs to a decision that are not part of the operator's in-memory cluster state. */
export type DecisionInputs = Pick<
  ClusterSnapshot,
  'now' | 'newUid' | 'leaderEpoch' | 'image' | 'fingerprints'
>;

export interface RecordedEvent {
  readonly atMs: number;
  readonly event: ClusterCacheEvent;
}

export interface RecordedDecision {
  readonly atMs: number;
  readonly given: DecisionInputs;
  readonly rule: string;
  readonly because: string;
  readonly steps: number;
}

export interface DecisionRecording {
  /**
   * The format version, incremented whenever a change would prevent earlier releases from replaying
   * a recording.
   */
  readonly format: 1;
  readonly from: ClusterCacheState;
  readonly entries: readonly (RecordedEvent | RecordedDecision)[];
}

export interface ReplayedDecision {
  readonly recorded: RecordedDecision;
  /** The rule that made the decision during the replay. */
  readonly rule: string;
  readonly because: string;
  readonly steps: number;
}

export function replayDecisions({ from, entries }: DecisionRecording): readonly ReplayedDecision[] {
  const decisions: ReplayedDecision[] = [];
  let memory = from;
  for (const entry of entries) {
    if ('event' in entry) memory = applyCacheEvent(memory, entry.event, entry.atMs);
    else decisions.push(...replayDecision(memory, entry));
  }
  return decisions;
}

function replayDecision(
  memory: ClusterCacheState,
  recorded: RecordedDecision,
): readonly ReplayedDecision[] {
  const { record, state } = memory;
  if (record === null) return [];
  const { given, atMs: nowMs } = recorded;
  const observation = buildObservation(memory);
  const { rule, because, steps } = decide({ ...given, record, state, nowMs, observation });
  return [{ recorded, rule, because, steps: steps.length }];
}

export const matchesRecordedDecision = ({
  recorded,
  rule,
  because,
  steps,
}: ReplayedDecision): boolean =>
  recorded.rule === rule && recorded.because === because && recorded.steps === steps;
