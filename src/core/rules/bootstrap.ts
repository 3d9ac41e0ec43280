/**
 * Rules that establish the first primary. `initdb` runs on one server, and only after every volume
 * has been reported empty, because an uninspected volume may hold the only copy of the data.
 */
import { receivedBy } from '../failover/candidates';
import { contractOfNewPrimary } from '../failover/contract';
import { compareLsn, type Lsn } from '../postgres/lsn';
import { PROTOCOL_OF_GOING_BACK, type Report, type VolumeTag } from '../protocol';
import { describeOrder, type RestoreOrder } from '../restore/bootstrap';
import { initialisingOf, type ServerView, type View, tagOf } from '../situation';
import { isShared } from '../shared-storage/shared-storage';
import { type ClusterState } from '../state';
import { beginInitialising, firstPrimary } from '../transitions/roles';
import { recorded, rule, type ConditionRaised, type Rule } from './rule';
import { silenceOf } from '../servers/silence';

const notReady = (reason: string): ConditionRaised => ({ type: 'Ready', reason });

const isNew = ({ state }: View): boolean => state.systemIdentifier === null;

/** The end of a server's WAL before a primary is chosen. Compared by timeline, then by LSN. */
interface Position {
  readonly timeline: number;
  readonly lsn: Lsn;
  /**
   * The server was primary and did not shut down cleanly. Its WAL extends an unknown distance past
   * `lsn` and includes everything that any standby on this timeline has.
   */
  readonly isOpen: boolean;
}

function positionOf({ report }: ServerView): Position | null {
  const postgres = report?.postgres;
  if (postgres?.state === 'stopped' && postgres.control !== null) {
    const { timeline, endLsn, clusterState } = postgres.control;
    const isOpen = !postgres.standbySignal && !clusterState.startsWith('shut down');
    return { timeline, lsn: endLsn, isOpen };
  }
  if (postgres?.state === 'standby') {
    const { timeline, replayedLsn, receivedLsn } = postgres;
    return { timeline, lsn: furthest(replayedLsn, receivedLsn), isOpen: false };
  }
  return postgres?.state === 'primary'
    ? { timeline: postgres.timeline, lsn: postgres.lsn, isOpen: false }
    : null;
}

const furthest = (a: Lsn, b: Lsn | null): Lsn => (b !== null && compareLsn(b, a) > 0 ? b : a);

function isAhead(a: Position, b: Position): boolean {
  if (a.timeline !== b.timeline) return a.timeline > b.timeline;
  return !b.isOpen && (a.isOpen || compareLsn(a.lsn, b.lsn) > 0);
}

/** The existing volumes of this cluster, once all servers have reported and some hold data. */
interface Kept {
  readonly tags: readonly VolumeTag[];
  /** Why the declared primary cannot be started on its existing data; null if it can. */
  readonly obstacle: string | null;
}

/** Why the end of a server's WAL is not known yet; null if it is known. */
function whyUnknown(server: ServerView, view: View): string | null {
  const { name, report, asStandby } = server;
  if (report === null) return silenceOf(server, view);
  if (goesBack(report)) {
    return `${name} is reverting to its original data because a restore was never accepted`;
  }
  // Until the standby has read all its local WAL, its reported LSN may be too low.
  const isReading = asStandby !== null && receivedBy(server) === null;
  return isReading ? `${name} is still replaying local WAL` : null;
}

/**
 * Whether the server is reverting an unaccepted restore, so that its report does not describe its
 * original data. Earlier versions keep the restored copy until there is a primary.
 */
const goesBack = ({ restored, protocol = 1 }: Report): boolean =>
  restored !== null && protocol >= PROTOCOL_OF_GOING_BACK;

function kept(view: View): Kept | null {
  if (!isNew(view) || initialisingOf(view) !== null) return null;
  if (view.servers.some((server) => whyUnknown(server, view) !== null)) return null;
  const tags = view.servers.map(tagOf).filter((tag) => tag !== null);
  return tags.length === 0 ? null : { tags, obstacle: keptObstacle(view, tags) };
}

function keptObstacle(view: View, tags: readonly VolumeTag[]): string | null {
  return strayVolume(view) ?? differentClusters(tags) ?? laterData(view, tags);
}

