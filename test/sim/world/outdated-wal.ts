/** Mirrors `instance/shared-storage/outdated-wal`. */
import { OperatingError } from '../../../src/core/base/errors';
import { type Lsn } from '../../../src/core/postgres/lsn';
import { lagBytes } from '../../support/wal-distance';
import { planWalPreservation } from '../../../src/core/swarm/storage/outdated-copy';
import { findPrimaryTermWithIntactWal } from '../../../src/instance/rejoin/lossless';
import { type Performer } from './perform';
import { lineageOf, lsnText, RECORD_BYTES } from './wal';

export function preserveOutdatedWal(
  { model, postgres, state, volume, world }: Performer,
  holder: string,
): { readonly savedFromLsn?: Lsn } {
  const current = world.find(holder)?.data;
  if (current == null || model.data === null) {
    throw new OperatingError('transient', 'ProgramFailed', 'could not read pg_control');
  }
  const { end, isStandby: standbySignal } = model.data;
  const keep = planWalPreservation({ ...lineageOf(end), standbySignal }, lineageOf(current.end));
  const term = findPrimaryTermWithIntactWal(postgres.report, volume.markers);
  volume.markers = { ...volume.markers, primaryTerm: null };
  if (keep.kind !== 'after-fork') return keep.kind === 'all' ? { savedFromLsn: '0/0' } : {};
  const { timeline, endLsn: fromLsn } = keep.fork;
  const toLsn = lsnText(end.lsn);
  const bytes = lagBytes(toLsn, fromLsn);
  if (bytes <= 0) {
    if (term !== null) volume.markers = { ...volume.markers, losslessTerm: term };
    return {};
  }
  volume.divergence = {
    term: term ?? (state.values.assignment?.term ?? 1) - 1,
    ...{ timeline, fromLsn, toLsn, bytes, transactions: bytes / RECORD_BYTES },
    ...{ firstCommitAt: null, lastCommitAt: null, keptIn: 'diverged' },
  };
  return { savedFromLsn: fromLsn };
}
