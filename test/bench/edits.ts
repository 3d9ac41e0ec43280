/**
 * `npm run bench:edits`: compares a switchover through Git with one through `pgswarm apply`, and then
 * moves three synchronous servers to new names and other nodes with one commit.
 */
import { tmpdir } from 'node:os';
import { Command } from 'commander';
import { Deployment } from '../e2e/deployment';
import {
  buildUriForAllNodes,
  deleteWithRemovedServers,
  formatClusterFile,
  REQUIRED,
} from '../e2e/edited-cluster';
import { Gitea } from '../e2e/gitea';
import { type Colleague } from '../integration/support/git-server';
import { note, step } from '../lab/progress';
import { prepare } from '../runner/prepare';
import { Writer } from '../support/writer';
import { type Gap } from '../support/writes';
import { summarise } from './statistics';
import { table } from './table';
import { waitedDuring, whileProbingDisk, type Stall } from './disk-probe';

interface Options {
  readonly lab: string;
  readonly n: number;
  readonly megabytes: number;
}

interface Setting {
  readonly deployment: Deployment;
  readonly gitea: Gitea;
  readonly jane: Colleague;
  readonly uri: string;
}

const CLUSTER = 'edited';
const FILE = `clusters/${CLUSTER}.yaml`;
const SERVERS = ['pg1', 'pg2', 'pg3'];
const MOVE_TIMEOUT_MS = 30 * 60_000;
/** A row of the filler table takes about one kilobyte. */
const ROWS_PER_MEGABYTE = 1024;
const PAUSES_SHOWN = 8;

const fileWith = (primary: string, servers = 'pg1@n1 pg2@n2 pg3@n3'): string =>
  formatClusterFile(CLUSTER, primary, servers, [REQUIRED]);

async function underLoad<T>(uri: string, measure: (writer: Writer) => Promise<T>): Promise<T> {
  const writer = new Writer(uri, { intervalMs: 20 });
  await writer.start();
  const result = await measure(writer).finally(() => writer.stop());
  const { length: lost } = await writer.missingOnPrimary();
  if (lost > 0) throw new Error(`${lost} acknowledged rows are missing`);
  return result;
}

/** Returns the time from the request to the first commit on the new primary, and the pause. */
async function switchOver(
  setting: Setting,
  primary: string,
  source: 'webhook' | 'apply',
): Promise<readonly [untilCommitMs: number, pauseMs: number]> {
  const { deployment, jane, uri } = setting;
  const file = deployment.directFile('edited.yaml', fileWith(primary));
  if (source === 'webhook') jane.write(FILE, fileWith(primary)).push(`Promote ${primary}`);
  const times = await underLoad(uri, async (writer) => {
    const sinceMs = writer.now();
    const [firstCommitMs] = await Promise.all([
      writer.waitForOtherServer(writer.server).then(() => writer.now()),
      source === 'webhook'
        ? setting.gitea.sendWebhook()
        : deployment.mustPgswarm('apply', '-f', file),
    ]);
    return [firstCommitMs - sinceMs, writer.longestGap(sinceMs).durationMs] as const;
  });
  await deployment.ready(CLUSTER, primary);
  return times;
}

/** Prints the longest pauses with their times, for comparison with the cluster's events. */
function notePauses(gaps: readonly Gap[], stalls: readonly Stall[]): void {
  for (const gap of gaps.toSorted((a, b) => b.durationMs - a.durationMs).slice(0, PAUSES_SHOWN)) {
    const at = new Date(performance.timeOrigin + gap.fromMs).toISOString();
    const what = gap.fromServer === gap.toServer ? 'slow commit' : 'switchover';
    const disk = `an unrelated fdatasync waited for ${waitedDuring(stalls, gap).toFixed(0)} ms`;
    note(`${at}: ${what}, ${gap.durationMs.toFixed(0)} ms; ${disk}`);
  }
}

