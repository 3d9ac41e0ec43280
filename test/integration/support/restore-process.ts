/**
 * Runs scratch restores as an instance manager would. A separate process can run as a non-root user
 * and can be killed. Tests control it through `restorer.ts`.
 */
import { cp } from 'node:fs/promises';
import { createLog } from '../../../src/adapters/log';
import { errorMessage, OperatingError } from '../../../src/core/base/errors';
import { runRestoreDrill } from '../../../src/instance/restore/restore-drill';
import {
  clearScratchDirectories,
  createScratchDirectory,
} from '../../../src/instance/restore/scratch';
import {
  ScratchServer,
  type ScratchServerOptions,
} from '../../../src/instance/restore/scratch-server';
import { type Call, type Copy } from './restorer';

const log = createLog({ component: 'restorer' });
let throwaway: ScratchServer | null = null;
let calling = new AbortController();

async function obey(call: Call): Promise<unknown> {
  switch (call.kind) {
    case 'recover': {
      calling = new AbortController();
      const options = await optionsOf(call.copy);
      await materialise(call.copy.backup, options.scratch.dataDirectory);
      throwaway = new ScratchServer(options);
      return await throwaway.recover(call.order, calling.signal);
    }
    case 'drill': {
      calling = new AbortController();
      const options = await optionsOf(call.copy);
      const { queries, ...recovery } = call.order;
      const unpackBackup = async () =>
        await materialise(call.copy.backup, options.scratch.dataDirectory);
      const copy = { ...options, backup: 'b1', unpackBackup, recovery, signal: calling.signal };
      return await runRestoreDrill(copy, { queries });
    }
    case 'query':
      return await throwaway?.connection.query(call.text, { timeoutMs: 10_000 });
    case 'call off':
      calling.abort();
      return null;
    case 'remove':
      await throwaway?.remove();
      return null;
    case 'clear':
      await clearScratchDirectories(call.scratch);
      return null;
  }
}

async function optionsOf({ scratch, socket, binDirectory }: Copy): Promise<ScratchServerOptions> {
  return {
    scratch: await createScratchDirectory(scratch, 'copy'),
    socketDirectory: socket,
    binDirectory,
    log,
  };
}

async function materialise(backup: string, dataDirectory: string): Promise<void> {
  await cp(backup, dataDirectory, { recursive: true, verbatimSymlinks: true });
}

process.on('message', (message) => {
  const { id, call } = message as { readonly id: number; readonly call: Call };
  obey(call).then(
    (value) => process.send?.({ id, value }),
    (error: unknown) => {
      const code = error instanceof OperatingError ? error.code : 'Unexpected';
      process.send?.({ id, error: { code, message: errorMessage(error) } });
    },
  );
});
process.send?.({ ready: true });
