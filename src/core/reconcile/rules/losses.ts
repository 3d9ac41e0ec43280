/**
 * Rules that record the primary's timeline, data loss and PostgreSQL interruptions (such as
 * crashes), so that this information survives a change of operator leader.
 */
import { type WalDivergence, type PostgresInterruption } from '../../model/protocol';
import { describeSpecSource } from '../history';
import { findNewInterruptions } from '../interruptions';
import { findSubscriptionsAtRisk } from '../../availability/replication/lost-changes';
import { formatSize } from '../../base/quantities';
import { type ClusterState, type DataLoss } from '../../model/state';
import { type ServerView, type ClusterView } from '../../model/situation';
import { rule, type Rule } from './rule';
import { recordInterruptions } from '../transitions/interruptions';
import {
  classifyDivergence,
  clearSuspectedDataLoss,
  describeLostTransactions,
  recordMeasuredDataLoss,
} from '../transitions/losses';
import { findDisprovedDataLoss } from '../../availability/failover/loss-proof';
import { findLostConfirmation } from '../../availability/replication/confirmed';
import { recordTimeline } from '../transitions/role-changes';

interface ServerInterruptions {
  readonly server: string;
  readonly found: readonly PostgresInterruption[];
}

interface ServerDivergence {
  readonly server: ServerView;
  readonly divergence: WalDivergence;
}

/**
 * Finds diverged WAL that a rejoining server has reported but that is not yet recorded in
 * `state.losses`.
 */
function findUnrecordedDivergence({ servers, state }: ClusterView): ServerDivergence | null {
  // Until the cluster has adopted its volumes, their divergences belong to its predecessor.
  if (state.systemIdentifier === null) return null;
  for (const server of servers) {
    const divergence = server.report?.divergence ?? null;
    if (divergence === null || state.earlierDivergences.includes(divergence.keptIn)) {
      continue;
    }
    const isKnown = state.losses.some(
      ({ term, server: name, measured }) =>
        measured?.fromLsn === divergence.fromLsn &&
        term === divergence.term &&
        name === server.name,
    );
    if (!isKnown) return { server, divergence };
  }
  return null;
}

export const dataLossRules: readonly Rule[] = [
  rule<number>({
    id: 'record-timeline',
    about:
      "Records the primary's timeline, so that a standby on an earlier timeline is never promoted.",
    when: ({ primary, state }) => {
      const timeline = primary?.asPrimary?.timeline;
      const isOfTerm =
        primary?.report?.currentAssignment?.term === state.term && state.change === null;
      return timeline === undefined || !isOfTerm || timeline === state.timeline ? null : timeline;
    },
    because: (timeline, { state }) => `${state.primary ?? ''} is on timeline ${timeline}`,
    update: (timeline, view) => ({
      next: recordTimeline(view.state, timeline),
      summary: `record timeline ${timeline}`,
      message: `the primary for term ${view.state.term} is on timeline ${timeline}`,
    }),
  }),
  rule<ServerDivergence>({
    id: 'record-loss',
    about:
      'Records the data lost in a failover or discarded by a restore, after a server has measured and saved the diverged WAL.',
    when: findUnrecordedDivergence,
    because: ({ server, divergence }) =>
      `${server.name} has reported diverged WAL: ${describeDivergence(divergence)}`,
    update: ({ server, divergence }, view) => {
      const state = withoutBrokenGuarantee(view.state, server, divergence);
      const atRisk = findSubscriptionsAtRisk({ ...view, state }, divergence.term, [view.primary]);
      return {
        next: recordMeasuredDataLoss(state, server.name, divergence, view.situation.now, atRisk),
        summary: `record the transactions that existed only on ${server.name}`,
        message: `${describeLossKind(state, divergence)} in term ${divergence.term}: ${describeDivergence(divergence)}; the WAL is saved on ${server.name} in ${divergence.keptIn}`,
      };
    },
  }),
  rule<DataLoss>({
    id: 'record-no-loss',
    about:
      'The old primary has rejoined the cluster and verified that no commits were lost in the failover.',
    when: findDisprovedDataLoss,
    because: ({ server }) => `the primary has every commit from ${server}`,
    update: (loss, { state }) => ({
      next: clearSuspectedDataLoss(state, loss),
      summary: `record that no commits from ${loss.server} were lost`,
      message: `no data lost in term ${loss.term}: the primary has every commit from ${loss.server}`,
    }),
  }),
  rule<ServerInterruptions>({
    id: 'note-interruption',
    about: 'Records an event when PostgreSQL stops or terminates its sessions unexpectedly.',
    when: ({ servers, state }) => {
      for (const { name, report } of servers) {
        const found = findNewInterruptions(state, name, report?.interruptions ?? []);
        if (found.length > 0) return { server: name, found };
      }
      return null;
    },
    because: ({ server, found }) => `PostgreSQL on ${server} ${found.at(-1)?.message ?? ''}`,
    update: ({ server, found }, { state, situation }) => {
      const { record, now } = situation;
      const base = {
        at: now,
        rule: 'note-interruption',
        generation: record.generation,
        appliedBy: describeSpecSource(record.source),
      };
      const next = recordInterruptions(state, server, found, base);
      // `recordInterruptions` has added the events.
      const summary = `record the unexpected interruption of PostgreSQL on ${server}`;
      return { next, summary, message: null };
    },
  }),
];

/**
 * Stops counting a term as protected by synchronous replication if the setting was overridden, or if
 * the new primary had confirmed some of the discarded WAL to the old one, and must therefore have
 * lost it before its promotion.
 */
function withoutBrokenGuarantee(
  state: ClusterState,
  { report }: ServerView,
  { term, fromLsn, wasSyncOverridden, isRestorePoint }: WalDivergence,
): ClusterState {
  const confirmed = report?.ledger?.confirmed;
  const isBroken =
    wasSyncOverridden === true ||
    (isRestorePoint !== true &&
      confirmed?.term === term &&
      findLostConfirmation(confirmed, state.primary ?? '', fromLsn) !== null);
  if (!isBroken) return state;
  return { ...state, synchronousTerms: state.synchronousTerms.filter((each) => each !== term) };
}

function describeLossKind(state: ClusterState, divergence: WalDivergence): string {
  const { isDiscarded, isUnacknowledged } = classifyDivergence(state, divergence);
  if (isDiscarded === true) return 'data discarded by a restore';
  if (divergence.isManual === true) return 'data from a manual promotion lost';
  return isUnacknowledged === true ? 'unacknowledged commits discarded' : 'data lost';
}

const describeDivergence = (divergence: WalDivergence): string =>
  `${describeLostTransactions(divergence)}, ${formatSize(divergence.bytes)} of WAL (${divergence.fromLsn} to ${divergence.toLsn})`;
