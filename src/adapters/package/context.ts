/** Assembles the Docker build context for an image: the Dockerfile and the files it copies. */
import { existsSync, readFileSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Readable } from 'node:stream';
import { type PackageLocation } from '../../core/swarm/images/modules';
import {
  listDockerfileFragments,
  type ImageBuildConfig,
} from '../../core/swarm/images/build-config';
import { OperatingError } from '../../core/base/errors';
import { createTarStream, type TarEntry } from '../files/tar';
import { PACKAGE_DIRECTORY } from '../version';
import { listInstalledPackages } from './modules';
import { parentDirectories } from '../files/parents';

export interface InstalledPackageLayout {
  /** Root directory of the package. */
  readonly folder: string;
  /** The directory that contains the compiled code. */
  readonly compiled: string;
  readonly packages: readonly PackageLocation[];
}

/**
 * Locates the compiled code and installed dependencies of the package in `folder`, which defaults
 * to the running package.
 */
export function locateInstalledPackage(folder = PACKAGE_DIRECTORY): InstalledPackageLayout {
  const compiled = join(folder, 'dist');
  if (!existsSync(join(compiled, 'main.js'))) {
    const text = `Could not find the compiled program in ${compiled}. To build it, run: npm run build`;
    throw new OperatingError('refused', 'NotCompiled', text);
  }
  return { folder, compiled, packages: listInstalledPackages(folder) };
}

/** An entry in the build context. If `source` is a directory, it is included recursively. */
export type BuildContextEntry =
  | { readonly path: string; readonly text: string }
  | { readonly path: string; readonly source: string };

const SCRIPTS = ['entrypoint.sh', 'wal-command.sh'];
const FROM_PACKAGE = ['package.json', 'crds', 'manifests', 'src/page', 'docs/runbooks'];

export function listBuildContext(
  { folder, compiled, packages }: InstalledPackageLayout,
  recipe: Pick<ImageBuildConfig, 'kind' | 'extensions' | 'upgradeFrom'>,
): readonly BuildContextEntry[] {
  const imageFilePath = (name: string): string => join(folder, 'manifests/image', name);
  const dockerfile = listDockerfileFragments(recipe).map((name) =>
    readFileSync(imageFilePath(name), 'utf8'),
  );
  return [
    { path: 'Dockerfile', text: dockerfile.join('\n') },
    ...SCRIPTS.map((name) => ({ path: name, source: imageFilePath(name) })),
    ...packages.map((each) => ({ path: each.path, source: each.folder })),
    ...FROM_PACKAGE.map((name) => ({ path: name, source: join(folder, name) })),
    { path: 'dist', source: compiled },
  ];
}

/** Streams the context as a tar archive, reading files on demand. */
export const packBuildContext = (parts: readonly BuildContextEntry[]): Readable =>
  createTarStream(generateTarEntries(parts));

async function* generateTarEntries(parts: readonly BuildContextEntry[]): AsyncGenerator<TarEntry> {
  const directories = new Set<string>();
  for (const part of parts) {
    const files = 'text' in part ? [part] : walkFiles(part.path, part.source);
    for await (const file of files) {
      // Add explicit entries for parent directories, so that their permissions do not depend on
      // Docker's defaults.
      for (const path of parentDirectories(file.path).toReversed()) {
        if (directories.has(path)) continue;
        directories.add(path);
        yield { path, content: null, mode: 0o755, modifiedAt: FIXED_MTIME };
      }
      const content = 'text' in file ? Buffer.from(file.text) : await readFile(file.source);
      yield { path: file.path, content, mode: 0o644, modifiedAt: FIXED_MTIME };
    }
  }
}

/** A fixed modification time makes the archive independent of when the files were installed. */
const FIXED_MTIME = new Date(0);

/**
 * Excludes source maps, native add-ons built for this machine, and nested `node_modules`, whose
 * packages are added separately.
 */
const EXCLUDED_NAMES = /^node_modules$|\.map$|\.node$/;

async function* walkFiles(
  path: string,
  source: string,
): AsyncGenerator<{ readonly path: string; readonly source: string }> {
  if (!(await stat(source)).isDirectory()) {
    yield { path, source };
    return;
  }
  const names = (await readdir(source)).filter((name) => !EXCLUDED_NAMES.test(name));
  for (const name of names.toSorted()) yield* walkFiles(`${path}/${name}`, join(source, name));
}
