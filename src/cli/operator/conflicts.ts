/** Consults the table of conflicts before the operators are replaced. */
import { describeOperation, findWait } from '../../core/availability/operations/conflicts';
import { listRecordedOperations } from '../../core/availability/operations/recorded';
import { listClusterNames, readState } from '../cluster';
import { type CliPorts } from '../ports';
import { assertNoConflict } from '../submit-request';
import { createProgressPrinter } from '../text/progress';
import { pauseOrFail } from '../pause';

/** The wait is limited, because an operation may be stuck until the operators are replaced. */
const MAX_WAIT_MS = 60_000;
const POLL_INTERVAL_MS = 1000;

/** Throws if an operation forbids replacing the operators, and waits briefly for those that it would delay. */
export async function awaitOperatorReplacement(ports: CliPorts): Promise<void> {
  const show = createProgressPrinter(ports);
  const startedMs = ports.clock.monotonicMs();
  for (;;) {
    const why = await findReasonToWait(ports);
    if (why === null) return;
    if (ports.clock.monotonicMs() - startedMs >= MAX_WAIT_MS) {
      ports.output.note(`Continuing although ${why}. The new operators will resume it.`);
      return;
    }
    show(`waiting because ${why}`);
    await pauseOrFail(ports, POLL_INTERVAL_MS, 'Interrupted. The operators were not changed.');
  }
}

async function findReasonToWait(ports: CliPorts): Promise<string | null> {
  const { store } = ports.connect();
  const request = { kind: 'operatorUpgrade' } as const;
  let reason: string | null = null;
  for (const cluster of await listClusterNames(store)) {
    const state = (await readState(store, cluster))?.value;
    if (state === undefined) continue;
    assertNoConflict(state, request);
    const { operation } = findWait(request, listRecordedOperations(state)) ?? {};
    if (operation !== undefined) {
      reason ??= `in cluster ${cluster}, ${describeOperation(operation)}`;
    }
  }
  return reason;
}
