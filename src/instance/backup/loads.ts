/** Executes orders to load a dump on the primary. Each order runs once, even if it fails. */
import { type Log } from '../../adapters/log';
import { describeDamage } from '../../core/backup/damage';
import { type LoadOrder, type LoadWork } from '../../core/backup/load';
import { messageOf, OperatingError } from '../../core/errors';
import { type Machine } from '../../core/postgres/settings';
import { truncate } from '../../core/truncate';
import { type BackupCatalogue } from './catalogue';
import { loadDump } from './load-dump';

export interface LoadsOptions {
  readonly machine: Machine;
  readonly binDirectory: string;
  readonly catalogue: () => Promise<BackupCatalogue>;
  readonly ensureIntact: (id: string, signal: AbortSignal) => Promise<boolean>;
  readonly log: Log;
}

export class Loads {
  readonly #options: LoadsOptions;
  readonly #closed = new AbortController();
  #work: LoadWork | null = null;

  constructor(options: LoadsOptions) {
    this.#options = options;
  }

  get work(): LoadWork | null {
    return this.#work;
  }

  /** A new order never interrupts a running load, which would leave a partial database. */
  obey(order: LoadOrder | null): void {
    if (order === null || order.id === this.#work?.id || this.#work?.state === 'running') return;
    void this.#carryOut(order);
  }

  close(): void {
    this.#closed.abort();
  }

  /** pg_restore would load altered rows from an uncompressed dump without an error. */
  async #requireIntact(id: string): Promise<void> {
    const { catalogue, ensureIntact } = this.#options;
    if (await ensureIntact(id, this.#closed.signal)) return;
    const damage = describeDamage([await (await catalogue()).get(id)]);
    if (damage === null) return;
    const message = `could not load the dump: ${damage}. Start a server that has an intact copy and retry, or load a different dump`;
    throw new OperatingError('refused', 'BackupDamaged', message);
  }

  async #carryOut(order: LoadOrder): Promise<void> {
    const { machine, binDirectory, catalogue, log } = this.#options;
    const { id, backup, database } = order;
    const say = (state: LoadWork['state'], words: string): void => {
      this.#work = { id, state, words: truncate(words) };
    };
    log.info('Loading a dump', { backup, database });
    say('running', 'starting');
    try {
      say('running', 'verifying checksums');
      await this.#requireIntact(backup);
      await loadDump(order, {
        catalogue: await catalogue(),
        machine,
        binDirectory,
        signal: this.#closed.signal,
        onProgress: (words) => say('running', words),
      });
      say('done', 'loaded');
      log.info('Dump loaded', { backup, database });
    } catch (error) {
      say('failed', messageOf(error));
      log.error('Could not load the dump', { backup, database, error: messageOf(error) });
    }
  }
}
