/** A child process that runs backup operations as the postgres user. */
import { promises as files } from 'node:fs';
import { createLog } from '../../../src/adapters/log';
import { LocalConnection } from '../../../src/adapters/postgres/local-connection';
import { BackupCatalogue } from '../../../src/instance/backup/catalogue';
import { loadDump } from '../../../src/instance/backup/load-dump';
import { takeBackupWithFallback } from '../../../src/instance/backup/full-fallback';
import { createDataDirectoryFromBackup } from '../../../src/instance/backup/unpack';
import { verifyBackup } from '../../../src/instance/backup/verify';
import { errorMessage, OperatingError } from '../../../src/core/base/errors';
import { type BackupProcessOptions, type CommitPhase, type Order } from './backup-process';
import { permit } from '../../../src/core/backups/retention/permit';

const { archive, systemIdentifier, machine, dataDirectory, binDirectory } = JSON.parse(
  process.argv[2] ?? '',
) as BackupProcessOptions;

const controllers = new Map<number, AbortController>();
const say = (message: object): void => {
  process.send?.(message);
};

/** Reports the phase and blocks the backup there, so that a test can kill it at an exact point. */
function haltAt(phase: CommitPhase, destination: string): void {
  const { rename } = files;
  files.rename = async (from, to) => {
    if (to !== destination || phase === 'published') await rename(from, to);
    if (to !== destination) return;
    say({ halted: phase });
    await new Promise<never>(() => undefined);
  };
}

async function carryOut(
  order: Order,
  catalogue: BackupCatalogue,
  signal: AbortSignal,
): Promise<unknown> {
  switch (order.kind) {
    case 'list':
      return await catalogue.list();
    case 'remove':
      await catalogue.remove(permit(order.id));
      return null;
    case 'verify':
      return await verifyBackup(order.id, { catalogue, binDirectory, machine, signal });
    case 'load': {
      const { id: backup, database, replace = false, requiresAllRows } = order;
      const load = {
        id: '2026-11-21T18:00:00.000Z',
        backup,
        database,
        replace,
        ...(requiresAllRows && { requiresAllRows }),
      };
      const onProgress = (): void => undefined;
      await loadDump(load, {
        cluster: 'orders',
        catalogue,
        machine,
        binDirectory,
        signal,
        onProgress,
        onNote: onProgress,
      });
      return null;
    }
    case 'materialise': {
      const { chain, release } = await catalogue.leaseChain(order.id);
      try {
        await catalogue.withWorkDirectory('restore', order.id, async (scratch) => {
          await createDataDirectoryFromBackup(chain, order.destination, {
            binDirectory,
            signal,
            scratch,
          });
        });
      } finally {
        release();
      }
      return null;
    }
    case 'take': {
      if (order.haltAt !== undefined) haltAt(order.haltAt, catalogue.folderOf(order.order.id));
      const { socketDirectory, port } = machine;
      const connection = new LocalConnection({ socketDirectory, port });
      const source = { cluster: 'orders', machine, binDirectory, dataDirectory, connection };
      try {
        const taking = {
          order: order.order,
          source: { ...source, spec: { kind: 'PostgresCluster' } },
          catalogue,
          signal,
          onProgress: (progress: number) => say({ progress }),
        };
        return await takeBackupWithFallback(taking, createLog({ component: 'test' }));
      } finally {
        connection.close();
      }
    }
  }
}

void BackupCatalogue.open({ volume: archive, systemIdentifier }).then((catalogue) => {
  process.on('message', (message: { call: number; order?: Order }) => {
    const { call, order } = message;
    if (order === undefined) {
      controllers.get(call)?.abort();
      return;
    }
    const controller = new AbortController();
    controllers.set(call, controller);
    carryOut(order, catalogue, controller.signal).then(
      (result) => say({ call, result }),
      (error: unknown) =>
        say({
          call,
          failure: {
            name: (error as Error).name,
            code: error instanceof OperatingError ? error.code : '',
            message: errorMessage(error),
          },
        }),
    );
  });
  say({ ready: true });
});
