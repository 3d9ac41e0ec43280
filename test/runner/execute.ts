/** Runs one job as a child process, and judges it. */
import { spawn } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync, rmSync } from 'node:fs';
import { repository } from '../lab/stage';
import { type Job } from './jobs';
import { judgeLinter, judgeTests, type Exit, type MochaReport, type Outcome } from './outcome';
import { type Results } from './results';

/** Ends a job that hangs outside a test, where Mocha's timeouts do not apply. */
const JOB_TIMEOUT_MS = 30 * 60_000;

export interface Execution {
  readonly results: Results;
  readonly env: NodeJS.ProcessEnv;
  /** Whether a test may be skipped because this machine lacks a program or a privilege. */
  readonly allowsSkips: boolean;
  readonly signal: AbortSignal;
}

/** Throws if the run is interrupted, because an interrupted job has no outcome. */
export async function execute(job: Job, execution: Execution): Promise<Outcome> {
  const { results, allowsSkips, signal } = execution;
  const reportPath = results.path(job.name, 'mocha');
  rmSync(reportPath, { force: true });
  const env = { ...execution.env, ...job.env, PGSWARM_TEST_REPORT: reportPath };
  const startedMs = performance.now();
  const exit = await runLogged(job.command, env, results.path(job.name, 'log'), signal);
  signal.throwIfAborted();
  const report = existsSync(reportPath)
    ? (JSON.parse(readFileSync(reportPath, 'utf8')) as MochaReport)
    : null;
  const maySkip = (title: string): boolean =>
    allowsSkips || job.expectedSkips?.test(title) === true;
  const verdict = job.isLinter === true ? judgeLinter(exit) : judgeTests(exit, report, maySkip);
  return { job: job.name, ...verdict, seconds: Math.round((performance.now() - startedMs) / 1000) };
}

/** Runs the command in its own process group, and ends whatever remains of the group afterwards. */
async function runLogged(
  [program = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  logPath: string,
  interruption: AbortSignal,
): Promise<Exit> {
  interruption.throwIfAborted();
  const log = openSync(logPath, 'w');
  const child = spawn(program, args, {
    cwd: repository,
    env,
    stdio: ['ignore', log, log],
    detached: true,
  });
  closeSync(log);
  const terminate = (): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGTERM');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  };
  const timer = setTimeout(terminate, JOB_TIMEOUT_MS);
  interruption.addEventListener('abort', terminate);
  try {
    const status = await new Promise<Exit['status']>((resolve) => {
      child.once('error', (error) => resolve(error.message));
      child.once('exit', (code, signal) => resolve(code ?? signal ?? 'unknown'));
    });
    return { status, output: readFileSync(logPath, 'utf8') };
  } finally {
    clearTimeout(timer);
    interruption.removeEventListener('abort', terminate);
    terminate();
  }
}
