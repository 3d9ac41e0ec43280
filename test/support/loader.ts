/** Node options and variables for the processes that tests start. */
import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Lets a child process run TypeScript sources. */
export const LOADER: readonly string[] = ['--require', join(__dirname, 'typescript.cjs')];

/** Benchmarks share the tests' fixtures, but must measure the product at its normal settings. */
const IS_BENCHMARK = /\/test\/bench\//.test(process.argv[1] ?? '');

/**
 * Like `LOADER`, for a short-lived server. It saves CPU time at the expense of memory. The optimizing
 * compiler stays on, because WAL checksums need it. Use it together with `SERVER_VARIABLES`.
 */
export const SERVER_LOADER: readonly string[] = IS_BENCHMARK
  ? LOADER
  : [
      ...['--no-memory-reducer', '--single-threaded-gc', '--no-flush-bytecode'],
      ...[...LOADER, '--require', join(__dirname, 'code-cache.cjs')],
    ];

/** V8 does not detect changed source code, so the cache lasts only as long as this process. */
const CODE_CACHE = join(tmpdir(), `pgswarm-code-${randomUUID()}`);
process.once('exit', () => rmSync(CODE_CACHE, { force: true }));

export const SERVER_VARIABLES = {
  PGSWARM_TEST_CODE_CACHE: CODE_CACHE,
  PGSWARM_WORKER_SPEEDUP: IS_BENCHMARK ? '1' : '4',
} as const;
