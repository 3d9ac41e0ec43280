/** Stopped clusters, with the records and volumes that a release wrote. See ../README.md. */
import { join } from 'node:path';
import { expect } from 'chai';
import { isClusterRunningAsDeclared } from '../../../src/core/status';
import { type Life } from '../../life/life';
import { type Place } from '../../life/place/place';
import { eventually } from '../../support/eventually';
import { recordFolder } from '../recorded';

export type StoredCluster = 'import' | 'major-upgrade' | 'archive';

export const clusterFile = (version: string, name: StoredCluster): string =>
  join(recordFolder(version), `${name}.tar.zst`);

export const NOTES = 'create table notes (id serial primary key, body text)';

/** `server` is the name of a server or the path of a socket. */
export async function addNote({ sessions }: Place, server: string, body: string): Promise<void> {
  await sessions.query(server, 'app', `insert into notes (body) values ('${body}')`);
}

export async function readNotes({ sessions }: Place, server: string): Promise<readonly unknown[]> {
  const rows = await sessions.query(server, 'app', 'select body from notes order by id');
  return rows.map(({ body }) => body);
}

/** Waits until the server has replayed or applied these rows. */
export async function untilNotes(
  place: Place,
  server: string,
  notes: readonly string[],
): Promise<void> {
  await eventually(async () => expect(await readNotes(place, server)).to.deep.equal(notes));
}

export async function untilVersion(life: Life, version: number): Promise<void> {
  await life.until(
    `every server to run PostgreSQL ${version}`,
    (status) =>
      isClusterRunningAsDeclared(status) &&
      status.servers.every(({ postgresVersion }) => postgresVersion?.startsWith(`${version}.`)),
  );
}
