/**
 * Logical subscribers when the primary changes. PostgreSQL copies the primary's failover slots to the standbys, and
 * a subscriber who is ahead of the new primary would miss what is written there next. So nobody may be:
 *
 * - A change is sent to subscribers only when the standbys have it that stream (`synchronized_standby_slots`).
 *   One that is gone is taken off the list, since they would wait for it for ever.
 * - Where commits wait for `number` standbys, so do subscribers. A failover takes the furthest of so many that one
 *   of those is among them: nobody is ahead of it.
 * - Without synchronous replication a failover may take a standby that lacks a little (`failover.maxLag`). With
 *   subscribers it takes one for which they have waited until the end, or a person accepts the loss.
 * - A switchover's target has everything, whatever subscribers have got.
 */
import { slotName } from '../names';
import { leftBehind, listNames, NAMES_MAX } from '../postgres/contents';
import {
  areSlotsCopied,
  FAILOVER_SLOTS_SINCE,
  type LogicalSlotReport,
} from '../postgres/logical-slots';
import { compareLsn } from '../postgres/lsn';
import { userParameters } from '../postgres/settings';
import { PROTOCOL_OF_SLOTS, type Task } from '../protocol';
import { isReconnecting, syncOfNewPrimary } from './sync-candidates';
import { type ServerView, type View } from '../situation';
import { cascaded } from './cascade';
import { isDelayed } from './delayed';
import { isShared } from '../shared-storage/shared-storage';

const slotsOf = (server: ServerView | null): readonly LogicalSlotReport[] =>
  server?.lastReport?.logicalSlots ?? [];

const isKept = ({ failover, usable }: LogicalSlotReport): boolean => failover && usable;

const areCopied = ({ spec: { postgres } }: View): boolean =>
  areSlotsCopied(userParameters(postgres), postgres.version);

const isToldOfSlots = ({ report }: ServerView): boolean =>
  (report?.protocol ?? 1) >= PROTOCOL_OF_SLOTS;

/** What `server` is told of subscribers while it is primary, or may be in a moment; `slots`: those it has. */
export function subscribersAwait(
  view: View,
  server: ServerView,
  slots: readonly string[],
): Pick<Extract<Task, { kind: 'primary' }>, 'subscribersAwait'> {
  const isSubscribed = [...slotsOf(server), ...slotsOf(view.primary)].some(isKept);
  if (!isSubscribed || isDelayed(server.spec) || !isToldOfSlots(server)) return {};
  if (!areCopied(view)) return { subscribersAwait: null };
  const awaited = standbysAwaited(view, server).map(({ name }) => slotName(name));
  return { subscribersAwait: awaited.filter((name) => slots.includes(name)) };
}

function standbysAwaited(view: View, primary: ServerView): readonly ServerView[] {
  const { state } = view;
  const isPrimary = primary.name === state.primary;
  const wanted = isPrimary ? state.sync.wanted : syncOfNewPrimary(view, primary.name).wanted;
  const rows = isPrimary ? primary.asPrimary?.standbys : undefined;
  // The standbys of a new primary need a moment until they stream from it.
  const isSettling = rows === undefined || isReconnecting(view);
  // Who follows another standby takes over only with everything, or with a loss that a person accepts.
  const distant = cascaded(view);
  const others = view.servers.filter(
    (each) =>
      each.name !== primary.name &&
      !isDelayed(each.spec) &&
      !distant.includes(each) &&
      each.report?.strayLsn === undefined,
  );
  const near = others.filter(
    ({ name, asStandby }) =>
      rows?.some((row) => row.server === name && row.state === 'streaming') === true ||
      (isSettling && asStandby !== null),
  );
  const members = near.filter(({ name }) => wanted?.names.includes(name));
  if (wanted === null || members.length >= wanted.number) return near;
  // Commits wait for one of them, too.
  return others.filter((each) => near.includes(each) || wanted.names.includes(each.name));
}

/** Whether subscribers may have changes that `server` lacks, as far as the primary has last said. */
export function mayBeBehindSubscribers(view: View, server: string): boolean {
  const awaited = view.primary?.lastReport?.subscribersAwait;
  // For whom they wait is the user's to say then.
  const isUsers = userParameters(view.spec.postgres)['synchronized_standby_slots'] !== undefined;
  return awaited !== undefined && !isUsers && !awaited.includes(slotName(server));
}

/**
 * A former primary has slots of its own, of which the present one has copies. Where that one's is no copy, a person
 * has made it anew, and the old one may have what its subscriber never got: it stays.
 */
const isFormer = (own: LogicalSlotReport, present: LogicalSlotReport): boolean =>
  own.name === present.name && !own.synced && present.synced;

/** As long as nobody has read further on the present primary, a former slot is as good as a copy. */
const isOutdated = (own: LogicalSlotReport, present: LogicalSlotReport): boolean =>
  isFormer(own, present) &&
  own.confirmedLsn !== null &&
  present.confirmedLsn !== null &&
  compareLsn(own.confirmedLsn, present.confirmedLsn) < 0;

/**
 * What a standby has from its time as primary, and is to drop. PostgreSQL copies no slot at all as long as one of
 * them is there, so that it goes, too, when another one is missing.
 */
