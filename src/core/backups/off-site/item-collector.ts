/**
 * Groups the objects in a paginated listing of the off-site store by the file or backup that they
 * belong to. A store can hold a million segments. To limit memory use, individual part numbers are
 * kept only for incomplete uploads.
 */
import { type RemoteFileMap, type RemoteFile, type UploadPart } from './parts';

interface PendingRun {
  readonly item: string;
  readonly run: string;
  readonly indexes: Set<number>;
  parts: number | null;
}

const NO_RUNS: RemoteFile['runs'] = new Map();

export class RemoteFileCollector {
  readonly #items = new Map<string, RemoteFile>();
  readonly #pending = new Map<string, PendingRun>();

  add({ item, run, index, isLast }: UploadPart): void {
    const key = `${item}/${run}`;
    const pending = this.#pending.get(key) ?? { item, run, indexes: new Set(), parts: null };
    pending.indexes.add(index);
    if (isLast) pending.parts = index + 1;
    if (pending.indexes.size !== pending.parts) {
      this.#pending.set(key, pending);
      return;
    }
    this.#pending.delete(key);
    const completeUpload = { run, parts: pending.parts };
    const existing = this.#items.get(item);
    if (existing === undefined) this.#items.set(item, { runs: NO_RUNS, completeUpload });
    else {
      this.#items.set(item, {
        ...existing,
        alternatives: [...(existing.alternatives ?? []), completeUpload],
      });
    }
  }

  finish(): RemoteFileMap {
    for (const { item, run, indexes } of this.#pending.values()) {
      const existing = this.#items.get(item) ?? { runs: NO_RUNS, completeUpload: null };
      this.#items.set(item, { ...existing, runs: new Map(existing.runs).set(run, indexes) });
    }
    return this.#items;
  }
}
