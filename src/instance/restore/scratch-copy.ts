/**
 * Builds a temporary point-in-time copy of the database from a backup and WAL. The copy is stored
 * in a scratch directory and is always removed afterwards.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { type Archive } from '../archive/archive';
import { type RecoverySource } from '../archive/recovery-source';
import { type BackupPin } from '../backup/catalogue';
import { createDataDirectoryFromBackup } from '../backup/unpack';
import { TablespaceWalRewriter } from './tablespace-wal-rewriter';
import { type RestorePlan } from './plan';
import { createScratchDirectory } from './scratch';
import { type ScratchCopy } from './recovered-copy';
import { type TaskRun } from '../task-runner';
import { type InstanceSettings } from '../../core/model/protocol';
import { selectScratchParameters } from '../../core/backups/restore/scratch-settings';

export interface ScratchCopyEnvironment {
  /** The parent of the copy's directory. */
  readonly root: string;
  /**
   * The directory for Unix sockets. Its path must be short, because socket paths have a length
   * limit.
   */
  readonly runDirectory: string;
  readonly walCommand: string;
  readonly binDirectory: string;
  readonly archive: Pick<Archive, 'recoverySource' | 'damaged'>;
  readonly log: Log;
}

export interface CopyOrder extends Pick<TaskRun, 'signal' | 'onProgress'> {
  readonly plan: RestorePlan;
  readonly lease: BackupPin;
  /** Distinguishes the sockets of copies that exist at the same time. */
  readonly name?: string;
  readonly settings: InstanceSettings;
}

/** The parent directory of temporary copies. It is emptied when the instance manager starts. */
export const scratchRootDirectory = (volume: string): string => join(volume, 'scratch');

/** Runs `work` with a scratch directory and a WAL source for restoring the backup. */
export async function withScratchCopy<T>(
  environment: ScratchCopyEnvironment,
  { plan, lease, settings, signal, onProgress, name = 'copy' }: CopyOrder,
  work: (copy: ScratchCopy) => Promise<T>,
): Promise<T> {
  const { root, runDirectory, walCommand, binDirectory, log } = environment;
  const scratch = await createScratchDirectory(root, name);
  const socket = join(runDirectory, `${name}.wal`);
  const walRewriter = new TablespaceWalRewriter(scratch.dataDirectory);
  const source: RecoverySource = await environment.archive.recoverySource({
    prepare: async (path, file) => await walRewriter.prepare(path, file),
    wal: plan.wal,
    socket,
    command: walCommand,
    spoolDirectory: join(scratch.folder, 'spool'),
  });
  try {
    return await work({
      scratch,
      socketDirectory: join(runDirectory, name),
      binDirectory,
      log,
      signal,
      backup: plan.backup,
      recovery: {
        ...plan,
        parameters: selectScratchParameters(settings),
        restoreCommand: source.restoreCommand,
        damaged: () => environment.archive.damaged(),
        onProgress,
      },
      unpackBackup: async () => {
        // Incremental backups are extracted here before they are combined.
        const unpacked = join(scratch.folder, 'unpacked');
        await mkdir(unpacked, { mode: 0o700 });
        await createDataDirectoryFromBackup(lease.chain, scratch.dataDirectory, {
          binDirectory,
          signal,
          onProgress,
          scratch: unpacked,
          isTemporary: true,
        });
        await walRewriter.prepareAll();
      },
    });
  } finally {
    await source.close();
  }
}
