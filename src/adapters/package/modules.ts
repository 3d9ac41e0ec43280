/** Locates the runtime dependencies, wherever npm installed them. */
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { OperatingError } from '../../core/base/errors';
import {
  planNodeModulesLayout,
  type NpmPackage,
  type PackageLocation,
} from '../../core/swarm/images/modules';

export const listInstalledPackages = (program: string): readonly PackageLocation[] =>
  planNodeModulesLayout(readPackage(realpathSync(program)), findPackage);

/**
 * Reads a package's dependencies. Optional dependencies are omitted, because they are built for
 * this machine's platform and the package works without them.
 */
function readPackage(folder: string): NpmPackage {
  const text = readFileSync(join(folder, 'package.json'), 'utf8');
  const { dependencies = {}, optionalDependencies = {} } = JSON.parse(text) as PackageFile;
  const needs = Object.keys(dependencies).filter((name) => !(name in optionalDependencies));
  return { folder, dependencies: needs };
}

interface PackageFile {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

/** Resolves a package as described in "Loading from node_modules folders" in the Node.js manual. */
function findPackage(name: string, from: string): NpmPackage {
  for (let folder = from; ; folder = dirname(folder)) {
    const place = join(folder, 'node_modules', name);
    if (existsSync(join(place, 'package.json'))) return readPackage(realpathSync(place));
    if (folder === dirname(folder)) break;
  }
  const text = `The package ${name}, required by ${from}, is not installed. Reinstall pgswarm.`;
  throw new OperatingError('refused', 'InstallationIncomplete', text);
}
