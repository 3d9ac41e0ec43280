/**
 * Controls a child process that handles archive and restore commands and can be killed at any time.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { runAs } from './instance-process';
import { LOADER } from '../../support/loader';

export interface ArchiverProcessOptions {
  readonly volume: string;
  readonly compression: string;
  readonly segmentBytes: number;
  readonly walDirectory: string;
  readonly spoolDirectory: string;
  readonly socket: string;
}

export type ArchiverMessage =
  | { readonly kind: 'stopping'; readonly isStopping: boolean }
  | { readonly kind: 'hang'; readonly isHung: boolean };

const repository = resolve(__dirname, '../../..');

export class ArchiverProcess {
  readonly #child: ChildProcess;

  /** Starts the process and waits until it is ready. */
  static async begin(
    options: ArchiverProcessOptions,
    identity = runAs(),
  ): Promise<ArchiverProcess> {
    const hands = new ArchiverProcess(options, identity);
    await once(hands.#child, 'message');
    return hands;
  }

  private constructor(options: ArchiverProcessOptions, identity: ReturnType<typeof runAs>) {
    const program = resolve(__dirname, 'archive-hands-process.ts');
    const given = [...LOADER, program];
    this.#child = spawn(process.execPath, [...given, JSON.stringify(options)], {
      ...identity,
      cwd: repository,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      env: { PATH: process.env['PATH'] },
    });
  }

  /** Returns the current and peak resident memory. */
  residentMegabytes(): { readonly now: number; readonly most: number } {
    const status = readFileSync(`/proc/${this.#child.pid ?? 0}/status`, 'utf8');
    const megabytes = (field: string): number =>
      Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1024;
    return { now: megabytes('VmRSS'), most: megabytes('VmHWM') };
  }

  /** Returns the CPU time used by the process and its children. */
  processorMs(): number {
    const own = processorTimes(`${this.#child.pid ?? 0}`).slice(0, 2);
    return sum(own) + childCpuTimeMs(`${this.#child.pid ?? 0}`);
  }

  /** Sends a message and waits for the acknowledgement. */
  async tell(message: ArchiverMessage): Promise<void> {
    const heard = once(this.#child, 'message');
    this.#child.send(message);
    await heard;
  }

  /** Kills the process with SIGKILL. */
  async kill(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    this.#child.kill('SIGKILL');
    await once(this.#child, 'exit');
  }
}

/** Returns the CPU time used by a process's exited children. */
export const childCpuTimeMs = (pid: string): number => sum(processorTimes(pid).slice(2));

/** Returns the user and system time of a process and its children. proc(5) uses 10 ms ticks. */
function processorTimes(pid: string): readonly number[] {
  const status = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = status.slice(status.lastIndexOf(')') + 2).split(' ');
  return fields.slice(11, 15).map((ticks) => Number(ticks) * 10);
}

const sum = (numbers: readonly number[]): number => numbers.reduce((all, each) => all + each, 0);
