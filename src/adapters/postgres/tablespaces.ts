/**
 * Moves tablespaces along with their data directory. `pg_tblspc/<oid>` is a symlink to the location
 * given in CREATE TABLESPACE (manual: "Tablespaces"). The WAL contains the same path, so two data
 * directories in one volume would write to the same files.
 *
 * Only the active data directory, `pgdata`, therefore uses those locations. All others (incoming
 * and outgoing directories, backups and temporary copies) have real directories instead of the
 * symlinks, plus a file recording the original locations. PostgreSQL runs with either layout. Files
 * are moved by renaming, and a move interrupted by a crash can be completed in either direction.
 */
import { lstat, readdir, readlink, rename, rm, rmdir, symlink, readFile } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { removeLargeTree } from '../files/remove-tree';
import { fallbackIfNotFound } from '../files/missing';
import { createDirectoryDurably, readTextFileIfExists, syncDirectory } from './durable-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Tablespace, TABLESPACE_LOCATIONS } from '../stored/tablespace-locations';

const LINKS = 'pg_tblspc';
export const TABLESPACE_MAP_FILE = 'tablespace_map';
/** Staging directory inside a data directory that is being cloned. */
const INCOMING = 'pgswarm-tablespaces';
/** The version-specific subdirectory that PostgreSQL creates in a tablespace location. */
const FILES = /^PG_\d+_\d+$/;
const SET_ASIDE = '.left-over';

/**
 * Whether an entry in a tablespace location is PostgreSQL's version-specific subdirectory. Other
 * entries do not belong to PostgreSQL.
 */
export const isTablespaceVersionDirectory = (name: string): boolean => FILES.test(name);

/** Lists the tablespaces stored outside the data directory. */
export async function listLinkedTablespaces(dataDirectory: string): Promise<readonly Tablespace[]> {
  const folder = join(dataDirectory, LINKS);
  const entries = await readdir(folder, { withFileTypes: true }).catch(fallbackIfNotFound([]));
  const links = entries.filter((entry) => entry.isSymbolicLink() && /^\d+$/.test(entry.name));
  return await Promise.all(
    links.map(async ({ name }) => ({ oid: name, location: await readlink(join(folder, name)) })),
  );
}

/** Whether a location is in the data volume and can therefore be moved with the data directory. */
export const isPathInVolume = (volume: string, location: string): boolean =>
  location.startsWith(volume + sep);

/**
 * Moves the tablespaces into the data directory. Call this before renaming `pgdata`. After pg_upgrade,
 * two data directories share each location, and `version` selects the files of one.
 */
export async function moveTablespacesIntoDataDirectory(
  dataDirectory: string,
  version?: number,
): Promise<void> {
  const volume = dirname(dataDirectory);
  const linked = (await listLinkedTablespaces(dataDirectory)).filter(({ location }) =>
    isPathInVolume(volume, location),
  );
  const known = await readTablespaceLocations(dataDirectory);
  const places = [
    ...known.filter(({ oid }) => linked.every((each) => each.oid !== oid)),
    ...linked,
  ];
  if (places.length === 0) return;
  await TABLESPACE_LOCATIONS.write(dataDirectory, places);
  for (const { oid, location } of places) await moveIn(dataDirectory, oid, location, version);
  await syncDirectory(join(dataDirectory, LINKS));
}

const versionOf = (name: string): number => Number(name.split('_')[1]);

/** Removes what an interrupted pg_upgrade has left in the tablespace locations. */
export async function removeLaterTablespaceVersions(dataDirectory: string): Promise<void> {
  for (const { location } of await listLinkedTablespaces(dataDirectory)) {
    const own = Number(await readFile(join(dataDirectory, 'PG_VERSION'), 'utf8'));
    for (const name of (await readdir(location)).filter(isTablespaceVersionDirectory)) {
      if (versionOf(name) > own) await removeLargeTree(join(location, name));
    }
  }
}

/** Moves the tablespaces of a temporary copy next to it, because pg_upgrade needs them outside. */
export async function moveTablespacesBesideCopy(dataDirectory: string): Promise<void> {
  for (const oid of await readdir(join(dataDirectory, LINKS))) {
    await moveOut(dataDirectory, {
      oid,
      location: join(dirname(dataDirectory), 'tablespaces', oid),
    });
  }
}

