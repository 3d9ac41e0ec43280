/** Adapts the background components to the `InstancePart` interface. */
import {
  HEARTBEAT_MS,
  type Assignment,
  type InstanceSettings,
  type PostgresReport,
} from '../core/protocol';
import { type Archive } from './archive/archive';
import { type ClusterKeys } from './cluster-keys';
import { type EndpointDesk } from './endpoint-desk';
import { type Backups } from './backup/backups';
import { type LocalPostgres } from './postgres/local-postgres';
import { isStreaming } from './postgres/stream-failures';
import { type Guidance } from './retention/retention';
import { type InstancePart } from './instance-part';
import { type RemoteCopies } from './remote/remote-copies';
import { type ServerCertificate } from './server-certificate';
import { type TrialRestores } from './restore/trials';
import { type Restoring } from './restore/restoring';
import { type SharedData } from './shared-storage/shared-data';
import { type DiskSpaceKeeper } from './volume/disk-space-keeper';
import { type Supervisor } from './workers/supervisor';

export interface Components {
  readonly supervisor: Supervisor;
  readonly keys: ClusterKeys;
  readonly diskSpace: DiskSpaceKeeper;
  readonly archive: Archive;
  readonly backups: Backups;
  readonly remote: RemoteCopies;
  readonly trials: TrialRestores;
  readonly restoring: Restoring;
  readonly endpoints: EndpointDesk;
  readonly certificate: ServerCertificate;
  readonly postgres: Pick<LocalPostgres, 'rare'>;
  /** Absent for node-local storage. */
  readonly shared?: SharedData;
}

export const partsOf = (components: Components): readonly InstancePart[] => {
  const { diskSpace, archive, backups, remote, trials, restoring, endpoints, certificate } =
    components;
  return [
    ...(components.shared === undefined ? [] : [components.shared]),
    {
      report: () => {
        const logicalSlots = components.postgres.rare?.logicalSlots ?? [];
        return logicalSlots.length === 0 ? {} : { logicalSlots };
      },
    },
    {
      report: () => ({}),
      follow: ({ assignment: { settings } }) => components.keys.use(settings.usesNextKey === true),
    },
    {
      report: () => certificate.report(),
      follow: ({ assignment: { names } }) => {
        if (names !== undefined) certificate.follow(names);
      },
    },
    { report: () => ({ workers: components.supervisor.report() }) },
    { report: () => ({}), follow: () => endpoints.changed() },
    { report: () => ({ dataVolume: diskSpace.report() }) },
    {
      report: () => ({ archive: archive.report() }),
      follow: ({ assignment, archivePauseMs, postgres }) => {
        archive.know(assignment.others);
        archive.pause(archivePauseMs);
        makeRoom(archive, assignment, postgres);
      },
    },
    {
      report: () => backups.report(),
      follow: ({ assignment, leaderMs, postgres }) => {
        const { others, settings, backup, load } = assignment;
        backups.know(others);
        backups.guide({ ...guidanceOf(settings, postgres), leaderMs });
        backups.obey(backup);
        backups.load(load ?? null);
      },
    },
    {
      report: () => remote.report(),
      follow: ({ assignment: { settings, copiesOffSite }, leaderMs, offSite, postgres }) => {
        const spec = copiesOffSite === true ? (settings.archive.remote ?? null) : null;
        const guidance = { ...guidanceOf(settings, postgres), leaderMs };
        remote.follow({ spec, context: offSite, guidance, postgres });
      },
    },
    {
      report: () => trials.report(),
      follow: ({ assignment: { rehearsal, settings } }) => trials.obey(rehearsal, settings),
      giveWay: (because) => trials.giveWay(because),
    },
    {
      report: () => restoring.report(),
      follow: ({ assignment }) => restoring.ask(assignment.prospect),
    },
  ];
};

/**
 * A standby's timeline is used only if it follows the cluster. One that is restoring a backup may
 * be recovering to any timeline.
 */
function guidanceOf(
  { retention, late }: InstanceSettings,
  report: PostgresReport,
): Omit<Guidance, 'leaderMs'> {
  const standby = report.state === 'standby' ? report : null;
  const isFollowing = standby?.receiver?.status === 'streaming' || late?.replication === 'archive';
  return {
    rules: retention,
    timeline:
      report.state === 'primary'
        ? report.timeline
        : isFollowing
          ? (standby?.timeline ?? null)
          : null,
    replayedLsn: standby?.replayedLsn ?? null,
  };
}

function makeRoom(archive: Archive, assignment: Assignment, postgres: PostgresReport): void {
  const { reportEveryMs, task, rollCall } = assignment;
  const isTold = task.kind === 'standby' && task.isRoleChanging === true;
  // Participants in a role change get a shorter report interval. Other standbys get
  // `isRoleChanging`.
  const isChanging = reportEveryMs < HEARTBEAT_MS || isTold;
  archive.makeRoom(isChanging ? (rollCall === null ? 'preparing' : 'changing') : null);
  if (!isTold) archive.streamAsEver();
  else if (rollCall !== null && postgres.state === 'standby' && isStreaming(postgres)) {
    archive.streamAlone();
  }
}
