/** Builds a standby's upgraded data directory from its own files and the primary's bundle. */
import { rm, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type MajorUpgradeOrder } from '../../core/model/protocol/major-upgrade';
import { type ActionContext } from '../action-context';
import { writeStandbySignal } from '../postgres/data-directory';
import { dataDirectory } from '../volume/volume';
import { bundlePath, linkFromBundle } from './bundle';
import { hasUndoCopyFor } from './undo-copy';

export type LinkOrder = Extract<MajorUpgradeOrder, { step: 'link' }>;

/** Long enough for the primary's container to restart. */
const DOWNLOAD_RETRY_MS = 60_000;
const DOWNLOAD_PAUSE_MS = 500;

/**
 * Throws unless the standby's files equal those that pg_upgrade linked: having received the last WAL
 * is not enough.
 */
export async function assertStandbyCanLink(
  context: ActionContext,
  { id, end }: LinkOrder,
): Promise<void> {
  const { report } = context.postgres;
  const { isRewindInterrupted, strayLsn } = context.state.values.markers;
  const control = report.state === 'stopped' ? report.control : null;
  const refuse = (because: string): OperatingError =>
    new OperatingError('refused', 'UpgradeFailed', because);
  if (
    control?.clusterState !== 'shut down in recovery' ||
    isRewindInterrupted ||
    strayLsn !== undefined
  ) {
    throw refuse('the standby did not shut down cleanly');
  }
  if (control.timeline !== end.timeline || control.endLsn !== end.lsn) {
    throw refuse(
      `the standby replayed WAL up to ${control.endLsn}, but the primary stopped at ${end.lsn}`,
    );
  }
  if (!(await hasUndoCopyFor(context.environment.dataVolume, id))) {
    throw refuse('the standby has no undo copy');
  }
}

export async function linkStandbyFiles(
  context: ActionContext,
  order: LinkOrder,
  next: string,
  signal: AbortSignal,
): Promise<void> {
  const { dataVolume } = context.environment;
  try {
    await downloadBundle(context, order, signal);
    await linkFromBundle(bundlePath(dataVolume), { old: dataDirectory(dataVolume), next }, signal);
    await writeStandbySignal(next);
  } finally {
    await rm(bundlePath(dataVolume), { force: true });
  }
}

async function downloadBundle(
  { peers, environment, log }: ActionContext,
  { server, id }: LinkOrder,
  signal: AbortSignal,
): Promise<void> {
  for (const untilMs = performance.now() + DOWNLOAD_RETRY_MS; ;) {
    try {
      const content = await peers.openUpgradeBundle(server, id, signal);
      await writeFile(bundlePath(environment.dataVolume), content, { mode: 0o600, signal });
      return;
    } catch (error) {
      const isRefused = error instanceof OperatingError && error.kind === 'refused';
      if (isRefused || performance.now() > untilMs) throw error;
      log.info('Could not download the upgraded catalogs; retrying', {
        error: errorMessage(error),
      });
      await sleep(DOWNLOAD_PAUSE_MS, undefined, { signal });
    }
  }
}
