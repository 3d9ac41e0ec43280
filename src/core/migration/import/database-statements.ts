/** Builds the statements that recreate the source's databases and their properties. */
import {
  quoteSqlIdentifier,
  quoteSqlLiteral,
  renderSettingAssignment,
} from '../../databases/declared';
import { isImportedRole } from './role-statements';
import { type InspectedSource, type SourceDatabase, type SourceSetting } from './source';

export function buildCreateDatabaseStatement(
  database: SourceDatabase,
  choice: { readonly usesMusl: boolean; readonly locale: string | undefined },
): string {
  const { name, owner, encoding } = database;
  const options = Object.entries<string | null>({
    encoding,
    ...chooseLocale(database, choice),
  }).flatMap(([option, value]) => (value === null ? [] : [`${option} ${quoteSqlLiteral(value)}`]));
  return `create database ${quoteSqlIdentifier(name)} owner ${quoteSqlIdentifier(owner)} template template0 ${options.join(' ')}`;
}

function chooseLocale(
  { provider, collate, ctype, locale, icuRules, encoding }: SourceDatabase,
  choice: { readonly usesMusl: boolean; readonly locale: string | undefined },
): Readonly<Record<string, string | null>> {
  if (choice.locale !== undefined) return { locale_provider: 'libc', locale: choice.locale };
  const isUnicode = encoding === 'UTF8' && !['C', 'POSIX'].includes(ctype);
  const libc = choice.usesMusl
    ? { lc_collate: 'C', lc_ctype: isUnicode ? 'C.UTF-8' : 'C' }
    : { lc_collate: collate, lc_ctype: ctype };
  if (provider === 'i') {
    return { locale_provider: 'icu', icu_locale: locale, icu_rules: icuRules, ...libc };
  }
  return provider === 'b'
    ? { locale_provider: 'builtin', builtin_locale: locale, ...libc }
    : { locale_provider: 'libc', ...libc };
}

/** Builds the statements that run after the data has been restored. */
export function buildDatabasePropertyStatements(database: SourceDatabase): readonly string[] {
  const { grants, comment, connectionLimit, isTemplate, owner } = database;
  const subject = `database ${quoteSqlIdentifier(database.name)}`;
  return [
    `alter ${subject} connection limit ${connectionLimit} is_template ${isTemplate}`,
    ...(comment === null ? [] : [`comment on ${subject} is ${quoteSqlLiteral(comment)}`]),
    ...(grants === null
      ? []
      : [`revoke all on ${subject} from public, ${quoteSqlIdentifier(owner)}`]),
    ...(grants ?? []).map(
      ({ grantee, privilege, isGrantable }) =>
        `grant ${privilege} on ${subject} to ${grantee === null ? 'public' : quoteSqlIdentifier(grantee)}${isGrantable ? ' with grant option' : ''}`,
    ),
  ];
}

/** Returns the settings of the imported roles and databases. */
export const listImportedSettings = ({
  settings,
  databases,
}: InspectedSource): readonly SourceSetting[] =>
  settings.filter(
    ({ role, database, name }) =>
      !name.startsWith('pgswarm.') &&
      (role === null || role === 'postgres' || isImportedRole(role)) &&
      (database === null || databases.some((each) => each.name === database)),
  );

export const buildSettingStatement = ({ role, database, name, value }: SourceSetting): string =>
  `alter role ${role === null ? 'all' : quoteSqlIdentifier(role)}${database === null ? '' : ` in database ${quoteSqlIdentifier(database)}`} set ${renderSettingAssignment(name.toLowerCase(), value)}`;
