/** Rules that record the cluster's members, and release those that were removed from the spec. */
import {
  findDataNode,
  findPendingNode,
  findPortHolder,
  getPublishedPort,
} from '../../swarm/servers/placement';
import {
  findArchiveLoss,
  findListingState,
  hadOnlyCopies,
  isCertainLoss,
} from '../../availability/membership/archive-loss';
import { findRemovalBlocker } from '../../availability/membership/removal';
import { findOperationBlocker } from '../../availability/operations/active';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type ClusterState, type Member } from '../../model/state';
import { releaseMember } from '../transitions/members';
import { rule, type Rule } from './rule';
import { chooseDurability } from '../../availability/membership/durability';
import { isInSyncSet } from '../../model/sync-sets';

/** A new leader has no report from a server that has failed, so this fact is recorded. */
function hasOnlyCopies(server: ServerView, view: ClusterView): boolean {
  // Other removed servers count, because they stay until their copies have been copied in turn.
  const others = view.servers.filter((each) => each !== server);
  const isCertain = isCertainLoss(findArchiveLoss(server, view, others));
  if (server.report !== null) return isCertain;
  // Only the server can withdraw the fact, so a restart of the others must not establish it.
  const canCompare = others.some((each) => findListingState(each, view) === 'listed');
  return hadOnlyCopies(server, view) || (isCertain && canCompare);
}

function toMember(server: ServerView, view: ClusterView): Member {
  const { name, spec, isRemoved } = server;
  const priority = view.spec.failover.priorities[name];
  return {
    name,
    port: (isRemoved ? getPublishedPort(server) : null) ?? spec.port,
    ...(spec.delayed === undefined ? {} : { delayed: spec.delayed }),
    ...(priority === undefined ? {} : { priority }),
    ...(isRemoved && hasOnlyCopies(server, view) ? { hasOnlyCopies: true } : {}),
  };
}

/** Returns the state with everything that must outlast an edit, or null if it is up to date. */
function withCurrentMembers(view: ClusterView): ClusterState | null {
  const { state, servers, swarm } = view;
  if (state.systemIdentifier === null) return null;
  const volumes = Object.entries(state.volumes).map(([name, volume]) => {
    const server = servers.find((each) => each.name === name);
    const nodeId = server === undefined ? null : findDataNode(server, state, swarm);
    return [name, nodeId === null ? volume : { ...volume, nodeId }] as const;
  });
  const next = {
    ...state,
    members: servers.map((server) => toMember(server, view)),
    volumes: Object.fromEntries(volumes),
    durability: chooseDurability(view, state.sync),
  };
  const fields = ['members', 'volumes', 'durability'] as const;
  const isSame = fields.every((key) => JSON.stringify(next[key]) === JSON.stringify(state[key]));
  return isSame ? null : next;
}

function findReleaseBlocker(server: ServerView, view: ClusterView): string | null {
  const { name, report } = server;
  const { state } = view;
  const because = findRemovalBlocker(server, view);
  if (because !== null) return because;
  if (isInSyncSet(state, name)) {
    return 'it is a synchronous standby until the others have caught up';
  }
  if (state.contract?.peers.includes(name) === true) return 'it is still a failover candidate';
  return report === null ? null : findOperationBlocker(view, 'update');
}

const listRemoved = ({ servers }: ClusterView): readonly ServerView[] =>
  servers.filter(({ isRemoved }) => isRemoved);

/** Returns the sentences that `describe` yields for the servers, or null if there are none. */
function describeEach(
  { servers }: ClusterView,
  describe: (server: ServerView) => string | null,
): string | null {
  const sentences = servers.flatMap((server) => describe(server) ?? []);
  return sentences.length === 0 ? null : sentences.join('; ');
}

function describePendingMove(server: ServerView, view: ClusterView): string | null {
  const { name, nodeName } = server;
  const { spec, primary } = view;
  const to = findPendingNode(server, view)?.hostname;
  if (to === undefined) return null;
  const switchover =
    spec.servers.length === 1
      ? 'add a second server, switch over to it, and '
      : 'switch over to another server and ';
  return `${name} keeps running on ${nodeName ?? 'its node'}, where its data is. To move it to ${to}, ${server === primary ? switchover : ''}run: pgswarm reclone ${spec.cluster} ${name}`;
}

function describePendingPort(server: ServerView, view: ClusterView): string | null {
  const holder = server.service === null ? null : findPortHolder(server, view);
  return holder === null
    ? null
    : `${server.name} will publish port ${server.spec.port} on ${server.nodeName ?? 'its node'} once ${holder.name} has released it`;
}

function describePendingDelay({ name, spec }: ServerView, view: ClusterView): string | null {
  const declared = view.situation.record.spec.servers.find((each) => each.name === name);
  return declared?.delayed === undefined || spec.delayed !== undefined
    ? null
    : `${name} will become a delayed standby once another synchronous standby has taken its place`;
}

export const membershipRules: readonly Rule[] = [
  rule<ServerView>({
    id: 'member-release',
    about: 'Releases a removed server once the cluster no longer needs it. Its volumes are kept.',
    when: (view) =>
      listRemoved(view).find((server) => findReleaseBlocker(server, view) === null) ?? null,
    because: ({ name }) => `${name} was removed from the spec and is no longer needed`,
    update: ({ name }, { state }) => ({
      next: releaseMember(state, name),
      summary: `remove ${name} from the cluster`,
      message: `${name} was removed from the cluster; its volumes are kept`,
    }),
  }),
];

/** These rules come last, so that the work that an edit is waiting for is reported first. */
export const pendingMembershipRules: readonly Rule[] = [
  rule<string>({
    id: 'node-differs',
    about:
      "A server's declared node has changed. The server keeps running where its data is until it is recloned.",
    when: (view) => describeEach(view, (server) => describePendingMove(server, view)),
    condition: { type: 'UpToDate', reason: 'RecloneRequired' },
  }),
  rule<string>({
    id: 'member-retained',
    about: 'A server has been removed from the spec, but the cluster still needs it.',
    when: (view) =>
      describeEach(view, (server) =>
        server.isRemoved
          ? `${server.name} will be removed, but ${findReleaseBlocker(server, view) ?? 'the operator has not released it yet'}`
          : null,
      ),
    condition: { type: 'UpToDate', reason: 'RemovalPending' },
  }),
  rule<string>({
    id: 'member-change-postponed',
    about:
      "A server's new port is still in use, or commits still depend on a future delayed standby.",
    when: (view) =>
      describeEach(
        view,
        (server) => describePendingPort(server, view) ?? describePendingDelay(server, view),
      ),
    condition: { type: 'UpToDate', reason: 'UpdatePending' },
  }),
  rule<ClusterState>({
    id: 'members-record',
    about:
      'Records the servers, the nodes that hold their data and the durability in force, which must outlast an edit.',
    when: withCurrentMembers,
    because: () => 'the recorded members are out of date',
    update: (next) => ({ next, summary: 'record the members', message: null }),
  }),
];
