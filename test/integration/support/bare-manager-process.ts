/**
 * A minimal instance manager that runs only PostgreSQL and the watchdog. It takes commands from the
 * parent test and reports every state change.
 */
import { errorMessage, OperatingError } from '../../../src/core/base/errors';
import { createLog } from '../../../src/adapters/log';
import { startWatchdog } from '../../../src/instance/lease/watchdog';
import { LocalPostgres } from '../../../src/instance/postgres/local-postgres';
import { type Call, type ManagerState } from './bare-manager';

const [directory = '', binDirectory = '', port] = process.argv.slice(2);
const log = createLog({ component: 'bare-manager' });
const tell = (): void => void process.send?.({ seen: seen() });
const postgres = new LocalPostgres({
  shippedLsn: () => null,
  directory,
  binDirectory,
  address: { socketDirectory: directory, port: Number(port) },
  startTimeoutMs: 60_000,
  log,
  onChange: () => tell(),
});
const inspected = postgres.inspect();
const watchdog = startWatchdog({ directory, log, onEnd: tell, onReady: tell });

function seen(): ManagerState {
  return { report: postgres.report, mayWrite: postgres.mayWrite, hasWatchdog: watchdog.isAlive };
}

async function obey(call: Call): Promise<void> {
  await inspected;
  const nowMs = performance.now();
  switch (call.kind) {
    case 'start':
      await postgres.start(new AbortController().signal);
      break;
    case 'promote':
      await postgres.promote();
      break;
    case 'stop':
      await postgres.stop({
        fast: { stallMs: call.fastMs, totalMs: call.fastMs },
        immediateMs: call.fastMs,
      });
      break;
    case 'fence': {
      const { quitInMs, killInMs } = call;
      await postgres.fence({ quitAtMs: nowMs + quitInMs, killAtMs: nowMs + killInMs });
      break;
    }
    case 'hold':
      watchdog.setDeadline(nowMs + call.inMs);
      break;
    case 'release':
      watchdog.release();
      break;
    case 'leave':
      watchdog.close();
  }
}

process.on('message', (message) => {
  const { id, call } = message as { readonly id: number; readonly call: Call };
  obey(call).then(
    () => process.send?.({ id, error: null }),
    (error: unknown) => {
      const code = error instanceof OperatingError ? error.code : 'Unexpected';
      process.send?.({ id, error: { code, message: errorMessage(error) } });
    },
  );
});
