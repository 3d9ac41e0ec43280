/**
 * The decision history, which records each decision's rule, duration and spec, and the server
 * states that led to it. The state record holds the latest entries, and journals on the operators'
 * volumes keep a longer history.
 */
import { describeCommit } from './git/source';
import { along } from '../postgres/position';
import { type ServerView, type ClusterView } from '../model/situation';
import { type SpecSource } from '../model/spec/spec';
import { type ClusterEvent } from '../model/state';

export interface HistoryEntry extends ClusterEvent {
  /** How long the decision's steps took; absent if unknown. */
  readonly durationMs?: number;
}

/**
 * Returns the key used to deduplicate entries that appear in both the state record and a journal.
 * Each new leader recreates the `apply` entry, so that entry's key must not depend on message text,
 * which can change between releases.
 */
export const historyEntryKey = ({ at, rule, message, generation }: ClusterEvent): string =>
  `${at} ${rule} ${rule === 'apply' ? (generation ?? message) : message}`;

/** Merges histories, oldest entry first. For duplicates, the earlier list takes precedence. */
export function mergeHistories(
  ...histories: readonly (readonly HistoryEntry[])[]
): readonly HistoryEntry[] {
  const byKey = new Map<string, HistoryEntry>();
  for (const entry of histories.flat()) {
    if (!byKey.has(historyEntryKey(entry))) byKey.set(historyEntryKey(entry), entry);
  }
  return [...byKey.values()].toSorted((a, b) => a.at.localeCompare(b.at));
}

/**
 * Describes the origin of a spec: `ada`, `/etc/pgswarm/orders.yaml` or `commit 1a2b3c4 by Ada,
 * orders.yaml`.
 */
export function describeSpecSource(source: SpecSource): string {
  switch (source.kind) {
    case 'apply':
      return source.by;
    case 'file':
      return source.path;
    case 'git':
      return `${describeCommit(source.commit)}, ${source.path}`;
  }
}

/** The observed state of each server at the time of a decision, one line per server. */
export const describeServerStates = (view: ClusterView): readonly string[] =>
  view.servers.map((server) => `${server.name}: ${describeServerState(server, view)}`);

function describeServerState(
  { report, lastSeenMs, asPrimary, asStandby }: ServerView,
  view: ClusterView,
): string {
  if (report === null) {
    return lastSeenMs === null
      ? 'no report received'
      : `no report for ${secondsSince(lastSeenMs, view)} s`;
  }
  if (asPrimary !== null) return `primary, timeline ${asPrimary.timeline}, at ${asPrimary.lsn}`;
  if (asStandby === null) return report.busy ?? report.postgres.state;
  const { receivedLsn, replayedLsn, timeline, upstreamLsn } = asStandby;
  const received = receivedLsn ?? replayedLsn;
  const behind =
    upstreamLsn === null
      ? ''
      : `, ${along(asStandby).bytesBetween(received, upstreamLsn)} B behind`;
  return `standby, timeline ${timeline}, at ${received}${behind}`;
}

const secondsSince = (sinceMs: number, { nowMs }: ClusterView): string =>
  ((nowMs - sinceMs) / 1000).toFixed(1);
