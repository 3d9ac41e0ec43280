/** A temporary copy whose replay pauses at given records, so that its catalog can be read. */
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { type CatalogRows, SQL } from '../../core/backups/restore/drop-verdict';
import { type Archive } from '../archive/archive';
import { type BackupCatalogue } from '../backup/catalogue';
import { type RestorePlan } from './plan';
import { withScratchCopy, type CopyOrder, type ScratchCopyEnvironment } from './scratch-copy';
import { ScratchServer } from './scratch-server';

export interface PausedCopyOptions
  extends ScratchCopyEnvironment, Omit<CopyOrder, 'plan' | 'lease' | 'name'> {
  readonly archive: Pick<Archive, 'recoverySource' | 'damaged' | 'fetchForRestore'>;
  readonly catalogue: BackupCatalogue;
}

export type Query = ReturnType<typeof createQuery>;
export type Pause = (lsn: string, isExclusive: boolean) => Promise<Query>;

const createQuery =
  ({ address }: ScratchServer) =>
  <Name extends keyof CatalogRows>(name: Name, database?: string, values: unknown[] = []) =>
    withLocalConnection({ ...address, ...(database && { database }) }, (connection) =>
      connection.query<CatalogRows[Name]>(SQL[name], { values, timeoutMs: 600_000 }),
    );

export async function withPausedCopy(
  options: PausedCopyOptions,
  plan: RestorePlan,
  work: (pause: Pause) => Promise<void>,
): Promise<void> {
  const lease = await options.catalogue.leaseChain(plan.backup);
  await withScratchCopy(options, { ...options, plan, lease, name: 'drop' }, async (copy) => {
    const server = new ScratchServer(copy);
    const pause: Pause = async (lsn, isExclusive) => {
      const target = { ...plan.target, point: { kind: 'lsn', lsn }, isExclusive } as const;
      await server.pause({ ...copy.recovery, target }, options.signal);
      return createQuery(server);
    };
    const done = copy.unpackBackup().then(() => work(pause));
    await done.finally(() => server.remove());
  }).finally(lease.release);
}
