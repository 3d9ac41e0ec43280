/**
 * Delays a stricter retention policy, so that reverting a mistaken edit saves the backups. Rules and
 * servers see only the policy in effect, which retains whatever the recorded or the declared policy does.
 */
import { type OffSiteRetentionSpec } from '../../model/types/off-site';
import { type ClusterSnapshot, type ClusterView } from '../../model/situation';
import { type PostgresCluster } from '../../model/spec/generated';
import { formatDuration } from '../../base/quantities';
import { type RetentionSpec, type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { hasRetentionRules } from './pruning';
import { DAY_MS, TIERS } from './tiers';
import {
  type ActiveRetention,
  type PendingRetention,
  type RetentionPolicy,
} from '../../model/types/retention';

const RETENTION_DELAY_MS = DAY_MS;
export const RETENTION_DELAY_TEXT = '24 hours';
/** A change of the operator leader extends the delay by at most this interval. */
const COUNT_INTERVAL_MS = 10 * 60_000;

const KEEP_EVERYTHING: RetentionPolicy = { local: { keep: null, maxAgeMs: null } };

/** The policy under which an adopted archive was written may have retained more than the declared one. */
export const getAdoptedRetention = ({ predecessor }: ClusterState): ActiveRetention =>
  predecessor?.hadRetentionPolicy === true
    ? KEEP_EVERYTHING
    : { ...KEEP_EVERYTHING, isUnknown: true };

/** A store that is removed from the spec keeps its policy, because it may be added again. */
export function getDeclaredRetention(
  { backup, archive }: Spec,
  { retention }: ClusterState,
): RetentionPolicy {
  const offSite = archive.remote === undefined ? retention?.offSite : archive.remote.retention;
  return { local: backup.retention, ...(offSite && { offSite }) };
}

export function getActiveRetention(spec: Spec, state: ClusterState): RetentionPolicy {
  const declared = getDeclaredRetention(spec, state);
  const recorded = state.retention ?? declared;
  const locals = [recorded.local, declared.local];
  const offSites = [recorded.offSite ?? [], declared.offSite ?? []].flat();
  return {
    local: locals.every(hasRetentionRules) ? combineRules(locals) : KEEP_EVERYTHING.local,
    ...(offSites.length === 0 ? {} : { offSite: combineRules(offSites) }),
  };
}

function combineRules(all: readonly OffSiteRetentionSpec[]): OffSiteRetentionSpec {
  const largest = (rule: keyof RetentionSpec | (typeof TIERS)[number]): number | null =>
    Math.max(...all.map((each) => each[rule] ?? 0)) || null;
  const tiers = TIERS.flatMap((tier) => {
    const count = largest(tier);
    return count === null ? [] : [[tier, count] as const];
  });
  return { keep: largest('keep'), maxAgeMs: largest('maxAgeMs'), ...Object.fromEntries(tiers) };
}

export function withActiveRetention(spec: Spec, state: ClusterState): Spec {
  if (!isRetentionPending(spec, state)) return spec;
  const { local, offSite } = getActiveRetention(spec, state);
  const { archive, backup } = spec;
  return {
    ...spec,
    backup: { ...backup, retention: local },
    archive:
      archive.remote === undefined || offSite === undefined
        ? archive
        : { ...archive, remote: { ...archive.remote, retention: offSite } },
  };
}

const isRetentionPending = (spec: Spec, state: ClusterState): boolean =>
  !isSameRetention(getActiveRetention(spec, state), getDeclaredRetention(spec, state));

export const isSameRetention = (a: RetentionPolicy, b: RetentionPolicy): boolean =>
  describeRetention(a) === describeRetention(b);

export const describeRetentionRules = (rules: OffSiteRetentionSpec): string =>
  [
    ...(rules.keep === null ? [] : [`the newest ${rules.keep}`]),
    ...(rules.maxAgeMs === null ? [] : [`a ${formatDuration(rules.maxAgeMs)} recovery window`]),
    ...TIERS.flatMap((tier) => (rules[tier] === undefined ? [] : `${rules[tier]} ${tier}`)),
  ].join(' and ') || 'everything';

export const describeRetention = ({ local, offSite }: RetentionPolicy): string =>
  describeRetentionRules(local) +
  (offSite === undefined ? '' : `, and off site also ${describeRetentionRules(offSite)}`);

const readClocks = (situation: ClusterSnapshot): PendingRetention['countedAt'] => ({
  leaderEpoch: situation.leaderEpoch,
  time: situation.now,
  monotonicMs: situation.nowMs,
});

/** Returns the delay of the declared policy, or null if it is in effect. Any edit restarts the delay. */
export function findPendingRetention({ situation, state }: ClusterView): PendingRetention | null {
  const { spec } = situation.record;
  if (!isRetentionPending(spec, state)) return null;
  const policy = getDeclaredRetention(spec, state);
  const recorded = state.retention?.pending;
  return recorded !== undefined && isSameRetention(recorded.policy, policy)
    ? recorded
    : { policy, remainingMs: RETENTION_DELAY_MS, countedAt: readClocks(situation) };
}

/**
 * Whether the pending policy is only the default, and nothing shows that the archive ever had a policy.
 * The file may be from before 0.6.0, when omitting the policy kept everything, so no delay runs.
 */
export function isRetentionUnconfirmed({ situation, state }: ClusterView): boolean {
  const { spec, document } = situation.record;
  if (state.retention?.isUnknown !== true || !hasRetentionRules(spec.backup.retention)) {
    return false;
  }
  const file = (document as Partial<PostgresCluster>).spec;
  return file !== undefined && file.backup?.retention === undefined;
}

/**
 * Deducts only the time that has passed on both clocks of one operator leader, so that neither a jump
 * of a clock nor an outage shortens the delay. Returns null if it is too early to count again.
 */
export function countRetentionDelay(
  pending: PendingRetention,
  situation: ClusterSnapshot,
): PendingRetention | null {
  const [before, countedAt] = [pending.countedAt, readClocks(situation)];
  const monotonicMs = countedAt.monotonicMs - before.monotonicMs;
  if (countedAt.leaderEpoch !== before.leaderEpoch || monotonicMs < 0) {
    return { ...pending, countedAt };
  }
  if (monotonicMs < COUNT_INTERVAL_MS) return null;
  const wallMs = Math.max(0, Date.parse(countedAt.time) - Date.parse(before.time));
  const elapsedMs = Math.floor(Math.min(monotonicMs, wallMs));
  return { ...pending, remainingMs: pending.remainingMs - elapsedMs, countedAt };
}

export function describePendingRetention(view: ClusterView): string | null {
  const pending = findPendingRetention(view);
  if (pending === null) return null;
  const { policy, countedAt, remainingMs } = pending;
  if (isRetentionUnconfirmed(view)) {
    return `Backups and WAL are never deleted, because the retention policy of the adopted archive is unknown and the cluster file names none. Set backup.retention, where {} keeps everything. To retain only ${describeRetention(policy)} from now on, run: pgswarm archive expire ${view.spec.cluster}`;
  }
  const due = new Date(Date.parse(countedAt.time) + remainingMs).toISOString();
  const active = getActiveRetention(view.situation.record.spec, view.state);
  return `A stricter retention policy will start deleting backups after ${due} (retained: ${describeRetention(active)} → ${describeRetention(policy)}). To keep them, restore the previous policy before then. To delete them now, run: pgswarm archive expire ${view.spec.cluster}`;
}
