/** Rehearses a major upgrade on the copy that a restore drill has recovered. */
import { join } from 'node:path';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import {
  initUpgradeTarget,
  runPgUpgrade,
  type PgUpgradeOptions,
} from '../../adapters/postgres/pg-upgrade';
import { runProgram } from '../../adapters/postgres/programs';
import { errorMessage } from '../../core/base/errors';
import { renderUpgradeSettings } from '../../core/migration/major-upgrade/settings';
import { type UpgradeRehearsal, type UpgradeTarget } from '../../core/model/types/major-upgrade';
import { MAIN_CONFIG_FILE, userParameters } from '../../core/databases/settings';
import { type InstanceSettings } from '../../core/model/protocol';
import { truncate } from '../../core/base/truncate';
import { type ScratchDirectory } from '../restore/scratch';
import { type ScratchServer } from '../restore/scratch-server';
import { refreshStatistics, rejectUnsupportedObjects, updateExtensions } from './databases';
import { type InstalledPrograms } from './installed-programs';
import { TemporaryServer } from '../postgres/temporary-server';
import {
  moveTablespacesBesideCopy,
  moveTablespacesIntoDataDirectory,
  moveTablespacesToLocations,
} from '../../adapters/postgres/tablespaces';
import { bundlePath, linkFromBundle, packBundle } from './bundle';
import { recordCarriedRelations } from './carried-relations';
import { measureRelations } from './undo-copy';
import { findOutdatedObjects } from '../../adapters/postgres/outdated-objects';
import { describeRehearsedObjects } from '../../core/migration/major-upgrade/release-steps';
import { mkdir } from 'node:fs/promises';

/** What a rehearsal leaves out: stopping the servers, and the messages between them and the operator. */
const COORDINATION_MS = 1500;

export interface RehearsalOptions extends UpgradeTarget {
  readonly scratch: ScratchDirectory;
  readonly programs: InstalledPrograms;
  readonly settings: InstanceSettings;
  readonly signal: AbortSignal;
}

export async function rehearseUpgrade(
  server: ScratchServer,
  options: RehearsalOptions,
): Promise<UpgradeRehearsal> {
  try {
    return await rehearse(server, options);
  } catch (error) {
    options.signal.throwIfAborted();
    return { problem: truncate(errorMessage(error)) };
  }
}

async function rehearse(
  server: ScratchServer,
  { to, method, scratch, programs, settings, signal }: RehearsalOptions,
): Promise<UpgradeRehearsal> {
  const { version } = programs;
  const { socketDirectory, port } = server.address;
  const parameters = userParameters(settings);
  const old = {
    version,
    directory: scratch.dataDirectory,
    binDirectory: programs.directoryOf(version),
  };
  const next = {
    directory: join(scratch.folder, 'upgraded'),
    binDirectory: programs.directoryOf(to),
  };
  const options = { to, method, old, next, workDirectory: socketDirectory, signal };
  await rejectUnsupportedObjects(server.address);
  await server.keep();
  await moveTablespacesBesideCopy(old.directory);
  await writeFileDurably(join(old.directory, MAIN_CONFIG_FILE), renderUpgradeSettings(parameters));
  await initUpgradeTarget(options, parameters);
  // The primary's files are already on disk, so writing the copy must not count as downtime.
  await runProgram('initdb', ['--sync-only', '-D', old.directory], { ...old, signal });
  const startedMs = performance.now();
  await runPgUpgrade(options);
  const carried = await recordCarriedRelations(next, version, signal);
  if (method === 'link') await rehearseStandby(options, scratch);
  return await withUpgradedServer(options, { parameters, port }, async () => {
    const downtimeMs = Math.round(performance.now() - startedMs) + COORDINATION_MS;
    const address = { ...server.address, majorVersion: to };
    const warnings = [
      ...describeRehearsedObjects(await findOutdatedObjects(address, carried)),
      ...(await updateExtensions(address, settings, signal)),
      ...(await refreshStatistics(address, { binDirectory: next.binDirectory, signal })),
    ];
    const dataBytes = await measureRelations(next.directory);
    return { problem: null, downtimeMs, dataBytes, warnings };
  });
}

async function rehearseStandby(
  { old, next, to, signal }: PgUpgradeOptions,
  { folder }: ScratchDirectory,
): Promise<void> {
  const standby = join(folder, 'standby');
  await moveTablespacesIntoDataDirectory(next.directory, to);
  await packBundle(next.directory, bundlePath(folder), signal);
  await mkdir(standby, { mode: 0o700 });
  await linkFromBundle(bundlePath(folder), { old: old.directory, next: standby }, signal);
  await moveTablespacesToLocations(next.directory);
}

/** Runs `use` while the upgraded copy accepts connections on a private socket. */
async function withUpgradedServer<T>(
  { next, to, workDirectory, signal }: PgUpgradeOptions,
  { parameters, port }: Pick<InstanceSettings, 'parameters'> & { readonly port: number },
  use: () => Promise<T>,
): Promise<T> {
  const own = { listen_addresses: '', port: String(port), unix_socket_directories: workDirectory };
  const configuration = renderUpgradeSettings(parameters, own);
  await writeFileDurably(join(next.directory, MAIN_CONFIG_FILE), configuration);
  const description = `PostgreSQL ${to}`;
  return await TemporaryServer.use(
    { ...next, socketDirectory: workDirectory, description, errorCode: 'StartFailed' },
    signal,
    use,
  );
}
