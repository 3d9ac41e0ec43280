/**
 * Records the events and decisions surrounding each change to a cluster, and keeps the compressed
 * recordings in memory. Periods without changes are discarded. They are not needed for replay,
 * because each recording starts with a snapshot of the leader's in-memory state.
 */
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { type Decision } from '../../core/reconcile/decide';
import { type ClusterCacheEvent } from '../../core/reconcile/leader-memory/events';
import { type ClusterCacheState } from '../../core/reconcile/leader-memory/memory';
import { type DecisionRecording } from '../../core/reconcile/leader-memory/recording';
import { type ClusterSnapshot } from '../../core/model/situation';
import { encodeRecording } from '../../adapters/control/codec';

/** Limits the size of a recording if the cluster takes a long time to settle. */
const MAX_ENTRIES = 1000;
const RECORDINGS_MAX = 60;

const pack = async (recording: DecisionRecording): Promise<Buffer> =>
  await promisify(gzip)(JSON.stringify(encodeRecording(recording)));

export class DecisionRecorder {
  #from: ClusterCacheState | null = null;
  #entries: DecisionRecording['entries'][number][] = [];
  #rule = '';
  #hasChanged = false;
  #packed: readonly Promise<Buffer>[] = [];

  /** Records an event. `before` is the in-memory state before the event. */
  recordEvent(before: ClusterCacheState, event: ClusterCacheEvent, atMs: number): void {
    this.#from ??= before;
    this.#entries.push({ atMs, event });
  }

  recordDecision(
    memory: ClusterCacheState,
    { rule, because, steps }: Decision,
    situation: ClusterSnapshot,
  ): void {
    const { nowMs: atMs, now, newUid, leaderEpoch, image, fingerprints } = situation;
    const given = { now, newUid, leaderEpoch, image, fingerprints };
    this.#from ??= memory;
    this.#entries.push({ atMs, given, rule, because, steps: steps.length });
    const isUnchanged = steps.length === 0 && rule === this.#rule;
    this.#rule = rule;
    this.#hasChanged ||= !isUnchanged;
    if (isUnchanged || this.#entries.length >= MAX_ENTRIES) this.#startRecording(memory);
  }

  /** Returns the recordings as gzipped JSON, oldest first. */
  async recordings(): Promise<readonly Buffer[]> {
    const packed = await Promise.all(this.#packed);
    return this.#from === null ? packed : [...packed, await pack(this.#recording(this.#from))];
  }

  #recording(from: ClusterCacheState): DecisionRecording {
    return { format: 1, from, entries: this.#entries };
  }

  #startRecording(memory: ClusterCacheState): void {
    if (this.#hasChanged && this.#from !== null) {
      this.#packed = [...this.#packed, pack(this.#recording(this.#from))].slice(-RECORDINGS_MAX);
    }
    this.#from = memory;
    this.#entries = [];
    this.#hasChanged = false;
  }
}
