/**
 * Ends a promotion request that its command could not withdraw, for example because it was killed. The
 * request would otherwise block edits, and replace the primary at some arbitrary later time.
 */
import { type Operation } from '../../model/types/operations';
import { listRecordedOperations } from '../../availability/operations/recorded';
import { type ClusterView } from '../../model/situation';
import { cancelOperation } from '../transitions/cancellation';
import { rule, type Rule } from './rule';

/** Lets a command that is still running time out first, because it reports the obstacle. */
const WITHDRAWAL_GRACE_MS = 10_000;
const BECAUSE = 'it did not start in time';

/** The request's own timestamp is not used, because the clock of the user's machine may be wrong. */
function findExpiredRequest({ state, situation, nowMs }: ClusterView): Operation | null {
  if (state.request === null) return null;
  const ageMs = nowMs - (situation.observation.requestSinceMs ?? nowMs);
  if (ageMs <= state.request.waitMs + WITHDRAWAL_GRACE_MS) return null;
  return (
    listRecordedOperations(state).find(
      ({ request, stage }) => request === 'promote' && stage === 'queued',
    ) ?? null
  );
}

export const requestExpiryRules: readonly Rule[] = [
  rule<Operation>({
    id: 'promotion-expired',
    about: 'Cancels a requested promotion that has not started within the `--wait` of its command.',
    when: findExpiredRequest,
    because: ({ description }) => `${description} did not start in time`,
    update: (operation, { state }) => ({
      next: cancelOperation(state, operation, BECAUSE),
      summary: `cancel ${operation.description}`,
      message: `${operation.description} was cancelled, because ${BECAUSE}`,
    }),
  }),
];
