/**
 * Opens the archive of a former primary on shared storage. An archive is normally opened when
 * PostgreSQL starts, which does not happen on an idle server.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readControlFields } from '../../adapters/postgres/control-data';
import { type ActionDependencies } from '../action-context';
import { dataDirectory } from '../volume/volume';
import { type Worker } from '../workers/worker';

const INTERVAL_MS = 1000;

export function createIdleArchiveWorker({
  environment: { sharedFolder, archiveVolume, binDirectory },
  archive,
  backups,
  state,
}: ActionDependencies<'archive' | 'backups' | 'environment' | 'state'>): Worker {
  let isChecked = false;
  const isEnabled = (): boolean =>
    !isChecked && archive.database === null && state.values.assignment?.task.kind === 'idle';
  return {
    name: 'shared-archive',
    intervalMs: INTERVAL_MS,
    isEnabled,
    run: async () => {
      const task = state.values.assignment?.task;
      if (task?.kind !== 'idle') return;
      const directory = dataDirectory(join(sharedFolder ?? '', task.holder));
      const { systemIdentifier, segmentBytes } = await readControlFields(directory, binDirectory);
      const hasArchive = (await readdir(archiveVolume)).includes(systemIdentifier);
      // The server may have been promoted in the meantime.
      if (!isEnabled()) return;
      isChecked = true;
      if (!hasArchive) return;
      archive.use({ systemIdentifier, segmentBytes: Number(segmentBytes) });
      backups.use(systemIdentifier);
      await archive.prepare();
    },
  };
}
