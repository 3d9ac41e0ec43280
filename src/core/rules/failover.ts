/**
 * Rules for a failover, an unplanned change of primary. A failover begins when the primary is
 * considered failed. Promotion requires separate evidence that the old primary can no longer write.
 * The protocol is described in docs/development/decisions/007.
 *
 *   electing → promoting → done
 *       └─→ aborted: the old primary has returned and keeps its role
 */
import { judgeCandidates, type Candidate, type Judgement } from '../failover/candidates';
import { inDoubt, ruledOutFor } from '../failover/rule-out';
import { compareLsn, type Lsn } from '../postgres/lsn';
import { withoutSlots } from '../replication/subscribers';
import { type RoleChange } from '../state';
import { type View } from '../situation';
import { beginFailover, countAgain, giveUpFailover } from '../transitions/roles';
import { inFlight, newPrimary, stopAnswer, type InFlight } from './promotion';
import { recorded, rule, type Rule } from './rule';
import {
  doubtedBy,
  haveAllExited,
  isExited,
  isLeaseOver,
  whyLost,
  type WhyLost,
} from '../failover/primary-failure';
import { STRAGGLERS_MS } from '../failover/timing';
import { lossAssessed } from '../transitions/losses';
import { proofAtPromotion, type LossProof } from '../failover/loss-proof';
import { confirmedTooMuch } from '../replication/lost-changes';

/** The evidence that the old primary can no longer acknowledge commits; null if there is none. */
function whyHarmless(view: View, found: InFlight | null): string | null {
  const { request, contract, primary } = view.state;
  const old = primary ?? '';
  if (found !== null && stopAnswer(found.from, found.change) !== null) return `${old} has stopped`;
  if (isExited(view)) return `the container of ${old} has exited`;
  if (contract !== null && isLeaseOver(view)) return `the lease of ${old} has expired`;
  return request?.primaryIsDead === true ? `${request.by} confirmed that ${old} is dead` : null;
}

interface Election extends InFlight {
  readonly judgement: Judgement;
}

/**
 * Describes the peers that must still answer the roll call, or returns an empty string. Their
 * answers matter when lease expiry is the only evidence, because they could have extended the old
 * primary's lease.
 */
function whoMustAnswer(found: Election, view: View): string {
  const { contract, request } = view.state;
  const isProven =
    contract === null ||
    request?.primaryIsDead === true ||
    stopAnswer(found.from, found.change) !== null ||
    haveAllExited(view);
  return isProven ? '' : ruledOutFor(found.change.id, view).missing;
}

function election(view: View): Election | null {
  const found = inFlight(view, 'electing');
  return found === null ? null : { ...found, judgement: judgeCandidates(view) };
}

/** The best candidate, once promotion is safe and better ones have had time to answer. */
function elected(found: Election, view: View): Candidate | null {
  const { judgement, change, phaseAgeMs } = found;
  // Check again, because a leader that was unaware of this election may have granted a new lease.
  if (change.harmless === null || whyHarmless(view, found) === null) return null;
  if (whoMustAnswer(found, view) !== '') return null;
  const isAwaited = judgement.rejected.some(({ isPassing }) => isPassing);
  // A better candidate may be about to answer, but a dead one must not delay the failover for long.
  return isAwaited && phaseAgeMs < STRAGGLERS_MS ? null : (judgement.fit[0] ?? null);
}

/**
 * The old primary's end of WAL, if it has returned, is stopped and could resume; otherwise null.
 */
function returned({ from, change }: Election): Lsn | null {
  const control = stopAnswer(from, change)?.control;
  return from?.report?.problem === null && control != null ? control.endLsn : null;
}

/**
 * Whether to reinstate the old primary, because no candidate is eligible or none has all its WAL.
 */
