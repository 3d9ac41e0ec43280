/**
 * Computes the `node_modules` layout for the image. The local packages may be nested, hoisted or
 * symlinked. The layout ensures that each import resolves to the same package in the image as it
 * does locally.
 */

export interface NpmPackage {
  readonly folder: string;
  /** The names of the required dependencies. */
  readonly dependencies: readonly string[];
}

export interface PackageLocation {
  /** The package's path in the image, relative to the pgswarm installation directory. */
  readonly path: string;
  readonly folder: string;
}

/**
 * Computes the path of each dependency in the image. The `find` callback must resolve a package
 * name from a given directory in the same way as Node.
 */
export function planNodeModulesLayout(
  program: NpmPackage,
  find: (name: string, from: string) => NpmPackage,
): readonly PackageLocation[] {
  const places = new Map<string, string>();
  const users = [{ at: '', user: program }];
  for (const { at, user } of users) {
    for (const name of user.dependencies) {
      const needed = find(name, user.folder);
      const visibleDirectory = findVisiblePackage(at, name, places);
      if (visibleDirectory === needed.folder) continue;
      // Hoist the package to the top level. If the import would already resolve to a different
      // copy, nest the package under the package that requires it instead.
      const path = `${visibleDirectory === undefined ? '' : at}${MODULES}${name}`;
      places.set(path, needed.folder);
      users.push({ at: `${path}/`, user: needed });
    }
  }
  return [...places].map(([path, folder]) => ({ path, folder }));
}

const MODULES = 'node_modules/';

/**
 * Finds the package that an import would resolve to. Like Node, it searches `node_modules` in every
 * ancestor directory.
 */
function findVisiblePackage(
  at: string,
  name: string,
  places: ReadonlyMap<string, string>,
): string | undefined {
  const folder = places.get(`${at}${MODULES}${name}`);
  if (folder !== undefined || at === '') return folder;
  return findVisiblePackage(at.slice(0, at.lastIndexOf(MODULES)), name, places);
}
