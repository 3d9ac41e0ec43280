/** Plans a restore from the local archive, and downloads what it lacks from the off-site store. */
import { type RestoreRequest } from '../../core/backups/archive/choose-backup';
import { errorMessage, hasErrorCode, OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { type RestorePlan } from '../restore/plan';

export type RecallablePlan = Pick<RestorePlan, 'backup' | 'isBehindAll'>;

export interface RecallPorts<Plan> {
  readonly planLocally: () => Promise<Plan>;
  readonly download: (stopsAtNextBackup: boolean) => Promise<void>;
  /** The downloaded backups in the local archive. The WAL that came with them may end early. */
  readonly listRecalled: () => Promise<readonly string[]>;
}

const INCOMPLETE: readonly Reason[] = ['TargetNotReached', 'WalMissing'];

export async function planWithRecall<Plan extends RecallablePlan>(
  { backup, target: { point } }: RestoreRequest,
  { planLocally, download, listRecalled }: RecallPorts<Plan>,
): Promise<Plan> {
  // Searching the whole store for a mistyped name would download all of it.
  const isSearch = backup === null && (point.kind === 'name' || point.kind === 'xid');
  const planWithAllWal = async (): Promise<Plan> => {
    await download(false);
    return await planLocally();
  };
  /** On an abandoned timeline, no gap reveals that the local WAL ends before the store's. */
  const confirm = async (plan: Plan): Promise<Plan> => {
    const endsWithWal = plan.isBehindAll || point.kind === 'latest';
    const recalled = endsWithWal ? await listRecalled() : [];
    return recalled.includes(plan.backup) ? await planWithAllWal() : plan;
  };
  const recover = async (error: unknown): Promise<Plan> => {
    const mayEndEarly = hasErrorCode(error, ...INCOMPLETE) && !isSearch;
    const isOlder = hasErrorCode(error, 'TargetUnreachable');
    if (!isOlder && !(mayEndEarly && (await listRecalled()).length > 0)) throw error;
    await download(true);
    return await planLocally().then(confirm, async (again: unknown) => {
      if (!hasErrorCode(again, 'TargetUnreachable', ...INCOMPLETE)) throw again;
      return await planWithAllWal();
    });
  };
  try {
    return await planLocally().then(confirm, recover);
  } catch (error) {
    if (!isSearch || !hasErrorCode(error, 'TargetNotReached')) throw error;
    const message = `${errorMessage(error)}. To search the off-site copy, specify an earlier backup with --backup`;
    throw new OperatingError('refused', 'TargetNotReached', message, error);
  }
}

/** Replaces lost or damaged WAL from the store before a refusal advises giving up commits. */
export async function planWithReplacedWal<Plan>(ports: {
  readonly planLocally: () => Promise<Plan>;
  readonly hasDamage: () => boolean;
  readonly download: () => Promise<void>;
}): Promise<Plan> {
  try {
    return await ports.planLocally();
  } catch (error) {
    const isLost =
      hasErrorCode(error, 'WalMissing', 'WalDamaged') ||
      (hasErrorCode(error, 'TargetUnreachable', 'TargetNotReached') && ports.hasDamage());
    if (!isLost || !(error instanceof OperatingError)) throw error;
    await ports.download().catch((cause: unknown) => {
      const message = `${error.message}. The off-site copy could not supply this WAL: ${errorMessage(cause)}`;
      throw new OperatingError(error.kind, error.code, message, error);
    });
    return await ports.planLocally();
  }
}
