/**
 * The last rung: a new copy of the upstream, made beside the present data directory. That one is
 * kept until the new one has been seen streaming.
 */
import { sizeOfUpstream } from '../../adapters/postgres/upstream-check';
import { messageOf, OperatingError } from '../../core/errors';
import { type Upstream } from '../../core/protocol';
import { hasStandbySignal } from '../postgres/data-directory';
import { type Action } from '../next-action/action';
import { type Using } from '../performer';
import {
  abandonFilling,
  commitRecloning,
  dataDirectory,
  readMarks,
  forgetPrimaryTerm,
} from '../volume/volume';
import { standingTo } from './compare';
import { type Standing } from './ladder';
import { putAside } from './put-aside';
import { requireRoom } from './disk-space';

/** Makes a directory that is filled the volume's data directory. */
export type Commit = (systemIdentifier: string) => Promise<void>;

export interface Copying {
  readonly from: Upstream;
  /** Why the server's present copy is given up; absent when there is none. */
  readonly because?: string;
  readonly commit: Commit;
}

const STOP_LIMITS = { fastMs: 30_000, immediateMs: 5000 };

/** What is written, and the WAL, while the copy is made. */
const GROWTH = 1.1;

export async function reclone(
  performer: Using<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state'>,
  { upstream, because, requestId }: Extract<Action, { kind: 'reclone' }>,
  signal: AbortSignal,
  copy: (copying: Copying) => Promise<void>,
): Promise<void> {
  const { environment, state } = performer;
  const { dataVolume } = environment;
  // Nothing is stopped for a copy that has no room.
  if (requestId !== undefined) await requireRoomToReclone(performer, upstream);
  if (!state.values.marks.isHalfRewound) {
    const standing = await standingOf(performer, { upstream, requestId }, signal);
    if (standing?.kind === 'diverged') await putAside(performer, standing.fork, signal);
  }
  await refuseSecondOldCopy(performer);
  await requireRoomToReclone(performer, upstream);
  try {
    const commit = async (): Promise<void> => {
      await forgetPrimaryTerm(dataVolume);
      await commitRecloning(dataVolume, requestId ?? null);
    };
    await copy({ from: upstream, because, commit });
  } catch (error) {
    await abandonFilling(dataVolume);
    throw error;
  }
  state.set({ marks: await readMarks(dataVolume), rejoin: null });
}

/** null: it cannot be said, and the person who has asked for the copy gives the data up all the same. */
async function standingOf(
  performer: Using<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state'>,
  { upstream, requestId }: { readonly upstream: Upstream; readonly requestId?: string | undefined },
  signal: AbortSignal,
): Promise<Standing | null> {
  try {
    return await standingTo(performer, upstream, null, signal);
  } catch (error) {
    if (requestId === undefined || signal.aborted) throw error;
    performer.log.warn('What the data had that is replaced is not known', {
      error: messageOf(error),
    });
    await performer.postgres.stop(STOP_LIMITS).catch(unlessEnded);
    return null;
  }
}

/** It does not run, and what it says of its end cannot be read: no reason to keep it. */
function unlessEnded(error: unknown): void {
  if (!(error instanceof OperatingError) || error.code !== 'ControlDataUnreadable') throw error;
}

/** A re-clone that never streamed is worth nothing; one that was promoted may hold the last copy. */
async function refuseSecondOldCopy({
  environment,
  state,
}: Using<'environment' | 'state'>): Promise<void> {
  const { marks } = state.values;
  if (!marks.hasOldCopy || (await hasStandbySignal(dataDirectory(environment.dataVolume)))) return;
  const message =
    'the data volume holds an old copy in pgdata.old already, and pgdata was primary since: ' +
    'nothing was changed. Look at both; remove pgdata.old when it is not needed';
  throw new OperatingError('refused', 'OldCopyInTheWay', message);
}

async function requireRoomToReclone(
  { environment, secrets }: Using<'environment' | 'secrets'>,
  upstream: Upstream,
): Promise<void> {
  const { cluster, server, dataVolume } = environment;
  const { dataBytes } = await sizeOfUpstream(upstream, secrets.replication);
  await requireRoom(dataVolume, {
    reason: 'NoRoomToReclone',
    what: `cloning ${server} again from ${upstream.server}, beside its old copy,`,
    bytes: dataBytes * GROWTH,
    advice:
      'Free disk space on it; or give up the old copy: empty the volume and run ' +
      `pgswarm reclone ${cluster} ${server}`,
  });
}
