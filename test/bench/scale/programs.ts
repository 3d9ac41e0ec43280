/** Starts the benchmark's processes and measures their resource use. */
import { fork, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { repository } from '../../lab/stage';
import { summarise, type Summary } from '../statistics';
import { IMAGE, OPERATOR_NODE } from './clusters';
import { LOADER } from '../../support/loader';

/** The time for one reconciliation of all clusters, measured inside the operator. */
export interface Round {
  readonly wallMs: number;
  readonly cpuMs: number;
}

/** The resource use of an idle process. */
export interface Watched {
  /** CPU use as a percentage of one core. */
  readonly processorPercent: number;
  readonly residentMb: Summary;
}

/** Linux reports CPU time in clock ticks. */
const TICKS_PER_SECOND = 100;
const SAMPLE_MS = 250;
const WORD_MAX_MS = 60_000;

/** Starts the real operator with the same options as its image, and preloads the probe. */
export function startOperator(
  clusters: number,
  {
    dockerSocket,
    nodeFlags,
  }: { readonly dockerSocket: string; readonly nodeFlags: readonly string[] },
): ChildProcess {
  const probe = join(__dirname, 'probe.cjs');
  const main = join(repository, 'dist/main.js');
  const flags = ['--max-semi-space-size=1', ...nodeFlags, '--require', probe, main, 'operator'];
  return spawn(process.execPath, flags, {
    env: {
      PATH: process.env['PATH'],
      MALLOC_ARENA_MAX: '2',
      DOCKER_HOST: `unix://${dockerSocket}`,
      PGSWARM_NODE: OPERATOR_NODE,
      PGSWARM_IMAGE: IMAGE,
      PGSWARM_METRICS_PORT: 'off',
      PGSWARM_LOG_LEVEL: process.env['PGSWARM_LOG_LEVEL'] ?? 'warn',
      PGSWARM_BENCH_CLUSTERS: String(clusters),
    },
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
}

/** Starts the `fleet` or `bare` process for the given number of clusters. */
export const startPart = (part: string, clusters: number): ChildProcess =>
  fork(join(__dirname, `${part}.ts`), [String(clusters)], {
    execArgv: [...LOADER],
  });

/** Resolves with the child's next message. Rejects if the child exits or times out first. */
export async function waitForMessage(child: ChildProcess, limitMs = WORD_MAX_MS): Promise<unknown> {
  const signal = AbortSignal.timeout(limitMs);
  const ended = once(child, 'exit').then(([code]) => {
    throw new Error(`${child.spawnargs.join(' ')} exited with code ${String(code)}`);
  });
  const [said] = (await Promise.race([once(child, 'message', { signal }), ended])) as unknown[];
  return said;
}

/** Stops the child gracefully, so that it can write its CPU profile. */
export async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exit = once(child, 'exit');
  child.kill('SIGTERM');
  await exit;
}

export async function watch({ pid }: ChildProcess, seconds: number): Promise<Watched> {
  const folder = `/proc/${pid ?? ''}`;
  const endMs = performance.now() + seconds * 1000;
  const [beganMs, before] = [performance.now(), ticksOf(folder)];
  const resident: number[] = [];
  while (performance.now() < endMs) {
    resident.push(residentMbOf(folder));
    await pause(SAMPLE_MS);
  }
  const used = (ticksOf(folder) - before) / TICKS_PER_SECOND;
  const processorPercent = (100 * used) / ((performance.now() - beganMs) / 1000);
  const residentMb = summarise(resident);
  if (residentMb === null) throw new Error(`could not collect any samples in ${seconds} s`);
  return { processorPercent, residentMb };
}

// Columns 14 and 15 are the ticks in user and kernel mode (manual page proc(5)).
function ticksOf(folder: string): number {
  const columns = readFileSync(`${folder}/stat`, 'utf8').split(' ');
  return Number(columns[13]) + Number(columns[14]);
}

function residentMbOf(folder: string): number {
  const [, kilobytes] = /VmRSS:\s+(\d+)/.exec(readFileSync(`${folder}/status`, 'utf8')) ?? [];
  return Number(kilobytes) / 1024;
}
