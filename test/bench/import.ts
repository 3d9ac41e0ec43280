/**
 * Measures a followed import of a pgbench database on a Swarm: the copy, against `pg_dump -j2` and
 * `pg_restore -j2` on the same node, and the write downtime of a cutover under load. The history table has
 * 100,000 rows and no key, so the cutover copies it.
 */
import { parseArgs } from 'node:util';
import { expect } from 'chai';
import { queryOnce } from '../e2e/clients-writing';
import { Deployment } from '../e2e/deployment';
import { SHOP, startShopDatabase, stopShopDatabase, writeImportFile } from '../e2e/shop-database';
import { PlainClient } from '../support/plain-client';
import { summarise } from './statistics';

const { values } = parseArgs({
  options: {
    lab: { type: 'string', default: 'bench' },
    scale: { type: 'string', default: '340' },
    rate: { type: 'string', default: '200' },
    runs: { type: 'string', default: '3' },
  },
});
const CLUSTER = 'shop';
const TIMEOUT_MS = 3_600_000;
const TABLES = ['accounts', 'branches', 'tellers', 'history'].map((name) => `pgbench_${name}`);
const CHECKSUMS = TABLES.map(
  (table) => `select count(*), sum(hashtextextended(t::text, 0)) from ${table} t`,
).join(' union all ');

/** Prints the milliseconds that a dump and a restore into a server with default settings take. */
const BASELINE = `cd /tmp; trap 'rm -rf copy dump' EXIT
{
  initdb -D copy -U shop && pg_ctl -D copy -o '-k /tmp -p 5499' -l copy/log start
  start=$(date +%s%3N)
  pg_dump -Fd -j2 -f dump shop && pg_restore -p 5499 -j2 -C -d postgres dump
  end=$(date +%s%3N)
  pg_ctl -D copy -m immediate stop
} >&2
echo $((end - start))`;

type Uri = Awaited<ReturnType<typeof startShopDatabase>>;

const onSource = async (deployment: Deployment, script: string): Promise<string> =>
  await deployment.inside(SHOP.service, [
    ...['env', 'PGHOST=/tmp', 'PGUSER=shop', 'bash', '-ec', script],
  ]);

/** Counts from `apply` until the copy has been verified, analyzed and synced. */
async function measureCopy(deployment: Deployment): Promise<number> {
  const startMs = performance.now();
  await deployment.mustPgswarm('apply', '-f', writeImportFile(deployment));
  const isCopied = (status: { import?: { phase: string } }): boolean =>
    status.import?.phase === 'following';
  await deployment.until(CLUSTER, 'the end of the copy', isCopied, TIMEOUT_MS);
  return Math.round(performance.now() - startMs);
}

/** Counts from the last commit on the source until the first one through the endpoint. */
async function measureCutover(deployment: Deployment, uri: Uri): Promise<number> {
  const [before, after] = [SHOP.sourcePort, SHOP.endpointPort].map(
    (port) =>
      new PlainClient({
        uri: uri(port),
        table: 'orders',
        name: `${port}`,
        pauseMs: 10,
        retryMs: 20,
      }),
  ) as [PlainClient, PlainClient];
  // pgbench fails when the cutover terminates its sessions.
  const load = onSource(deployment, `pgbench -n -c 4 -R ${values.rate} -T 3600 shop || true`);
  before.start();
  after.start();
  await before.untilWritten(100);
  await deployment.mustPgswarm('cutover', CLUSTER, '--yes', '--wait=3600');
  await after.untilWritten(1);
  await Promise.all([before.stop(), after.stop(), load]);
  return Math.round(after.answers[0]!.atMs - before.answers.at(-1)!.atMs);
}

async function compareRows(deployment: Deployment, uri: Uri): Promise<void> {
  await deployment.until(CLUSTER, 'the cleanup', (status) => status.import?.phase === 'done');
  // The backup and the update that follow a cutover would interrupt the comparison.
  await deployment.until(
    CLUSTER,
    'the update',
    ({ conditions, backups, operations }) =>
      backups.length > 0 &&
      operations.length === 0 &&
      conditions.some(({ type, status }) => type === 'UpToDate' && status === 'True'),
    TIMEOUT_MS,
  );
  await queryOnce(uri(SHOP.sourcePort, 'template1'), 'alter database shop allow_connections true');
  await queryOnce(
    uri(SHOP.sourcePort, 'template1'),
    'alter database postgres allow_connections true',
  );
  const [source, copy] = await Promise.all(
    [SHOP.sourcePort, SHOP.endpointPort].map(async (port) => await queryOnce(uri(port), CHECKSUMS)),
  );
  expect(copy).to.have.deep.members(source as object[]);
}

async function main(): Promise<void> {
  const deployment = await Deployment.open(values.lab);
  const times = { baseline: [] as number[], copy: [] as number[], cutover: [] as number[] };
  try {
    const uri = await startShopDatabase(deployment);
    await onSource(
      deployment,
      `pgbench -i -q -I dtGvp -s ${values.scale} shop
       psql shop -c 'alter table orders add primary key (n)' -c checkpoint \\
         -c 'insert into pgbench_history select n, n, n, n, now() from generate_series(1, 100000) n'`,
    );
    for (let run = 0; run < Number(values.runs); run += 1) {
      times.baseline.push(Number(await onSource(deployment, BASELINE)));
      times.copy.push(await measureCopy(deployment));
      await deployment.mustPgswarm('apply', '-f', writeImportFile(deployment), '--wait=3600');
      times.cutover.push(await measureCutover(deployment, uri));
      console.error(JSON.stringify(times));
      await compareRows(deployment, uri);
      await deployment.clear();
    }
    console.log(`Times in ms, for pgbench's scale factor ${values.scale}:`);
    console.table(
      Object.fromEntries(Object.entries(times).map(([name, each]) => [name, summarise(each)])),
    );
  } finally {
    await stopShopDatabase(deployment);
  }
}

void main().then(() => process.exit(0));
