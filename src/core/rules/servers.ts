/** Rules that check the volumes and PostgreSQL health of a running cluster's servers. */
import { followedBy, followingOf } from '../replication/cascade';
import { isDelayed } from '../replication/delayed';
import { type VolumeTag } from '../protocol';
import { formatSize } from '../spec/quantities';
import { dataPlaceOf } from '../spec/volumes';
import { isRestoring } from '../restore/task';
import { type ServerView, type View, tagOf } from '../situation';
import { isShared, whyNotReady } from '../shared-storage/shared-storage';
import { volumeRecorded } from '../transitions/roles';
import { recorded, rule, type ConditionRaised, type Rule } from './rule';
import { silenceOf } from '../servers/silence';
import { volumeObstacle, freeBytes, isFull } from '../servers/volume';
import { isFollowing } from '../servers/following';

const notReady = (reason: string): ConditionRaised => ({ type: 'ServersReady', reason });

const isInitialised = ({ state }: View): boolean => state.systemIdentifier !== null;

export const serverRules: readonly Rule[] = [
  rule<VolumeTag>({
    id: 'record-volume',
    section: 'servers',
    about: 'A server’s volume has been filled: from now on this volume is expected there.',
    when: (view) => {
      if (!isInitialised(view) || isShared(view)) return null;
      const server = view.servers.find(
        (each) =>
          tagOf(each) !== null &&
          view.state.volumes[each.name] === undefined &&
          volumeObstacle(each, view) === null,
      );
      return server === undefined ? null : tagOf(server);
    },
    because: ({ server, volumeId }) => `the volume of ${server} is complete (${volumeId})`,
    steps: (tag, view) =>
      recorded(volumeRecorded(view.state, tag), {
        summary: `record the volume of ${tag.server}`,
        message: `the data volume of ${tag.server} is complete`,
      }),
  }),
  rule<{ server: ServerView; because: string }>({
    id: 'volume-refused',
    section: 'servers',
    about: 'A server’s volume is empty, foreign or another one than expected: it is not touched.',
    when: (view) => {
      if (!isInitialised(view)) return null;
      for (const server of view.servers) {
        const because = volumeObstacle(server, view);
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
    section: 'servers',
    about: 'The primary does not accept writes. It is brought back; nobody else is promoted.',
    when: ({ primary, state }) =>
      primary?.asPrimary === null &&
      state.change === null &&
      !isRestoring(state) &&
      !state.fenced.includes(primary.name)
        ? primary
        : null,
    because: (server, view) =>
      server.report === null
        ? silenceOf(server, view)
        : (server.report.problem?.message ??
          `${server.name} is ${server.report.busy ?? server.report.postgres.state}`),
    condition: ({ report }) => ({
      type: 'Ready',
      reason: report === null ? 'PrimaryUnknown' : (report.problem?.reason ?? 'PrimaryStarting'),
    }),
  }),
  rule<ServerView>({
    id: 'standby-not-streaming',
    section: 'servers',
    about: 'A standby is being cloned, starts, is silent, or does not stream from the primary.',
    when: (view) => {
      if (!isInitialised(view) || isRestoring(view.state)) return null;
      const isDisturbed = (server: ServerView): boolean =>
        server !== view.primary &&
        !view.state.fenced.includes(server.name) &&
        !isFollowing(server, view);
      return view.servers.find(isDisturbed) ?? null;
    },
    because: (server, view) => standbyTrouble(server, view),
    condition: ({ report }) => notReady(report?.problem?.reason ?? 'StandbyNotStreaming'),
  }),
  rule<readonly string[]>({
    id: 'upstream-passed-over',
    section: 'servers',
    about:
      'A standby follows another server than its declared upstream, until that one can pass WAL on to it.',
    when: (view) => {
      if (view.state.change !== null || isRestoring(view.state)) return null;
      const found = view.servers.flatMap((server) => {
        const { server: followed, because } = followingOf(view, server) ?? {};
        return followed === undefined || because === undefined
          ? []
          : [
              `${server.name} follows ${followed} instead of ${server.spec.upstream ?? ''}: ${because}`,
            ];
      });
      return found.length === 0 ? null : found;
    },
    because: (found) => found.join('; '),
  }),
  rule<ServerView>({
    id: 'volume-full',
    section: 'servers',
    about:
      'There is no disk space left on a data volume: PostgreSQL goes on, and refuses to write.',
    when: (view) => view.servers.find(isFull) ?? null,
    because: (server, view) =>
      `the data volume ${dataPlaceOf(view.spec, server.name)} on ${server.nodeName ?? 'its node'} is full (${formatSize(freeBytes(server) ?? 0)} left): free disk space there`,
    condition: notReady('DataVolumeFull'),
  }),
];

function standbyTrouble(server: ServerView, view: View): string {
  const { report } = server;
  if (report === null) return silenceOf(server, view);
  if (report.problem !== null) return `${server.name}: ${report.problem.message}`;
  if (report.busy !== null) return `${server.name} is ${report.busy}`;
  const primary = view.state.primary ?? 'the primary';
  if (isShared(view)) return whyNotReady(server, view) ?? `${server.name} is ready`;
  if (server.asStandby === null) return `${server.name} is ${report.postgres.state}`;
  return isDelayed(server.spec)
    ? `${server.name} should have replayed by now what ${primary} has archived, and is at ${server.asStandby.replayedLsn}`
    : `${server.name} runs, but does not stream from ${followedBy(view, server).server} yet`;
}
