/** Maps the names given to `pgswarm image build --extensions` to Debian packages. */

/** Extensions whose package name differs from the name that users know. */
const PACKAGE_SUFFIXES: ReadonlyMap<string, readonly string[]> = new Map([
  ['vector', ['pgvector']],
  ['postgis', ['postgis-3', 'postgis-3-scripts']],
  ['pg_cron', ['cron']],
  ['pg_partman', ['partman']],
  ['pg_repack', ['repack']],
  ['pg_squeeze', ['squeeze']],
]);

/**
 * Whether the name is safe to pass to the shell and to apt-get, which gives a special meaning to a
 * trailing `-` or `+` and treats a name with a dot as a regular expression.
 */
export const isValidExtensionName = (name: string): boolean =>
  /^[a-z0-9]+(?:[_-][a-z0-9]+)*$/.test(name);

/** Returns the names in lower case, sorted and without duplicates. */
export const normalizeExtensionNames = (names: readonly string[]): readonly string[] =>
  [...new Set(names.map((name) => name.trim().toLowerCase()))].toSorted();

export const listExtensionPackages = (
  names: readonly string[],
  postgres: number,
): readonly string[] =>
  names
    .flatMap((name) => PACKAGE_SUFFIXES.get(name) ?? [name.replaceAll('_', '-')])
    .map((suffix) => `postgresql-${postgres}-${suffix}`);
