/**
 * A restore drill restores a backup into a temporary server, checks it and deletes it. This proves
 * that the backup is usable and measures the recovery time.
 */
import { type UpgradeRehearsal } from '../../core/model/types/major-upgrade';
import { type ScratchRestoreOutcome } from '../../core/model/types/restore';
import {
  runValidationQuery,
  checkTableIntegrity,
  type RestoreCheckResult,
  type ValidationQueryCheck,
} from './checks';
import { withRecoveredCopy, type ScratchCopy } from './recovered-copy';
import { type ScratchServer } from './scratch-server';

export interface DrillOptions {
  readonly queries: readonly ValidationQueryCheck[];
  /** Rehearses a major upgrade on the copy, after it has passed its checks. */
  readonly rehearse?: (server: ScratchServer) => Promise<UpgradeRehearsal | undefined>;
}

export interface DrillReport extends ScratchRestoreOutcome {
  readonly checks: readonly RestoreCheckResult[];
}

export async function runRestoreDrill(
  copy: ScratchCopy,
  { queries, rehearse }: DrillOptions,
): Promise<DrillReport> {
  const { binDirectory, signal } = copy;
  const checks: RestoreCheckResult[] = [];
  const outcome = await withRecoveredCopy(
    copy,
    'DrillFailed',
    async ({ server, outcome: { problem }, timed }) => {
      const tested = { address: server.address, binDirectory };
      await timed('checkMs', async () => {
        checks.push(...(await checkTableIntegrity(tested, signal)));
        for (const query of queries) checks.push(await runValidationQuery(tested, query, signal));
      });
      if (problem !== null) return { problem };
      const failed = checks.find(({ passed }) => !passed);
      if (failed !== undefined) {
        const message = `${failed.name} failed: ${failed.detail}`;
        return { problem: { reason: 'CheckFailed', message } };
      }
      const upgrade = await rehearse?.(server);
      return { problem: null, ...(upgrade && { upgrade }) };
    },
  );
  return { ...outcome, checks };
}
