/**
 * Leader election among the operators. The leader renews a record in Swarm's Raft store, and
 * followers watch it for changes. Only durations on one machine's monotonic clock are compared.
 *
 * Invariant: at most one operator considers itself the leader. Leadership lasts for `leaseMs` from
 * the *start* of the last successful renewal. A follower can read that renewal only after it
 * started, and then waits longer than `leaseMs`. The takeover is a compare-and-set, which fails if
 * the leader has renewed in the meantime.
 *
 * A leader whose renewals are slow declares a longer lease in the record. The leases of primaries
 * are nevertheless limited by the standard duration, so they do not depend on that declaration.
 */

/** The leader election record, stored as `pgswarm.leader`. */
export interface LeaderRecord {
  /**
   * The ID of the operator leader. It is unique to the process, so it changes when the operator
   * restarts.
   */
  readonly holder: string;
  /** `host:port` of the leader's API on the control network. */
  readonly address: string;
  /** Incremented at every renewal. */
  readonly counter: number;
  /** Incremented at every takeover. */
  readonly epoch: number;
  /**
   * Whether the leader has stepped down. If so, another operator can take over without waiting for
   * the leader lease to expire.
   */
  readonly released: boolean;
  /**
   * The node whose operator should take over after the leader steps down; null for no preference.
   */
  readonly handedTo: string | null;
  /** How long this renewal lasts, if that is longer than the standard duration. */
  readonly leaseMs?: number;
}

/** The identity that an operator records when it takes over. */
export type OperatorIdentity = Pick<LeaderRecord, 'holder' | 'address'> & { readonly node: string };

export interface LeadershipTiming {
  /** The interval from the start of one renewal to the start of the next. */
  readonly renewIntervalMs: number;
  /** How often a follower polls the record. */
  readonly pollIntervalMs: number;
  /** How long leadership lasts, from the start of the last successful renewal. */
  readonly leaseMs: number;
  /** Allowance for clock drift over one lease. Actual drift is far below 1%. */
  readonly driftMs: number;
  /** Timeout for each call to the store. */
  readonly callTimeoutMs: number;
  /**
   * How long the other operators wait for the preferred successor (`handedTo`) after the leader
   * steps down.
   */
  readonly handOverMs: number;
}

/**
 * The leader election timings, chosen to tolerate two consecutive failed renewals. A primary's
 * lease must not outlast the leader lease. The leader therefore renews every second, so that it has
 * enough time left to grant a primary lease of the default duration.
 */
export const LEADERSHIP_TIMING: LeadershipTiming = {
  renewIntervalMs: 1_000,
  pollIntervalMs: 500,
  leaseMs: 6_000,
  driftMs: 500,
  callTimeoutMs: 1_900,
  handOverMs: 2_000,
};

/** One operator's view of the election. Times are on its own monotonic clock. */
export interface LeadershipView {
  readonly self: Pick<OperatorIdentity, 'holder' | 'node'>;
  /** The latest record that this operator has read or written; null if there is none. */
  readonly record: LeaderRecord | null;
  /** When this operator first read a record with this epoch and counter. */
  readonly firstSeenMs: number;
  /** This operator's current period of leadership; null if it is not the leader. */
  readonly leadershipPeriod: LeadershipPeriod | null;
  /**
   * The time by which all primary leases granted by this operator will have expired. If the
   * operator steps down early, those leases can outlast its leadership.
   */
  readonly ownLeasesEndMs: number;
  /** Whether this operator lacks the root key, or reaches no other operator. */
  readonly isImpaired?: boolean;
  readonly nowMs: number;
}

export interface LeadershipPeriod {
  readonly epoch: number;
  /** Start of the last successful renewal. */
  readonly renewedAtMs: number;
  /** How long leadership lasts from `renewedAtMs`, if that is not the standard duration. */
  readonly leaseMs?: number;
}

/** A renewal that succeeded at `atMs`, when `usedMs` of the previous lease had passed. */
export interface RenewalDelay {
  readonly atMs: number;
  readonly usedMs: number;
}

/** How long a slow renewal lengthens the leader lease. */
export const SLOW_RENEWAL_MEMORY_MS = 60_000;
const LEASE_PER_USED_TIME = 3;
const MAX_LEADER_LEASE_MS = 20_000;

/**
 * Chooses the duration of the next leader lease. On starved machines, a short lease would expire
 * again and again, and every new leader would have to start its work from the beginning.
 */
export function chooseLeaderLeaseMs(
  recent: readonly RenewalDelay[],
  timing: LeadershipTiming = LEADERSHIP_TIMING,
): number {
  const neededMs = LEASE_PER_USED_TIME * Math.max(0, ...recent.map(({ usedMs }) => usedMs));
  return Math.max(timing.leaseMs, Math.min(MAX_LEADER_LEASE_MS, Math.ceil(neededMs)));
}

export type LeadershipAction =
  /** This operator is the leader and should renew its leadership by incrementing the counter. */
  | { readonly kind: 'renew' }
  /** Another operator is the leader, or was until recently. */
  | { readonly kind: 'follow' }
  /**
   * This operator should take over by recording itself as the holder and incrementing the epoch.
   */
  | {
      readonly kind: 'takeOver';
      readonly because: string;
      /**
       * Whether all primary leases granted by the previous leader have expired. They never outlast
       * the leader lease, so this is always true after a timeout. It may be false if the previous
       * leader stepped down early.
       */
      readonly haveLeasesExpired: boolean;
    }
  /** Stop acting as leader immediately. */
  | { readonly kind: 'standDown'; readonly because: string };

