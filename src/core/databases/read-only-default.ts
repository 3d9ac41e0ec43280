import { type Spec } from '../model/spec/spec';

/** PostgreSQL accepts any unambiguous prefix of a Boolean value. */
const TRUE = /^(on|1|t(r|ru|rue)?|y(e|es)?)$/i;

/**
 * Whether the cluster file makes a role's transactions in a database read-only by default. As in
 * PostgreSQL, the role's setting overrides the database's, which overrides the server's.
 */
export function isReadOnlyByDefault(
  { roles = [], databases = [], postgres }: Spec,
  role: string | undefined,
  database: string,
): boolean {
  const { default_transaction_read_only: value = 'off' } = {
    ...postgres.parameters,
    ...databases.find(({ name }) => name === database)?.settings,
    ...roles.find(({ name }) => name === role)?.settings,
  };
  return TRUE.test(value);
}
