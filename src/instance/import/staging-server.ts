/**
 * The private PostgreSQL server into which an import is restored. It writes little WAL and does not
 * sync, because its data directory is discarded after any failure.
 */
import { join } from 'node:path';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import { type LocalPostgresAddress } from '../../adapters/postgres/local-connection';
import {
  initDataDirectory,
  type NewDataDirectoryOptions,
} from '../../adapters/postgres/new-data-directory';
import { runProgram } from '../../adapters/postgres/programs';
import {
  HBA_FILE,
  LOG_LINE_PREFIX,
  MAIN_CONFIG_FILE,
  renderParameterLines,
} from '../../core/databases/settings';
import { renderScratchServerHba } from '../../core/backups/restore/scratch-settings';
import { TemporaryServer } from '../postgres/temporary-server';
import { withoutSchedulers } from '../../core/databases/schedulers';

export type StagingAddress = LocalPostgresAddress & { readonly majorVersion: number };

const PORT = 5432;

/** Runs `use` on a new server. On success, the data directory is shut down cleanly and synced. */
export async function withStagingServer(
  options: NewDataDirectoryOptions,
  parameters: Readonly<Record<string, string>>,
  use: (address: StagingAddress) => Promise<void>,
): Promise<void> {
  const { directory, binDirectory, machine, signal } = options;
  const socketDirectory = join(machine.socketDirectory, 'import');
  await initDataDirectory({ ...options, onProgress: () => undefined });
  await writeFileDurably(join(directory, MAIN_CONFIG_FILE), render(socketDirectory, parameters));
  await writeFileDurably(join(directory, HBA_FILE), renderScratchServerHba([]));
  const description = 'PostgreSQL for the import';
  await TemporaryServer.use(
    { directory, binDirectory, socketDirectory, description, errorCode: 'ImportCopyFailed' },
    signal,
    async (server) => {
      await use({ socketDirectory, port: PORT, majorVersion: machine.majorVersion });
      await server.shutDown();
    },
  );
  options.onProgress('syncing the imported data to disk');
  await runProgram('initdb', ['--sync-only', '-D', directory], { binDirectory, signal });
}

const render = (socketDirectory: string, parameters: Readonly<Record<string, string>>): string =>
  `${renderParameterLines({
    jit: 'off',
    ...withoutSchedulers(parameters),
    archive_mode: 'off',
    autovacuum: 'off',
    fsync: 'off',
    full_page_writes: 'off',
    lc_messages: 'C',
    listen_addresses: '',
    log_line_prefix: LOG_LINE_PREFIX,
    max_logical_replication_workers: '0',
    max_wal_senders: '0',
    max_wal_size: '1GB',
    port: String(PORT),
    // After a crash, PostgreSQL would silently empty the unlogged tables.
    restart_after_crash: 'off',
    unix_socket_directories: socketDirectory,
    wal_level: 'minimal',
  }).join('\n')}\n`;
