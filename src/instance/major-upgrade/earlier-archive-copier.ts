/** Copies the archives of retired systems from peers, so that they outlast the servers that wrote them. */
import { statfs } from 'node:fs/promises';
import { type Log } from '../../adapters/log';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { computeCopyReserveBytes } from '../../core/backups/earlier-systems/archive-files';
import { type MajorUpgradeReport } from '../../core/model/protocol/major-upgrade';
import { type Archive } from '../archive/archive';
import { type BackupManager } from '../backup/backups';
import { BackupCatalogue } from '../backup/catalogue';
import { workerInterval } from '../workers/interval';
import { type Worker, type WorkerRunContext } from '../workers/worker';
import { downloadEarlierArchive, type EarlierArchiveClient } from './earlier-archive-download';
import { EarlierArchiveReader } from './earlier-archive-reader';

export interface EarlierArchiveCopierOptions {
  readonly environment: { readonly archiveVolume: string };
  readonly archive: Pick<Archive, 'stored' | 'isPaused'>;
  readonly backups: Pick<BackupManager, 'listed' | 'listOffered'>;
  readonly peers: EarlierArchiveClient;
  readonly log: Log;
}

export class EarlierArchiveCopier implements Worker {
  readonly name = 'upgrade-archive-copy';
  readonly intervalMs = workerInterval(15_000);
  readonly stallAfterMs = 5 * 60_000;
  readonly #options: EarlierArchiveCopierOptions;
  readonly #onCopied: () => void;
  #systems: readonly string[] = [];
  #peers: readonly string[] = [];
  #abort = new AbortController();
  /** The contents of both archives after the last complete copy, by system and peer. */
  readonly #copied = new Map<string, string>();

  constructor(options: EarlierArchiveCopierOptions, onCopied: () => void) {
    this.#options = options;
    this.#onCopied = onCopied;
  }

  follow(systems: readonly string[], peers: readonly string[]): void {
    // An archive that is no longer wanted may be about to be deleted.
    if (this.#systems.some((each) => !systems.includes(each))) this.#abort.abort();
    [this.#systems, this.#peers] = [systems, peers];
  }

  isEnabled(): boolean {
    return this.#systems.length > 0 && !this.#options.archive.isPaused;
  }

  report(): Pick<MajorUpgradeReport, 'copiedArchives'> {
    const copiedArchives = this.#systems.map((systemIdentifier) => ({
      systemIdentifier,
      from: this.#peers.filter((peer) => this.#copied.has(`${systemIdentifier} ${peer}`)),
    }));
    return copiedArchives.length === 0 ? {} : { copiedArchives };
  }

  async run(work: WorkerRunContext): Promise<void> {
    this.#abort = new AbortController();
    const signal = AbortSignal.any([work.signal, this.#abort.signal]);
    // This throws if the archive volume is unusable.
    const current = await this.#options.archive.stored();
    if (current === null) return;
    const failures: string[] = [];
    for (const system of this.#systems.filter((each) => each !== current.systemIdentifier)) {
      for (const peer of this.#peers) {
        await this.#copy(system, peer, { ...work, signal }).catch((error: unknown) => {
          this.#copied.delete(`${system} ${peer}`);
          // `ServersReady` reports a peer that is down.
          if (error instanceof OperatingError && error.code === 'PeerUnknown') return;
          failures.push(`from ${peer}: ${errorMessage(error)}`);
        });
        if (signal.aborted) return;
      }
    }
    if (failures.length === 0) return;
    const message = `could not copy the archive of a different major version ${failures.join('; ')}`;
    throw new OperatingError('transient', 'CopyFailed', message);
  }

  async #copy(systemIdentifier: string, peer: string, work: WorkerRunContext): Promise<void> {
    const { environment, backups, peers, log } = this.#options;
    const location = { volume: environment.archiveVolume, systemIdentifier };
    const own = new EarlierArchiveReader(location, log);
    const query = { kind: 'contents', systemIdentifier } as const;
    const offered = await peers.readEarlierArchive(peer, query, work.signal);
    const describe = async (): Promise<string> => JSON.stringify([offered, await own.contents()]);
    const key = `${systemIdentifier} ${peer}`;
    if (this.#copied.get(key) === (await describe())) return;
    this.#copied.delete(key);
    if (offered === null) return;
    if (offered.backups.length + Object.keys(offered.folders).length > 0) {
      work.signal.throwIfAborted();
      const catalogue = await BackupCatalogue.open(location);
      await syncDirectory(location.volume);
      const { blocks, bsize } = await statfs(location.volume);
      const reserveBytes = async (): Promise<number> =>
        computeCopyReserveBytes(blocks * bsize, backups.listed, await backups.listOffered());
      const download = { ...work, peers, peer, catalogue, own, reserveBytes, log };
      await downloadEarlierArchive(download, offered);
      this.#onCopied();
    }
    this.#copied.set(key, await describe());
  }
}
