/** The worker thread that `downloadInThread` starts. */
import { parentPort, workerData } from 'node:worker_threads';
import { type Log } from '../../adapters/log';
import { openOffSiteRepository } from '../../adapters/stores/off-site-repository';
import { OperatingError } from '../../core/base/errors';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { downloadOffSiteArchive } from './fetch-archive';
import { type FetchMessage, type FetchRequest, type FetchResult } from './fetch-in-thread';

const send = (message: FetchMessage): void => parentPort?.postMessage(message);
const damaged = new Map<string, UploadPart>();
const abort = new AbortController();
parentPort?.once('message', () => abort.abort());

async function download({ order, repository, ...request }: FetchRequest): Promise<FetchResult> {
  let lastMessage = '';
  const warn = (message: string, fields: object): void =>
    send({ kind: 'warning', message, fields });
  const { systemIdentifier, end, histories } = await downloadOffSiteArchive(order, {
    remote: await openOffSiteRepository(repository),
    ...request,
    damaged,
    signal: abort.signal,
    log: { warn } as Pick<Log, 'warn'>,
    onProgress: (message) => {
      if (message !== lastMessage) send({ kind: 'progress', message });
      lastMessage = message;
    },
  });
  // The caller needs only the ancestry of the last timeline.
  const history = histories[end.timeline];
  return {
    systemIdentifier,
    end,
    histories: history === undefined ? histories : { [end.timeline]: history },
  };
}

download(workerData as FetchRequest).then(
  (result) => send({ kind: 'finished', damaged, outcome: { result } }),
  (failure: unknown) => {
    const outcome =
      failure instanceof OperatingError
        ? { error: { kind: failure.kind, code: failure.code, message: failure.message } }
        : { failure };
    send({ kind: 'finished', damaged, outcome });
  },
);
