/** Inspects the base image that provides PostgreSQL for `pgswarm image build --from`. */
import { stripImageDigest } from '../services/image-name';

/**
 * Detects an image's PostgreSQL major version from its environment. Uses `PG_MAJOR`, set by the
 * official image and its derivatives, or else the binary directory in PATH. Returns null if neither
 * is present.
 */
export function postgresVersionFromEnv(environment: readonly string[]): number | null {
  const text = environment.join('\n');
  const found = /^PG_MAJOR=(\d+)$/m.exec(text) ?? /\/usr\/lib\/postgresql\/(\d+)\/bin/.exec(text);
  return found === null ? null : Number(found[1]);
}

/** Lists an image's major versions in ascending order. An image built for an upgrade has two. */
export function listPostgresVersionsFromEnv(environment: readonly string[]): readonly number[] {
  const previous = /^PG_PREVIOUS_MAJOR=(\d+)$/m.exec(environment.join('\n'))?.[1];
  const current = postgresVersionFromEnv(environment);
  if (current === null) return [];
  return previous === undefined ? [current] : [Number(previous), current];
}

/**
 * Returns the image name suffix that identifies the base image, such as `postgis-3.5` for
 * `postgis/postgis:17-3.5`. The suffix omits the PostgreSQL version, which appears elsewhere in the
 * image name.
 */
export function baseImageSuffix(image: string, postgres: number): string {
  const [name = '', tag = ''] = (stripImageDigest(image).split('/').at(-1) ?? '').split(':');
  const known = ['', 'latest', String(postgres), `pg${postgres}`];
  return [name, ...tag.split('-').filter((part) => !known.includes(part))].join('-');
}
