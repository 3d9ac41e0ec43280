/**
 * `npm run bench:fence -- -n 20`: measures how long PostgreSQL takes to exit. The lease margins in
 * `src/core/availability/failover/lease.ts` are based on these results. The benchmark runs a local server with
 * writing sessions, with and without CPU contention, and does not need Docker.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command } from 'commander';
import { killServerProcesses } from '../../src/adapters/postgres/processes';
import { type BareManager } from '../integration/support/bare-manager';
import { BareServer, signal } from '../integration/support/bare-server';
import { findBinDirectory, runAs } from '../integration/support/instance-process';
import { note } from '../lab/progress';
import { summarise } from './statistics';
import { table } from './table';

interface Options {
  readonly n: number;
  readonly sessions: number;
}

interface Scene {
  readonly server: BareServer;
  readonly manager: BareManager;
}

/** This deadline is short enough to expire while the processes are frozen. */
const HOLD_MS = 200;
const FROZEN_MS = 500;
/** The number of CPU-bound processes per core. */
const BUSY_PER_CORE = 2;
/** The loop stops when the benchmark exits, even after a crash. */
const BUSY = 'while kill -0 $PPID; do :; done';

/** Each method stops a server with writing sessions and returns the elapsed time. */
const WAYS: Readonly<Record<string, (scene: Scene) => Promise<number>>> = {
  'SIGINT: fast shutdown': (scene) => timeOf(scene, 'SIGINT'),
  'SIGQUIT: immediate shutdown': (scene) => timeOf(scene, 'SIGQUIT'),
  'SIGKILL, time to signal all processes': async ({ server }) => {
    const beganAtMs = performance.now();
    const gone = killServerProcesses(server.directory);
    const sentAtMs = performance.now();
    await gone;
    return sentAtMs - beganAtMs;
  },
  'SIGKILL to every process': async ({ server }) => {
    const beganAtMs = performance.now();
    await killServerProcesses(server.directory);
    return performance.now() - beganAtMs;
  },
  'the watchdog, from its deadline': async ({ server, manager }) => {
    const deadlineMs = performance.now() + HOLD_MS;
    await manager.call({ kind: 'hold', inMs: HOLD_MS });
    return (await server.gone()) - deadlineMs;
  },
  'the watchdog, resumed after its deadline': async ({ server, manager }) => {
    await manager.call({ kind: 'hold', inMs: HOLD_MS });
    const frozen = [manager.pid, manager.watchdogPid, ...server.processes];
    for (const pid of frozen) signal(pid, 'SIGSTOP');
    await sleep(FROZEN_MS);
    const thawedAtMs = performance.now();
    for (const pid of frozen.toReversed()) signal(pid, 'SIGCONT');
    return (await server.gone()) - thawedAtMs;
  },
};

async function timeOf({ server }: Scene, name: NodeJS.Signals): Promise<number> {
  const beganAtMs = performance.now();
  process.kill(server.postmasterPid, name);
  return (await server.gone()) - beganAtMs;
}

async function measure(
  server: BareServer,
  { n, sessions }: Options,
  way: (scene: Scene) => Promise<number>,
): Promise<number[]> {
  const times: number[] = [];
  while (times.length < n) {
    const manager = await server.manager();
    try {
      await manager.call({ kind: 'start' });
      await server.write(sessions);
      times.push(await way({ server, manager }));
    } finally {
      await server.end(manager);
    }
  }
  return times;
}

function beBusy(): ChildProcess[] {
  const count = availableParallelism() * BUSY_PER_CORE;
  return Array.from({ length: count }, () => spawn('sh', ['-c', BUSY]));
}

async function rows(server: BareServer, options: Options, load: string): Promise<string[][]> {
  const result: string[][] = [];
  for (const [name, way] of Object.entries(WAYS)) {
    const summary = summarise(await measure(server, options, way));
    const values = [summary?.n, summary?.median, summary?.min, summary?.max];
    result.push([name, load, ...values.map((value) => value?.toFixed(0) ?? '–')]);
    note(result.at(-1)?.join('  ') ?? '');
  }
  return result;
}

async function main(): Promise<void> {
  const options = new Command('fence')
    .option('-n <count>', 'repetitions of each method', Number, 10)
    .option('--sessions <count>', 'number of writing sessions', Number, 50)
    .parse()
    .opts<Options>();
  const binDirectory = findBinDirectory();
  if (binDirectory === null || runAs() === null) {
    throw new Error('needs PostgreSQL under /usr/lib/postgresql and the user postgres');
  }
  const server = await BareServer.create(binDirectory);
  const busy: ChildProcess[] = [];
  try {
    const quiet = await rows(server, options, 'none');
    busy.push(...beBusy());
    const loaded = await rows(server, options, `${busy.length} busy programs`);
    console.log(
      table(['time to exit, ms', 'load', 'n', 'median', 'min', 'max'], [...quiet, ...loaded]),
    );
  } finally {
    for (const program of busy) program.kill('SIGKILL');
    server.remove();
  }
}

main().catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
