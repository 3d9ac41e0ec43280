/**
 * Tablespaces. `pg_tblspc/<oid>` in a data directory is a link to the place that CREATE TABLESPACE named
 * (manual: "Tablespaces"). The WAL says the same place, so two data directories in one volume would write
 * to the same files.
 *
 * Therefore only the one that is in use, `pgdata`, has files at those places. Any other one, on its way
 * into `pgdata` or out of it, a backup or a copy that is thrown away, has them within itself, as
 * directories instead of the links, and a note that says where they belong. PostgreSQL runs on both.
 * Files are moved by renames, and whoever comes after a crash goes on, whichever way.
 */
import { lstat, mkdir, readdir, readlink, rename, rm, rmdir, symlink } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { ifMissing } from '../files/missing';
import { readText, syncDirectory, writeDurably } from './durable-files';
import { messageOf, OperatingError } from '../../core/errors';

const LINKS = 'pg_tblspc';
/** In a data directory that has its tablespaces within itself. */
export const PLACES_FILE = 'pgswarm-tablespaces.json';
export const MAP_FILE = 'tablespace_map';
/** Below a data directory that is being copied. */
const INCOMING = 'pgswarm-tablespaces';
/** The directory in which PostgreSQL keeps its files at the place, named after its version. */
const FILES = /^PG_\d+_\d+$/;
const SET_ASIDE = '.left-over';

export interface Tablespace {
  /** As PostgreSQL numbers it. */
  readonly oid: string;
  /** Absolute. */
  readonly location: string;
}

/** Whatever else is at the place is not PostgreSQL's. */
export const isTablespaceFolder = (name: string): boolean => FILES.test(name);

/** Those whose files lie outside of the data directory. */
export async function linkedTablespaces(dataDirectory: string): Promise<readonly Tablespace[]> {
  const folder = join(dataDirectory, LINKS);
  const entries = await readdir(folder, { withFileTypes: true }).catch(ifMissing([]));
  const links = entries.filter((entry) => entry.isSymbolicLink() && /^\d+$/.test(entry.name));
  return await Promise.all(
    links.map(async ({ name }) => ({ oid: name, location: await readlink(join(folder, name)) })),
  );
}

/** Whether a directory can be moved to and fro with the data: it is in the same volume. */
export const isInVolume = (volume: string, location: string): boolean =>
  location.startsWith(volume + sep);

/** Before `pgdata` gets another name: its tablespaces go with it. */
export async function gatherTablespaces(dataDirectory: string): Promise<void> {
  const volume = dirname(dataDirectory);
  const linked = (await linkedTablespaces(dataDirectory)).filter(({ location }) =>
    isInVolume(volume, location),
  );
  const known = await readPlaces(dataDirectory);
  const places = [
    ...known.filter(({ oid }) => linked.every((each) => each.oid !== oid)),
    ...linked,
  ];
  if (places.length === 0) return;
  await notePlaces(dataDirectory, places);
  for (const { oid, location } of places) await takeIn(dataDirectory, oid, location);
  await syncDirectory(join(dataDirectory, LINKS));
}

/** When a data directory has become `pgdata`: its tablespaces go to where the WAL says they are. */
export async function placeTablespaces(dataDirectory: string): Promise<void> {
  const places = await readPlaces(dataDirectory);
  if (places.length === 0) return;
  const volume = dirname(dataDirectory);
  for (const place of places) {
    if (isInVolume(volume, place.location)) await putOut(dataDirectory, place);
  }
  await syncDirectory(join(dataDirectory, LINKS));
  await rm(join(dataDirectory, PLACES_FILE));
  await syncDirectory(dataDirectory);
}

/**
 * For a data directory that pg_basebackup is about to write beside its original: it puts the files of
 * each tablespace below that directory, and `settle` makes them part of it.
 */
export function mapTablespaces(
  dataDirectory: string,
  locations: readonly string[],
): { readonly options: readonly string[]; readonly settle: () => Promise<void> } {
  const incoming = join(dataDirectory, INCOMING);
  const mapped = locations.map(
    (location, index) => [join(incoming, `${index}`), location] as const,
  );
  const originals = new Map(mapped);
  return {
    options: mapped.map(
      ([to, location]) => `--tablespace-mapping=${escaped(location)}=${escaped(to)}`,
    ),
    settle: async () => {
      const places = (await linkedTablespaces(dataDirectory)).flatMap(({ oid, location: from }) => {
        const location = originals.get(from);
        return location === undefined ? [] : [{ oid, from, location }];
      });
      if (places.length === 0) return;
      await notePlaces(
        dataDirectory,
        places.map(({ oid, location }) => ({ oid, location })),
      );
      for (const { oid, from } of places) await takeIn(dataDirectory, oid, from);
      await rm(incoming, { recursive: true, force: true });
      await syncDirectory(join(dataDirectory, LINKS));
    },
  };
}

/** Manual: "pg_basebackup", `--tablespace-mapping`. */
const escaped = (path: string): string => path.replaceAll('=', '\\=');

/**
 * Makes the directories for tablespaces that are in the WAL already: replaying CREATE TABLESPACE ends a
 * server that does not have them. Answers those that are not for us to make, and are missing.
 */
export async function provideLocations(
  dataDirectory: string,
  locations: readonly string[],
): Promise<readonly string[]> {
  const volume = dirname(dataDirectory);
  const missing: string[] = [];
  for (const location of locations) {
    if (isInVolume(volume, location)) await mkdir(location, { recursive: true, mode: 0o700 });
    else if ((await kindOf(location)) === null) missing.push(location);
  }
  return missing;
}

