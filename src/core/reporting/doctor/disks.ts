/** Checks free disk space and the size limits on container logs. */
import { describeVolumeSpace, classifyVolumeSpace } from '../../model/disk-space';
import { type ContainerLogConfig, type DiagnosticData } from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';
import { type ClusterView } from '../../model/situation';
import { type VolumeSpace } from '../../model/types/storage';

/** Docker's default logging driver, which has no size limit unless one is configured. */
const DEFAULT_LOG_DRIVER = 'json-file';

const REMEDY =
  'Set `"log-driver": "local"` in /etc/docker/daemon.json on every node and restart Docker. The setting applies only to new containers.';
const WHY =
  'Container logs share a disk with the volumes. If the disk fills up, PostgreSQL stops accepting writes.';

const isUnlimited = ({ driver, sizeMax }: ContainerLogConfig): boolean =>
  driver === DEFAULT_LOG_DRIVER && (sizeMax === null || Number.parseInt(sizeMax) <= 0);

/**
 * Checks that container logs have a size limit. The limit is read from each container, because
 * `docker info` does not report logging options.
 */
export function checkLogLimits({
  engine: { hostname, loggingDriver },
  containers,
}: Pick<DiagnosticData, 'engine' | 'containers'>): DoctorFinding[] {
  const asked = containers.filter(({ log }) => log !== null);
  const unlimited = asked.filter(({ log }) => log !== null && isUnlimited(log));
  if (unlimited.length > 0) {
    const names = unlimited.map(({ service, name }) => service ?? name).toSorted();
    const what = `No log size limit is set for ${joinWithAnd(names)} on ${hostname}.`;
    return [{ severity: 'warning', code: 'LogsEndless', what, why: WHY, remedy: REMEDY }];
  }
  if (asked.length > 0 || loggingDriver !== DEFAULT_LOG_DRIVER) return [];
  const what = `Container logs on ${hostname} may have no size limit.`;
  const remedy = 'To set a limit, add `"log-driver": "local"` to /etc/docker/daemon.json.';
  return [{ severity: 'note', code: 'LogsUnknown', what, why: WHY, remedy }];
}

export function checkDiskSpace({
  engine,
  machine,
}: Pick<DiagnosticData, 'engine' | 'machine'>): DoctorFinding[] {
  const disk = machine?.disk ?? null;
  if (disk === null) return [];
  const space = classifyVolumeSpace({ ...disk, bytesPerSecond: null }, 'ample');
  return checkSpace(`The disk that holds ${disk.folder} on ${engine.hostname}`, space);
}

export const checkServerDisks = ({ spec, servers }: ClusterView): DoctorFinding[] =>
  servers.flatMap(({ name, nodeName, report }) => {
    const owner = `of server ${name} in cluster ${spec.cluster}`;
    return [
      ...checkSpace(`The data volume ${owner}`, report?.dataVolume),
      ...checkSpace(`The archive volume ${owner}`, report?.archive?.room),
      ...checkSpace(`Docker's disk on ${nodeName ?? `the node ${owner}`}`, report?.dockerDisk),
    ];
  });

function checkSpace(subject: string, space: VolumeSpace | null | undefined): DoctorFinding[] {
  if (space == null || space.stage === 'ample') return [];
  return [
    {
      severity: space.stage === 'full' ? 'error' : 'warning',
      code: 'DiskFilling',
      what: `${subject} is ${space.stage === 'full' ? 'full' : 'filling up'}: ${describeVolumeSpace(space)}.`,
      why: "Volumes are stored on Docker's disk by default. pgswarm blocks writes before PostgreSQL runs out of space for WAL.",
      remedy: "Free up disk space. Run `docker system df` to see Docker's disk usage.",
    },
  ];
}
