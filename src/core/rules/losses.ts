/**
 * Rules that record timelines, data loss and interruptions, so that these facts survive a change of
 * leading operator.
 */
import { type Divergence, type Interruption } from '../protocol';
import { sourceText } from '../history';
import { newInterruptions } from '../interruptions';
import { confirmedTooMuch } from '../replication/lost-changes';
import { formatSize } from '../spec/quantities';
import { type ClusterState, type Loss } from '../state';
import { timelineRecorded } from '../transitions/roles';
import { type ServerView, type View } from '../situation';
import { recorded, rule, type Rule } from './rule';
import { interruptionsNoted } from '../transitions/interruptions';
import { isUnacknowledged, lossDisproven, lossMeasured } from '../transitions/losses';
import { disprovenLoss } from '../failover/loss-proof';

interface Interrupted {
  readonly server: string;
  readonly found: readonly Interruption[];
}

interface Found {
  readonly server: ServerView;
  readonly divergence: Divergence;
}

/** A divergence that a rejoined server has measured and that is not in `losses` yet. */
function uncounted({ servers, state }: View): Found | null {
  for (const server of servers) {
    const divergence = server.report?.divergence ?? null;
    if (divergence === null) continue;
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

export const lossRules: readonly Rule[] = [
  rule<number>({
    id: 'record-timeline',
    section: 'contract',
    about:
      "Records the primary's timeline, so that a standby on an earlier timeline is never promoted.",
    when: ({ primary, state }) => {
      const timeline = primary?.asPrimary?.timeline;
      const isOfTerm = primary?.report?.obeys?.term === state.term && state.change === null;
      return timeline === undefined || !isOfTerm || timeline === state.timeline ? null : timeline;
    },
    because: (timeline, { state }) => `${state.primary ?? ''} is on timeline ${timeline}`,
    steps: (timeline, view) =>
      recorded(timelineRecorded(view.state, timeline), {
        summary: `record timeline ${timeline}`,
        message: `term ${view.state.term} is on timeline ${timeline}`,
      }),
  }),
  rule<Found>({
    id: 'record-loss',
    section: 'contract',
    about:
      'Records the data lost in a failover or discarded by a restore, after a server has measured and saved the diverged WAL.',
    when: uncounted,
    because: ({ server, divergence }) =>
      `${server.name} has measured its diverged WAL: ${inWords(divergence)}`,
    steps: ({ server, divergence }, view) =>
      recorded(measured(view, server, divergence), {
        summary: `record the transactions that existed only on ${server.name}`,
        message: `${verbOf(view.state, divergence)} in term ${divergence.term}: ${inWords(divergence)}; the WAL is saved on ${server.name} in ${divergence.keptIn}`,
      }),
  }),
  rule<Loss>({
    id: 'record-no-loss',
    section: 'contract',
    about: 'The old primary has rejoined and verified that the failover lost none of its commits.',
    when: disprovenLoss,
    because: ({ server }) => `the primary has every commit from ${server}`,
    steps: (loss, { state }) =>
      recorded(lossDisproven(state, loss), {
        summary: `record that no commits from ${loss.server} were lost`,
        message: `no data lost in term ${loss.term}: the primary has every commit from ${loss.server}`,
      }),
  }),
  rule<Interrupted>({
    id: 'note-interruption',
    section: 'contract',
    about: 'Records an event when PostgreSQL stops or terminates its sessions unexpectedly.',
    when: ({ servers, state }) => {
      for (const { name, report } of servers) {
        const found = newInterruptions(state, name, report?.interruptions ?? []);
        if (found.length > 0) return { server: name, found };
      }
      return null;
    },
    because: ({ server, found }) => `PostgreSQL on ${server} ${found.at(-1)?.message ?? ''}`,
    steps: ({ server, found }, { state, situation }) => {
      const { record, now } = situation;
      const base = {
        at: now,
        rule: 'note-interruption',
        generation: record.generation,
        appliedBy: sourceText(record.source),
      };
      const next = interruptionsNoted(state, server, found, base);
      return [
        {
          kind: 'record',
          summary: `record the unexpected interruption of PostgreSQL on ${server}`,
          next,
        },
      ];
    },
  }),
];

function measured(view: View, server: ServerView, divergence: Divergence): ClusterState {
  const { state, situation, primary } = view;
  const subscriptions = confirmedTooMuch(view, divergence.term, [primary]);
  return lossMeasured(state, server.name, divergence, situation.now, subscriptions);
}

function verbOf(state: ClusterState, { term }: Divergence): string {
  if (state.restoredTerms?.includes(term) === true) return 'data discarded by a restore';
  return isUnacknowledged(state, term) ? 'unacknowledged commits discarded' : 'data lost';
}

const inWords = ({ transactions, bytes, fromLsn, toLsn }: Divergence): string =>
  `${transactions} ${transactions === 1 ? 'transaction' : 'transactions'}, ${formatSize(bytes)} of WAL (${fromLsn} to ${toLsn})`;
