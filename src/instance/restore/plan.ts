/** How a target is reached from what this server has: or why it cannot be, before anything is done. */
import { baseBackupsOf } from '../../core/archive/backups';
import {
  chooseBackup,
  describeRefusal,
  type RestorableArchive,
  type RestoreRequest,
} from '../../core/archive/choose-backup';
import { OperatingError } from '../../core/errors';
import { type Lsn } from '../../core/postgres/lsn';
import {
  evidenceOfBackups,
  whyNotLatest,
  type Chosen,
  type EvidencedArchive,
} from '../../core/restore/later-wal';
import { replayRange } from '../../core/restore/replay-range';
import { describeTarget, type RestoreTarget } from '../../core/restore/target';
import { type RecoveryWal } from '../archive/recovery-source';
import { type BackupCatalogue } from '../backup/catalogue';
import { placeStop } from './place-stop';
import { type WalReader } from './wal-records';

export interface RestorePlan {
  /**
   * Ids of the backups to begin with, in this order: where nobody has looked into the WAL, an older one
   * is tried when recovery ended before a transaction or a restore point.
   */
  readonly backups: readonly string[];
  /** On a timeline by its number: see `newestLineage`. It may be another point than was asked for. */
  readonly target: RestoreTarget & { readonly timeline: number };
  /** What recovery may read. */
  readonly wal: RecoveryWal;
  /** Up to here there is WAL, perhaps with holes; what is lacking, recovery takes for the end. */
  readonly walEndsAtLsn: Lsn | null;
  /** As in `ReplayRange`. */
  readonly openEndLsn: Lsn | null;
  /** How far replay can get from the first backup. */
  readonly reachableLsn: Lsn;
  /** What whoever asked for it should know of the point; null: nothing. */
  readonly caveat: string | null;
  /**
   * Nothing was seen behind the point. PostgreSQL has the last word, for it would stop there: only when
   * it has not met the point either, it replays to the end.
   */
  readonly isBehindAll: boolean;
}

export interface RestoreSources {
  readonly archive: { contents(): Promise<Omit<EvidencedArchive, 'backups'> | null> };
  readonly catalogue: Pick<BackupCatalogue, 'list'>;
  /** Absent: nobody looks into the WAL beforehand. */
  readonly records?: WalReader;
  /** Whatever was committed until then is in the archive, or will be; null: nobody knows. */
  readonly completeUntilMs?: number | null;
}

/**
 * Throws `TargetUnreachable` when no backup leads there, `TargetNotReached` when it is not in the WAL;
 * with what can be reached instead. Throws `WalMissing` if replaying all WAL would omit later commits.
 */
export async function planRestore(
  request: RestoreRequest,
  { archive, catalogue, records, completeUntilMs = null }: RestoreSources,
): Promise<RestorePlan> {
  const [contents, { backups }] = [await archive.contents(), await catalogue.list()];
  if (contents === null) {
    const message = 'the instance manager does not know its database yet: try again';
    throw new OperatingError('transient', 'NoDatabase', message);
  }
  const evidence = [...(contents.evidence ?? []), ...evidenceOfBackups(backups)];
  const world = { ...contents, backups: baseBackupsOf(backups), evidence };
  const choice = choose(request, world);
  const { kind } = request.target.point;
  if (kind === 'latest') requireAllWal(request, choice, world);
  if (records === undefined) return planOf(request, choice, world, choice.caveat);
  const placed = await placeStop(request, {
    choice,
    records,
    segmentBytes: world.segmentBytes,
    completeUntilMs,
  });
  if (placed.kind === 'refused') {
    const because = describeRefusal(placed.because, request, world);
    throw unreachable(request.target, because, 'TargetNotReached');
  }
  if (kind === 'time' && placed.isBehindAll === true) requireAllWal(request, choice, world);
  const plan = planOf(placed.request, choose(placed.request, world), world, placed.caveat);
  return { ...plan, isBehindAll: placed.isBehindAll === true };
}

function requireAllWal(request: RestoreRequest, choice: Chosen, world: EvidencedArchive): void {
  const because = whyNotLatest(request, choice, world);
  if (because === null) return;
  const message = `could not restore to ${describeTarget(request.target)}: ${because}`;
  throw new OperatingError('refused', 'WalMissing', message);
}

function choose(request: RestoreRequest, world: RestorableArchive): Chosen {
  const choice = chooseBackup(request, world);
  if (choice.kind === 'chosen') return choice;
  throw unreachable(request.target, choice.because);
}

function planOf(
  { target }: RestoreRequest,
  choice: Chosen,
  archive: RestorableArchive,
  caveat: string | null,
): RestorePlan {
  const { segmentBytes, histories } = archive;
  const { backup, older, timeline, reach } = choice;
  const { segments, ...ends } = replayRange(target, choice, archive);
  const wal = { segmentBytes, segments, histories };
  const ids = [backup, ...older].map(({ id }) => id);
  const way = { backups: ids, target: { ...target, timeline }, wal, ...ends };
  return { ...way, reachableLsn: reach.untilLsn, caveat, isBehindAll: false };
}

const unreachable = (
  target: RestoreTarget,
  because: string,
  code = 'TargetUnreachable',
): OperatingError =>
  new OperatingError('refused', code, `restoring to ${describeTarget(target)}: ${because}`);
