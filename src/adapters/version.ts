/** The location and version of the pgswarm package. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The package's root directory. The relative path works from both `src/adapters` and
 * `dist/adapters`.
 */
export const PACKAGE_DIRECTORY = join(__dirname, '../..');

export const version = (): string =>
  (
    JSON.parse(readFileSync(join(PACKAGE_DIRECTORY, 'package.json'), 'utf8')) as {
      readonly version: string;
    }
  ).version;