export function outdatedSlots(
  view: View,
  server: ServerView,
): Pick<Extract<Task, { kind: 'standby' }>, 'outdatedSlots'> {
  if (view.primary?.asPrimary == null || !isToldOfSlots(server)) return {};
  const present = slotsOf(view.primary).filter(isKept);
  const there = slotsOf(server);
  const isAnyMissing = present.some((slot) => !there.some(({ name }) => name === slot.name));
  const isToGo = isAnyMissing ? isFormer : isOutdated;
  const names = there
    .filter((own) => present.some((slot) => isToGo(own, slot)))
    .map(({ name }) => name);
  return names.length === 0 ? {} : { outdatedSlots: names };
}

/** The primary's slot of this name is to be copied, and is no copy of one that a standby had before. */
export const isMadeAnew = ({ primary }: View, slot: string): boolean =>
  slotsOf(primary).some((each) => each.name === slot && isKept(each) && !each.synced);

/** Whether a subscriber could go on from `server`. */
const hasCopy = (server: ServerView, slot: LogicalSlotReport): boolean =>
  slotsOf(server).some(
    (own) =>
      own.name === slot.name && own.usable && (own.synced || slot.synced) && !isOutdated(own, slot),
  );

/** PostgreSQL looks for slots every 30 s at the latest; a copy that is not there then may never be. */
export const SLOTS_TIMEOUT_MS = 45_000;

/**
 * Slots in use of which the target of a switchover has no complete copy yet. The primary accepts writes meanwhile,
 * and does its CHECKPOINT afterwards. Nobody waits for it who has to leave.
 */
export function copiesAwaited(view: View): readonly string[] {
  const { change } = view.state;
  const target = view.servers.find(({ name }) => name === change?.to);
  if (change?.phase !== 'checkpointing' || target === undefined || !areCopied(view)) return [];
  const ageMs = view.nowMs - (view.situation.observation.phaseSinceMs ?? view.nowMs);
  const isInVain = isDelayed(target.spec) || !isToldOfSlots(target);
  if (isInVain || ageMs > SLOTS_TIMEOUT_MS || view.primary?.report?.isLeaving === true) return [];
  return slotsOf(view.primary)
    .filter((slot) => isKept(slot) && slot.active && !hasCopy(target, slot))
    .map(({ name }) => name);
}

const lostWith = (view: View, target: ServerView): readonly LogicalSlotReport[] =>
  slotsOf(view.primary).filter((slot) => slot.usable && !hasCopy(target, slot));

/** How many subscribers could not go on from `server`. */
export const subscribersLostWith = (view: View, server: ServerView): number =>
  lostWith(view, server).filter(({ failover }) => failover).length;

export interface UnsafeSlot {
  readonly name: string;
  /** The standbys that are not known to have a usable copy. */
  readonly missingOn: readonly string[];
}

/** The failover slots that a change of primary could lose. */
export function unsafeSlotsOf(view: View): { readonly unsafeSlots?: readonly UnsafeSlot[] } {
  if (isShared(view)) return {};
  const standbys = view.servers.filter((each) => each !== view.primary && !isDelayed(each.spec));
  const unsafeSlots = slotsOf(view.primary)
    .filter(isKept)
    .map((slot) => ({
      name: slot.name,
      missingOn: standbys.filter((each) => !hasCopy(each, slot)).map(({ name }) => name),
    }))
    .filter(({ missingOn }) => missingOn.length > 0);
  return unsafeSlots.length === 0 ? {} : { unsafeSlots };
}

/** For the end of a sentence about the new primary. */
export function withoutSlots(view: View, successor: string | null): string {
  const target = view.servers.find(({ name }) => name === successor);
  const names = target === undefined ? [] : lostWith(view, target).map(({ name }) => name);
  return names.length === 0 ? '' : `; it has no copy of the logical slots ${names.join(', ')}`;
}

/** Sentences about what `target` will not have as primary; none: it will have everything. */
export function leftBehindBy(view: View, successor: string): readonly string[] {
  const { protocol = 1, contents } = view.primary?.lastReport ?? {};
  const target = view.servers.find(({ name }) => name === successor);
  if (protocol < PROTOCOL_OF_SLOTS || target === undefined) return leftBehind(contents);
  const tables = contents === undefined ? [] : leftBehind({ ...contents, slots: [] });
  return [...tables, ...slotsLeftBehind(view, target)];
}

function slotsLeftBehind(view: View, target: ServerView): readonly string[] {
  const { version } = view.spec.postgres;
  const lost = lostWith(view, target);
  const sentence = (slots: readonly LogicalSlotReport[], why: string): readonly string[] => {
    const names = slots.slice(0, NAMES_MAX).map(({ name }) => name);
    if (slots.length === 0) return [];
    return [
      `Not on the new primary: logical replication slots (${listNames({ count: slots.length, names })}). ${why} Whoever reads from them gets an error until they are made there.`,
    ];
  };
  if (version < FAILOVER_SLOTS_SINCE) {
    return sentence(lost, `PostgreSQL ${version} has no copies of them on standbys; 17 has.`);
  }
  return [
    ...sentence(
      lost.filter(({ failover }) => !failover),
      'They were made without failover => true.',
    ),
    ...sentence(
      lost.filter(({ failover }) => failover),
      areCopied(view)
        ? `${target.name} has no copy of them yet.`
        : 'The spec sets hot_standby_feedback or sync_replication_slots to off, or wal_level is not logical: standbys have no copies.',
    ),
  ];
}
