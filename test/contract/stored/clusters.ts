/** Stopped clusters, with the records and volumes that a release wrote. See ../README.md. */
import { readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { archiveVolumeName } from '../../../src/core/base/names';
import { isClusterRunningAsDeclared } from '../../../src/core/reporting/status';
import { type Life } from '../../life/life';
import { CLUSTER, type Place } from '../../life/place/place';
import { eventually } from '../../support/eventually';
import { recordFolder } from '../recorded';

export type StoredCluster = 'import' | 'major-upgrade' | 'archive' | 'subscription';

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

/** Waits until the status reports that changes are missing from exactly this table. */
export async function untilGap(life: Life, table: string): Promise<void> {
  await life.until(`the gap in ${table}`, ({ conditions }) =>
    conditions.some(({ message }) => message.includes(`missing from "public"."${table}", because`)),
  );
}

/** A time that the clock of the stored server showed for a moment. */
export const WRONG_TIME_MS = Date.parse('2026-01-01T00:00:00Z');
const HOUR_MS = 3_600_000;

/** Waits until the clock history in the archive of pg1 has a reading from about this time. */
export async function untilClockReading({ swarm }: Place, timeMs: number): Promise<void> {
  const archive = swarm.volume(archiveVolumeName(CLUSTER, 'pg1'));
  const system = readdirSync(archive).find((name) => /^\d+$/.test(name))!;
  await eventually(async () => {
    const text = await readFile(join(archive, system, 'clock-history'), 'utf8');
    const readings = text.split('\n').map((line) => parseInt(line, 10));
    expect(
      readings.filter((each) => Math.abs(each - timeMs) < HOUR_MS),
      text,
    ).to.have.length(1);
  });
}

export async function untilVersion(life: Life, version: number): Promise<void> {
  await life.until(
    `every server to run PostgreSQL ${version}`,
    (status) =>
      isClusterRunningAsDeclared(status) &&
      status.servers.every(({ postgresVersion }) => postgresVersion?.startsWith(`${version}.`)),
  );
}