/**
 * Moves the tablespaces to their recorded locations. Call this after a directory becomes `pgdata`.
 */
export async function moveTablespacesToLocations(dataDirectory: string): Promise<void> {
  const places = await readTablespaceLocations(dataDirectory);
  if (places.length === 0) return;
  const volume = dirname(dataDirectory);
  for (const place of places) {
    if (isPathInVolume(volume, place.location)) await moveOut(dataDirectory, place);
  }
  await syncDirectory(join(dataDirectory, LINKS));
  await rm(join(dataDirectory, TABLESPACE_LOCATIONS.name));
  await syncDirectory(dataDirectory);
}

/**
 * Returns pg_basebackup options that copy each tablespace into the new data directory, so that the
 * copy cannot collide with the existing tablespace. Call `moveIntoPlace` afterward to move the
 * copies into `pg_tblspc`.
 */
export function buildTablespaceMappings(
  dataDirectory: string,
  locations: readonly string[],
): { readonly options: readonly string[]; readonly moveIntoPlace: () => Promise<void> } {
  const incoming = join(dataDirectory, INCOMING);
  const mapped = locations.map(
    (location, index) => [join(incoming, `${index}`), location] as const,
  );
  const originals = new Map(mapped);
  return {
    options: mapped.map(
      ([to, location]) => `--tablespace-mapping=${escaped(location)}=${escaped(to)}`,
    ),
    moveIntoPlace: async () => {
      const places = (await listLinkedTablespaces(dataDirectory)).flatMap(
        ({ oid, location: from }) => {
          const location = originals.get(from);
          return location === undefined ? [] : [{ oid, from, location }];
        },
      );
      if (places.length === 0) return;
      await TABLESPACE_LOCATIONS.write(
        dataDirectory,
        places.map(({ oid, location }) => ({ oid, location })),
      );
      for (const { oid, from } of places) await moveIn(dataDirectory, oid, from);
      await syncDirectory(join(dataDirectory, LINKS));
      await removeLargeTree(incoming);
      await syncDirectory(dataDirectory);
    },
  };
}

/** Escapes `=` as required by the `--tablespace-mapping` option of pg_basebackup. */
const escaped = (path: string): string => path.replaceAll('=', '\\=');

/**
 * Creates tablespace directories before replay, since replaying CREATE TABLESPACE is fatal if the
 * directory is missing. Returns the missing locations outside the data volume, which pgswarm does
 * not create.
 */
export async function createTablespaceDirectories(
  dataDirectory: string,
  locations: readonly string[],
): Promise<readonly string[]> {
  const volume = dirname(dataDirectory);
  const missing: string[] = [];
  for (const location of locations) {
    if (isPathInVolume(volume, location)) await createDirectoryDurably(location);
    else if ((await entryKind(location)) === null) missing.push(location);
  }
  return missing;
}

/**
 * Replaces a backup's `tablespace_map` with pgswarm's locations file. PostgreSQL would otherwise
 * link to the original server's files.
 */
export async function convertTablespaceMap(dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, TABLESPACE_MAP_FILE);
  const text = await readTextFileIfExists(path);
  if (text === null) return;
  await importTablespaceMap(dataDirectory, text);
  await rm(path);
}

/**
 * Writes the locations file from the text of a `tablespace_map`, where each line has an OID, a
 * space and a location (xlogbackup.c).
 */
export async function importTablespaceMap(dataDirectory: string, text: string): Promise<void> {
  const places = [...text.matchAll(/^(\d+) ((?:\\[^]|[^\\\n])+)$/gm)].flatMap(
    ([, oid = '', location = '']) =>
      location.startsWith('/') ? [{ oid, location: location.replaceAll(/\\([^])/g, '$1') }] : [],
  );
  if (places.length > 0) await TABLESPACE_LOCATIONS.write(dataDirectory, places);
}

/** Adds entries to the locations file, replacing any with the same OID. */
export async function addTablespaceLocations(
  dataDirectory: string,
  places: readonly Tablespace[],
): Promise<void> {
  const others = (await readTablespaceLocations(dataDirectory)).filter(({ oid }) =>
    places.every((place) => place.oid !== oid),
  );
  await TABLESPACE_LOCATIONS.write(dataDirectory, [...others, ...places]);
}

