/** The last leg of every change of role: a new primary has been named and is being promoted. */
import { contractOfNewPrimary } from '../failover/contract';
import { type PostgresReport } from '../protocol';
import { type ServerView, type View } from '../situation';
import { confirmedTooMuch } from '../replication/lost-changes';
import { areCommitsAnswered, describeSet } from '../replication/sync';
import { type ClusterState, type LastChange, type Override, type RoleChange } from '../state';
import { commitsAnswered, finishChange, nameNewPrimary } from '../transitions/roles';
import { isToBeRelieved } from '../restarts/turn';
import { activeOverride } from './request';
import { recorded, rule, type Rule } from './rule';
import { syncOfNewPrimary } from '../replication/sync-candidates';
import { lossAssessed } from '../transitions/losses';

export interface InFlight {
  readonly change: RoleChange;
  readonly from: ServerView | null;
  readonly to: ServerView | null;
  /** How long this leader has seen the present phase. */
  readonly phaseAgeMs: number;
}

/** The change of role that is under way, when it is in this phase. */
export function inFlight(view: View, phase: RoleChange['phase']): InFlight | null {
  const { change } = view.state;
  if (change?.phase !== phase) return null;
  const since = view.situation.observation.phaseSinceMs ?? view.nowMs;
  const byName = (name: string | null): ServerView | null =>
    view.servers.find((server) => server.name === name) ?? null;
  return {
    change,
    from: byName(change.from),
    to: byName(change.to),
    phaseAgeMs: view.nowMs - since,
  };
}

type StoppedReport = Extract<PostgresReport, { state: 'stopped' }>;

/** What the old primary says once it is stopped because this change told it so, and stays so. */
export function stopAnswer(from: ServerView | null, change: RoleChange): StoppedReport | null {
  const report = from?.report;
  if (report?.obeys?.task !== 'stop' || report.obeys.rollCall !== change.id) return null;
  if (report.postgres.state !== 'stopped') return null;
  // That it is stopped is true of a restored copy, too; where its WAL ends is of no meaning.
  return report.restored === null ? report.postgres : { ...report.postgres, control: null };
}

/** The record in which `primary` begins its term. */
export function newPrimary(view: View, change: RoleChange, primary: string): ClusterState {
  return nameNewPrimary(view.state, change, {
    primary,
    contract: contractOfNewPrimary(view, primary),
    sync: syncOfNewPrimary(view, primary),
    override: overrideFor(view, change, primary),
  });
}

/** null when the new primary is the one that the spec declares. */
function overrideFor(view: View, change: RoleChange, primary: string): Override | null {
  const declared = view.spec.primary;
  if (primary === declared || isForRollout(view, change)) return null;
  const before = view.state.override;
  return {
    number: before?.declared === declared ? before.number + 1 : 1,
    declared,
    from: change.from,
    to: primary,
    reason: change.reason,
    at: view.situation.now,
  };
}

/** A primary is relieved for its restart only: the declared one follows, unless it was overridden before. */
const isForRollout = (view: View, { cause }: RoleChange): boolean =>
  cause === 'turn' && activeOverride(view) === null && isToBeRelieved(view.state);

/** A restore stops PostgreSQL long before it is accepted, perhaps under another leader. */
function gapOf({ kind }: RoleChange, { state, situation }: View): number | null {
  if (kind !== 'restore') return situation.observation.writeGapMs;
  const stoppedAt = state.restore?.stoppedAt;
  return stoppedAt === undefined ? null : Date.parse(situation.now) - Date.parse(stoppedAt);
}

/** Of a change after which commits still waited. */
function wholeGapOf({ kind, writeGapMs, at }: LastChange, { situation }: View): number | null {
  if (kind !== 'restore') return situation.observation.writeGapMs;
  return writeGapMs === null ? null : writeGapMs + Date.parse(situation.now) - Date.parse(at);
}

const gapText = (ms: number | null): string =>
  ms === null ? '' : `, write gap ${Math.round(ms)} ms`;

export const promotionRules: readonly Rule[] = [
  rule<InFlight & { timeline: number }>({
    id: 'promotion-finish',
    section: 'switchover',
    about: 'The new primary accepts writes: the change is over, and its write gap is recorded.',
    when: (view) => {
      const found = inFlight(view, 'promoting');
      const obeys = found?.to?.report?.obeys;
      const timeline = found?.to?.asPrimary?.timeline;
      return found === null || timeline === undefined || obeys?.term !== view.state.term
        ? null
        : { ...found, timeline };
    },
    because: ({ change }) => `${change.to ?? ''} accepts writes`,
    steps: (found, view) => {
      const { change, timeline } = found;
      const { state, situation } = view;
      const isAnswered = areCommitsAnswered(state, situation.observation.reports);
      const result = {
        timeline,
        writeGapMs: gapOf(change, view),
        ...(isAnswered ? {} : { areCommitsWaiting: true as const }),
        at: situation.now,
      };
      const rest = isAnswered
        ? gapText(result.writeGapMs)
        : `; commits wait for ${describeSet(state.sync.wanted)}`;
      // An earlier version may have named the primary without assessing the loss.
      const assessed = lossAssessed(state, {
        proof: null,
        at: situation.now,
        subscriptions: confirmedTooMuch(view, state.term - 1, [found.from, found.to]),
      });
      const next = finishChange(assessed, change, result);
      const loss = next.lastChange?.loss === 'unknown' ? '; loss unknown' : '';
      return recorded(next, {
        summary: `record that ${change.to ?? ''} is the primary`,
        message: `${change.to ?? ''} is primary now, ${change.from} was before${rest}${loss}`,
      });
    },
  }),
  rule<LastChange>({
    id: 'promotion-answered',
    section: 'switchover',
    about: 'The standbys for which commits wait follow the new primary: the write gap is over.',
    when: ({ state, situation }) => {
      const { change, lastChange } = state;
      const isOpen = change === null && lastChange?.areCommitsWaiting === true;
      return isOpen && areCommitsAnswered(state, situation.observation.reports) ? lastChange : null;
    },
    because: ({ to }) => `${to} answers commits`,
    steps: (last, view) => {
      const writeGapMs = wholeGapOf(last, view);
      return recorded(commitsAnswered(view.state, writeGapMs), {
        summary: `record that ${last.to} answers commits`,
        message: `${last.to} answers commits again${gapText(writeGapMs)}`,
      });
    },
  }),
];

/** Looked at after the failover: a new primary that has died is not waited for. */
export const promotionWaits: readonly Rule[] = [
  rule<InFlight>({
    id: 'promotion-await',
    section: 'switchover',
    about:
      'The new primary has been named and is being promoted; nothing else may happen to the cluster.',
    when: (view) => inFlight(view, 'promoting'),
    because: ({ change, to }) => {
      const problem = to?.report?.problem;
      return `${change.to ?? ''} is being promoted${problem == null ? '' : `; ${problem.message}`}`;
    },
    condition: { type: 'Ready', reason: 'Promoting' },
    blocks: true,
  }),
];
