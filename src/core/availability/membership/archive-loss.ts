/**
 * Decides whether a server may give up its archive. That happens when it is removed, and when a
 * reclone moves it to a different node or its archive to different storage.
 */
import { mayOmitBackups } from '../../backups/backup';
import { describeEarlierExpiry } from '../../backups/earlier-systems/earlier-backups';
import { type EarlierBackup } from '../../model/protocol/major-upgrade';
import {
  hasReportGracePeriodElapsed,
  type ClusterView,
  type ServerView,
} from '../../model/situation';
import { type BackupSummary } from '../../model/types/backup';
import { isOfferedToPeers, listUnsharedEarlierBackups } from '../../model/unshared-backups';
import { canHostServer, isChangingNode } from '../../swarm/servers/placement';
import { isContainerBeingReplaced } from '../../swarm/services/drift';
import { isChangingArchive } from '../../swarm/storage/archive-disk';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { hasData, isFailing } from './readiness';

export type ArchiveLoss =
  /** The server has the only copy, and the other servers copy it. */
  | { readonly kind: 'backup'; readonly id: string }
  | { readonly kind: 'unreported-backups' | 'wal' }
  /** The same for a backup from before a major upgrade, which is copied only while it is offered. */
  | { readonly kind: 'earlier-backup' | 'stranded-backup'; readonly backup: EarlierBackup }
  /** The archive had only copies when it was last listed, and cannot be listed now. */
  | { readonly kind: 'lost' | 'closed' }
  /** The contents are unknown, but the server is expected to report them. */
  | { readonly kind: 'silent' | 'opening' }
  /** The contents are unknown, and waiting will not help. No only copy is known. */
  | { readonly kind: 'unknown' };

/** A server on a working node is considered lost after this long without a report. */
const LOST_AFTER_MS = 60_000;

/** The other servers whose copies count. Two servers must not both leave by relying on each other. */
const listArchiveKeepers = (server: ServerView, view: ClusterView): readonly ServerView[] =>
  view.servers.filter(
    (each) =>
      each !== server &&
      !each.isRemoved &&
      !isChangingNode(each, view) &&
      !isChangingArchive(view.spec.cluster, each) &&
      !isContainerBeingReplaced(each, view),
  );

/** Returns what the cluster may lose with a server's archive, or null if `keepers` have all of it. */
export function findArchiveLoss(
  server: ServerView,
  view: ClusterView,
  keepers = listArchiveKeepers(server, view),
): ArchiveLoss | null {
  const uncopied = findUncopiedFiles(server, keepers);
  const earlier = findEarlierLoss(server, keepers);
  if (server.report === null) {
    if (mayReturn(server, view)) return { kind: 'silent' };
    const isLost = (uncopied ?? earlier) !== null || hadOnlyCopies(server, view);
    return { kind: isLost ? 'lost' : 'unknown' };
  }
  if (uncopied !== null) return uncopied;
  const listing = findListingState(server, view);
  if (listing === 'listed') return earlier;
  if (hadOnlyCopies(server, view)) return { kind: 'closed' };
  return listing === 'opening' ? { kind: listing } : (earlier ?? { kind: listing });
}

/** Whether the server is known to have an only copy, as opposed to evidence being missing. */
export const isCertainLoss = (loss: ArchiveLoss | null): boolean =>
  loss !== null && !['silent', 'opening', 'unknown'].includes(loss.kind);

/** Whether the loss can be avoided by waiting, without a user's help. */
export const isTemporaryLoss = (loss: ArchiveLoss | null): boolean =>
  loss !== null && !['stranded-backup', 'lost', 'closed', 'unknown'].includes(loss.kind);

export const hadOnlyCopies = ({ name }: ServerView, { state }: ClusterView): boolean =>
  state.members?.find((each) => each.name === name)?.hasOnlyCopies === true;

function mayReturn(server: ServerView, view: ClusterView): boolean {
  const { nodeId, lastSeenMs, taskError } = server;
  const { swarm, nowMs, situation } = view;
  if (!hasData(server, view)) return false;
  if (!hasReportGracePeriodElapsed(view)) return true;
  const silentMs = nowMs - (lastSeenMs ?? situation.observation.leadingSinceMs);
  const canStart = nodeId !== null && swarm !== null && canHostServer(nodeId, swarm);
  return canStart && silentMs <= LOST_AFTER_MS && (lastSeenMs !== null || taskError === null);
}

