/**
 * The state of the overlay network between operators. Each operator regularly sends a full-size and
 * a small probe to every other one, with what it knows about its own links. A peer that falls
 * silent may merely be slow, so a link is down only if the peer's kernel does not answer either.
 */

export const PROBE_INTERVAL_MS = 500;
/** After this much silence, the operator opens a TCP connection to the peer. */
export const SILENCE_MS = 700;
/** How long a probe remains valid evidence. */
const FRESH_MS = 2_000;
/** A small probe follows each full-size one, so this many in a row mean that three were lost. */
const SMALL_PROBES_IN_A_ROW = 4;

/** An operator that Swarm reports as running on a ready node. */
export interface OperatorPeer {
  /** The host name of the node. */
  readonly node: string;
  /** The IP address on the control network. */
  readonly address: string;
}

export type LinkFailure = 'down' | 'small-only';

/** What an operator knows about the packets from one peer. Ages are null if it never happened. */
export interface LinkReport {
  readonly failure: LinkFailure | null;
  /** The time since the last full-size probe arrived. */
  readonly heardAgeMs: number | null;
  /** The time since full-size probes were last known to arrive in both directions. */
  readonly workedAgeMs: number | null;
}

export interface Probe {
  readonly isFullSize: boolean;
  /** The sender's links, keyed by the peer's address. */
  readonly links: Readonly<Record<string, LinkReport>>;
}

export interface Link {
  readonly peer: OperatorPeer;
  /** The latest probe from the peer. */
  readonly last: { readonly probe: Probe; readonly atMs: number } | null;
  readonly fullSizeAtMs: number | null;
  readonly smallInARow: number;
  /** Whether a TCP connection has timed out since the latest probe. */
  readonly isUnreachable: boolean;
}

/** One operator's knowledge. Times are on its own monotonic clock. */
export interface OverlayView {
  readonly self: OperatorPeer;
  readonly links: readonly Link[];
  readonly nowMs: number;
}

export const createLink = (peer: OperatorPeer): Link => ({
  peer,
  last: null,
  fullSizeAtMs: null,
  smallInARow: 0,
  isUnreachable: false,
});

export const recordProbe = (link: Link, probe: Probe, atMs: number): Link => ({
  peer: link.peer,
  last: { probe, atMs },
  fullSizeAtMs: probe.isFullSize ? atMs : link.fullSizeAtMs,
  smallInARow: probe.isFullSize ? 0 : link.smallInARow + 1,
  isUnreachable: false,
});

/** Returns the peer's own links, or none if its latest probe is too old. */
export const reportedLinks = ({ last, isUnreachable }: Link, nowMs: number): Probe['links'] =>
  last === null || isUnreachable || nowMs - last.atMs > FRESH_MS ? {} : last.probe.links;

/** Returns what is wrong with the packets from the peer, or null if nothing is known to be. */
export function inboundFailure(link: Link, nowMs: number): LinkFailure | null {
  if (link.isUnreachable) return 'down';
  const isFresh = link.last !== null && nowMs - link.last.atMs <= FRESH_MS;
  return isFresh && link.smallInARow >= SMALL_PROBES_IN_A_ROW ? 'small-only' : null;
}

/** Whether the link is known to fail in either direction. */
export const isBroken = (link: Link, { self, nowMs }: OverlayView): boolean =>
  (inboundFailure(link, nowMs) ?? reportedLinks(link, nowMs)[self.address]?.failure ?? null) !==
  null;

/** Whether other operators are running, and the link to each of them is broken. */
export const isCutOff = (view: OverlayView): boolean =>
  view.links.length > 0 && view.links.every((link) => isBroken(link, view));

/** Returns when the link was last known to carry full-size packets in both directions. */
export function lastWorkedAtMs({ last, fullSizeAtMs }: Link, self: OperatorPeer): number | null {
  const ageMs = last?.probe.links[self.address]?.heardAgeMs ?? null;
  if (last === null || ageMs === null || fullSizeAtMs === null) return null;
  return Math.min(fullSizeAtMs, last.atMs - ageMs);
}

export function buildLinkReports({ self, links, nowMs }: OverlayView): Probe['links'] {
  const ageOf = (atMs: number | null): number | null =>
    atMs === null ? null : Math.round(nowMs - atMs);
  return Object.fromEntries(
    links.map((link) => [
      link.peer.address,
      {
        failure: inboundFailure(link, nowMs),
        heardAgeMs: ageOf(link.fullSizeAtMs),
        workedAgeMs: ageOf(lastWorkedAtMs(link, self)),
      },
    ]),
  );
}
