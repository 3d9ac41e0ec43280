/** Waits until a cluster says that it is well, and looks whether that is so. */
import { setTimeout as pause } from 'node:timers/promises';
import { isServing, type Status } from '../../src/core/status';
import { errorMessage } from '../../src/core/errors';
import { Difference, TIMEOUT_MS, type Life } from './life';
import { differences, type Contents } from './model/contents';
import { fed, withPrepared, type Model } from './model/model';
import { CLUSTER } from './place/place';
import { readContents } from './place/read';
import { untilFed } from './steps/feed';
import { checkPasswords } from './steps/passwords';
import { repairSubscription } from './steps/subscription';

const REPLAYED_WITHIN_MS = 60_000;
const LOOK_EVERY_MS = 100;
/** What was true before a step may still be said for so long. */
const HEARD_MS = 250;

export async function settle(life: Life): Promise<void> {
  await pause(HEARD_MS);
  if (life.model.restored !== null) {
    await lookAtRestored(life);
    return;
  }
  await untilWell(life);
  await untilFed(life);
  life.model = fed(life.model);
  await compare(life);
  await checkPasswords(life);
}

/** Every server must have spoken since now. */
async function untilWell(life: Life): Promise<void> {
  const { place, wanted } = life;
  const sinceMs = performance.now();
  place.ask();
  for (;;) {
    const status = place.status();
    const hasHeardAll = place.reportsSince(sinceMs).length >= wanted.servers.length;
    if (status !== null && isWell(status, wanted.servers) && hasHeardAll) return;
    if (hasHeardAll) await repairSubscription(life);
    if (performance.now() - sinceMs > TIMEOUT_MS) {
      const [{ text: said }, { text: why }] = [
        await place.type('status', CLUSTER),
        await place.type('why', CLUSTER),
      ];
      throw new Difference(`the cluster does not become well:\n${said}\n${why}`);
    }
    await pause(LOOK_EVERY_MS);
  }
}

/** After a failover another one than declared is primary, until somebody decides: that is well, too. */
const isWell = (status: Status, servers: readonly string[]): boolean =>
  isServing({ ...status, conditions: status.conditions.filter(({ reason }) => reason !== KEPT) }) &&
  status.servers.length === servers.length &&
  status.servers.every(({ name, state }) =>
    name === status.primary ? state === 'running' : state === 'streaming',
  );

const KEPT = 'PrimaryDiverged';

async function compare(life: Life): Promise<void> {
  const { place, primary, standbys, model } = life;
  const [row] = await place.sessions.query(
    primary,
    'postgres',
    'select pg_current_wal_flush_lsn()::text as lsn',
  );
  const lsn = String(row!['lsn']);
  const found = await read(life, primary);
  const complaints = differences(model.contents, found);
  if (complaints.length > 0) {
    throw new Difference(`${primary}, the primary: ${complaints.join('\n')}`);
  }
  life.model = { ...model, contents: found };
  life.model = await comparePrepared(life);
  for (const standby of standbys) {
    await untilReplayed(life, standby, lsn);
    const wrong = differences(model.contents, await read(life, standby));
    if (wrong.length === 0) continue;
    const { text } = await place.type('why', CLUSTER);
    throw new Difference(
      `${standby} has replayed ${lsn} and has not what ${primary} has:\n${wrong.join('\n')}\nwhy says:\n${text}`,
    );
  }
}

async function comparePrepared({ place, primary, model }: Life): Promise<Model> {
  const text = 'select gid from pg_prepared_xacts order by 1';
  const rows = await place.sessions.query(primary, 'postgres', text);
  const found = rows.map(({ gid }) => String(gid));
  const known = withPrepared(model, found);
  if (known !== null) return known;
  const expected = Object.keys(model.prepared).toSorted().join();
  throw new Difference(
    `${primary} has prepared transactions: ${found.join()}; there should be: ${expected}`,
  );
}

async function untilReplayed({ place }: Life, standby: string, lsn: string): Promise<void> {
  const sinceMs = performance.now();
  const question = `select pg_last_wal_replay_lsn() >= '${lsn}' as done, pg_last_wal_replay_lsn()::text as lsn`;
  for (;;) {
    // It may have ended since it was said to stream.
    const asked = place.sessions.query(standby, 'postgres', question);
    const [row] = await asked.catch((error: unknown) => [
      { done: false, lsn: errorMessage(error) },
    ]);
    if (row?.['done'] === true) return;
    if (performance.now() - sinceMs > REPLAYED_WITHIN_MS) {
      const { text } = await place.type('status', CLUSTER);
      throw new Difference(
        `${standby} was said to stream, and has replayed ${String(row?.['lsn'])}, not ${lsn}:\n${text}`,
      );
    }
    await pause(LOOK_EVERY_MS);
  }
}

/** Recovery may be a little ahead with sequences; from then on they are where they are. */
async function lookAtRestored(life: Life): Promise<void> {
  const { model } = life;
  const primary = await untilShown(life);
  const found = await read(life, primary);
  const wrong = differences(model.contents, found, { mayHaveLaterSequences: true });
  if (wrong.length > 0) throw new Difference(`what was restored: ${wrong.join('\n')}`);
  life.model = { ...model, contents: found };
}

/** The server on which it is, once that says so anew. */
async function untilShown({ place }: Life): Promise<string> {
  const sinceMs = performance.now();
  place.ask();
  for (;;) {
    const shown = place.reportsSince(sinceMs).find(({ restored }) => restored?.state === 'reached');
    if (shown !== undefined) return shown.server;
    if (performance.now() - sinceMs > TIMEOUT_MS) {
      const { text } = await place.type('status', CLUSTER);
      throw new Difference(`what was restored is not there to be looked at:\n${text}`);
    }
    await pause(LOOK_EVERY_MS);
  }
}

/** Sessions that have been cut off are opened again; a server that cannot be read is a difference. */
async function read({ place }: Life, server: string): Promise<Contents> {
  try {
    return await readContents(place.sessions, server);
  } catch {
    await place.sessions.close();
  }
  try {
    return await readContents(place.sessions, server);
  } catch (error) {
    throw new Difference(`${server} cannot be read: ${errorMessage(error)}`);
  }
}
