/** Determines what a new cluster still lacks to survive the loss of a node, and to be restored. */
import { isPhysicalBackup } from '../../backups/backup';
import { findTemporaryFailoverObstacle } from '../../availability/failover/readiness';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { type ClusterView, type ServerView } from '../../model/situation';
import { listUsableBackups } from '../../backups/usable';

export interface MissingProtection {
  readonly message: string;
  /** Set if the first backup failed or was cancelled, so that waiting is futile. */
  readonly hasFailed?: true;
}

/** Ignores whatever the spec or the Swarm rules out, and whatever the required conditions cover. */
export function findMissingProtection(view: ClusterView): MissingProtection | null {
  const backup = checkFirstBackup(view);
  if (backup !== null) return backup;
  const obstacle = findTemporaryFailoverObstacle(view);
  return obstacle === null ? null : { message: `a failover is not possible yet (${obstacle})` };
}

function checkFirstBackup(view: ClusterView): MissingProtection | null {
  const { spec, state, servers, primary } = view;
  if (!spec.backup.schedules.some(({ method, suspend }) => isPhysicalBackup(method) && !suspend)) {
    return null;
  }
  if (!listUsableBackups(view).some(({ method }) => isPhysicalBackup(method))) {
    const problem = state.backup === null ? state.lastBackup?.problem : null;
    return problem == null
      ? { message: 'the first backup is not complete yet' }
      : {
          message: `the cluster is running, but its first backup failed: ${problem}. To retry, run: pgswarm backup ${spec.cluster}`,
          hasFailed: true,
        };
  }
  const expected = servers.filter(
    (each) =>
      each === primary || (spec.sharedStorage === undefined && !hasDelayedReplay(each.spec)),
  );
  const complete = servers.filter(({ report }) => {
    const window = report?.archive?.window;
    return window?.points != null && window.because === null;
  });
  if (countNodes(complete) >= Math.min(2, countNodes(expected))) return null;
  const place = complete.length === 0 ? 'an archive' : 'a second node';
  return { message: `the first backup and its WAL have not reached ${place} yet` };
}

const countNodes = (servers: readonly ServerView[]): number =>
  new Set(servers.map(({ nodeId, name }) => nodeId ?? name)).size;
