/**
 * Every way in which the state record changes is in this folder. Rules decide when; these functions
 * say what the record becomes. Here: terms and roles, with their history, volumes, and the
 * synchronous set.
 */
import { type Contract, type VolumeTag } from '../protocol';
import {
  EVENTS_MAX,
  type ClusterEvent,
  type ClusterState,
  type Override,
  type PromotionRequest,
  type RoleChange,
  type SyncState,
} from '../state';
import { truncate } from '../truncate';
import { lossInTerms } from '../failover/data-loss';

/** Appends to the history, which is bounded. */
export function withEvent(state: ClusterState, event: Omit<ClusterEvent, 'term'>): ClusterState {
  const message = truncate(event.message);
  const events = [...state.events, { ...event, message, term: state.term }].slice(-EVENTS_MAX);
  return { ...state, events };
}

/**
 * A new leader's first write: from now on every write of the old leader fails. If an operator of a version
 * has led meanwhile that gives its own image to all servers, they keep that.
 */
export function takenOver(state: ClusterState, leaderEpoch: number): ClusterState {
  const { image, imageEpoch, ...rest } = state;
  const isKept = image !== undefined && imageEpoch === state.leaderEpoch;
  return { ...rest, leaderEpoch, ...(isKept ? { image, imageEpoch: leaderEpoch } : {}) };
}

export function beginInitialising(state: ClusterState, server: string): ClusterState {
  return { ...state, initialising: server };
}

/** The first primary of a cluster, freshly initialised or found on kept volumes. */
export function firstPrimary(
  state: ClusterState,
  primary: string,
  begun: {
    readonly tags: readonly VolumeTag[];
    readonly timeline: number | null;
    readonly contract: Contract | null;
    readonly kind: 'initialised' | 'adopted';
    readonly at: string;
  },
): ClusterState {
  const { tags, timeline, contract, kind, at } = begun;
  const tag = tags.find(({ server }) => server === primary);
  if (tag === undefined) throw new Error(`the first primary ${primary} has no tagged volume`);
  return {
    ...state,
    term: state.term + 1,
    primary,
    systemIdentifier: tag.systemIdentifier,
    initialising: null,
    timeline,
    contract,
    volumes: Object.fromEntries(tags.map(({ server, volumeId }) => [server, { volumeId }])),
    lastChange: { kind, at, from: null, to: primary, writeGapMs: null, lostBytes: 0 },
  };
}

export function volumeRecorded(state: ClusterState, tag: VolumeTag): ClusterState {
  return {
    ...state,
    volumes: { ...state.volumes, [tag.server]: { volumeId: tag.volumeId } },
  };
}

/** On shared storage, only the folder of this server holds current data from now on. */
export function sharedDataMoved(
  state: ClusterState,
  server: string,
  volumeId: string,
): ClusterState {
  return { ...state, volumes: { [server]: { volumeId } } };
}

/** A person has said that the data of this server is gone: it may be cloned again. */
export function volumeForgotten(state: ClusterState, server: string): ClusterState {
  const { [server]: _, ...volumes } = state.volumes;
  return { ...state, volumes };
}

/** One that begins now, under an id of its own; whoever records it counts it. */
export const changeOf = (
  { term, changes }: ClusterState,
  begun: Omit<RoleChange, 'id' | 'shutdownLsn' | 'harmless' | 'knownLsn'> & Partial<RoleChange>,
): RoleChange => ({
  id: `${term}.${changes + 1}`,
  shutdownLsn: null,
  harmless: null,
  knownLsn: null,
  ...begun,
});

export function beginSwitchover(
  state: ClusterState,
  request: {
    readonly to: string;
    readonly generation: number;
    readonly at: string;
  } & Pick<RoleChange, 'reason' | 'cause'>,
): ClusterState {
  if (state.primary === null) throw new Error('a switchover needs a primary');
  const { at: startedAt, ...rest } = request;
  const change = changeOf(state, {
    kind: 'switchover',
    from: state.primary,
    phase: 'checkpointing',
    startedAt,
    ...rest,
  });
  return { ...state, changes: state.changes + 1, change };
}

export function stopOldPrimary(state: ClusterState, change: RoleChange): ClusterState {
  return { ...state, change: { ...change, phase: 'stopping' } };
}

/** The terms that the promotion in progress has ended. */
const endedTerms = ({ change, term }: ClusterState): readonly number[] => [
  ...(change?.earlierTerms ?? []),
  term - 1,
];

/** Nobody knows yet who will be primary; from now on the old one gets no lease any more. */
export function beginFailover(
  state: ClusterState,
  request: {
    readonly generation: number;
    readonly at: string;
  } & Pick<RoleChange, 'reason' | 'cause' | 'harmless' | 'knownLsn'>,
): ClusterState {
  if (state.primary === null) throw new Error('a failover needs a primary that is gone');
  const { at: startedAt, ...rest } = request;
  const isInterrupting = state.change?.phase === 'promoting';
  const change = changeOf(state, {
    ...(isInterrupting ? { earlierTerms: endedTerms(state) } : {}),
    kind: 'failover',
    from: state.primary,
    to: null,
    phase: 'electing',
    startedAt,
    ...rest,
  });
  return { ...state, changes: state.changes + 1, change, restore: null };
}

