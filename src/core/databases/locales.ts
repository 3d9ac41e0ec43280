/** Interprets the `locale` of a declared database. Its encoding is always UTF-8. */

/** These locales use the libc provider. All others use ICU. */
const LIBC_LOCALE = /^(C|POSIX|C\.UTF-?8)$/i;

/** Returns the libc name of a locale, or null for an ICU locale. */
export function findLibcLocale(locale: string): string | null {
  if (!LIBC_LOCALE.test(locale)) return null;
  return locale.includes('.') ? 'C.UTF-8' : 'C';
}

/** Whether the locale begins with a language that ICU knows. PostgreSQL accepts any name. */
export function hasKnownLanguage(locale: string): boolean {
  const language = /^[a-z]{2,3}\b/i.exec(locale.replaceAll('_', '-'))?.[0] ?? [];
  return (
    /^(und|root)\b|^@/i.test(locale) || Intl.DateTimeFormat.supportedLocalesOf(language).length > 0
  );
}

/**
 * Reduces a locale to a form that is the same before and after PostgreSQL has stored it. Since
 * version 16, it stores ICU locales as language tags: `en_US.UTF-8` becomes `en-US`.
 */
function normalizeLocale(locale: string): string {
  const name =
    findLibcLocale(locale.replace('en-US-u-va-posix', 'POSIX')) ?? locale.replace(/\.[^@]*/, '');
  const tag = name.replaceAll('_', '-').replace(/^root\b/i, 'und');
  try {
    return Intl.getCanonicalLocales(tag).join().toLowerCase();
  } catch {
    // Not every locale is a language tag.
    return tag.toLowerCase();
  }
}

export function isSameLocale(declared: string, stored: string): boolean {
  const [wanted, present] = [normalizeLocale(declared), normalizeLocale(stored)];
  if (!wanted.includes('@')) return wanted === present;
  // Only ICU can translate `de@collation=phonebook` to `de-u-co-phonebk`, so ignore which options
  // each side has. A variant such as `@latin` becomes `-latin`.
  const maskOptions = (locale: string): string => locale.replace(/(@|-[ux]-).*/, '@');
  return wanted.replace('@', '-') === present || maskOptions(wanted) === maskOptions(present);
}