/** Rejects a volume that is tagged for a different server or cluster. */
function strayVolume(view: View): string | null {
  for (const server of view.servers) {
    const tag = tagOf(server);
    if (tag === null || (tag.cluster === view.spec.cluster && tag.server === server.name)) continue;
    return `the data volume of ${server.name} belongs to server ${tag.server} of cluster ${tag.cluster}; attach the correct volume`;
  }
  return null;
}

function differentClusters(tags: readonly VolumeTag[]): string | null {
  const identifiers = new Set(tags.map(({ systemIdentifier }) => systemIdentifier));
  if (identifiers.size === 1) return null;
  const held = tags
    .map((tag) => `${tag.server} has system identifier ${tag.systemIdentifier}`)
    .join(', ');
  return `the volumes contain different database clusters (${held}); remove the volume that does not belong to this cluster`;
}

/** The declared primary must be the server with the most recent data. */
function laterData(view: View, tags: readonly VolumeTag[]): string | null {
  const { primary } = view.spec;
  const declared = view.servers.find(({ name }) => name === primary);
  const own = declared === undefined || tagOf(declared) === null ? null : positionOf(declared);
  if (own === null) {
    const other = tags.find(({ server }) => server !== primary)?.server ?? '';
    return `the declared primary ${primary} has no data, but ${other} does; declare ${other} as primary`;
  }
  for (const server of view.servers) {
    if (server === declared || tagOf(server) === null) continue;
    const position = positionOf(server);
    if (position === null) return `the WAL position of ${server.name} is not yet known`;
    if (isAhead(position, own)) {
      return `${server.name} ${position.isOpen ? 'was the primary and did not shut down cleanly, so it may have' : 'has'} newer data (${describe(position)}) than the declared primary ${primary} (${describe(own)}); declare ${server.name} as primary, and switch back once both servers are running`;
    }
  }
  return null;
}

const describe = ({ timeline, lsn, isOpen }: Position): string =>
  `timeline ${timeline}, ${lsn}${isOpen ? ' or later' : ''}`;

/** The state record with `server` as the first primary. */
function firstOf(
  view: View,
  server: ServerView,
  begun: { readonly kind: 'initialised' | 'adopted'; readonly tags: readonly VolumeTag[] },
): ClusterState {
  // On shared storage, only one folder holds current data. The others are outdated.
  const tags = begun.tags.filter((tag) => !isShared(view) || tag.server === server.name);
  return firstPrimary(view.state, server.name, {
    ...begun,
    tags,
    timeline: begun.kind === 'initialised' ? (positionOf(server)?.timeline ?? null) : null,
    contract: contractOfNewPrimary(view, server.name),
    at: view.situation.now,
  });
}

const unusable = (view: View): ServerView | null =>
  view.servers.find(({ volume }) => volume?.kind === 'foreign' || volume?.kind === 'unusable') ??
  null;

const fillingFrom = (
  server: string,
  order: RestoreOrder,
): { readonly summary: string; readonly message: string } => ({
  summary: `restore ${server} from ${describeOrder(order)}`,
  message: `restoring ${server} from ${describeOrder(order)}`,
});

/**
 * A restored cluster starts a new timeline without a backup, so the message suggests taking one.
 */
function firstPrimaryText({ name }: ServerView, { spec: { bootstrap, cluster } }: View): string {
  if (bootstrap === undefined) return `${name} was initialized and is the first primary`;
  const from = describeOrder(bootstrap.restore);
  return `${name} was restored from ${from}, and is the first primary; the new cluster has no backup yet, so run: pgswarm backup ${cluster}`;
}

