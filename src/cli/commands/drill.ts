/** `pgswarm drill`: runs a restore drill on a separate copy and reports its duration. */
import {
  TEST_TARGET,
  outcomeText,
  type TrialRequest,
  type TrialResult,
} from '../../core/restore/trial';
import { type ClusterState } from '../../core/state';
import { trialCancelled, trialRequested } from '../../core/transitions/backups';
import { readSpec } from '../cluster';
import { DONE, refusal, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { fileWish } from '../record';
import { serverNamed } from '../servers';
import { goesOn, waitFor } from '../wait';

export interface DrillOptions {
  readonly server?: string;
  readonly wait: number;
  /** Restore from the off-site store. */
  readonly remote?: boolean;
  /** Cancel the running drill instead of starting one. */
  readonly cancel?: boolean;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  { server, wait, remote, cancel }: DrillOptions,
): Promise<ExitCode> {
  const { spec } = (await readSpec(ports.connect().store, cluster)).value;
  if (cancel === true) return await callOff(ports, cluster);
  if (server !== undefined) serverNamed(spec, server);
  const isRemote = remote ?? spec.backup.drill?.remote ?? false;
  if (isRemote && spec.archive.remote === undefined) {
    const words = `Cannot run an off-site restore drill: spec.archive.remote is not set for ${cluster}.`;
    throw refusal('RemoteMissing', words);
  }
  const request: TrialRequest = {
    kind: 'drill',
    target: TEST_TARGET,
    backup: null,
    server: server ?? spec.backup.drill?.server ?? null,
    ...(isRemote ? { isRemote } : {}),
    by: ports.user,
    at: ports.now().toISOString(),
  };
  const { before } = await fileWish(ports, cluster, {
    verb: 'drill',
    message: `${ports.user} requested a restore drill`,
    grant: (state) => {
      refuseUnfit(state);
      return trialRequested(state, request);
    },
  });
  const result = await untilEnded(ports, before, request, wait);
  return printResult(ports, result, isRemote);
}

function printResult(ports: CliPorts, result: TrialResult, isRemote: boolean): ExitCode {
  const { problem, server: on } = result;
  if (problem !== null)
    throw refusal(problem.reason, `Restore drill failed on ${on}: ${problem.message}`);
  ports.output.print(
    `${isRemote ? 'Off-site restore' : 'Restore'} drill passed: restored on ${on} ${outcomeText(result)}.`,
  );
  if (result.damage !== undefined) ports.output.print(`Warning: ${result.damage.message}.`);
  return DONE;
}

/**
 * Refuses a drill or preview if the cluster has no primary, is paused, or already has a drill or
 * preview.
 */
export function refuseUnfit({ cluster, primary, paused, rehearsal }: ClusterState): void {
  if (primary === null) throw refusal('NoPrimary', `${cluster} has no primary yet.`);
  if (paused !== null) {
    throw refusal(
      'Paused',
      `Cluster ${cluster} is paused. Resume it first: pgswarm resume ${cluster}`,
    );
  }
  if (rehearsal === null) return;
  const { kind, by, at } = rehearsal.request;
  const end =
    kind === 'drill'
      ? `pgswarm drill ${cluster} --cancel`
      : `pgswarm restore ${cluster} --end-preview`;
  const what = kind === 'drill' ? 'A restore drill' : 'A preview';
  const sentence = `${what} of ${cluster} is already running (requested by ${by} at ${at}). Stop it with: ${end}`;
  throw refusal('RehearsalUnderWay', sentence);
}

async function callOff(ports: CliPorts, cluster: string): Promise<ExitCode> {
  const { before, after } = await fileWish(ports, cluster, {
    verb: 'drill',
    message: `${ports.user} cancelled the restore drill`,
    grant: (state) => (state.rehearsal?.request.kind === 'drill' ? trialCancelled(state) : state),
  });
  ports.output.print(
    before === after
      ? 'No restore drill is in progress.'
      : 'Restore drill cancelled. The temporary copy will be deleted.',
  );
  return DONE;
}

async function untilEnded(
  ports: CliPorts,
  { cluster, lastDrill: before }: ClusterState,
  { at }: TrialRequest,
  seconds: number,
): Promise<TrialResult> {
  try {
    const { view } = await waitFor(ports, {
      cluster,
      seconds,
      missed: 'the restore drill to complete',
      isReached: ({ view: { state } }) => state.rehearsal?.request.at !== at,
      refused: () => null,
    });
    const { lastDrill } = view.state;
    if (lastDrill !== null && lastDrill.id !== before?.id) return lastDrill;
    throw refusal('DrillCalledOff', 'The restore drill was cancelled.');
  } catch (error) {
    throw goesOn(error, cluster);
  }
}
