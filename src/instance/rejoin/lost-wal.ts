/** Finds WAL that a crashed primary has written, but can no longer read. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type WalDumpSource } from '../../adapters/postgres/diverged-wal';
import { type UnreadableWal, findUnreadableWal } from '../../adapters/postgres/readable-wal';
import { segmentEndLsn } from '../../core/backups/archive/wal-files';
import { errorMessage } from '../../core/base/errors';
import { type Position, along, latestPosition, positionAt } from '../../core/postgres/position';
import { type ControlData, type PostgresReport } from '../../core/model/protocol/postgres-report';
import { type TimelineHistory } from '../../core/postgres/timelines';
import { type ActionDependencies } from '../action-context';
import { listOpenSegmentEnds } from '../archive/stored-wal';
import { hasBackupLabel } from '../postgres/data-directory';
import { dataDirectory } from '../volume/volume';

/** A failing archive volume must not keep a server from starting or rejoining. */
const ARCHIVE_MAX_MS = 5000;

export interface LostWalSearch {
  readonly own: TimelineHistory & { readonly control: ControlData };
  readonly source: WalDumpSource;
  /** Positions that the WAL is known to have reached, in addition to the end of the archive. */
  readonly reached?: readonly Position[];
  /** Earlier WAL is not read. */
  readonly after?: Position;
  /** Set unless a later timeline exists, whose servers archive unfinished segments as complete ones. */
  readonly isNewest?: boolean;
}

export async function findLostWal(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres'>,
  { own, source, reached = [], after, isNewest = false }: LostWalSearch,
): Promise<UnreadableWal | null> {
  const { postgres, environment, log } = context;
  if (
    !isCrashedPrimary(postgres.report) ||
    (await hasBackupLabel(dataDirectory(environment.dataVolume)))
  ) {
    return null;
  }
  const timeout = sleep(ARCHIVE_MAX_MS, undefined, { ref: false }).then(() => {
    throw new Error('timed out');
  });
  const archived = await Promise.race([
    listArchivedEnds(context, own.control, { ...source, isNewest }),
    timeout,
  ]).catch((error: unknown) => {
    log.warn('Could not compare pg_wal with the archive', { error: errorMessage(error) });
    return [];
  });
  const start = positionAt(
    own,
    along(own).furthest(own.control.checkpointLsn, own.history.at(-1)?.endLsn),
  );
  return await findUnreadableWal(
    latestPosition(start, after ?? start),
    [...archived, ...reached],
    source,
  );
}

export const isCrashedPrimary = (report: PostgresReport): boolean =>
  report.state === 'stopped' &&
  !report.standbySignal &&
  report.control !== null &&
  report.control.clusterState !== 'shut down';

async function listArchivedEnds(
  { archive, environment }: ActionDependencies<'archive' | 'environment'>,
  { timeline, systemIdentifier }: ControlData,
  { segmentBytes, isNewest }: { readonly segmentBytes: number; readonly isNewest: boolean },
): Promise<readonly Position[]> {
  const stored = isNewest ? await archive.stored() : null;
  const isReliable =
    stored?.systemIdentifier === systemIdentifier &&
    !stored.otherFiles.some(({ file }) => file.timeline > timeline);
  const directory = join(environment.archiveVolume, systemIdentifier);
  return [
    ...(isReliable ? stored.inventory : []).map((range) =>
      positionAt(range, segmentEndLsn(range.to, segmentBytes)),
    ),
    ...(await listOpenSegmentEnds({ directory, has: () => false }, segmentBytes)),
  ];
}
