/** Waits until the cluster reports that it is healthy, then compares its data with the model. */
import { setTimeout as pause } from 'node:timers/promises';
import { isClusterRunningAsDeclared, type ClusterStatus } from '../../src/core/reporting/status';
import { errorMessage } from '../../src/core/base/errors';
import { Difference, TIMEOUT_MS, type Life } from './life';
import { differences, type Contents } from './model/contents';
import { differencesAt, fed, withPrepared, type Model } from './model/model';
import { CLUSTER } from './place/place';
import { readContents } from './place/read';
import { notePosition } from './position';
import { untilFed } from './steps/feed';
import { checkPasswords } from './steps/passwords';
import { repairSubscription } from './steps/subscription';

const REPLAYED_WITHIN_MS = 60_000;
const LOOK_EVERY_MS = 100;
/** How long the status may still describe the state before a step. */
const HEARD_MS = 250;

export async function settle(life: Life): Promise<void> {
  await pause(HEARD_MS);
  if (life.model.restored !== null) {
    await lookAtRestored(life);
    return;
  }
  if (life.model.unstartable !== undefined) return;
  await untilWell(life);
  await untilFed(life);
  life.model = fed(life.model);
  await compare(life);
  await notePosition(life);
  await checkPasswords(life);
}

/** Waits for a healthy status and a new report from every server. */
export async function untilWell(life: Life): Promise<void> {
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
      throw new Difference(`timed out waiting for the cluster to become healthy:\n${said}\n${why}`);
    }
    await pause(LOOK_EVERY_MS);
  }
}

/** A primary other than the declared one is normal after a failover, so it counts as healthy. */
export const isWell = (status: ClusterStatus, servers: readonly string[]): boolean =>
  isClusterRunningAsDeclared({
    ...status,
    conditions: status.conditions.filter(({ reason }) => reason !== KEPT),
  }) &&
  status.servers.length === servers.length &&
  status.servers.every(({ name, state }) =>
    name === status.primary ? state === 'running' : state.startsWith('streaming'),
  );

export const KEPT = 'PrimaryDiverged';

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
    throw new Difference(`primary ${primary} differs from the model: ${complaints.join('\n')}`);
  }
  life.model = { ...model, contents: found };
  life.model = await comparePrepared(life);
  for (const standby of standbys) {
    await untilReplayed(life, standby, lsn);
    const wrong = differences(model.contents, await read(life, standby));
    if (wrong.length === 0) continue;
    const { text } = await place.type('why', CLUSTER);
    throw new Difference(
      `${standby} has replayed ${lsn} but differs from ${primary}:\n${wrong.join('\n')}\noutput of pgswarm why:\n${text}`,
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
    `${primary} has prepared transactions [${found.join()}], expected [${expected}]`,
  );
}

export async function untilReplayed({ place }: Life, standby: string, lsn: string): Promise<void> {
  const sinceMs = performance.now();
  const question = `select pg_last_wal_replay_lsn() >= '${lsn}' as done, pg_last_wal_replay_lsn()::text as lsn`;
  for (;;) {
    // The standby may have exited since it was reported as streaming.
    const asked = place.sessions.query(standby, 'postgres', question);
    const [row] = await asked.catch((error: unknown) => [
      { done: false, lsn: errorMessage(error) },
    ]);
    if (row?.['done'] === true) return;
    if (performance.now() - sinceMs > REPLAYED_WITHIN_MS) {
      const { text } = await place.type('status', CLUSTER);
      throw new Difference(
        `${standby} was reported as streaming but did not replay ${lsn} (last result: ${String(row?.['lsn'])}):\n${text}`,
      );
    }
    await pause(LOOK_EVERY_MS);
  }
}

/**
 * Checks the restored data. Sequences may be ahead of the recovery target, so the model adopts
 * their values.
 */
async function lookAtRestored(life: Life): Promise<void> {
  const { model } = life;
  const primary = await untilShown(life);
  const found = await read(life, primary);
  const { point } = model.restored!;
  const wrong = differencesAt({ ...point, held: model }, (expected) =>
    differences(expected, found, { mayHaveLaterSequences: true }),
  );
  if (wrong.length > 0) {
    throw new Difference(
      `the restored data of ${point.name} differs from the model: ${wrong.join('\n')}`,
    );
  }
  life.model = { ...model, contents: found };
}

/**
 * Waits for a new report that the recovery target was reached, and returns the reporting server.
 */
async function untilShown({ place }: Life): Promise<string> {
  const sinceMs = performance.now();
  place.ask();
  for (;;) {
    const shown = place.reportsSince(sinceMs).find(({ restored }) => restored?.state === 'reached');
    if (shown !== undefined) return shown.server;
    if (performance.now() - sinceMs > TIMEOUT_MS) {
      const { text } = await place.type('status', CLUSTER);
      throw new Difference(`timed out waiting for the restored data to become available:\n${text}`);
    }
    await pause(LOOK_EVERY_MS);
  }
}

/**
 * Reads a server's contents. Retries once with new sessions, because a step may have terminated
 * them.
 */
async function read({ place }: Life, server: string): Promise<Contents> {
  try {
    return await readContents(place.sessions, server);
  } catch {
    await place.sessions.close();
  }
  try {
    return await readContents(place.sessions, server);
  } catch (error) {
    throw new Difference(`could not read the contents of ${server}: ${errorMessage(error)}`);
  }
}
