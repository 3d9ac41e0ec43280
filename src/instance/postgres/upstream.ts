/** Attaches a standby to its upstream and detaches it. */
import { rm } from 'node:fs/promises';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import { findWalReceivers, signalProcess } from '../../adapters/postgres/processes';
import { isSlotSyncEnabled } from '../../core/databases/logical-slots';
import {
  streamingPassfilePath,
  userParameters,
  type ServerEnvironment,
} from '../../core/databases/settings';
import { type Upstream } from '../../core/postgres/replication-types';
import { writeUpstreamConfig } from './data-directory';
import { formatPgpassEntry } from '../cluster-keys';
import { type ActionContext, type ActionDependencies } from '../action-context';
import { dataDirectory } from '../volume/volume';
import { type InstanceAction } from '../next-action/action';
import { terminateWalReceiver } from './server-waits';

const mayCopySlots = (
  { values: { assignment } }: ActionDependencies<'state'>['state'],
  { majorVersion }: ServerEnvironment,
): boolean =>
  assignment !== null && isSlotSyncEnabled(userParameters(assignment.settings), majorVersion);

/** Writes the upstream connection settings, which take effect at the next start or reload. */
export async function configureUpstream(
  {
    environment,
    machine,
    secrets,
    archive,
    state,
  }: ActionDependencies<'archive' | 'environment' | 'machine' | 'secrets' | 'state'>,
  upstream: Upstream,
): Promise<void> {
  await writeFileDurably(streamingPassfilePath(machine), formatPgpassEntry(secrets));
  const copiesSlots = mayCopySlots(state, machine);
  await writeUpstreamConfig(dataDirectory(environment.dataVolume), upstream, machine, {
    copiesSlots,
  });
  archive.server.withhold(false);
  state.run.set({ isDetached: false });
  state.set({ upstream });
}

/** Makes a running standby stream from `upstream`. */
export async function followUpstream(
  context: ActionContext,
  { upstream, unreachableAddress }: Extract<InstanceAction, { kind: 'follow' }>,
): Promise<void> {
  const { environment, postgres, state } = context;
  if (unreachableAddress !== undefined) state.set({ unreachableAddress });
  const isChange = state.values.upstream !== null;
  await configureUpstream(context, upstream);
  // A reload alone does not stop a walreceiver that is between two timelines, which would then
  // continue on its connection to the previous upstream.
  const receivers = isChange ? await findWalReceivers(dataDirectory(environment.dataVolume)) : [];
  await postgres.reload();
  for (const pid of receivers) signalProcess(pid, 'SIGTERM');
  postgres.run?.forgetStreamFailures();
}

/**
 * Stops the standby from receiving WAL, whether by streaming or from an archive. A failover waits
 * for this step, so completion is reported as soon as the stream has ended, the final LSN has been
 * observed and the new configuration is on disk. The configuration is reloaded only afterwards. Any
 * walreceiver that starts in the meantime cannot connect, because its password file has been
 * removed.
 */
export async function detachFromUpstream(
  {
    environment,
    machine,
    postgres,
    archive,
    state,
  }: ActionDependencies<'archive' | 'environment' | 'machine' | 'postgres' | 'state'>,
  _: unknown,
  signal: AbortSignal,
): Promise<void> {
  await rm(streamingPassfilePath(machine), { force: true });
  archive.server.withhold(true);
  state.set({ upstream: null });
  const copiesSlots = mayCopySlots(state, machine);
  const directory = dataDirectory(environment.dataVolume);
  const end = async (): Promise<void> => {
    await terminateWalReceiver(directory, signal);
    await postgres.refreshStatus();
  };
  // Wait for both operations even if one fails. An aborted action is retried immediately, and the
  // retry must not overlap with them.
  await allDone([writeUpstreamConfig(directory, null, machine, { copiesSlots }), end()]);
  state.run.set({ isDetached: true });
  await postgres.reload({ isReported: false });
  postgres.run?.forgetStreamFailures();
}

/** Like `Promise.all`, but rejects only after every promise has settled. */
async function allDone(work: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(work);
  await Promise.all(work);
}
