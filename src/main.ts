#!/usr/bin/env node
/**
 * Starts the operator, instance manager, endpoint or CLI. Each is loaded on demand to save memory
 * and startup time.
 */
import type * as Cli from './cli/main';
import { errorMessage } from './core/base/errors';
import type * as Endpoint from './endpoint/main';
import type * as Watchdog from './instance/lease/watchdog-process';
import type * as InstanceManager from './instance/main';
import type * as DumpRelay from './operator/dump-relay';
import type * as Operator from './operator/main';

// Define `navigator`, which `pg` uses to detect its runtime. Without it, `pg` falls back to a check
// that loads Node's entire HTTP client.
if (!('navigator' in globalThis)) {
  Object.assign(globalThis, { navigator: { userAgent: 'Node.js' } });
}

/* eslint-disable @typescript-eslint/no-require-imports -- entry points are loaded on demand */
async function main(argv: readonly string[]): Promise<number> {
  switch (argv[0] ?? '') {
    case 'operator':
      return (require('./operator/main') as typeof Operator).runOperator(
        argv.slice(1),
        process.env,
      );
    case 'watchdog-process':
      return (require('./instance/lease/watchdog-process') as typeof Watchdog).superviseManager(
        __filename,
      );
    case 'instance':
      return (require('./instance/main') as typeof InstanceManager).runInstance(process.env);
    case 'dump-relay':
      return (require('./operator/dump-relay') as typeof DumpRelay).relayDump(argv[1] ?? '');
    case 'endpoint':
      return (require('./endpoint/main') as typeof Endpoint).runEndpoint(process.env);
    default:
      return (require('./cli/main') as typeof Cli).runCli([...argv]);
  }
}

const SERVICES: readonly string[] = ['operator', 'instance', 'endpoint'];
/** The time in which a stopped service can flush its log. */
const EXIT_GRACE_MS = 2000;

/**
 * A connection that was still in its TLS handshake survives the closing of its server, and would keep
 * the container running until Docker kills it.
 */
function exitWith(code: number): void {
  process.exitCode = code;
  if (SERVICES.includes(process.argv[2] ?? '')) {
    setTimeout(() => process.exit(), EXIT_GRACE_MS).unref();
  }
}

main(process.argv.slice(2)).then(exitWith, (error: unknown) => {
  process.stderr.write(`pgswarm: ${errorMessage(error)}\n`);
  exitWith(1);
});
