/** Makes the user's `hba` rules for a role apply to the second login of its password rotation. */
import { parseHbaFields, sourceOf, type HbaToken } from './hba-line';
import { quoteSqlIdentifier } from '../declared';
import { secondLoginName } from '../logins';

/**
 * Follows each line that would miss a second login with an equivalent line for that login. Lines
 * with `all` or `+role` already match it, except for the database keyword `sameuser`.
 */
export const extendHbaToSecondLogins = (
  lines: readonly string[],
  roles: readonly string[],
): readonly string[] =>
  lines.flatMap((line) => [line, ...roles.flatMap((role) => lineForSecondLogin(line, role))]);

function lineForSecondLogin(line: string, role: string): readonly string[] {
  const [type = [], databases = [], users = [], ...rest] = parseHbaFields(line);
  const isKeyword = ({ text, isQuoted }: HbaToken, word: string): boolean =>
    !isQuoted && text === word;
  const isNamed = users.some((user) => user.text === role && !isKeyword(user, 'all'));
  const isIncluded = users.some((user) => isKeyword(user, 'all') || isKeyword(user, `+${role}`));
  const isSameUser = (database: HbaToken): boolean => isKeyword(database, 'sameuser');
  if (!isNamed && !(isIncluded && databases.some(isSameUser))) return [];
  const names = databases.map((each) =>
    isSameUser(each) ? quoteSqlIdentifier(role) : each.source,
  );
  const login = quoteSqlIdentifier(secondLoginName(role));
  return [[sourceOf(type), names.join(','), login, ...rest.map(sourceOf)].join(' ')];
}
