/**
 * Refuses to restore `latest` from an archive that is behind its own cluster. The new cluster reads only
 * that volume, and cannot tell that the source has later commits.
 */
import { describeArchivingProblem } from '../archive/warnings';
import { archiveVolumeName, isVolumeOfCluster } from '../../base/names';
import { along } from '../../postgres/position';
import { getDataPosition, isPositionAhead } from '../../model/data-position';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type ExistingCluster } from '../../model/spec/existing-clusters';
import { createFieldError, type ValidationFinding } from '../../model/spec/findings';
import { type Spec } from '../../model/spec/spec';

/** Returns the existing cluster whose latest state this spec would begin to restore, or null. */
export function findLatestSource(spec: Spec, clusters: readonly ExistingCluster[]): string | null {
  const { volume = '', target } = spec.bootstrap?.restore ?? {};
  const withData = clusters.filter(({ dataVersion }) => dataVersion !== undefined);
  if (target?.point.kind !== 'latest' || withData.some(({ cluster }) => cluster === spec.cluster)) {
    return null;
  }
  return withData.find(({ cluster }) => isVolumeOfCluster(volume, cluster))?.cluster ?? null;
}

/** Only a server that still reports can have later commits, so a lost cluster never blocks its recovery. */
function describeLag(source: ServerView, { spec, primary, servers }: ClusterView): string | null {
  const problem = describeArchivingProblem(source);
  if (problem !== null) return `WAL archiving ${problem}`;
  if (primary?.asPrimary != null) {
    if (source === primary) return null;
    if (source.asStandby?.receiver?.status !== 'streaming') return 'the server is not streaming';
    const { lsn, standbys } = primary.asPrimary;
    const flushedLsn = standbys.find(({ server }) => server === source.name)?.flushedLsn ?? lsn;
    const isLagging =
      along(primary.asPrimary).bytesBetween(flushedLsn, lsn) > spec.failover.lagBytesMax;
    return isLagging ? 'the server lags by more than failover.maxLag' : null;
  }
  const own = getDataPosition(source);
  const later = servers.find((server) => {
    const position = getDataPosition(server);
    return (
      own !== null && position !== null && isPositionAhead({ ...position, isOpen: false }, own)
    );
  });
  return later === undefined ? null : `${later.name} has later WAL`;
}

/** `view` is the source cluster's, or null if the operator could not provide its reports. */
export function checkSourceArchive(spec: Spec, view: ClusterView | null): ValidationFinding | null {
  const at = 'spec.bootstrap.restore.target.latest';
  const volume = spec.bootstrap?.restore?.volume ?? '';
  const explicit = 'specify an explicit target, such as `time` or `lsn`';
  if (view === null) {
    const message = `could not determine whether ${volume} is up to date, because the operator has no reports from its cluster`;
    return createFieldError(at, message, `try again, or ${explicit}`);
  }
  const { cluster } = view.spec;
  const source = view.servers.find(({ name }) => archiveVolumeName(cluster, name) === volume);
  const lag = source === undefined ? null : describeLag(source, view);
  if (source === undefined || lag === null) return null;
  return createFieldError(
    at,
    `the archive of ${source.name} may lack the latest commits of cluster ${cluster}: ${lag}`,
    `use a different server's archive, or ${explicit}. To see each archive's recovery window, run: pgswarm status ${cluster}`,
  );
}
