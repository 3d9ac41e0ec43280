/**
 * Keeps logical subscribers consistent across a change of primary. PostgreSQL synchronizes failover
 * slots to the standbys, but a subscriber that is ahead of the new primary would miss subsequent
 * changes.
 *
 * To prevent this, changes are sent to subscribers only after the streaming standbys have received
 * them (`synchronized_standby_slots`). Unavailable standbys are removed from that list so that they
 * do not block subscribers indefinitely.
 *
 * With synchronous replication, the list contains at least `number` synchronous standbys. The
 * failover quorum includes at least one of them, and the most advanced standby is promoted, so no
 * subscriber can be ahead of the new primary.
 *
 * An asynchronous failover may promote a slightly lagging standby (`failover.maxLag`). If there are
 * subscribers, that standby must be in the list, unless the user accepts data loss. The list is
 * stored in the state record for the next operator leader. The stored list is a subset of the
 * primary's: a standby is removed from the record first, and added to it last.
 *
 * A switchover target has all WAL, so no subscriber can be ahead of it.
 */
import { slotName } from '../../base/names';
import {
  describeUnreplicatedObjects,
  formatNameList,
  MAX_LISTED_NAMES,
} from '../../postgres/contents';
import { isSlotSyncEnabled, FAILOVER_SLOTS_MIN_VERSION } from '../../databases/logical-slots';
import { type LogicalSlotReport } from '../../postgres/types';
import { hasReached, type Position } from '../../postgres/position';
import { userParameters } from '../../databases/settings';
import { type AssignedTask } from '../../model/protocol';
import { isInReconnectGracePeriod, syncStateForNewPrimary } from './sync-candidates';
import { type ServerView, type ClusterView } from '../../model/situation';
import { cascadingStandbys } from './cascade';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';

const slotsOf = (server: ServerView | null): readonly LogicalSlotReport[] =>
  server?.lastReport?.logicalSlots ?? [];

const isUsableFailoverSlot = ({ failover, usable }: LogicalSlotReport): boolean =>
  failover && usable;

const hasSlotSync = ({ spec: { postgres } }: ClusterView): boolean =>
  isSlotSyncEnabled(userParameters(postgres), postgres.version);

/**
 * Computes the value of `synchronized_standby_slots` that `server` uses as primary, either now or
 * after promotion. `slots` lists the physical slots on `server`.
 */
export function synchronizedStandbySlots(
  view: ClusterView,
  server: ServerView,
  slots: readonly string[],
): Pick<Extract<AssignedTask, { kind: 'primary' }>, 'subscribersAwait'> {
  const isSubscribed = [...slotsOf(server), ...slotsOf(view.primary)].some(isUsableFailoverSlot);
  if (!isSubscribed || hasDelayedReplay(server.spec) || server.report === null) return {};
  if (!hasSlotSync(view)) return { subscribersAwait: null };
  const awaited = standbysAwaited(view, server).map(({ name }) => slotName(name));
  // Ignore the stored slot list while the cluster is paused. The state record is not updated during
  // a pause, so an outdated list could block the subscribers.
  const isBound = server.name === view.state.primary && view.state.paused === null;
  const stored = (isBound ? storedAwaitedSlots(view) : null) ?? [];
  return {
    subscribersAwait: slots.filter((name) => awaited.includes(name) || stored.includes(name)),
  };
}

const storedAwaitedSlots = ({
  state: { subscribersAwait, term },
}: ClusterView): readonly string[] | null =>
  subscribersAwait?.term === term ? subscribersAwait.slots : null;

/**
 * Returns the updated list of `synchronized_standby_slots` to store in the state record, or null if
 * the stored list needs no update.
 */
export function findSynchronizedSlotsToStore(
  view: ClusterView,
): { readonly slots: readonly string[] | null } | null {
  const { primary, state } = view;
  if (primary?.asPrimary == null || primary.report?.currentAssignment?.term !== state.term) {
    return null;
  }
  const stored = storedAwaitedSlots(view);
  const reported = primary.report.subscribersAwait;
  if (reported === undefined) return stored === null ? null : { slots: null };
  const { standbys } = primary.asPrimary;
  // A standby must catch up before it is added back to the stored list, because subscribers may be
  // ahead of it.
  const isCurrent = ({ name }: ServerView): boolean =>
    stored === null ||
    stored.includes(slotName(name)) ||
    standbys.some((row) => row.server === name && row.state === 'streaming');
  const slots = standbysAwaited(view, primary)
    .filter(isCurrent)
    .map(({ name }) => slotName(name))
    .filter((name) => reported.includes(name))
    .toSorted();
  return slots.join() === stored?.join() ? null : { slots };
}

