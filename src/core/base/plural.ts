/** Singular and plural forms for messages. */

/** Chooses the singular or plural form for a count. */
export const pluralize = (count: number, one: string, many: string): string =>
  count === 1 ? one : many;

/** Formats a count with a noun that has a regular plural, such as `2 standbys`. */
export const formatCount = (count: number, noun: string): string =>
  `${count} ${pluralize(count, noun, `${noun}s`)}`;