async function readTablespaceLocations(dataDirectory: string): Promise<readonly Tablespace[]> {
  return (await TABLESPACE_LOCATIONS.read(dataDirectory)) ?? [];
}

/**
 * Returns the path of a `pg_tblspc` entry, along with the temporary paths used while moving the
 * tablespace.
 */
const entryPaths = (
  dataDirectory: string,
  oid: string,
): Record<'own' | 'files' | 'link', string> => {
  const own = join(dataDirectory, LINKS, oid);
  return { own, files: `${own}.files`, link: `${own}.link` };
};

async function moveIn(
  dataDirectory: string,
  oid: string,
  from: string,
  version?: number,
): Promise<void> {
  const { own, files, link } = entryPaths(dataDirectory, oid);
  const kind = await entryKind(own);
  const isHalfOut = (await entryKind(link)) !== null;
  const isHalfIn = (await entryKind(files)) !== null;
  if (!isHalfOut && !isHalfIn && kind !== 'link') return;
  await createDirectoryDurably(files);
  await moveFiles(from, files, version);
  if (kind === 'directory') {
    await moveFiles(own, files);
    await rmdir(own);
  }
  await rm(link, { force: true });
  await rm(own, { force: true });
  await rename(files, own);
}

async function moveOut(dataDirectory: string, { oid, location }: Tablespace): Promise<void> {
  const { own, files, link } = entryPaths(dataDirectory, oid);
  const kind = await entryKind(own);
  const isHalfIn = (await entryKind(files)) !== null;
  const isHalfOut = (await entryKind(link)) !== null;
  // There is nothing to move if the tablespace was dropped or is already at its location.
  if (!isHalfIn && !isHalfOut && kind !== 'directory') return;
  if (!isHalfOut && kind !== 'link') await symlink(location, link);
  // The new link marks the move as in progress, so it must be durable before any file is moved.
  await syncDirectory(dirname(link));
  await createDirectoryDurably(location);
  for (const from of [...(isHalfIn ? [files] : []), ...(kind === 'directory' ? [own] : [])]) {
    await moveFiles(from, location);
    await rmdir(from);
  }
  if (kind !== 'link') await rename(link, own);
}

/**
 * Moves a tablespace's files. If the target directory already exists, it is an unused leftover. As
 * a precaution, it is renamed rather than deleted.
 */
async function moveFiles(from: string, to: string, version?: number): Promise<void> {
  const names = (await readdir(from).catch(fallbackIfNotFound([]))).filter(
    (name) =>
      isTablespaceVersionDirectory(name) && (version === undefined || versionOf(name) === version),
  );
  for (const name of names) {
    const target = join(to, name);
    if ((await entryKind(target)) !== null) {
      await removeLargeTree(`${target}${SET_ASIDE}`);
      await rename(target, `${target}${SET_ASIDE}`);
    }
    await rename(join(from, name), target).catch((error: unknown) => {
      const message = `could not move the tablespace files from ${join(from, name)} to ${to}: ${errorMessage(error)}`;
      throw new OperatingError('refused', 'TablespaceStuck', message, error);
    });
  }
  if (names.length === 0) return;
  await syncDirectory(to);
  await syncDirectory(from);
}

async function entryKind(path: string): Promise<'link' | 'directory' | null> {
  const found = await lstat(path).catch(fallbackIfNotFound(null));
  if (found === null) return null;
  return found.isSymbolicLink() ? 'link' : 'directory';
}

/**
 * Throws if a tablespace is outside the data volume. Such a tablespace cannot be moved with the
 * data directory, so it would either be missing from a copy or be shared with the original.
 */
export async function rejectExternalTablespaces(
  dataDirectory: string,
  attempted: string,
): Promise<void> {
  const volume = dirname(dataDirectory);
  const foreign = (await listLinkedTablespaces(dataDirectory)).filter(
    ({ location }) => !isPathInVolume(volume, location),
  );
  if (foreign.length === 0) return;
  const places = foreign.map(({ location }) => location).join(', ');
  const message =
    `${attempted}: the server has a tablespace outside its data volume, in ${places}. No changes were made. ` +
    `Move all objects from that tablespace to one located under ${join(volume, 'tablespaces')}`;
  throw new OperatingError('refused', 'TablespaceOutside', message);
}
