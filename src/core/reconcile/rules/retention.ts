/** Rules that record the retention policy in effect, and delay a stricter one. */
import {
  countRetentionDelay,
  describeRetention,
  findPendingRetention,
  getActiveRetention,
  isRetentionUnconfirmed,
  isSameRetention,
  RETENTION_DELAY_TEXT,
} from '../../backups/retention/active-policy';
import { type ActiveRetention } from '../../model/types/retention';
import { rule, type Rule } from './rule';

export const retentionRules: readonly Rule[] = [
  rule<ActiveRetention>({
    id: 'retention-record',
    // The servers keep deleting expired backups, so the policy must be on record before an edit.
    actsWhilePaused: ({ state }) => state.retention === null,
    about: `Records the retention policy. A stricter policy takes effect after ${RETENTION_DELAY_TEXT}.`,
    when: (view) => {
      const { state, situation } = view;
      if (state.primary === null) return null;
      const active = getActiveRetention(situation.record.spec, state);
      const pending = isRetentionUnconfirmed(view)
        ? undefined
        : (findPendingRetention(view) ?? undefined);
      if (pending !== undefined && pending.remainingMs <= 0) return pending.policy;
      const isRecorded =
        state.retention !== null &&
        isSameRetention(state.retention, active) &&
        state.retention.pending === pending;
      const { isUnknown } = state.retention ?? {};
      return isRecorded
        ? null
        : { ...active, ...(isUnknown && { isUnknown }), ...(pending && { pending }) };
    },
    because: (retention) => describeChange(retention),
    update: (retention, { state }) => ({
      next: { ...state, retention },
      summary:
        retention.pending === undefined
          ? 'record the retention policy'
          : `delay the stricter retention policy for ${RETENTION_DELAY_TEXT}`,
      message: describeChange(retention),
    }),
  }),
  rule<ActiveRetention>({
    id: 'retention-count',
    about: 'Records how much of the delay of a stricter retention policy has passed.',
    when: ({ state: { retention }, situation }) => {
      if (retention?.pending === undefined) return null;
      const pending = countRetentionDelay(retention.pending, situation);
      return pending && { ...retention, pending };
    },
    because: () => 'a stricter retention policy is pending',
    update: (retention, { state }) => ({
      next: { ...state, retention },
      summary: 'record the remaining delay of the retention policy',
      message: null,
    }),
  }),
];

const describeChange = ({ pending, ...active }: ActiveRetention): string =>
  pending === undefined
    ? `the retention policy in effect retains ${describeRetention(active)}`
    : `a stricter retention policy takes effect in ${RETENTION_DELAY_TEXT} (retained: ${describeRetention(active)} → ${describeRetention(pending.policy)})`;