function standbysAwaited(view: ClusterView, primary: ServerView): readonly ServerView[] {
  const { state } = view;
  const isPrimary = primary.name === state.primary;
  const wanted = isPrimary ? state.sync.wanted : syncStateForNewPrimary(view, primary.name).wanted;
  const rows = isPrimary ? primary.asPrimary?.standbys : undefined;
  // Standbys need time to connect to a new primary, so at first include all running standbys, even
  // if they are not streaming yet.
  const isSettling = rows === undefined || isInReconnectGracePeriod(view);
  // Do not wait for cascading standbys. They are promoted only if they have all WAL or the user
  // accepts the loss.
  const cascading = cascadingStandbys(view);
  const others = view.servers.filter(
    (each) =>
      each.name !== primary.name &&
      !hasDelayedReplay(each.spec) &&
      !cascading.includes(each) &&
      each.report?.strayLsn === undefined,
  );
  const directStandbys = others.filter(
    ({ name, asStandby }) =>
      rows?.some((row) => row.server === name && row.state === 'streaming') === true ||
      (isSettling && asStandby !== null),
  );
  const members = directStandbys.filter(({ name }) => wanted?.names.includes(name));
  if (wanted === null || members.length >= wanted.number) return directStandbys;
  // Too few synchronous standbys are streaming. Commits are blocked until the missing standbys
  // return, so logical replication must wait for them too.
  return others.filter((each) => directStandbys.includes(each) || wanted.names.includes(each.name));
}

/** Whether subscribers may have changes that `server` lacks. */
export function isPossiblyBehindSubscribers(view: ClusterView, server: string): boolean {
  const lists = [view.primary?.lastReport?.subscribersAwait, storedAwaitedSlots(view)];
  // pgswarm does not manage `synchronized_standby_slots` if the user has set it.
  const isUserManaged =
    userParameters(view.spec.postgres)['synchronized_standby_slots'] !== undefined;
  return !isUserManaged && lists.some((slots) => slots?.includes(slotName(server)) === false);
}

/**
 * Whether the standby's slot is left over from when it was the primary, and the current primary has
 * a synchronized copy. If the primary's slot is not a copy, a user must have recreated it. In that
 * case, the leftover slot is kept because it may hold changes that the subscriber never received.
 */
const isFormerPrimarySlot = (own: LogicalSlotReport, present: LogicalSlotReport): boolean =>
  own.name === present.name && !own.synced && present.synced;

/**
 * Whether a former primary's slot has fallen behind the same slot on the current primary. A slot
 * that has not fallen behind is equivalent to a synchronized copy. Both slots lie in the current
 * term's history, because a rewind or a reclone removes the slots of a server that has diverged.
 */
function isOutdated(
  own: LogicalSlotReport,
  present: LogicalSlotReport,
  { state }: ClusterView,
): boolean {
  if (!isFormerPrimarySlot(own, present)) return false;
  const confirmed = ({ confirmedLsn: lsn }: LogicalSlotReport): Position | null =>
    lsn === null ? null : { timeline: state.timeline ?? 0, lsn };
  return !hasReached(confirmed(own), confirmed(present), { diverged: false, unknown: true });
}

/**
 * The leftover logical slots that a former primary should drop now that it is a standby. PostgreSQL
 * does not synchronize any slots while a leftover slot exists. Even an up-to-date leftover is
 * therefore dropped if a different slot still has to be synchronized.
 */
export function findOutdatedLogicalSlots(
  view: ClusterView,
  server: ServerView,
): Pick<Extract<AssignedTask, { kind: 'standby' }>, 'outdatedSlots'> {
  if (view.primary?.asPrimary == null || server.report === null) return {};
  const present = slotsOf(view.primary).filter(isUsableFailoverSlot);
  const standbySlots = slotsOf(server);
  const isAnyMissing = present.some((slot) => !standbySlots.some(({ name }) => name === slot.name));
  const shouldDrop = isAnyMissing ? isFormerPrimarySlot : isOutdated;
  const names = standbySlots
    .filter((own) => present.some((slot) => shouldDrop(own, slot, view)))
    .map(({ name }) => name);
  return names.length === 0 ? {} : { outdatedSlots: names };
}

/**
 * Whether this failover slot was created on the current primary, rather than synchronized from a
 * previous primary.
 */
export const isSlotCreatedOnPrimary = ({ primary }: ClusterView, slot: string): boolean =>
  slotsOf(primary).some((each) => each.name === slot && isUsableFailoverSlot(each) && !each.synced);

/** Whether the slot's subscriber could resume from `server`. */
const hasCopy = (server: ServerView, slot: LogicalSlotReport, view: ClusterView): boolean =>
  slotsOf(server).some(
    (own) =>
      own.name === slot.name &&
      own.usable &&
      (own.synced || slot.synced) &&
      !isOutdated(own, slot, view),
  );

/**
 * How long to wait for slot synchronization. PostgreSQL synchronizes slots at least every 30 s, so
 * a slot that is still missing after this time may never appear.
 */
export const SLOT_SYNC_TIMEOUT_MS = 45_000;

/**
 * Returns the active failover slots that have not been synchronized to the switchover target yet.
 * The switchover waits for these slots before running the CHECKPOINT, and the primary keeps
 * accepting writes in the meantime. The wait is skipped if the primary's container is being
 * stopped.
 */
