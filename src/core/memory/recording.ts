/**
 * A recording of the leading operator's events and decisions. Replaying the events must produce the
 * same decisions.
 */
import { decide } from '../decide';
import { type Situation } from '../situation';
import { type MemoryEvent } from './events';
import { observationOf, observe, type Memory } from './memory';

/** The inputs of a decision other than the memory. */
export type DecidedFrom = Pick<
  Situation,
  'now' | 'newUid' | 'leaderEpoch' | 'image' | 'fingerprints'
>;

export interface NotedEvent {
  readonly atMs: number;
  readonly event: MemoryEvent;
}

export interface NotedDecision {
  readonly atMs: number;
  readonly given: DecidedFrom;
  readonly rule: string;
  readonly because: string;
  readonly steps: number;
}

export interface Recording {
  /** Incremented when an earlier version could not replay the recording. */
  readonly format: 1;
  readonly from: Memory;
  readonly entries: readonly (NotedEvent | NotedDecision)[];
}

export interface Replayed {
  readonly noted: NotedDecision;
  /** The rule that decided during the replay. */
  readonly rule: string;
  readonly because: string;
  readonly steps: number;
}

export function replay({ from, entries }: Recording): readonly Replayed[] {
  const decisions: Replayed[] = [];
  let memory = from;
  for (const entry of entries) {
    if ('event' in entry) memory = observe(memory, entry.event, entry.atMs);
    else decisions.push(...decidedAgain(memory, entry));
  }
  return decisions;
}

function decidedAgain(memory: Memory, noted: NotedDecision): readonly Replayed[] {
  const { record, state } = memory;
  if (record === null) return [];
  const { given, atMs: nowMs } = noted;
  const observation = observationOf(memory, nowMs);
  const { rule, because, steps } = decide({ ...given, record, state, nowMs, observation });
  return [{ noted, rule, because, steps: steps.length }];
}

export const isSame = ({ noted, rule, because, steps }: Replayed): boolean =>
  noted.rule === rule && noted.because === because && noted.steps === steps;