function shouldGoOn(found: Election, view: View): boolean {
  const { spec, state } = view;
  const end = returned(found);
  if (end === null) return false;
  // Do not overrule a user who has fenced the old primary and accepted the loss.
  if (isKept(found, view) && state.request?.acceptsLoss === true) return false;
  const best = found.judgement.fit[0];
  if (best !== undefined) {
    return found.change.cause !== 'unusable' && compareLsn(best.receivedLsn, end) < 0;
  }
  // Limit the wait, because a transient obstacle can persist. For example, a standby may be waiting
  // for the old primary to start.
  const isAwaited = found.judgement.rejected.some(({ isPassing }) => isPassing);
  return !isAwaited || found.phaseAgeMs > spec.failover.ttlMs + STRAGGLERS_MS;
}

/** Whether the user has fenced the old primary in order to promote another server. */
const isKept = ({ change }: Election, { state }: View): boolean =>
  state.fenced.includes(change.from);

const listed = ({ rejected }: Judgement): string =>
  rejected.map(({ server, because }) => `${server}: ${because}`).join('; ');

export const failoverRules: readonly Rule[] = [
  rule<WhyLost & { judgement: Judgement }>({
    id: 'failover-begin',
    section: 'failover',
    about:
      'Starts a failover when the primary has failed. The operator stops renewing the lease and asks every server for its WAL position.',
    when: (view) => {
      const loss = whyLost(view);
      if (loss === null) return null;
      const judgement = judgeCandidates(view);
      const { fit, rejected } = judgement;
      return fit.length > 0 || rejected.some(({ isPassing }) => isPassing)
        ? { ...loss, judgement }
        : null;
    },
    because: ({ reason }, { state }) =>
      `the primary ${state.primary ?? ''} is unavailable: ${reason}`,
    steps: ({ judgement, ...loss }, view) => {
      const request = {
        ...loss,
        harmless: whyHarmless(view, null),
        knownLsn: judgement.knownLsn,
        generation: view.generation,
        at: view.situation.now,
      };
      // This may interrupt a promotion that an earlier version began without assessing the loss.
      const state = lossAssessed(view.state, { proof: null, at: request.at, subscriptions: [] });
      return recorded(beginFailover(state, request), {
        summary: 'start a failover and collect the WAL position of every server',
        message: `the primary ${view.state.primary ?? ''} is unavailable: ${loss.reason}; starting a failover`,
      });
    },
  }),
  rule<Election & { harmless: string }>({
    id: 'failover-count-again',
    section: 'failover',
    about:
      'Collects the WAL positions again once the old primary can no longer write, because the earlier positions were not final.',
    when: (view) => {
      const found = election(view);
      if (found === null || found.change.harmless !== null || shouldGoOn(found, view)) return null;
      const harmless = whyHarmless(view, found);
      return harmless === null ? null : { ...found, harmless };
    },
    because: ({ harmless }) => `${harmless}, so the standbys' WAL positions are now final`,
    steps: ({ change, harmless }, view) =>
      recorded(countAgain(view.state, change, harmless), {
        summary: 'collect the final WAL position of every server',
        message: `${harmless}; collecting the final WAL position of every server`,
      }),
  }),
  rule<Election & { candidate: Candidate }>({
    id: 'failover-promote',
    section: 'failover',
    about:
      'Promotes the best eligible standby and starts a new term once the old primary can no longer write.',
    when: (view) => {
      const found = election(view);
      const candidate = found === null || shouldGoOn(found, view) ? null : elected(found, view);
      return found === null || candidate === null ? null : { ...found, candidate };
    },
    because: ({ candidate, change }) =>
      `${change.harmless ?? ''}, and ${candidate.server.name} has received WAL up to ${candidate.receivedLsn}`,
    steps: ({ change, candidate, judgement }, view) => {
      const { name } = candidate.server;
      const proof = proofAtPromotion(view, candidate.receivedLsn);
      const named = newPrimary(view, withEnd(change, candidate, judgement, proof), name);
      const subscriptions = confirmedTooMuch({ ...view, state: named }, view.state.term, [
        view.primary,
      ]);
      const next = lossAssessed(named, { proof, subscriptions, at: view.situation.now });
      return recorded(next, {
        summary: `promote ${name}`,
        message: `${change.harmless ?? ''}; promoting ${name}, which has received WAL up to ${candidate.receivedLsn}${withoutSlots(view, name)}`,
      });
    },
  }),
  rule<Election>({
    id: 'failover-undo',
    section: 'failover',
    about:
      'Aborts the failover if the old primary returns and no eligible standby has all of its WAL.',
    when: (view) => {
      const found = election(view);
      return found !== null && shouldGoOn(found, view) ? found : null;
    },
    because: (found, view) => `${found.change.from} ${outcomeOf(found, view)}`,
    steps: (found, view) => {
      const { change, judgement } = found;
      const because = `${change.from} ${outcomeOf(found, view)} (${listed(judgement) || 'it has the latest data'})`;
      const why = { because, at: view.situation.now };
      return recorded(giveUpFailover(view.state, change, why), {
        summary: `abort the failover and keep ${change.from} as primary`,
        message: because,
      });
    },
  }),
  rule<Election>({
    id: 'failover-await',
    section: 'failover',
    about:
      'Waits until the old primary can no longer write and the standbys have reported their WAL positions.',
    when: (view) => {
      const found = election(view);
      if (found === null) return null;
      const { judgement, change } = found;
      const isShort = judgement.fit.length > 0 || judgement.rejected.some((each) => each.isPassing);
      return change.harmless === null || isShort ? found : null;
    },
    because: (found, view) => {
      const { change, judgement } = found;
      if (change.harmless === null) {
        return `${change.from} may still accept writes: its lease has not expired, and its shutdown has not been confirmed`;
      }
      const missing = judgement.fit.length === 0 ? '' : whoMustAnswer(found, view);
      return missing === ''
        ? `waiting for the standbys to report their WAL positions: ${listed(judgement)}`
        : `${inDoubt(view, missing)} (${listed(judgement)})`;
    },
    condition: { type: 'Ready', reason: 'Electing' },
    blocks: true,
  }),
  rule<Election>({
    id: 'failover-no-candidate',
    section: 'failover',
    about:
      'The primary has failed and no standby can be promoted without data loss. The failover waits for an eligible server or for manual intervention.',
    when: election,
    because: ({ change, judgement }, { spec }) =>
      `${change.from} is unavailable (${change.reason}, ${change.startedAt}) and no standby can be promoted safely: ${listed(judgement)}; waiting for ${change.from} or an eligible standby to return; to accept data loss, run: pgswarm promote ${spec.cluster} SERVER --accept-data-loss`,
    condition: { type: 'Ready', reason: 'NoCandidate' },
  }),
  rule<WhyLost & { judgement: Judgement }>({
    id: 'failover-impossible',
    section: 'failover',
    about:
      'The primary has failed and no standby is eligible for promotion. The operator waits for the primary to return.',
    when: (view) => {
      const loss = whyLost(view);
      return loss === null ? null : { ...loss, judgement: judgeCandidates(view) };
    },
    because: ({ reason, judgement }, { state }) =>
      `${state.primary ?? ''} is unavailable (${reason}) and no standby can be promoted: ${listed(judgement) || 'there is no other server'}`,
    condition: { type: 'Ready', reason: 'NoCandidate' },
  }),
  rule<string>({
    id: 'failover-in-doubt',
    section: 'failover',
    about:
      'The primary is unreachable and its lease has expired, but standbys may have extended the lease. Failover waits until enough standbys confirm that they have not.',
    when: doubtedBy,
    because: (missing, view) => inDoubt(view, missing),
    condition: { type: 'Ready', reason: 'PrimaryUnknown' },
  }),
];

const outcomeOf = (found: Election, view: View): string =>
  isKept(found, view)
    ? 'is fenced and remains the primary'
    : 'has recovered and remains the primary';

/**
 * Records the LSNs from which the loss is estimated. With a proof, no acknowledged commit lies
 * beyond the candidate's LSN, even if the old primary wrote more WAL.
 */
function withEnd(
  change: RoleChange,
  { receivedLsn }: Candidate,
  { knownLsn }: Judgement,
  proof: LossProof | null,
): RoleChange {
  return { ...change, shutdownLsn: receivedLsn, knownLsn: proof === null ? knownLsn : receivedLsn };
}