export const bootstrapRules: readonly Rule[] = [
  rule<ServerView>({
    id: 'initialised',
    section: 'bootstrap',
    about: 'Starts the first primary, in term 1, once its data directory is complete.',
    when: (view) => {
      const server = view.servers.find(({ name }) => name === view.state.initialising);
      return server !== undefined && isNew(view) && tagOf(server) !== null ? server : null;
    },
    because: ({ name }) => `${name} has been initialized`,
    steps: (server, view) => {
      const tags = [tagOf(server)].filter((tag) => tag !== null);
      return recorded(firstOf(view, server, { kind: 'initialised', tags }), {
        summary: `start ${server.name} as primary`,
        message: firstPrimaryText(server, view),
      });
    },
  }),
  rule<ServerView>({
    id: 'volume-unusable',
    section: 'bootstrap',
    about:
      'A data volume contains unexpected files or cannot be used. Such a volume is never overwritten.',
    when: (view) => (isNew(view) ? unusable(view) : null),
    because: ({ name, nodeName, volume }) => {
      const detail = volume?.kind === 'foreign' || volume?.kind === 'unusable' ? volume.detail : '';
      return `could not use the data volume of ${name} on ${nodeName ?? 'its node'}: ${detail}`;
    },
    condition: ({ volume }) =>
      notReady(volume?.kind === 'foreign' ? 'VolumeForeign' : 'VolumeUnusable'),
  }),
  rule<Kept>({
    id: 'adopt-kept-volumes',
    section: 'bootstrap',
    about:
      'Starts the declared primary of a recreated cluster on its existing data, provided that no other server has newer data.',
    when: (view) => {
      const found = kept(view);
      return found?.obstacle === null && unusable(view) === null ? found : null;
    },
    because: ({ tags }) =>
      `found existing data for this cluster on ${tags.map(({ server }) => server).join(' and ')}`,
    steps: ({ tags }, view) => {
      const { primary } = view.spec;
      const server = view.servers.find(({ name }) => name === primary);
      if (server === undefined) throw new Error(`server ${primary} is not in the spec`);
      return recorded(firstOf(view, server, { kind: 'adopted', tags }), {
        summary: `start ${primary} as primary with its existing data`,
        message: `starting ${primary} as primary with its existing data`,
      });
    },
  }),
  rule<Kept>({
    id: 'kept-volumes-refused',
    section: 'bootstrap',
    about:
      'The volumes contain existing data, but the declared primary does not have the newest data.',
    when: (view) => {
      const found = kept(view);
      return found?.obstacle == null ? null : found;
    },
    because: ({ obstacle }) => obstacle ?? '',
    condition: notReady('KeptVolumesRefused'),
  }),
  rule<readonly ServerView[]>({
    id: 'initialise',
    section: 'bootstrap',
    about: 'Initializes the declared primary once every server has reported an empty data volume.',
    when: (view) => {
      const isEmpty = view.servers.every(({ volume }) => volume?.kind === 'empty');
      return isNew(view) && initialisingOf(view) === null && isEmpty ? view.servers : null;
    },
    because: () => 'all data volumes are empty and the cluster was never initialized',
    steps: (_, view) => {
      const { primary, bootstrap } = view.spec;
      const filling =
        bootstrap === undefined
          ? { summary: `initialize ${primary} with initdb`, message: `initializing ${primary}` }
          : fillingFrom(primary, bootstrap.restore);
      return recorded(beginInitialising(view.state, primary), {
        summary: filling.summary,
        message: `${filling.message}: all data volumes are empty`,
      });
    },
  }),
  rule<ServerView>({
    id: 'await-initialise',
    section: 'bootstrap',
    about: 'The first primary is being initialized.',
    when: (view) =>
      view.servers.find(({ name }) => isNew(view) && name === view.state.initialising) ?? null,
    because: ({ name, report }) =>
      report?.problem?.message ??
      `${name} is being initialized${report === null ? ` but is not responding; to initialize a different server, remove ${name} from spec.servers` : ''}`,
    condition: notReady('Initialising'),
  }),
  rule<string>({
    id: 'await-servers',
    section: 'bootstrap',
    about:
      'Waits for every server to report the contents of its data volume before choosing the first primary.',
    when: (view) => {
      const unknown = view.servers.flatMap((server) => whyUnknown(server, view) ?? []);
      return isNew(view) && unknown.length > 0 ? unknown.join('; ') : null;
    },
    because: (unknown) => unknown,
    condition: notReady('AwaitingServers'),
  }),
  rule<ServerView>({
    id: 'await-database',
    section: 'bootstrap',
    about: 'The primary accepts writes, but the declared database or its owner does not exist yet.',
    when: ({ primary }) => (primary?.asPrimary?.isProvided === false ? primary : null),
    because: ({ name, report }, { spec: { postgres } }) =>
      report?.problem?.message ??
      `${name} is creating the database ${postgres.database} and its owner ${postgres.owner}`,
    condition: notReady('DatabaseMissing'),
  }),
];
