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
  'Write `"log-driver": "local"` into /etc/docker/daemon.json on every node and restart Docker there. It holds for containers that are made from then on.';
const WHY =
  'Logs are on the disk on which the volumes are: when it is full, PostgreSQL stops writing.';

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
    const what = `On ${hostname} nothing limits the size of the logs of ${listed(names)}.`;
    return [{ severity: 'warning', code: 'LogsEndless', what, why: WHY, remedy: REMEDY }];
  }
  if (asked.length > 0 || loggingDriver !== ENDLESS_DRIVER) return [];
  const what = `Docker on ${hostname} may keep logs without a limit.`;
  const remedy = '`"log-driver": "local"` in /etc/docker/daemon.json sets one.';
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
      what: `The disk of ${disk.folder} on ${engine.hostname} gets full: ${describeSpace(room)}.`,
      why: 'Volumes are there unless they were made elsewhere. PostgreSQL stops writing before there is no disk space for its WAL.',
      remedy: 'Free disk space: `docker system df` shows what Docker keeps there.',
    },
  ];
}
