/** Attaches a standby to its upstream and detaches it. */
import { rm } from 'node:fs/promises';
import { writeDurably } from '../../adapters/postgres/durable-files';
import { type Upstream } from '../../core/protocol';
import { areSlotsCopied } from '../../core/postgres/logical-slots';
import { streamPassfile, userParameters, type Machine } from '../../core/postgres/settings';
import { writeUpstream } from './data-directory';
import { passwordLine } from '../cluster-keys';
import { type Using } from '../performer';
import { dataDirectory } from '../volume/volume';

const mayCopySlots = (
  { values: { assignment } }: Using<'state'>['state'],
  { majorVersion }: Machine,
): boolean =>
  assignment !== null && areSlotsCopied(userParameters(assignment.settings), majorVersion);

/** Takes effect at the next start or reload. */
export async function configureUpstream(
  {
    environment,
    machine,
    secrets,
    archive,
    state,
  }: Using<'archive' | 'environment' | 'machine' | 'secrets' | 'state'>,
  upstream: Upstream,
): Promise<void> {
  await writeDurably(streamPassfile(machine), passwordLine(secrets));
  const copiesSlots = mayCopySlots(state, machine);
  await writeUpstream(dataDirectory(environment.dataVolume), upstream, machine, { copiesSlots });
  archive.withhold(false);
  state.set({ upstream, hasLeft: false });
}

/**
 * Stops all WAL from arriving, by streaming or from an archive. An election waits for this, so it
 * is reported as soon as the stream has ended, the final LSN has been observed and the change would
 * survive a restart. The startup process learns of it last, but any walreceiver that it starts in
 * the meantime has no password.
 */
export async function leaveUpstream(
  {
    environment,
    machine,
    postgres,
    archive,
    state,
  }: Using<'archive' | 'environment' | 'machine' | 'postgres' | 'state'>,
  _: unknown,
  signal: AbortSignal,
): Promise<void> {
  await rm(streamPassfile(machine), { force: true });
  archive.withhold(true);
  state.set({ upstream: null });
  const copiesSlots = mayCopySlots(state, machine);
  const directory = dataDirectory(environment.dataVolume);
  const end = async (): Promise<void> => {
    await postgres.endStream(signal);
    await postgres.look();
  };
  // Wait for both even if one fails, because an aborted action is retried immediately.
  await allDone([writeUpstream(directory, null, machine, { copiesSlots }), end()]);
  state.set({ hasLeft: true });
  await postgres.reload({ isReported: false });
  postgres.forgetStreamFailures();
}

/** Like `Promise.all`, but rejects only after every promise has settled. */
async function allDone(work: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(work);
  await Promise.all(work);
}
