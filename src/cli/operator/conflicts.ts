/** Consults the table of conflicts before the operators are replaced. */
import { describeOperation, findWait } from '../../core/availability/operations/conflicts';
import { listRecordedOperations } from '../../core/availability/operations/recorded';
import { readImageVersion } from '../../core/swarm/services/image-name';
import { isNewerVersion } from '../../core/base/versions';
import { listClusterNames, readState, readSpec } from '../cluster';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { assertNoConflict } from '../submit-request';
import { createProgressPrinter } from '../text/progress';
import { type Spec } from '../../core/model/spec/spec';
import { usesExtendedOffSiteSettings } from '../../core/backups/off-site/spec';
import { pauseOrFail } from '../pause';

/** The wait is limited, because an operation may be stuck until the operators are replaced. */
const MAX_WAIT_MS = 60_000;
const POLL_INTERVAL_MS = 1000;

/**
 * Throws if an operation forbids running this image, and waits briefly for those that it would delay.
 * Without an image, the operators only restart.
 */
export async function awaitOperatorReplacement(ports: CliPorts, image = ''): Promise<void> {
  const show = createProgressPrinter(ports);
  const startedMs = ports.clock.monotonicMs();
  for (;;) {
    const why = await findReasonToWait(ports, image);
    if (why === null) return;
    if (ports.clock.monotonicMs() - startedMs >= MAX_WAIT_MS) {
      ports.output.note(`Continuing although ${why}. The new operators will resume it.`);
      return;
    }
    show(`waiting because ${why}`);
    await pauseOrFail(ports, POLL_INTERVAL_MS, 'Interrupted. The operators were not changed.');
  }
}

async function findReasonToWait(ports: CliPorts, image: string): Promise<string | null> {
  const { store } = ports.connect();
  const isDowngrade = isNewerVersion('0.3', readImageVersion(image) ?? '') === true;
  const request = { kind: isDowngrade ? 'downgrade' : 'operatorUpgrade' } as const;
  let reason: string | null = null;
  for (const cluster of await listClusterNames(store)) {
    const state = (await readState(store, cluster))?.value;
    if (state === undefined) continue;
    assertNoConflict(state, request);
    if (isNewerVersion('0.4', readImageVersion(image) ?? '') === true) {
      assertOffSiteCopyIsSafe((await readSpec(store, cluster)).value.spec);
    }
    const { operation } = findWait(request, listRecordedOperations(state)) ?? {};
    if (operation !== undefined) {
      reason ??= `in cluster ${cluster}, ${describeOperation(operation)}`;
    }
  }
  return reason;
}

function assertOffSiteCopyIsSafe({ cluster, archive, bootstrap }: Spec): void {
  if (!usesExtendedOffSiteSettings(archive.remote) && bootstrap?.restore?.upload !== false) return;
  throw createCommandError(
    'VersionTooOld',
    `Cannot downgrade, because the older version would misread the off-site settings of cluster ${cluster} and could delete backups. First remove sftp, azure and retention from archive.remote, and upload from bootstrap.restore.`,
  );
}
