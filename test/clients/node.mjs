/**
 * node.mjs CLIENT URI TABLE: inserts rows sequentially with the given client library until standard
 * input is closed, then prints the results on one line.
 */
import { performance } from 'node:perf_hooks';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';

const [client, uri, table] = process.argv.slice(2);
const text = (id) => `insert into ${table} (client, id) values ('${client}', ${id})`;

const CLIENTS = {
  'node-postgres': async () => {
    const { default: pg } = await import('pg');
    const pool = new pg.Pool({ connectionString: uri });
    pool.on('error', () => undefined);
    return (id) => pool.query(text(id));
  },
  'postgres.js': async () => {
    const { default: postgres } = await import('postgres');
    const sql = postgres(uri);
    return (id) => sql`insert into ${sql(table)} (client, id) values (${client}, ${id})`;
  },
  Knex: async () => {
    const { default: knex } = await import('knex');
    const database = knex({ client: 'pg', connection: uri });
    return (id) => database(table).insert({ client, id });
  },
  Sequelize: async () => {
    const { Sequelize } = await import('sequelize');
    const database = new Sequelize(uri, { logging: false });
    return (id) => database.query(text(id));
  },
  TypeORM: async () => {
    const { DataSource } = await import('typeorm');
    const source = new DataSource({ type: 'postgres', url: uri, logging: false });
    await source.initialize();
    return (id) => source.query(text(id));
  },
  Prisma: async () => {
    const { PrismaPg } = await import('@prisma/adapter-pg');
    const adapter = await new PrismaPg({ connectionString: uri }).connect();
    return (id) => adapter.executeRaw({ sql: text(id), args: [], argTypes: [] });
  },
  Drizzle: async () => {
    const { drizzle } = await import('drizzle-orm/node-postgres');
    const { sql } = await import('drizzle-orm');
    const database = drizzle(uri);
    database.$client.on('error', () => undefined);
    return (id) => database.execute(sql.raw(text(id)));
  },
};

let isEnding = false;
process.stdin.on('end', () => (isEnding = true)).resume();
const write = await CLIENTS[client]();
const errors = [];
const acknowledged = [];
let longestMs = 0;
let answeredAtMs = null;
for (let id = 1; !isEnding; id += 1) {
  try {
    await write(id);
    const now = performance.now();
    longestMs = Math.max(longestMs, now - (answeredAtMs ?? now));
    answeredAtMs = now;
    acknowledged.push(id);
  } catch (error) {
    errors.push(error.message);
  }
  await sleep(10);
}
process.stdout.write(`\n${JSON.stringify({ acknowledged, longestMs, errors })}\n`, () =>
  process.exit(),
);
