/** Rules that check the volumes and PostgreSQL health of a running cluster's servers. */
import { describeMissedCommits } from '../../availability/failover/candidate-wal';
import {
  describeForcedPromotion,
  isOutageUnattended,
} from '../../availability/failover/forced-promotion';
import { chooseUpstream, buildUpstreamStatus } from '../../availability/replication/cascade';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { type VolumeTag } from '../../model/protocol';
import { formatSize } from '../../base/quantities';
import { serverDataLocation } from '../../model/spec/volumes';
import { isRestoring } from '../../backups/restore/task';
import { type ServerView, type ClusterView, getServerVolumeTag } from '../../model/situation';
import {
  usesSharedStorage,
  findSharedStorageTakeoverBlocker,
} from '../../swarm/storage/shared-storage';
import { recordVolume } from '../transitions/roles';
import { rule, type Rule } from './rule';
import { describeUnresponsiveServer } from '../../swarm/servers/unresponsive';
import {
  findDataVolumeProblem,
  dataVolumeFreeBytes,
  isDataVolumeFull,
} from '../../swarm/servers/volume';
import { isReplicatingAsConfigured } from '../../availability/replication/following';
import { describeDiskFault } from '../../swarm/servers/disk-health';
import { isReportingFromItsNode } from '../../swarm/servers/placement';
import { isJoining, SERVER_JOINING_REASON } from '../../availability/restarts/planned-work';
import { type Reason } from '../../base/reasons';
import { type FailedCondition } from '../../model/condition-result';

const notReady = (reason: Reason): FailedCondition => ({ type: 'ServersReady', reason });

const isInitialised = ({ state }: ClusterView): boolean => state.systemIdentifier !== null;

export const serverRules: readonly Rule[] = [
  rule<VolumeTag>({
    id: 'record-volume',
    about:
      'Records the ID of a newly populated data volume, so that a missing or replaced volume can be detected.',
    when: (view) => {
      if (!isInitialised(view) || usesSharedStorage(view)) return null;
      const server = view.servers.find(
        (each) =>
          getServerVolumeTag(each) !== null &&
          view.state.volumes[each.name] === undefined &&
          isReportingFromItsNode(each, view) &&
          findDataVolumeProblem(each, view) === null,
      );
      return server === undefined ? null : getServerVolumeTag(server);
    },
    because: ({ server, volumeId }) => `the data volume for ${server} is ready (${volumeId})`,
    update: (tag, view) => ({
      next: recordVolume(view.state, tag),
      summary: `register the data volume for ${tag.server}`,
      message: `the data volume for ${tag.server} is ready`,
    }),
  }),
  rule<{ server: ServerView; because: string }>({
    id: 'volume-refused',
    about:
      "A server's data volume is unexpectedly empty, contains unknown files or has been replaced. The volume is left unchanged.",
    when: (view) => {
      if (!isInitialised(view)) return null;
      for (const server of view.servers) {
        if (view.state.storageMove?.server === server.name) continue;
        const because = findDataVolumeProblem(server, view);
        if (because !== null) return { server, because };
      }
      return null;
    },
    because: ({ because }) => because,
    condition: ({ server }) =>
      notReady(server.volume?.kind === 'empty' ? 'VolumeMissing' : 'VolumeRefused'),
  }),
  rule<ServerView>({
    id: 'primary-silent',
    about:
      'The primary is not accepting writes. The operator waits for it to recover; this rule does not start a failover.',
    when: ({ primary, state }) =>
      primary?.asPrimary === null &&
      state.change === null &&
      !isRestoring(state) &&
      !state.fenced.includes(primary.name)
        ? primary
        : null,
    because: (server, view) =>
      (server.report === null
        ? describeUnresponsiveServer(server, view)
        : (server.report.problem?.message ??
          findDataVolumeProblem(server, view) ??
          `${server.name} is ${server.report.busy ?? server.report.postgres.state}`)) +
      (isOutageUnattended(view) ? describeMissedCommits(view) + describeForcedPromotion(view) : ''),
    condition: ({ report }) => ({
      type: 'Ready',
      reason: report === null ? 'PrimaryUnknown' : (report.problem?.reason ?? 'PrimaryStarting'),
    }),
  }),
  rule<{ server: ServerView; isNew: boolean }>({
    id: 'standby-not-streaming',
    about:
      'A standby is being cloned, is starting, is not reporting, or is not streaming from the primary.',
    when: (view) => {
      if (!isInitialised(view) || isRestoring(view.state)) return null;
      const isUnhealthy = (server: ServerView): boolean =>
        server !== view.primary &&
        !view.state.fenced.includes(server.name) &&
        !isReplicatingAsConfigured(server, view);
      const absent = view.servers.filter(isUnhealthy);
      const server = absent.find((each) => !isJoining(each, view)) ?? absent[0];
      return server === undefined ? null : { server, isNew: isJoining(server, view) };
    },
    because: ({ server }, view) =>
      describeDiskFault(server) ?? describeStandbyProblem(server, view),
    condition: ({ server, isNew }) =>
      notReady(
        isNew ? SERVER_JOINING_REASON : (server.report?.problem?.reason ?? 'StandbyNotStreaming'),
      ),
  }),
  rule<string>({
    id: 'upstream-passed-over',
    about:
      'A standby is temporarily streaming from a different server because its declared upstream cannot relay WAL.',
    when: (view) => {
      if (view.state.change !== null || isRestoring(view.state)) return null;
      const found = view.servers.flatMap((server) => {
        const { server: followed, because } = buildUpstreamStatus(view, server) ?? {};
        return followed === undefined || because === undefined
          ? []
          : [
              `${server.name} is replicating from ${followed} instead of ${server.spec.upstream ?? ''}: ${because}`,
            ];
      });
      return found.join('; ') || null;
    },
  }),
  rule<ServerView>({
    id: 'volume-full',
    about: 'A data volume is full. PostgreSQL keeps running but rejects writes.',
    when: (view) => view.servers.find(isDataVolumeFull) ?? null,
    because: (server, view) =>
      `the data volume ${serverDataLocation(view.spec, server.name)} on ${server.nodeName ?? 'its node'} is full (${formatSize(dataVolumeFreeBytes(server) ?? 0)} left); free up disk space on the volume`,
    condition: notReady('DataVolumeFull'),
  }),
];

function describeStandbyProblem(server: ServerView, view: ClusterView): string {
  const { report } = server;
  if (report === null) return describeUnresponsiveServer(server, view);
  if (report.problem !== null) return `${server.name}: ${report.problem.message}`;
  if (report.busy !== null) return `${server.name} is ${report.busy}`;
  const primary = view.state.primary ?? 'the primary';
  if (usesSharedStorage(view)) {
    return findSharedStorageTakeoverBlocker(server, view) ?? `${server.name} is ready`;
  }
  if (server.asStandby === null) return `${server.name} is ${report.postgres.state}`;
  return hasDelayedReplay(server.spec)
    ? `${server.name} has fallen behind in replaying the WAL archived by ${primary} (replay LSN ${server.asStandby.replayedLsn})`
    : `${server.name} is running but is not streaming from ${chooseUpstream(view, server).server} yet`;
}
