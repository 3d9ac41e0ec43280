/**
 * `pgswarm restore --preview`: restores a point-in-time copy for inspection while the cluster keeps
 * running.
 */
import {
  describeTrial,
  PREVIEW_KEPT_MS,
  type TrialRequest,
  type TrialWork,
} from '../../core/restore/trial';
import { formatDuration } from '../../core/spec/quantities';
import { type View } from '../../core/situation';
import { trialCancelled, trialRequested } from '../../core/transitions/backups';
import { readSpec } from '../cluster';
import { DONE, refusal, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { fileWish } from '../record';
import { targetOf, type TargetOptions } from '../restore-target';
import { serverNamed } from '../servers';
import { goesOn, waitFor } from '../wait';
import { refuseUnfit } from './drill';

export interface PreviewOptions extends TargetOptions {
  readonly server?: string;
  readonly wait: number;
}

export async function preview(
  ports: CliPorts,
  cluster: string,
  options: PreviewOptions,
): Promise<ExitCode> {
  const { spec } = (await readSpec(ports.connect().store, cluster)).value;
  const { server = null, backup = null, wait } = options;
  const target = targetOf(options);
  if (server !== null) serverNamed(spec, server);
  const at = ports.now().toISOString();
  const by = ports.user;
  const request: TrialRequest = { kind: 'preview', target, backup, server, by, at };
  await fileWish(ports, cluster, {
    verb: 'restore',
    message: `${ports.user} requested ${describeTrial(request)}`,
    grant: (state) => {
      refuseUnfit(state);
      return trialRequested(state, request);
    },
  });
  const { words } = await untilReady(ports, cluster, request, wait);
  const { output } = ports;
  output.print(`${words}. Cluster ${cluster} is unchanged.`);
  output.print(`Inspect: pgswarm psql ${cluster} --preview`);
  const kept = formatDuration(PREVIEW_KEPT_MS);
  output.print(
    `Delete:  pgswarm restore ${cluster} --end-preview (the preview expires after ${kept})`,
  );
  return DONE;
}

export async function endPreview(ports: CliPorts, cluster: string): Promise<ExitCode> {
  const { before, after } = await fileWish(ports, cluster, {
    verb: 'restore',
    message: `${ports.user} ended the preview`,
    grant: (state) => (state.rehearsal?.request.kind === 'preview' ? trialCancelled(state) : state),
  });
  ports.output.print(
    before === after
      ? `There is no preview of ${cluster}.`
      : 'Preview ended. The temporary copy will be deleted.',
  );
  return DONE;
}

async function untilReady(
  ports: CliPorts,
  cluster: string,
  { at }: TrialRequest,
  seconds: number,
): Promise<TrialWork> {
  try {
    const { view } = await waitFor(ports, {
      cluster,
      seconds,
      missed: 'the preview to become ready',
      isReached: (known) =>
        known.view.state.rehearsal?.request.at !== at || readyIn(known.view) !== null,
      refused: () => null,
    });
    const { rehearsal, lastPreview } = view.state;
    const ready = rehearsal?.request.at === at ? readyIn(view) : null;
    if (ready !== null) return ready;
    const problem = lastPreview?.problem ?? null;
    if (problem !== null) {
      throw refusal(problem.reason, `Could not create a preview of ${cluster}: ${problem.message}`);
    }
    throw refusal('PreviewEnded', `The preview of ${cluster} was cancelled.`);
  } catch (error) {
    throw goesOn(error, cluster);
  }
}

function readyIn({ state, servers }: View): TrialWork | null {
  const begun = state.rehearsal?.begun ?? null;
  const work = servers.find(({ name }) => name === begun?.server)?.report?.rehearsal ?? null;
  return work?.id === begun?.order.id && work?.state === 'ready' ? work : null;
}
