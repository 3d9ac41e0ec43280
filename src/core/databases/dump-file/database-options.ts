/** Adapts the options of a dump's CREATE DATABASE to a server that may lack its locale. */
import { quoteSqlLiteral } from '../declared';

/** The values are SQL text, with their quotation marks. The names are in lower case. */
export type DatabaseOptions = Readonly<Record<string, string>>;

const OPTION =
  /\s+(connection\s+limit|\w+)(?:\s*=\s*|\s+)('(?:[^']|'')*'|"(?:[^"]|"")+"|[\w$-]+)/giy;
const LOCALE_OPTIONS = ['locale', 'lc_collate', 'lc_ctype', 'icu_locale', 'builtin_locale'];
const SORT_OPTIONS = [...LOCALE_OPTIONS, 'encoding', 'locale_provider', 'icu_rules'];

/** `text` follows the database's name. Returns null if it is more than a list of options. */
export function parseDatabaseOptions(text: string): DatabaseOptions | null {
  const list = text.replace(/^\s+with\b/i, '').replace(/\s*;\s*$/, '');
  const matches = [...list.matchAll(OPTION)];
  if (matches.map(([each]) => each).join('') !== list) return null;
  return Object.fromEntries(
    matches.map(([, name = '', value = '']) => [name.toLowerCase(), value]),
  );
}

const valueOf = (sql: string | undefined): string | undefined =>
  sql?.replaceAll(/^['"]|['"]$/g, '');
const isUnicode = ({ encoding = 'UTF8' }: DatabaseOptions): boolean =>
  /utf-?8|unicode/i.test(encoding);

const filterOptions = (
  options: DatabaseOptions,
  keeps: (name: string) => boolean,
): DatabaseOptions => Object.fromEntries(Object.entries(options).filter(([name]) => keeps(name)));

export const omitOptions = (options: DatabaseOptions, names: readonly string[]): DatabaseOptions =>
  filterOptions(options, (name) => !names.includes(name));

export const selectSortOptions = (options: DatabaseOptions): DatabaseOptions =>
  filterOptions(options, (name) => SORT_OPTIONS.includes(name));

/** Whether the options prescribe a sort order, or an encoding for which the default one is unfit. */
export const hasSortOrder = (options: DatabaseOptions): boolean =>
  !isUnicode(options) || LOCALE_OPTIONS.some((name) => name in options);

export const renderDatabaseOptions = (options: DatabaseOptions): string =>
  Object.entries(options)
    .map(([name, value]) => `${name} = ${value}`)
    .join(' ');

/** Before PostgreSQL 15, dumps name no provider, which would be inherited from the template. */
export function completeOptions(options: DatabaseOptions): DatabaseOptions {
  const locale = LOCALE_OPTIONS.some((name) => name in options) ? {} : { locale: "'C'" };
  const sortOrder = hasSortOrder(options) ? { ...locale, locale_provider: 'libc' } : {};
  return { ...sortOrder, template: 'template0', ...options };
}

export const isLocaleError = (message: string): boolean =>
  /invalid (LC_\w+ )?locale name|unrecognized locale provider|"builtin_locale" not recognized/.test(
    message,
  );

export interface SubstituteLocale {
  readonly options: DatabaseOptions;
  /** Null if the sort order is unaffected. */
  readonly change: string | null;
}

/** Chooses the closest sort order that needs no locale of the operating system. */
export function chooseSubstituteLocale(options: DatabaseOptions): SubstituteLocale | null {
  const plain = { lc_collate: "'C'", lc_ctype: isUnicode(options) ? "'C.UTF-8'" : "'C'" };
  const rest = { ...omitOptions(options, ['locale', 'builtin_locale']), ...plain };
  const provider = valueOf(options['locale_provider'])?.toLowerCase();
  if (provider === 'icu') return { options: rest, change: null };
  const name = valueOf(options['lc_collate'] ?? options['locale']) ?? 'C';
  if (provider === 'builtin' || /^(C|POSIX)(\.|$)/.test(name)) {
    return { options: { ...rest, locale_provider: 'libc' }, change: null };
  }
  const tag = findLanguageTag(name);
  if (tag === null) return null;
  return {
    options: { ...rest, locale_provider: 'icu', icu_locale: quoteSqlLiteral(tag) },
    change: `The image lacks the locale ${name}, so the ICU locale ${tag} is used. Punctuation may sort differently.`,
  };
}

/** Understands `de_DE.UTF-8`, `de-DE` and Windows' `German_Germany.1252`. */
function findLanguageTag(locale: string): string | null {
  const [, language = '', region] = /^([A-Za-z]+)(?:[_-]([A-Z]{2})\b)?/.exec(locale) ?? [];
  if (/^[a-z]{2,3}$/.test(language)) {
    return region === undefined ? language : `${language}-${region}`;
  }
  const names = new Intl.DisplayNames('en', { type: 'language', fallback: 'none' });
  const letters = 'abcdefghijklmnopqrstuvwxyz'.split('');
  const codes = letters.flatMap((first) => letters.map((second) => first + second));
  const code = codes.find((each) => names.of(each) === language);
  return code === undefined ? null : (Intl.getCanonicalLocales(code)[0] ?? null);
}