export function decideLeadership(
  view: LeadershipView,
  timing = LEADERSHIP_TIMING,
): LeadershipAction {
  const { self, record, leadershipPeriod, nowMs } = view;
  if (leadershipPeriod !== null) {
    if (remainingLeadershipMs(leadershipPeriod, nowMs, timing) <= 0) {
      return {
        kind: 'standDown',
        because: `The leader lease was not renewed within ${leadershipPeriod.leaseMs ?? timing.leaseMs} ms.`,
      };
    }
    if (record === null) return { kind: 'standDown', because: 'The leader record was removed.' };
    if (record.holder !== self.holder || record.epoch !== leadershipPeriod.epoch) {
      return { kind: 'standDown', because: `Operator ${record.holder} has taken over as leader.` };
    }
    return { kind: 'renew' };
  }
  const takeOver = (because: string, haveLeasesExpired: boolean): LeadershipAction => ({
    kind: 'takeOver',
    because,
    haveLeasesExpired,
  });
  if (record === null) return takeOver('There is no leader record yet.', false);
  const silentMs = nowMs - view.firstSeenMs;
  if (view.isImpaired === true && silentMs < impairedDelayMs(record, self, timing)) {
    return { kind: 'follow' };
  }
  if (record.released) {
    const isForOther = record.handedTo !== null && record.handedTo !== self.node;
    if (isForOther && silentMs < timing.handOverMs) return { kind: 'follow' };
    return takeOver(`Operator ${record.holder} has stepped down as leader.`, false);
  }
  // This operator stepped down, and no other operator has taken over since.
  if (record.holder === self.holder) {
    return takeOver('No other operator has taken over as leader.', nowMs >= view.ownLeasesEndMs);
  }
  if (silentMs < (record.leaseMs ?? timing.leaseMs) + timing.driftMs) return { kind: 'follow' };
  return takeOver(
    `Operator ${record.holder} has not renewed its leader lease for ${silentMs} ms.`,
    true,
  );
}

/**
 * Returns how long a record must be unchanged before an operator that is cut off takes over. Connected
 * operators thus win. If there are none, a leader that has resigned in vain returns first.
 */
function impairedDelayMs(
  record: LeaderRecord,
  self: LeadershipView['self'],
  { leaseMs, driftMs, handOverMs, pollIntervalMs }: LeadershipTiming,
): number {
  const isOwn = record.holder === self.holder;
  if (!record.released) return isOwn ? 0 : (record.leaseMs ?? leaseMs) + driftMs + handOverMs;
  if (record.handedTo === self.node) return 0;
  return isOwn && record.handedTo === null ? 2 * pollIntervalMs : handOverMs + 2 * pollIntervalMs;
}

/** Time until the leadership expires unless renewed; zero or negative if it has expired. */
export function remainingLeadershipMs(
  leadershipPeriod: LeadershipPeriod,
  nowMs: number,
  timing: LeadershipTiming = LEADERSHIP_TIMING,
): number {
  return leadershipPeriod.renewedAtMs + (leadershipPeriod.leaseMs ?? timing.leaseMs) - nowMs;
}

/** Builds the record that the leader writes to renew its leadership. */
export const renewLeaderRecord = (record: LeaderRecord): LeaderRecord => ({
  ...record,
  counter: record.counter + 1,
});

/** Declares the duration of a renewal or a takeover. The standard duration is omitted. */
export function declareLeaderLease(
  { leaseMs: _, ...record }: LeaderRecord,
  leaseMs: number,
  timing: LeadershipTiming = LEADERSHIP_TIMING,
): LeaderRecord {
  return leaseMs > timing.leaseMs ? { ...record, leaseMs } : record;
}

/**
 * Returns the highest leader epoch in the clusters' records, for use when the leader record is
 * missing. A leader with a lower epoch could not write those records, and servers would reject its
 * assignments.
 */
export const highestLeaderEpoch = (records: readonly unknown[]): number =>
  Math.max(
    0,
    ...records.map((value) => {
      const { leaderEpoch } = (value ?? {}) as { readonly leaderEpoch?: unknown };
      return typeof leaderEpoch === 'number' ? leaderEpoch : 0;
    }),
  );

/**
 * Builds the record that an operator writes to become leader. The new epoch exceeds both the stored
 * epoch and `lastEpoch`, in case the leader record was removed or rolled back.
 */
export function claimLeaderRecord(
  record: LeaderRecord | null,
  { holder, address }: OperatorIdentity,
  lastEpoch = 0,
): LeaderRecord {
  const epoch = Math.max(record?.epoch ?? 0, lastEpoch) + 1;
  return { holder, address, counter: 0, epoch, released: false, handedTo: null };
}

/** The record that a leader writes when it resigns, optionally naming its successor's node. */
export const releaseLeaderRecord = (
  record: LeaderRecord,
  handedTo: string | null = null,
): LeaderRecord => ({
  ...renewLeaderRecord(record),
  released: true,
  handedTo,
});
