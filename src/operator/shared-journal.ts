/** Adds the events that earlier leaders stored on their nodes to this operator's journal. */
import { askOperator } from '../adapters/control/local-server';
import { type ApiRoute } from '../adapters/control/routes';
import { type SigningKeys } from '../adapters/control/signing';
import { type Log } from '../adapters/log';
import { errorMessage } from '../core/base/errors';
import { mergeHistories, type HistoryEntry } from '../core/reconcile/history';
import { type EventJournal } from './journal';

const PATH = '/v1/journal';
/** Shorter than the timeout with which a follower forwards the CLI's request. */
const TIMEOUT_MS = 2_500;
/** `pgswarm events --watch` reads the history every few seconds. */
const RETRY_AFTER_MS = 30_000;

export interface SharedJournalPorts {
  readonly own: EventJournal;
  /** Returns the other operators, each as `HOST:PORT`. */
  readonly peers: () => readonly string[];
  readonly keys: () => SigningKeys | null;
  readonly log: Pick<Log, 'warn'>;
}

export class SharedJournal implements EventJournal {
  readonly #ports: SharedJournalPorts;
  /** Only the leader adds entries, so another operator's journal is read once per leadership. */
  readonly #received = new Map<string, readonly HistoryEntry[]>();
  readonly #retryAtMs = new Map<string, number>();

  constructor(ports: SharedJournalPorts) {
    this.#ports = ports;
  }

  /** Serves this operator's entries to the leader. */
  readonly route: ApiRoute = {
    method: 'POST',
    path: PATH,
    isLocal: true,
    handle: (_, body) => this.#ports.own.read((body as { readonly cluster: string }).cluster, ''),
  };

  add(cluster: string, entries: readonly HistoryEntry[]): void {
    this.#ports.own.add(cluster, entries);
  }

  removeExpired(clusters: readonly string[]): void {
    this.#ports.own.removeExpired(clusters);
  }

  async read(cluster: string, since: string): Promise<readonly HistoryEntry[]> {
    const histories = await Promise.all([
      this.#ports.own.read(cluster, since),
      ...this.#ports.peers().map((peer) => this.#readFrom(peer, cluster)),
    ]);
    // Each leader records the last `apply` again, under its own term. The first record is the right one.
    const entries = histories.flat().filter(({ at }) => at >= since);
    return mergeHistories(entries.toSorted((a, b) => a.term - b.term));
  }

  /** Must be called when this operator stops leading. */
  forget(): void {
    this.#received.clear();
    this.#retryAtMs.clear();
  }

  async #readFrom(peer: string, cluster: string): Promise<readonly HistoryEntry[]> {
    const [known, keys] = [this.#received.get(`${peer} ${cluster}`), this.#ports.keys()];
    const isPaused = performance.now() < (this.#retryAtMs.get(peer) ?? 0);
    if (known !== undefined || keys === null || isPaused) return known ?? [];
    try {
      const request = { method: 'POST', path: PATH, body: { cluster } };
      const { status, body } = await askOperator(keys, peer, request, TIMEOUT_MS);
      if (status !== 200) throw new Error(`HTTP status ${status}: ${body}`);
      const entries = JSON.parse(body) as readonly HistoryEntry[];
      this.#received.set(`${peer} ${cluster}`, entries);
      return entries;
    } catch (error) {
      this.#retryAtMs.set(peer, performance.now() + RETRY_AFTER_MS);
      const fields = { peer, cluster, error: errorMessage(error) };
      this.#ports.log.warn("Could not read another operator's event history", fields);
      return [];
    }
  }
}
