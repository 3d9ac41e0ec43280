/**
 * A peer extends the primary's lease by promising not to be promoted for a given time. A primary
 * that cannot reach the operator leader may keep accepting writes while it holds enough lease
 * extensions, because it cannot be replaced during that time.
 *
 * Extensions are not persisted. At startup, an instance manager therefore assumes that it has just
 * granted one for the full lease duration.
 */
import { isSameLeaseContract } from './contract';
import { MAX_LEASE_TTL_MS } from './lease';
import {
  type LeaseContract,
  type LeaseExtensionResponse,
  type LeaseExtensionRequest,
  type AssignedTask,
} from '../../model/protocol';

/** The state of the instance manager that receives a lease extension request. */
export interface LeaseExtensionContext {
  readonly cluster: string;
  readonly server: string;
  /** The term of the latest accepted assignment; 0 if there is none. */
  readonly term: number;
  /** The assigned task; null before the first assignment. */
  readonly task: AssignedTask['kind'] | null;
  /** The ID of the failover roll call in progress, or null if there is none. */
  readonly rollCall: string | null;
}

/**
 * Decides whether to extend the primary's lease. If the request is granted, the caller must record
 * the extension before doing anything else.
 */
export function answerLeaseExtensionRequest(
  request: LeaseExtensionRequest,
  self: LeaseExtensionContext,
): LeaseExtensionResponse {
  const because = reasonToRefuse(request, self);
  return because === null ? { promised: true } : { promised: false, because };
}

function reasonToRefuse(
  request: LeaseExtensionRequest,
  self: LeaseExtensionContext,
): string | null {
  const { cluster, from, to, term, forMs } = request;
  if (cluster !== self.cluster) {
    return `this server belongs to cluster ${self.cluster}, not ${cluster}`;
  }
  if (to !== self.server) return `this server is ${self.server}, not ${to}`;
  if (from === self.server) return `${from} cannot extend its own lease`;
  if (!(forMs > 0 && forMs <= MAX_LEASE_TTL_MS)) {
    return `invalid lease extension of ${forMs} ms: must be greater than 0 and at most ${MAX_LEASE_TTL_MS} ms`;
  }
  // Refuse until the first assignment arrives, because the instance manager may have answered a
  // failover's roll call before it restarted.
  if (self.task === null) {
    return `${self.server} has just started and has not received an assignment from the operator`;
  }
  if (self.term > term) {
    return `the request from ${from} is for term ${term}, but ${self.server} is already in term ${self.term}`;
  }
  if (self.task === 'primary' && self.term === term) {
    return `${self.server} cannot extend another server's lease because it is the primary for term ${term}`;
  }
  // The operator assumes that a server no longer extends the lease once it has answered the roll
  // call.
  if (self.rollCall !== null) {
    return `${self.server} cannot extend the lease because a failover has started`;
  }
  return null;
}

/**
 * Whether the primary's existing lease extensions become invalid, which is the case whenever the
 * lease contract changes. The new contract may make other servers eligible for promotion, or
 * shorten the time that a peer must wait after a restart.
 */
export const invalidatesLeaseExtensions = (
  contract: LeaseContract | null,
  next: LeaseContract | null,
): boolean => !isSameLeaseContract(contract, next);

/**
 * Returns the time at which all lease extensions granted by this server will have expired, on the
 * same clock as `nowMs`. A new extension never shortens an earlier one.
 */
export const updateLeaseExtensionDeadline = (
  before: number | null,
  nowMs: number,
  forMs: number,
): number => Math.max(before ?? -Infinity, nowMs + forMs);

/**
 * Returns how long this server must wait before it can be promoted, or null if it need not wait.
 * The lease extensions that it granted must expire first. It also waits for `ttlMs` after startup,
 * in case the previous process granted an extension. All times are on the same monotonic clock.
 */
export function remainingLeaseExtensionMs(
  untilMs: number | null,
  bootedAtMs: number,
  ttlMs: number,
  nowMs: number,
): number | null {
  const leftMs = Math.max(untilMs ?? -Infinity, bootedAtMs + ttlMs) - nowMs;
  return leftMs > 0 ? Math.ceil(leftMs) : null;
}
