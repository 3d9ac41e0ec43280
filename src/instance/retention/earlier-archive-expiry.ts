/** Deletes the archives of the systems that major upgrades have replaced, if the deletion gate agrees. */
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { openOffSiteRepository } from '../../adapters/stores/off-site-repository';
import { summarizeBackup } from '../../core/backups/backup';
import { type CataloguedBackup } from '../../core/model/types/backup';
import { type UpgradeFollowUp } from '../../core/model/protocol/major-upgrade';
import { type RetiredSystem } from '../../core/model/types/major-upgrade';
import { BACKUP_METADATA_PREFIX } from '../../core/backups/off-site/items';
import { ruleOnEarlierArchive } from '../../core/backups/retention/gate';
import { partOf, type Permitted } from '../../core/backups/retention/permit';
import { type ActionDependencies } from '../action-context';
import { type WalArchiveReader } from '../archive/archive';
import { BackupCatalogue } from '../backup/catalogue';
import { getAssignedSettings } from '../postgres/configuration';
import { OffSiteLocation } from '../off-site/location';
import { deleteRetiredCopy } from '../off-site/retired-copy';
import { spoolDirectoryPath } from '../volume/volume';
import { workerInterval } from '../workers/interval';
import { type WorkerSupervisor } from '../workers/supervisor';
import { type WorkerRunContext } from '../workers/worker';
import { readClocks, type RetentionContext } from './retention';

type Dependencies = ActionDependencies<'archive' | 'environment' | 'log' | 'state'>;
type Place = 'local' | 'off-site';

interface Archives {
  list(system: string): Promise<{ backups: readonly CataloguedBackup[]; mayHaveDumps: boolean }>;
  remove(system: Permitted<string>): Promise<void>;
}

const RETRY_MS = { local: workerInterval(15_000), 'off-site': workerInterval(5 * 60_000) };
/** Deleting a large directory reports no progress. */
const RUN_MAX_MS = 24 * 3_600_000;

export class EarlierArchiveExpiry {
  readonly #dependencies: Dependencies;
  #order: UpgradeFollowUp = {};
  #deletedCount = 0;
  #context: RetentionContext | null = null;
  /** The systems that this process has already handled. */
  readonly #handled = { local: new Set<string>(), 'off-site': new Set<string>() };
  readonly #refusals = new Map<Place, { readonly because: string; readonly atMs: number }>();

  constructor(dependencies: Dependencies, supervisor: Pick<WorkerSupervisor, 'start'>) {
    this.#dependencies = dependencies;
    for (const place of ['local', 'off-site'] as const) {
      supervisor.start({
        name: `upgrade-${place}-cleanup`,
        intervalMs: 1000,
        stallAfterMs: RUN_MAX_MS,
        isEnabled: () => this.#expired(place).length > 0,
        isDue: () =>
          performance.now() - (this.#refusals.get(place)?.atMs ?? -Infinity) > RETRY_MS[place],
        run: async (work) => await this.#expire(place, work),
      });
    }
  }

  follow(order: UpgradeFollowUp, context: RetentionContext): void {
    this.#order = order;
    this.#context = context;
    // An archive that is retained again can be copied back from a peer.
    for (const system of order.retained ?? []) this.#handled.local.delete(system);
  }

  get deletedCount(): number {
    return this.#deletedCount;
  }

  /** Why archives are kept although the operator leader regards them as expired. */
  get refusals(): readonly string[] {
    return [...this.#refusals]
      .filter(([place]) => this.#expired(place).length > 0)
      .map(
        ([place, { because }]) =>
          `the ${place} archive of a different major version is kept, because ${because}`,
      );
  }

  #expired(place: Place): readonly RetiredSystem[] {
    const { volume } = this.#dependencies.state.values;
    if (volume.kind !== 'tagged') return [];
    const { expired = [], expiredOffSite = [], retired = [] } = this.#order;
    const ids = (place === 'local' ? expired : expiredOffSite).filter(
      (id) =>
        /^\d+$/.test(id) && id !== volume.tag.systemIdentifier && !this.#handled[place].has(id),
    );
    return retired.filter(({ systemIdentifier }) => ids.includes(systemIdentifier));
  }

  async #expire(place: Place, work: WorkerRunContext): Promise<void> {
    const wal = await this.#dependencies.archive.stored();
    if (wal === null) return;
    const archives = place === 'local' ? this.#onVolume() : await this.#inStore(wal, work);
    if (archives === null || this.#context === null) return;
    const backups = (await archives.list(wal.systemIdentifier)).backups.map((each) =>
      summarizeBackup(each),
    );
    for (const retired of this.#expired(place)) {
      const { mayHaveDumps } = await archives.list(retired.systemIdentifier);
      const { rules, offSiteRules = rules } = this.#context;
      const ruling = ruleOnEarlierArchive({
        retired,
        mayHaveDumps,
        current: { ...wal, histories: wal.histories(), backups },
        rules: place === 'local' ? rules : offSiteRules,
        clocks: readClocks(this.#context),
      });
      if ('system' in ruling) {
        await archives.remove(ruling.system);
        this.#handled[place].add(ruling.system);
        if (place === 'local') this.#deletedCount += 1;
      } else this.#refusals.set(place, { ...ruling, atMs: performance.now() });
    }
  }

  #onVolume(): Archives {
    const { environment, log } = this.#dependencies;
    const { archiveVolume: volume } = environment;
    return {
      list: async (systemIdentifier) => {
        const { backups, broken } = await BackupCatalogue.view({ volume, systemIdentifier }).list();
        const mayHaveDumps = broken.length > 0 || backups.some(({ method }) => method === 'dump');
        return { backups, mayHaveDumps };
      },
      remove: async (systemIdentifier) => {
        // After the rename, a partly deleted archive is never mistaken for a restorable one.
        const expired = join(volume, `${systemIdentifier}.expired`);
        await removeLargeTree(expired);
        if (!(await readdir(volume)).includes(systemIdentifier)) return;
        await rename(join(volume, systemIdentifier), expired);
        await removeLargeTree(expired);
        log.info('Deleted the expired archive of a different major version', { systemIdentifier });
      },
    };
  }

  async #inStore(
    { systemIdentifier, segmentBytes }: WalArchiveReader,
    work: WorkerRunContext,
  ): Promise<Archives | null> {
    const { environment, state, log } = this.#dependencies;
    const { cluster, secretsDirectory, remoteVolume: volume } = environment;
    const spec = getAssignedSettings(state).archive.remote;
    if (spec === undefined) return null;
    const remote = await openOffSiteRepository({ spec, secretsDirectory, volume });
    const current = `${cluster}/${systemIdentifier}`;
    return {
      list: async (system) => {
        const location = new OffSiteLocation({
          remote,
          segmentBytes,
          base: `${cluster}/${system}`,
          spoolDirectory: spoolDirectoryPath(environment.dataVolume),
          throttle: () => Promise.resolve(),
        });
        await location.list(work, undefined, BACKUP_METADATA_PREFIX);
        return { backups: location.described, mayHaveDumps: location.mayHaveDumps };
      },
      remove: async (system) => {
        const base = partOf(system, `${cluster}/${system}`);
        const because = await deleteRetiredCopy(remote, { base, current }, work);
        if (because !== null) {
          log.warn('Could not delete an expired off-site copy', { base, because });
        }
      },
    };
  }
}
