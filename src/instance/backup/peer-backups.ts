/** Finds backups that exist on peers but not locally, and copies them to this server. */
import { type PeerClient } from '../../adapters/control/peer-client';
import { type Log } from '../../adapters/log';
import { runWithTimeout } from '../../adapters/timeout';
import { isBackupCorrupt } from '../../core/backups/damage';
import { summarizeBackup } from '../../core/backups/backup';
import { type BackupSummary } from '../../core/model/types/backup';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { WORKER_FAILED_CODE } from '../../core/model/workers';
import { type WorkerRunContext } from '../workers/worker';
import { type BackupCatalogue } from './catalogue';
import { BackupCopier, type BackupPeers } from './copies';
import { BackupSender } from './sender';

export type PeerBackupClient = BackupPeers & Pick<PeerClient, 'listBackups'>;

export interface PeerBackupsOptions {
  readonly peers: PeerBackupClient;
  readonly onDiscovered: () => void;
  readonly onCopied: () => Promise<unknown>;
  readonly onSuspect: (id: string) => void;
  readonly log: Log;
}

interface Offer {
  readonly peer: string;
  readonly backup: BackupSummary;
  /**
   * The number of copy attempts. It is incremented before each attempt, so that stalled attempts
   * are counted.
   */
  attempts: number;
}

const REQUEST_TIMEOUT_MS = 15_000;

export class PeerBackups {
  readonly sender: BackupSender;
  readonly #copier: BackupCopier;
  readonly #catalogue: BackupCatalogue;
  readonly #options: PeerBackupsOptions;
  /** The backups available from each peer, oldest first. */
  readonly #offers = new Map<string, readonly Offer[]>();

  constructor(catalogue: BackupCatalogue, options: PeerBackupsOptions) {
    this.#catalogue = catalogue;
    this.#options = options;
    this.#copier = new BackupCopier(catalogue, options.peers);
    this.sender = new BackupSender(catalogue, options.onSuspect);
  }

  /** The backups that the last scan found on peers but not locally, without duplicates. */
  get offered(): readonly BackupSummary[] {
    const offers = [...this.#offers.values()].flat();
    return [...new Map(offers.map(({ backup }) => [backup.id, backup])).values()];
  }

  /**
   * Queries all peers concurrently, so that an unresponsive peer does not delay the discovery of
   * backups on other peers.
   */
  async discover(peers: readonly string[], run: WorkerRunContext): Promise<void> {
    for (const peer of this.#offers.keys()) if (!peers.includes(peer)) this.#offers.delete(peer);
    const local = new Set(await this.#catalogue.ids());
    const failures = await Promise.all(peers.map((peer) => this.#discoverAt(peer, local, run)));
    throwFirst(failures.flat());
  }

  /**
   * Copies missing backups from peers, oldest first, because an incremental backup needs its
   * parent. Failed copies are retried last, so that a copy that always hangs cannot starve the
   * others.
   */
  async copy(
    isWanted: (id: string) => boolean,
    { signal, progress }: WorkerRunContext,
  ): Promise<void> {
    const offers = [...this.#offers.values()].flat().toSorted((a, b) => a.attempts - b.attempts);
    const failures = new Map<string, readonly OperatingError[]>();
    for (const offer of offers) {
      const { peer } = offer;
      const { id } = offer.backup;
      signal.throwIfAborted();
      if (!isWanted(id) || (await this.#catalogue.ids()).includes(id)) continue;
      offer.attempts += 1;
      try {
        await this.#copier.pull({ peer, id, signal, onProgress: progress });
      } catch (error) {
        const failure = collectPeerFailure(`copy backup ${id} from ${peer}`, error);
        failures.set(id, [...(failures.get(id) ?? []), ...failure]);
        continue;
      }
      failures.delete(id);
      this.#options.log.info('Copied a backup from a peer', { id, peer });
      await this.#options.onCopied();
    }
    throwFirst([...failures.values()].flat());
  }

  /**
   * Repairs each corrupt local backup from the first peer that has intact copies of the damaged
   * files.
   */
  async repair(peers: readonly string[], run: WorkerRunContext): Promise<void> {
    const failures: OperatingError[] = [];
    for (const { id } of (await this.#catalogue.list()).backups.filter(isBackupCorrupt)) {
      failures.push(...(await this.#repairOne(id, peers, run)));
    }
    throwFirst(failures);
  }

  async #repairOne(
    id: string,
    peers: readonly string[],
    { signal, progress }: WorkerRunContext,
  ): Promise<readonly OperatingError[]> {
    const failures: OperatingError[] = [];
    for (const peer of peers) {
      signal.throwIfAborted();
      try {
        const ids = await runWithTimeout(REQUEST_TIMEOUT_MS, [signal], (limit) =>
          this.#options.peers.listBackups(peer, this.#catalogue.systemIdentifier, limit),
        );
        if (!ids.includes(id)) continue;
        await this.#copier.repair({ peer, id, signal, onProgress: progress });
        this.#options.log.info("Repaired a damaged backup using a peer's copy", { id, peer });
        await this.#options.onCopied();
        return [];
      } catch (error) {
        failures.push(...collectPeerFailure(`repair backup ${id} from ${peer}`, error));
      }
    }
    return failures;
  }

  async #discoverAt(
    peer: string,
    local: ReadonlySet<string>,
    { signal, progress }: WorkerRunContext,
  ): Promise<readonly OperatingError[]> {
    const failures: OperatingError[] = [];
    const request = <T>(action: string, send: (limit: AbortSignal) => Promise<T>) =>
      runWithTimeout(REQUEST_TIMEOUT_MS, [signal], send).catch((error: unknown) => {
        failures.push(...collectPeerFailure(action, error));
        return null;
      });
    const describe = async (id: string): Promise<Offer | null> =>
      await request(`read the metadata for backup ${id} from ${peer}`, async (limit) => {
        const backup = await this.#copier.describe(peer, id, limit);
        progress();
        return { peer, backup: summarizeBackup({ ...backup, verification: null }), attempts: 0 };
      });
    const ids = await request(`list the backups on ${peer}`, (limit) =>
      this.#options.peers.listBackups(peer, this.#catalogue.systemIdentifier, limit),
    );
    // A backup's metadata never changes, so it is requested only once.
    const known = new Map(this.#offers.get(peer)?.map((offer) => [offer.backup.id, offer]));
    const offers: Offer[] = [];
    for (const id of ids ?? []) {
      const offer = local.has(id) ? null : (known.get(id) ?? (await describe(id)));
      if (offer !== null) offers.push(offer);
    }
    this.#offers.set(peer, offers);
    if (offers.some(({ backup }) => !known.has(backup.id))) this.#options.onDiscovered();
    return failures;
  }
}

/**
 * Wraps the error from a peer request. The error is ignored if the peer has no running container,
 * because the `ServersReady` condition already reports that.
 */
function collectPeerFailure(action: string, error: unknown): readonly OperatingError[] {
  const code = error instanceof OperatingError ? error.code : WORKER_FAILED_CODE;
  if (code === 'PeerUnknown') return [];
  return [
    new OperatingError('transient', code, `could not ${action}: ${errorMessage(error)}`, error),
  ];
}

function throwFirst([first, ...others]: readonly OperatingError[]): void {
  if (first === undefined) return;
  const more = others.length === 0 ? '' : ` (and ${others.length} more)`;
  throw new OperatingError(first.kind, first.code, `${first.message}${more}`, first);
}