export function listSlotsPendingSync(view: ClusterView): readonly string[] {
  const { change } = view.state;
  const target = view.servers.find(({ name }) => name === change?.to);
  if (change?.phase !== 'checkpointing' || target === undefined || !hasSlotSync(view)) return [];
  const ageMs = view.nowMs - (view.situation.observation.phaseSinceMs ?? view.nowMs);
  const cannotSync = hasDelayedReplay(target.spec) || target.report === null;
  if (cannotSync || ageMs > SLOT_SYNC_TIMEOUT_MS || view.primary?.report?.isLeaving === true) {
    return [];
  }
  return slotsOf(view.primary)
    .filter((slot) => isUsableFailoverSlot(slot) && slot.active && !hasCopy(target, slot, view))
    .map(({ name }) => name);
}

const slotsMissingOn = (view: ClusterView, target: ServerView): readonly LogicalSlotReport[] =>
  slotsOf(view.primary).filter((slot) => slot.usable && !hasCopy(target, slot, view));

/** The names of the slots that promoting `target` would abandon. */
export const listSlotsMissingOn = (view: ClusterView, target: ServerView): readonly string[] =>
  slotsMissingOn(view, target).map(({ name }) => name);

/** The number of failover slots that would be lost by promoting `server`. */
export const countMissingFailoverSlots = (view: ClusterView, server: ServerView): number =>
  slotsMissingOn(view, server).filter(({ failover }) => failover).length;

export interface UnsynchronizedSlot {
  readonly name: string;
  /** The standbys that are not known to have a usable copy of the slot. */
  readonly missingOn: readonly string[];
}

/** Finds the failover slots that could be lost in a switchover or failover. */
export function findUnsynchronizedSlots(view: ClusterView): {
  readonly unsafeSlots?: readonly UnsynchronizedSlot[];
} {
  if (usesSharedStorage(view)) return {};
  const standbys = view.servers.filter(
    (each) => each !== view.primary && !hasDelayedReplay(each.spec),
  );
  const unsafeSlots = slotsOf(view.primary)
    .filter(isUsableFailoverSlot)
    .map((slot) => ({
      name: slot.name,
      missingOn: standbys.filter((each) => !hasCopy(each, slot, view)).map(({ name }) => name),
    }))
    .filter(({ missingOn }) => missingOn.length > 0);
  return unsafeSlots.length === 0 ? {} : { unsafeSlots };
}

/** A message suffix that lists the logical slots missing on the new primary; empty if none. */
export function formatMissingSlotsWarning(view: ClusterView, successor: string | null): string {
  const target = view.servers.find(({ name }) => name === successor);
  const names = target === undefined ? [] : slotsMissingOn(view, target).map(({ name }) => name);
  return names.length === 0
    ? ''
    : `; logical replication slots missing on the new primary: ${names.join(', ')}`;
}

/**
 * Returns warnings about the unreplicated objects and logical slots that would be lost by promoting
 * `successor`.
 */
export function buildSwitchoverWarnings(view: ClusterView, successor: string): readonly string[] {
  if (usesSharedStorage(view) && view.primary?.asPrimary != null) return [];
  const report = view.primary?.lastReport ?? null;
  const contents = report?.contents;
  const target = view.servers.find(({ name }) => name === successor);
  if (report === null || target === undefined) return describeUnreplicatedObjects(contents);
  const tables =
    contents === undefined
      ? ['The primary has not reported whether it has unlogged tables, which would be emptied.']
      : describeUnreplicatedObjects({ ...contents, slots: [] });
  return [...tables, ...describeMissingSlots(view, target)];
}

function describeMissingSlots(view: ClusterView, target: ServerView): readonly string[] {
  const { version } = view.spec.postgres;
  const lost = slotsMissingOn(view, target);
  const sentence = (slots: readonly LogicalSlotReport[], why: string): readonly string[] => {
    const names = slots.slice(0, MAX_LISTED_NAMES).map(({ name }) => name);
    if (slots.length === 0) return [];
    return [
      `The new primary will be missing logical replication slots (${formatNameList({ count: slots.length, names })}). ${why} Their consumers will fail until the slots are recreated.`,
    ];
  };
  if (version < FAILOVER_SLOTS_MIN_VERSION) {
    return sentence(
      lost,
      `PostgreSQL ${version} cannot synchronize slots to standbys; this requires version 17 or later.`,
    );
  }
  return [
    ...sentence(
      lost.filter(({ failover }) => !failover),
      'The slots were created without failover => true.',
    ),
    ...sentence(
      lost.filter(({ failover }) => failover),
      hasSlotSync(view)
        ? `The slots have not been synchronized to ${target.name} yet.`
        : 'Slot synchronization is disabled because hot_standby_feedback or sync_replication_slots is off, or wal_level is not logical.',
    ),
  ];
}
