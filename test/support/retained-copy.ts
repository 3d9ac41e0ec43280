/** An archive volume or a store in memory, to which the real retention code applies a policy. */
import { createLogger } from 'winston';
import { filterSegmentsFrom } from '../../src/core/backups/archive/inventory';
import { type SegmentInventory } from '../../src/core/model/types/archive';
import { DEFAULT_WAL_SEGMENT_BYTES as segmentBytes } from '../../src/core/backups/archive/wal-files';
import { type BackupSummary, type CataloguedBackup } from '../../src/core/model/types/backup';
import { RetentionEnforcer, type RetentionContext } from '../../src/instance/retention/retention';
import { listStoredTierBackups } from '../../src/core/backups/retention/off-site';
import { type PrunableArchive } from '../../src/core/backups/retention/pruning';
import { type StoredOffSite } from '../../src/core/model/protocol/off-site-report';
import { summarizeBackup } from '../../src/core/backups/backup';

const silent = createLogger({ silent: true });

/** Each backup lies within the segment that has its number. Two segments follow it. */
export type Taken = CataloguedBackup & { readonly segment: number };

export class Copy {
  backups: readonly Taken[] = [];
  inventory: SegmentInventory = [];
  /** The backups that peers claim to have. */
  offered: readonly BackupSummary[] = [];
  /** Makes one listing omit a backup, after this many complete listings. */
  omission: { after: number; readonly index: number } | null = null;

  get ids(): readonly string[] {
    return this.backups.map(({ id }) => id);
  }

  get archive(): PrunableArchive {
    const backups = this.backups.map((each) => summarizeBackup(each));
    return { backups, segmentBytes, inventory: this.inventory, histories: {} };
  }

  /** What the servers learn about this store. */
  describe(rules: RetentionContext['rules']): StoredOffSite {
    const { ids, inventory, archive } = this;
    return { ids, inventory, tierBackups: listStoredTierBackups(archive, rules) };
  }

  #list(): readonly Taken[] {
    const { omission, backups } = this;
    const isDue = omission !== null && omission.after-- === 0;
    return isDue ? backups.toSpliced(omission.index % backups.length, 1) : backups;
  }

  async prune(
    context: Omit<RetentionContext, 'timeline' | 'replayedLsn'>,
    inUse: readonly string[] = [],
  ): Promise<void> {
    const { inventory } = this;
    const enforcer = new RetentionEnforcer({
      log: { info: () => silent, warn: () => silent },
      signal: new AbortController().signal,
      wal: {
        isPaused: false,
        retained: () =>
          Promise.resolve({
            systemIdentifier: '7',
            segmentBytes,
            inventory,
            clusterInventory: inventory,
            histories: {},
          }),
        setRetentionCutoffs: () => undefined,
        discard: (_, [floor]) =>
          Promise.resolve(
            (this.inventory = filterSegmentsFrom(inventory, floor?.below ?? 0)).length,
          ),
      },
    });
    enforcer.setContext({ ...context, timeline: 1, replayedLsn: null });
    const remove = (id: string) =>
      Promise.resolve(void (this.backups = this.backups.filter((each) => each.id !== id)));
    await enforcer.apply(
      {
        systemIdentifier: '7',
        inUse,
        remove,
        list: () => Promise.resolve({ backups: this.#list(), broken: [] }),
        ids: () => Promise.resolve(this.#list().map(({ id }) => id)),
      },
      this.offered,
    );
  }
}