/** The old primary cannot write any more: what the servers have is asked for again, for good. */
export function countAgain(
  state: ClusterState,
  change: RoleChange,
  harmless: string,
): ClusterState {
  const id = `${state.term}.${state.changes + 1}`;
  return { ...state, changes: state.changes + 1, change: { ...change, id, harmless } };
}

/**
 * The old primary is back, and nobody has taken its place. A wish for another one is refused with that:
 * it would only be a reason to take the primary for lost again.
 */
export function giveUpFailover(
  state: ClusterState,
  change: RoleChange,
  why: { readonly because: string; readonly at: string },
): ClusterState {
  const { request } = state;
  if (request === null) return { ...state, change: null };
  const refusal = { generation: change.generation, to: request.to, attempts: 1, ...why };
  return { ...state, change: null, request: null, refusal };
}

/**
 * The one place where a term begins. The old primary cannot write any more; whoever obeys the new
 * term knows its contract and its synchronous set from the first moment.
 */
export function nameNewPrimary(
  state: ClusterState,
  change: RoleChange,
  next: {
    readonly primary: string;
    readonly contract: Contract | null;
    readonly sync: SyncState;
    readonly override: Override | null;
  },
): ClusterState {
  const isLossAccepted = state.request?.acceptsLoss === true;
  const isUnguarded =
    change.kind === 'failover' && (state.sync.guaranteed === null || isLossAccepted);
  return {
    ...state,
    ...next,
    term: state.term + 1,
    request: wishAfter(state.request, next.primary),
    // It was asked for of another primary's data.
    restore: null,
    change: {
      ...change,
      to: next.primary,
      phase: 'promoting',
      ...(isUnguarded ? { isUnguarded } : {}),
    },
  };
}

/**
 * What is left of a wish when `primary` is named. Were it kept when it is granted, nobody else could take
 * over from a server that dies before it accepts writes.
 */
const wishAfter = (request: PromotionRequest | null, primary: string): PromotionRequest | null =>
  request === null || request.to === primary ? null : withoutTerms(request);

/** Whose death and whose loss a person has answered for was the primary of that time. */
const withoutTerms = (request: PromotionRequest): PromotionRequest => ({
  ...request,
  acceptsLoss: false,
  primaryIsDead: false,
});

/** The primary lives: what a person has answered for does not count any more. */
export const termsEnded = (state: ClusterState): ClusterState =>
  state.request === null ? state : { ...state, request: withoutTerms(state.request) };

/** The new primary accepts writes. */
export function finishChange(
  state: ClusterState,
  change: RoleChange,
  result: {
    readonly timeline: number;
    readonly writeGapMs: number | null;
    readonly areCommitsWaiting?: true;
    readonly at: string;
  },
): ClusterState {
  const { from, kind, shutdownLsn, isUnguarded } = change;
  const { timeline, ...rest } = result;
  const end = kind === 'switchover' && shutdownLsn !== null ? { endsAt: shutdownLsn } : {};
  const to = change.to ?? from;
  const terms = endedTerms(state);
  const loss =
    kind === 'failover' ? { terms, ...lossInTerms(state.losses, terms) } : { lostBytes: 0 };
  return {
    ...state,
    timeline,
    change: null,
    refusal: null,
    request: state.request?.to === to ? null : state.request,
    lastChange: {
      kind,
      from,
      to,
      ...rest,
      ...loss,
      ...end,
      ...(isUnguarded ? { isUnguarded } : {}),
    },
  };
}

/** Commits have waited for the first standbys of the new primary until now. */
export function commitsAnswered(state: ClusterState, writeGapMs: number | null): ClusterState {
  if (state.lastChange === null) return state;
  const { areCommitsWaiting: _, ...last } = state.lastChange;
  return { ...state, lastChange: { ...last, writeGapMs } };
}

export function contractRecorded(state: ClusterState, contract: Contract | null): ClusterState {
  return { ...state, contract };
}

/** The spec and the primary are in agreement again, or the spec asks for something new. */
export function overrideEnded(state: ClusterState): ClusterState {
  return { ...state, override: null };
}

export function timelineRecorded(state: ClusterState, timeline: number): ClusterState {
  return { ...state, timeline };
}

/** The switchover is given up before a new primary was named: the old one is primary as before. */
export function giveUpSwitchover(
  state: ClusterState,
  change: RoleChange,
  why: { readonly because: string; readonly at: string },
): ClusterState {
  const before = state.refusal?.generation === change.generation ? state.refusal.attempts : 0;
  return {
    ...state,
    change: null,
    refusal: {
      generation: change.generation,
      to: change.to ?? change.from,
      attempts: before + 1,
      ...why,
    },
  };
}

/** One of the writes on the way from one synchronous set to another; their order is in `sync.ts`. */
export function syncChanged(state: ClusterState, sync: SyncState): ClusterState {
  return { ...state, sync };
}