/** The first reports of a new container contain no backups, even if its archive has some. */
export function findListingState(
  server: ServerView,
  view: ClusterView,
): 'listed' | 'opening' | 'unknown' {
  const { archive = null, workers = [], majorUpgrade } = server.report ?? {};
  if (archive === null) {
    // An idle server can open its archive only if the shared storage works.
    const canOpen = hasData(server, view) && !isFailing(server, view) && !usesSharedStorage(view);
    return canOpen && workers.length > 0 ? 'opening' : 'unknown';
  }
  const { retiredSystems, majorUpgrade: task } = view.state;
  const hasEarlier = retiredSystems.length > 0 || task?.original !== undefined;
  const lacksEarlier = hasEarlier && majorUpgrade?.earlierBackups === undefined;
  const unfinished = workers.filter(
    ({ name, lastSuccessAgeMs }) =>
      (name === 'backup-catalogue' && lastSuccessAgeMs === null) ||
      (name === 'upgrade-history' && (lastSuccessAgeMs === null || lacksEarlier)),
  );
  if (unfinished.length === 0) return lacksEarlier ? 'opening' : 'listed';
  return unfinished.some(({ failure }) => failure === null) ? 'opening' : 'unknown';
}

const isIntact = ({ verification }: BackupSummary): boolean => verification?.problem == null;

const failsToCopyBackups = ({ report }: ServerView): boolean =>
  report === null ||
  (report.workers ?? []).some(({ name, failure }) => name === 'backup-copy' && failure !== null);

function findUncopiedFiles(
  { name, report, lastReport }: ServerView,
  keepers: readonly ServerView[],
): ArchiveLoss | null {
  const copies = keepers.flatMap((each) => each.report?.backups.filter(isIntact) ?? []);
  const copied = new Set(copies.map(({ id }) => id));
  const backup = lastReport?.backups.find((each) => isIntact(each) && !copied.has(each.id));
  if (backup !== undefined) return { kind: 'backup', id: backup.id };
  if (mayOmitBackups(report?.backups ?? []) && keepers.every(failsToCopyBackups)) {
    return { kind: 'unreported-backups' };
  }
  const isWalCopied = keepers.some((each) => each.report?.archive?.hasWalOf.includes(name));
  return report?.archive == null || isWalCopied ? null : { kind: 'wal' };
}

function findEarlierLoss(server: ServerView, keepers: readonly ServerView[]): ArchiveLoss | null {
  const unshared = listUnsharedEarlierBackups(server, { servers: keepers });
  const offered = unshared.findLast((each) => isOfferedToPeers(server, each));
  if (offered !== undefined) return { kind: 'earlier-backup', backup: offered };
  const backup = unshared.at(-1);
  return backup === undefined ? null : { kind: 'stranded-backup', backup };
}

const DESCRIPTIONS = {
  'unreported-backups': 'the other servers could not copy all backups',
  wal: 'its archived WAL has not been copied yet',
  lost: 'it is not responding, and has WAL or backups that no remaining server has',
  closed: 'it has not listed its archive, which had WAL or backups that no remaining server had',
  silent: 'it is not responding at the moment',
  opening: 'it has not listed its archive yet',
  unknown: 'its archive could not be checked',
};

/** Returns a clause in which "it" is the server. */
export function describeArchiveLoss(loss: ArchiveLoss, view: ClusterView): string {
  if (loss.kind === 'backup') return `backup ${loss.id} has not been copied from it yet`;
  if (!('backup' in loss)) return DESCRIPTIONS[loss.kind];
  const { backup } = loss;
  const subject = `its archive of PostgreSQL ${backup.postgresVersion}, with backup ${backup.id},`;
  if (loss.kind === 'earlier-backup') return `${subject} has not been copied yet`;
  return backup.systemIdentifier === view.state.majorUpgrade?.original?.systemIdentifier
    ? `${subject} will be copied only after the major upgrade has been accepted`
    : `${subject} is on no other server (expires: ${describeEarlierExpiry(backup, view)})`;
}
