/**
 * Runs git without a shell or interactive prompts, with limits on run time and output size. The
 * host's git configuration is ignored.
 */
import { spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { OperatingError } from '../../core/base/errors';
import { classifyGitError } from './failures';
import { killProcessGroup } from '../child-process/process-group';

export interface GitOptions {
  readonly environment: Readonly<Record<string, string>>;
  readonly signal: AbortSignal;
  readonly timeoutMs?: number | undefined;
  readonly input?: string;
  /** Receives standard output as it arrives. If absent, the output is buffered and returned. */
  readonly onOutput?: (part: Buffer) => void;
}

const TIMEOUT_MS = 60_000;
const OUTPUT_BYTES_MAX = 64 * 1024 ** 2;
/**
 * How many bytes of standard error to keep. The end of the output is kept, because that is where
 * git reports the cause of a failure.
 */
const ERROR_BYTES_MAX = 8_192;

/**
 * Runs git and returns its standard output. On failure, throws an OperatingError with git's error
 * message.
 */
export async function runGit(args: readonly string[], options: GitOptions): Promise<string> {
  return (await run(args, options, [0])).output;
}

/**
 * Runs git and returns true for exit status 0 or false for exit status 1. Throws on any other
 * status.
 */
export async function runGitPredicate(
  args: readonly string[],
  options: GitOptions,
): Promise<boolean> {
  return (await run(args, options, [0, 1])).status === 0;
}

async function run(
  args: readonly string[],
  options: GitOptions,
  expectedStatuses: readonly unknown[],
): Promise<{ readonly status: number | string; readonly output: string }> {
  // Check the signal first. If it is already aborted, no abort event will fire to kill the command.
  options.signal.throwIfAborted();
  const { timeoutMs = TIMEOUT_MS } = options;
  const timeout = AbortSignal.timeout(timeoutMs);
  const child = spawn('git', [...args], {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: { ...inheritedEnvironment(), ...options.environment },
    detached: true,
  });
  const output: Buffer[] = [];
  let bytes = 0;
  let stderr = '';
  // Kill the entire process group, including ssh and git's helper processes.
  const end = (): void => killProcessGroup(child.pid);
  const signal = AbortSignal.any([options.signal, timeout]);
  signal.addEventListener('abort', end, { once: true });
  child.stdout.on('data', (part: Buffer) => {
    bytes += part.length;
    if (options.onOutput !== undefined) options.onOutput(part);
    else if (bytes <= OUTPUT_BYTES_MAX) output.push(part);
    else end();
  });
  child.stderr.setEncoding('utf8').on('data', (part: string) => {
    stderr = `${stderr}${part}`.slice(-ERROR_BYTES_MAX);
  });
  // Ignore write errors, because git may exit before reading all its input.
  child.stdin.on('error', () => undefined);
  child.stdin.end(options.input ?? '');
  raiseOomScore(child.pid);
  const status = await new Promise<number | string>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code, killedBy) => resolve(code ?? killedBy ?? 'unknown'));
  })
    .catch((error: unknown) => {
      throw new OperatingError('transient', 'GitMissing', `could not run git: ${String(error)}`);
    })
    .finally(() => signal.removeEventListener('abort', end));
  options.signal.throwIfAborted();
  const command = args.find((each) => !each.startsWith('-')) ?? '';
  if (timeout.aborted) {
    const message = `git ${command} timed out after ${timeoutMs / 1000} s`;
    throw new OperatingError('transient', 'GitUnreachable', message);
  }
  if (options.onOutput === undefined && bytes > OUTPUT_BYTES_MAX) {
    throw classifyGitError(
      command,
      'the output exceeded 64 MB because the repository is too large',
    );
  }
  if (expectedStatuses.includes(status)) {
    return { status, output: Buffer.concat(output).toString('utf8') };
  }
  throw classifyGitError(command, stderr.trim() || `the process exited with status ${status}`);
}

/** Makes the OOM killer choose git instead of the operator if a repository is too large. */
function raiseOomScore(pid: number | undefined): void {
  if (pid === undefined) return;
  // Best effort: git may have exited already, and only Linux has this file.
  void writeFile(`/proc/${pid}/oom_score_adj`, '1000').catch(() => undefined);
}

/**
 * Returns the environment variables that git inherits: PATH and the proxy and CA certificate
 * settings.
 */
function inheritedEnvironment(): NodeJS.ProcessEnv {
  const kept =
    /^(PATH|https?_proxy|no_proxy|all_proxy|HTTPS?_PROXY|NO_PROXY|ALL_PROXY|SSL_CERT_.*)$/;
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => kept.test(name)));
}