/** Says where the tablespaces within a data directory belong. */
export async function notePlaces(
  dataDirectory: string,
  places: readonly Tablespace[],
): Promise<void> {
  await writeDurably(join(dataDirectory, PLACES_FILE), `${JSON.stringify(places, null, 2)}\n`);
}

/** `tablespace_map` of a backup, which PostgreSQL would follow to the original's files, becomes a note. */
export async function adoptMap(dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, MAP_FILE);
  const text = await readText(path);
  if (text === null) return;
  await noteMap(dataDirectory, text);
  await rm(path);
}

/** The same from its text (xlogbackup.c: a number, a blank and the place in each line). */
export async function noteMap(dataDirectory: string, text: string): Promise<void> {
  const places = [...text.matchAll(/^(\d+) ((?:\\[^]|[^\\\n])+)$/gm)].flatMap(
    ([, oid = '', location = '']) =>
      location.startsWith('/') ? [{ oid, location: location.replaceAll(/\\([^])/g, '$1') }] : [],
  );
  if (places.length > 0) await notePlaces(dataDirectory, places);
}

/** Those that are not known yet. */
export async function addPlaces(
  dataDirectory: string,
  places: readonly Tablespace[],
): Promise<void> {
  const others = (await readPlaces(dataDirectory)).filter(({ oid }) =>
    places.every((place) => place.oid !== oid),
  );
  await notePlaces(dataDirectory, [...others, ...places]);
}

async function readPlaces(dataDirectory: string): Promise<readonly Tablespace[]> {
  const text = await readText(join(dataDirectory, PLACES_FILE));
  return text === null ? [] : (JSON.parse(text) as readonly Tablespace[]);
}

/** `16400`, a link or a directory, and the one that is about to take its place. */
const namesOf = (dataDirectory: string, oid: string): Record<'own' | 'files' | 'link', string> => {
  const own = join(dataDirectory, LINKS, oid);
  return { own, files: `${own}.files`, link: `${own}.link` };
};

async function takeIn(dataDirectory: string, oid: string, from: string): Promise<void> {
  const { own, files, link } = namesOf(dataDirectory, oid);
  const kind = await kindOf(own);
  const isHalfOut = (await kindOf(link)) !== null;
  const isHalfIn = (await kindOf(files)) !== null;
  if (!isHalfOut && !isHalfIn && kind !== 'link') return;
  await mkdir(files, { recursive: true, mode: 0o700 });
  await moveFiles(from, files);
  if (kind === 'directory') {
    await moveFiles(own, files);
    await rmdir(own);
  }
  await rm(link, { force: true });
  await rm(own, { force: true });
  await rename(files, own);
}

async function putOut(dataDirectory: string, { oid, location }: Tablespace): Promise<void> {
  const { own, files, link } = namesOf(dataDirectory, oid);
  const kind = await kindOf(own);
  const isHalfIn = (await kindOf(files)) !== null;
  const isHalfOut = (await kindOf(link)) !== null;
  // It was dropped since, or is where it belongs.
  if (!isHalfIn && !isHalfOut && kind !== 'directory') return;
  if (!isHalfOut && kind !== 'link') await symlink(location, link);
  await mkdir(location, { recursive: true, mode: 0o700 });
  for (const from of [...(isHalfIn ? [files] : []), ...(kind === 'directory' ? [own] : [])]) {
    await moveFiles(from, location);
    await rmdir(from);
  }
  if (kind !== 'link') await rename(link, own);
}

/** What is in the way belongs to no data directory: it is set aside, not deleted. */
async function moveFiles(from: string, to: string): Promise<void> {
  const names = (await readdir(from).catch(ifMissing([]))).filter(isTablespaceFolder);
  for (const name of names) {
    const target = join(to, name);
    if ((await kindOf(target)) !== null) {
      await rm(`${target}${SET_ASIDE}`, { recursive: true, force: true });
      await rename(target, `${target}${SET_ASIDE}`);
    }
    await rename(join(from, name), target).catch((error: unknown) => {
      const message = `moving the tablespace files ${join(from, name)} to ${to}: ${messageOf(error)}`;
      throw new OperatingError('refused', 'TablespaceStuck', message, error);
    });
  }
  if (names.length === 0) return;
  await syncDirectory(to);
  await syncDirectory(from);
}

async function kindOf(path: string): Promise<'link' | 'directory' | null> {
  const found = await lstat(path).catch(ifMissing(null));
  if (found === null) return null;
  return found.isSymbolicLink() ? 'link' : 'directory';
}

/**
 * What lies in another volume cannot go along with the data: a copy would not have it, or share it with
 * the original.
 */
export async function refuseForeignTablespaces(
  dataDirectory: string,
  attempted: string,
): Promise<void> {
  const volume = dirname(dataDirectory);
  const foreign = (await linkedTablespaces(dataDirectory)).filter(
    ({ location }) => !isInVolume(volume, location),
  );
  if (foreign.length === 0) return;
  const places = foreign.map(({ location }) => location).join(', ');
  const message =
    `${attempted}: the server has a tablespace in ${places}, outside of its data volume. Nothing was ` +
    `touched. Move what is in it to one below ${join(volume, 'tablespaces')}`;
  throw new OperatingError('refused', 'TablespaceOutside', message);
}