/** Returns the duration of the move and the longest pause. */
async function move(setting: Setting, megabytes: number): Promise<readonly [number, number]> {
  const { deployment, jane, uri } = setting;
  const rows = `generate_series(1, ${megabytes * ROWS_PER_MEGABYTE}) id`;
  await deployment.sql(
    CLUSTER,
    `create table filler as select id, repeat(md5(id::text), 30) from ${rows}`,
  );
  await deployment.sql(CLUSTER, 'select count(*) from filler');
  const before = await deployment.ready(CLUSTER);
  const node = before.servers.find(({ name }) => name === before.primary)?.node;
  const primary = node === 'n2' ? 'b' : 'a';
  jane.write(FILE, fileWith(primary, 'a@n2 b@n3 c@n1')).push('Move all servers');
  const times = await underLoad(uri, async (writer) => {
    const sinceMs = writer.now();
    await setting.gitea.sendWebhook();
    const isMoved = ({ servers }: typeof before): boolean =>
      servers.map(({ name }) => name).join() === 'a,b,c';
    const stalls: Stall[] = [];
    await whileProbingDisk(tmpdir(), stalls, () =>
      deployment.until(CLUSTER, 'the new servers', isMoved, MOVE_TIMEOUT_MS),
    );
    await deployment.ready(CLUSTER, primary);
    notePauses(writer.gaps(sinceMs), stalls);
    return [writer.now() - sinceMs, writer.longestGap(sinceMs).durationMs] as const;
  });
  const { term } = await deployment.ready(CLUSTER, primary);
  const count = Number(await deployment.sql(CLUSTER, 'select count(*) from filler'));
  if (count !== megabytes * ROWS_PER_MEGABYTE) throw new Error(`filler has ${count} rows`);
  if (term !== before.term + 1) throw new Error(`${term - before.term} changes of primary`);
  return times;
}

async function measure(setting: Setting, { n, megabytes }: Options): Promise<void> {
  const results = new Map<string, number[]>();
  const add = (what: string, [durationMs, pauseMs]: readonly [number, number]): void => {
    results.set(`${what}|until done`, [...(results.get(`${what}|until done`) ?? []), durationMs]);
    results.set(`${what}|longest pause`, [
      ...(results.get(`${what}|longest pause`) ?? []),
      pauseMs,
    ]);
  };
  for (let count = 1; count <= 2 * n; count += 1) {
    const source = count % 2 === 1 ? 'webhook' : 'apply';
    const primary = SERVERS[count % SERVERS.length]!;
    add(
      `switchover, ${source}`,
      await step(`${source}: ${primary}`, () => switchOver(setting, primary, source)),
    );
  }
  if (megabytes > 0) {
    add(`move, ${megabytes} MB`, await step('moving the servers', () => move(setting, megabytes)));
  }
  const rows = [...results].map(([what, values]) => {
    const { median, min, max } = summarise(values)!;
    return [
      ...what.split('|'),
      ...[values.length, median, min, max].map((each) => each.toFixed(0)),
    ];
  });
  console.log(table(['edit', 'ms', 'n', 'median', 'min', 'max'], rows));
}

async function main(options: Options): Promise<void> {
  await prepare(['gitea']);
  const deployment = await Deployment.open(options.lab);
  const gitea = await Gitea.create(deployment);
  try {
    const jane = gitea.createWorkingCopy();
    jane.write(FILE, fileWith('pg1')).push('Begin');
    const installation = await gitea.prepareInstallation();
    await deployment.mustPgswarm('install', ...installation, '--git-ca', 'gitea-ca');
    await deployment.ready(CLUSTER, 'pg1');
    const uri = await buildUriForAllNodes(deployment, CLUSTER);
    await measure({ deployment, gitea, jane, uri }, options);
  } finally {
    await gitea.remove();
    await deleteWithRemovedServers(deployment, CLUSTER);
  }
}

const program = new Command('bench:edits')
  .requiredOption('--lab <name>', 'use this lab, delete its clusters, and leave it up')
  .option('-n <count>', 'switchovers for each source', Number, 5)
  .option('--megabytes <size>', 'the size of the data to move; 0 skips the move', Number, 1024);

main(program.parse().opts<Options>()).catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
