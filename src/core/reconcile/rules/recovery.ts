/** Rules for recreating a cluster that was deleted or lost. */
import { selectLaterRotations } from '../../databases/logins';
import { type LoginRotations } from '../../postgres/types';
import { isRecoverySourceMissing } from '../../availability/recovery-files/identity';
import { recordInheritedLogins } from '../transitions/inherited-passwords';
import { replacesOriginal } from '../../backups/restore/held-copy';
import { rule, type Rule } from './rule';

export const disasterRecoveryRules: readonly Rule[] = [
  rule<true>({
    id: 'recovery-data-missing',
    about:
      'A cluster imported from a recovery file has empty volumes and no restore source. The operator waits instead of running initdb.',
    when: ({ spec, state, servers }) =>
      state.systemIdentifier === null &&
      isRecoverySourceMissing(spec, state) &&
      servers.every(({ volume }) => volume?.kind === 'empty')
        ? true
        : null,
    because: (_, { spec: { cluster } }) =>
      `could not recover ${cluster}: all data volumes are empty. Place the servers on the nodes that hold the data, or restore the off-site copy with the cluster file from: pgswarm recovery-file extract FILE --to DIR --from-off-site`,
    condition: { type: 'Ready', reason: 'RecoveryDataMissing' },
    blocks: true,
  }),
  rule<true>({
    id: 'copy-replaces-original',
    about:
      'Resumes the subscriptions and scheduled jobs of a restored cluster that replaces its source.',
    when: ({ spec, state }) => (state.isHeldCopy && replacesOriginal(spec) ? true : null),
    because: () => 'the cluster file declares that this copy replaces the original',
    update: (_, { state }) => ({
      next: { ...state, isHeldCopy: false },
      summary: 'resume the declared subscriptions and the scheduled jobs',
      message: 'resuming the declared subscriptions and the scheduled jobs',
    }),
  }),
  rule<LoginRotations>({
    id: 'passwords-inherit',
    about: 'Records the password rotation state of the roles that already exist in the database.',
    when: ({ state, primary }) => {
      if (state.inheritedPasswords !== 'pending' || primary?.asPrimary == null) return null;
      return primary.report?.loginsInData ?? null;
    },
    because: () => 'the primary has started with existing database roles',
    update: (found, { state }) => ({
      next: recordInheritedLogins(state, found),
      summary: 'record the existing logins',
      message: 'recorded the password rotation state of the existing database roles',
    }),
  }),
  rule<LoginRotations>({
    id: 'passwords-catch-up',
    about:
      "Records a new owner's password, or a password rotation that the database has but a rolled-back state record lacks.",
    when: ({ state, primary }) => {
      const later = selectLaterRotations(primary?.report?.loginsInData ?? {}, state.logins ?? {});
      return Object.keys(later).length === 0 ? null : later;
    },
    because: (later) => `the database has a later password for ${Object.keys(later).join(', ')}`,
    update: (later, { state }) => ({
      next: { ...state, logins: { ...state.logins, ...later } },
      summary: 'record the current password',
      message: `recorded which password the database has for ${Object.keys(later).join(', ')}`,
    }),
  }),
];
