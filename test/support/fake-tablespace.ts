/** Creates and reads fake tablespaces whose content identifies their data directory. */
import { mkdir, readdir, readFile, readlink, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TABLESPACE_LOCATIONS } from '../../src/adapters/stored/tablespace-locations';

const OID = '16400';
const VERSION = 'PG_17_202406281';

const placeIn = (volume: string): string => join(volume, 'tablespaces', 'fast');

/** Uses the real location for `pgdata`. Other data directories get an in-place tablespace. */
export async function addTablespace(volume: string, name: string, copy: string): Promise<void> {
  const directory = join(volume, name);
  const own = join(directory, 'pg_tblspc', OID);
  const folder = join(name === 'pgdata' ? placeIn(volume) : own, VERSION);
  await mkdir(join(directory, 'pg_tblspc'), { recursive: true });
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, 'rows'), copy);
  if (name === 'pgdata') await symlink(placeIn(volume), own);
  else await TABLESPACE_LOCATIONS.write(directory, [{ oid: OID, location: placeIn(volume) }]);
}

/** Returns the tablespace's content, followed by a description if it is misplaced. */
export async function tablespaceOf(volume: string, name: string): Promise<string> {
  const own = join(volume, name, 'pg_tblspc', OID);
  const rows = await readFile(join(own, VERSION, 'rows'), 'utf8').catch(() => 'nothing');
  const place = await readlink(own).catch(() => 'itself');
  if (place !== (name === 'pgdata' ? placeIn(volume) : 'itself')) return `${rows}, in ${place}`;
  const others = (await readdir(placeIn(volume))).filter((other) => other !== VERSION);
  return others.length === 0 ? rows : `${rows}, beside ${others.join()}`;
}
