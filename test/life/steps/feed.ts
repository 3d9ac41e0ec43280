/**
 * The cluster subscribes to a table on an external PostgreSQL server. The publisher never resends
 * confirmed changes, so rows go missing if a restored copy confirms them instead of the cluster.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type Random } from '../../sim/kernel/random';
import { DECLARED, Difference, type Life } from '../life';
import { FEED } from '../model/model';
import { COLUMNS, newRows } from '../model/writes';
import { OUTSIDE } from '../place/outside';
import { PUBLISHER_PASSWORD } from '../place/secrets';
import { type Verb } from './verb';

const ARRIVES_WITHIN_MS = 60_000;
const LOOK_EVERY_MS = 50;

const SUBSCRIBE = `create subscription ${FEED} connection 'host=${OUTSIDE} user=postgres dbname=postgres'
  publication ${FEED} with (synchronous_commit = on)`;

/** Creates the publication, the tables and the manual subscription for the template cluster. */
export async function beginFeed(life: Life): Promise<void> {
  await outside(life, `create table ${FEED} (${COLUMNS})`);
  await outside(life, `create publication ${FEED} for table ${FEED}`);
  await outside(life, `alter role postgres password '${PUBLISHER_PASSWORD}'`);
  await life.sql(DECLARED.database, `create table ${FEED} (${COLUMNS})`);
  await life.sql('app', `create table ${FEED} (${COLUMNS})`);
  await life.sql('app', SUBSCRIBE);
}

async function publish(life: Life, random: Random): Promise<void> {
  const { model } = life;
  const fresh = model.fresh + 1;
  const { text, rows } = newRows({ rows: model.published }, FEED, random, fresh);
  await outside(life, text);
  life.model = { ...model, fresh, published: rows };
}

const hasFeed = ({ model }: Life): boolean => model.contents['app']?.tables[FEED] !== undefined;

/** Waits until all published rows have reached the subscribers. */
export async function untilFed(life: Life): Promise<void> {
  if (!hasFeed(life)) return;
  await untilArrived(life, 'app');
  const { contents, published } = life.model;
  const copy = contents[DECLARED.database]?.tables[FEED];
  if (copy !== undefined && !isDeepStrictEqual(copy.rows, published)) await untilDeclaredFed(life);
}

/** The declared subscription commits asynchronously, so its rows are visible before they are flushed. */
export async function untilDeclaredFed(life: Life): Promise<void> {
  await untilArrived(life, DECLARED.database);
  await life.sql('postgres', "select pg_logical_emit_message(false, 'life', '', flush => true)");
}

async function untilArrived(life: Life, database: string): Promise<void> {
  const wanted = Object.keys(life.model.published).length;
  const sinceMs = performance.now();
  for (;;) {
    const [row] = await life.place.sessions.query(
      life.primary,
      database,
      `select count(*)::int as count from ${FEED}`,
    );
    if (row?.['count'] === wanted) return;
    if (performance.now() - sinceMs > ARRIVES_WITHIN_MS) {
      throw new Difference(
        `timed out waiting for the subscription in ${database}: found ${String(row?.['count'])} rows, expected ${wanted}`,
      );
    }
    await pause(LOOK_EVERY_MS);
  }
}

/** Recreates the subscription, because a restore discards changes that it has already confirmed. */
export async function subscribeAnew(life: Life): Promise<void> {
  if (!hasFeed(life)) return;
  for (const text of [
    `alter subscription ${FEED} disable`,
    `alter subscription ${FEED} set (slot_name = none)`,
    `drop subscription ${FEED}`,
    `truncate ${FEED}`,
  ]) {
    await life.sql('app', text);
  }
  const slot = `pg_replication_slots where slot_name = '${FEED}'`;
  await outside(life, `select pg_terminate_backend(active_pid, 5000) from ${slot}`);
  await outside(life, `select pg_drop_replication_slot(slot_name) from ${slot}`);
  await life.sql('app', SUBSCRIBE);
}

async function outside(life: Life, text: string): Promise<void> {
  const { place } = life;
  life.say(`publisher: ${text}`);
  await place.sessions.query(place.outside!.socket, 'postgres', text);
}

export const FEEDING: Readonly<Record<string, Verb>> = {
  publish: { weight: () => 3, act: publish },
};
