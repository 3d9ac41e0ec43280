/** Checks free disk space for volumes, and the container logs that share the disk. */
import { describeSpace, spaceOf } from '../disk-space';
import {
  type ContainerExamined,
  type EngineSeen,
  type LogExamined,
  type MachineExamined,
} from './examined';
import { listed, type DoctorFinding } from './finding';

/** Docker's default logging driver, which has no size limit unless one is configured. */
const ENDLESS_DRIVER = 'json-file';

const REMEDY =
  'Set `"log-driver": "local"` in /etc/docker/daemon.json on every node and restart Docker. The setting applies only to new containers.';
const WHY =
  'Container logs share a disk with the volumes. If the disk fills up, PostgreSQL stops accepting writes.';

const isEndless = ({ driver, sizeMax }: LogExamined): boolean =>
  driver === ENDLESS_DRIVER && (sizeMax === null || Number.parseInt(sizeMax) <= 0);

/** Inspects containers, because `docker info` reports the logging driver without its options. */
export function findLogs({
  engine: { hostname, loggingDriver },
  containers,
}: {
  readonly engine: EngineSeen;
  readonly containers: readonly ContainerExamined[];
}): DoctorFinding[] {
  const asked = containers.filter(({ log }) => log !== null);
  const endless = asked.filter(({ log }) => log !== null && isEndless(log));
  if (endless.length > 0) {
    const names = endless.map(({ service, name }) => service ?? name).toSorted();
    const what = `The logs of ${listed(names)} on ${hostname} have no size limit.`;
    return [{ severity: 'warning', code: 'LogsEndless', what, why: WHY, remedy: REMEDY }];
  }
  if (asked.length > 0 || loggingDriver !== ENDLESS_DRIVER) return [];
  const what = `Container logs on ${hostname} may have no size limit.`;
  const remedy = 'To set a limit, add `"log-driver": "local"` to /etc/docker/daemon.json.';
  return [{ severity: 'note', code: 'LogsUnknown', what, why: WHY, remedy }];
}

export function findDisk({
  engine,
  machine,
}: {
  readonly engine: EngineSeen;
  readonly machine: MachineExamined | null;
}): DoctorFinding[] {
  const disk = machine?.disk ?? null;
  if (disk === null) return [];
  const room = spaceOf({ ...disk, bytesPerSecond: null }, 'ample');
  if (room.stage === 'ample') return [];
  return [
    {
      severity: room.stage === 'full' ? 'error' : 'warning',
      code: 'DiskFilling',
      what: `The disk that holds ${disk.folder} on ${engine.hostname} is filling up: ${describeSpace(room)}.`,
      why: 'Volumes are stored on this disk by default. Writes are stopped before PostgreSQL runs out of space for WAL.',
      remedy: "Free up disk space. Run `docker system df` to see Docker's disk usage.",
    },
  ];
}
