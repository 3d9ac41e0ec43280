/**
 * Crash recovery ends silently at missing or damaged WAL. The primary would then write different WAL at
 * positions whose commits its archive and its standbys already have.
 */
import { join } from 'node:path';
import { pathExists } from '../../adapters/files/missing';
import { segmentNameAtLsn } from '../../core/backups/archive/wal-files';
import { OperatingError } from '../../core/base/errors';
import { positionAt } from '../../core/postgres/position';
import { type ForkPoint } from '../../core/postgres/timelines';
import { type ActionDependencies } from '../action-context';
import { createWalDumpSource, readLocalWalState } from '../rejoin/compare';
import { type LostWalSearch, findLostWal, isCrashedPrimary } from '../rejoin/lost-wal';
import { dataDirectory } from '../volume/volume';
import { ensureArchiveOpen } from './starting';

/** Throws if a crashed primary's `pg_wal` lacks WAL that its archive or the operator knows of. */
export async function requireWrittenWal(
  context: ActionDependencies<'archive' | 'backups' | 'environment' | 'log' | 'postgres' | 'state'>,
  signal: AbortSignal,
): Promise<void> {
  if (!isCrashedPrimary(context.postgres.report)) return;
  await ensureArchiveOpen(context);
  const lost = await describeLostWal(
    context,
    { reached: context.state.values.reachedPositions, isNewest: true },
    signal,
  );
  if (lost === null) return;
  const message = `could not start PostgreSQL: ${lost}, so crash recovery would lose commits. Unless a standby takes over, run: pgswarm restore ${context.environment.cluster} --latest`;
  throw new OperatingError('transient', 'RecoveryImpossible', message);
}

/** pg_rewind learns from the WAL which pages have changed, so it would keep those of any lost WAL. */
export async function requireWalForRewind(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres'>,
  fork: ForkPoint,
  signal: AbortSignal,
): Promise<void> {
  const lost = await describeLostWal(context, { reached: [positionAt(fork, fork.endLsn)] }, signal);
  if (lost !== null) {
    throw new OperatingError('refused', 'RecoveryImpossible', `could not rewind: ${lost}`);
  }
}

async function describeLostWal(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres'>,
  evidence: Pick<LostWalSearch, 'reached' | 'isNewest'>,
  signal: AbortSignal,
): Promise<string | null> {
  if (!(await pathExists(join(dataDirectory(context.environment.dataVolume), 'pg_wal')))) {
    return 'pg_wal is missing';
  }
  const own = await readLocalWalState(context);
  const source = await createWalDumpSource(context, own, signal);
  const lost = await findLostWal(context, { own, source, ...evidence });
  if (lost === null) return null;
  const segment = segmentNameAtLsn(own.timeline, lost.fromLsn, source.segmentBytes);
  return `WAL was written up to ${lost.toLsn}, but pg_wal is unreadable from ${lost.fromLsn} (segment ${segment})`;
}
