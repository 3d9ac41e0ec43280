/** Checks that no backup disappears which the retention policy certainly keeps. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { archiveVolumeName } from '../../../src/core/base/names';
import { type BackupStatus } from '../../../src/core/reporting/status';
import { type Layout } from '../layout';
import { Difference, type Life } from '../life';
import { CLUSTER } from '../place/place';

type SeenBackup = Pick<BackupStatus, 'id' | 'method' | 'offSite'>;

/** Returns the reason for each promised backup. A life is shorter than any period of the policy. */
export function listPromisedBackups(
  { retention, store }: Layout,
  seen: readonly SeenBackup[],
): readonly (readonly [id: string, because: string])[] {
  if (retention === 'none' || retention === 'max-age') {
    return seen.map(({ id }) => [id, 'the policy expires nothing yet']);
  }
  const bases = seen.filter(({ method }) => method !== 'dump');
  const promised = [
    [bases.at(-1), 'it is the newest backup'],
    [
      retention === 'keep-2' ? bases.at(-2) : undefined,
      'it is one of the two newest intact backups',
    ],
    [seen.findLast(({ method }) => method === 'dump'), 'it is the newest dump'],
    [
      store === 'tiers' ? bases.find(({ offSite }) => offSite) : undefined,
      'it is the monthly backup',
    ],
  ] as const;
  return promised.flatMap(([backup, because]) => (backup ? [[backup.id, because] as const] : []));
}

export class RetentionWatch {
  readonly #life: Life;
  readonly #seen = new Map<string, BackupStatus>();
  /** The backups that the policy has not promised at some time, and that may thus be gone. */
  readonly #released = new Set<string>();

  constructor(life: Life) {
    this.#life = life;
  }

  /** Notes the backups in the status, and looks for the promised ones on the volumes and in the bucket. */
  check(): void {
    const { place, layout, reached } = this.#life;
    if (layout === null) return;
    for (const backup of place.status()?.backups ?? []) {
      if (this.#seen.get(backup.id)?.offSite !== true) this.#seen.set(backup.id, backup);
      if (backup.parent !== null) reached.add('an incremental backup');
      if (backup.on.length === 0 && backup.offSite) reached.add('a backup that only a tier keeps');
    }
    this.#checkPromised(layout);
  }

  #checkPromised(layout: Layout): void {
    const { model } = this.#life;
    const seen = [...this.#seen.values()].toSorted((a, b) => (a.id < b.id ? -1 : 1));
    const counted = seen.filter(({ id }) => !this.#isBeyondRepair(id));
    const promised = listPromisedBackups(layout, counted);
    for (const { id } of seen) if (promised.every(([each]) => each !== id)) this.#released.add(id);
    for (const [id, because] of promised) {
      const isExcused =
        model.damagedBackups !== undefined &&
        (model.damagedBackups.includes(id) || this.#released.has(id));
      if (isExcused || this.#exists(id)) continue;
      throw new Difference(`the only copy of backup ${id} was deleted, although ${because}`);
    }
  }

  /** Whether the only copy of a backup or of one of its ancestors is damaged. */
  #isBeyondRepair(id: string): boolean {
    const { wanted, model } = this.#life;
    if (wanted.servers.length > 1 || wanted.keys !== undefined) return false;
    const parent = this.#seen.get(id)?.parent;
    return (
      model.damagedBackups?.includes(id) === true ||
      (parent != null && this.#isBeyondRepair(parent))
    );
  }

  #exists(id: string): boolean {
    const { place, wanted } = this.#life;
    const names = [...place.bucket.objects.keys()];
    return (
      wanted.servers.some((server) => findBackupFolder(this.#life, server, id) !== null) ||
      names.some((name) => name.includes(`/backups/${id}/`) && name.endsWith('.end'))
    );
  }
}

export function findBackupFolder({ place }: Life, server: string, id: string): string | null {
  const volume = place.swarm.volume(archiveVolumeName(CLUSTER, server));
  const folders = readdirSync(volume).map((system) => join(volume, system, 'backups', id));
  return folders.find((folder) => existsSync(folder)) ?? null;
}
