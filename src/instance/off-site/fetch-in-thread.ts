/**
 * Runs an off-site download in a worker thread. Planning the download takes seconds for a store with
 * a million segments, which would cost a running primary its lease.
 */
import { Worker } from 'node:worker_threads';
import { type OffSiteRepositoryOptions } from '../../adapters/stores/off-site-repository';
import { OperatingError } from '../../core/base/errors';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { type BootstrapRestoreConfig } from '../../core/model/types/restore';
import { type ArchiveDownloadOptions, type DownloadedArchive } from './fetch-archive';
import { locateOwnProgram } from '../../adapters/child-process/own-program';

export interface FetchRequest extends Pick<
  ArchiveDownloadOptions,
  'directory' | 'binDirectory' | 'preferredSystem' | 'extractTo' | 'present'
> {
  readonly order: BootstrapRestoreConfig;
  readonly repository: OffSiteRepositoryOptions;
}

export type FetchResult = Omit<DownloadedArchive, 'damaged'>;

export type FetchMessage =
  | { readonly kind: 'progress'; readonly message: string }
  | { readonly kind: 'warning'; readonly message: string; readonly fields: object }
  | {
      readonly kind: 'finished';
      readonly damaged: ReadonlyMap<string, UploadPart>;
      readonly outcome:
        | { readonly result: FetchResult }
        | { readonly error: Pick<OperatingError, 'kind' | 'code' | 'message'> }
        | { readonly failure: unknown };
    };

/** Like `downloadOffSiteArchive`. Returns only after the thread has stopped writing files. */
export async function downloadInThread(
  request: FetchRequest,
  { signal, onProgress, log, damaged }: Omit<ArchiveDownloadOptions, 'remote' | keyof FetchRequest>,
): Promise<FetchResult> {
  signal.throwIfAborted();
  const { path, execArgv } = locateOwnProgram(__dirname, 'fetch-thread');
  const thread = new Worker(path, { workerData: request, execArgv });
  const abort = (): void => thread.postMessage('abort');
  signal.addEventListener('abort', abort, { once: true });
  try {
    const finished = await new Promise<Extract<FetchMessage, { kind: 'finished' }>>(
      (resolve, reject) => {
        thread.on('message', (message: FetchMessage) => {
          if (message.kind === 'progress') onProgress(message.message);
          else if (message.kind === 'warning') log.warn(message.message, message.fields);
          else resolve(message);
        });
        thread.on('error', reject);
        thread.on('exit', (code) =>
          reject(new Error(`the download thread exited with code ${code}`)),
        );
      },
    );
    for (const [name, part] of finished.damaged) damaged?.set(name, part);
    signal.throwIfAborted();
    const { outcome } = finished;
    if ('result' in outcome) return outcome.result;
    if ('failure' in outcome) throw outcome.failure;
    throw new OperatingError(outcome.error.kind, outcome.error.code, outcome.error.message);
  } finally {
    signal.removeEventListener('abort', abort);
    await thread.terminate();
  }
}
