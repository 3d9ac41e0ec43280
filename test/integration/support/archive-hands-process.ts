/** A standalone process that handles PostgreSQL's archive and restore commands. */
import { EventEmitter, once } from 'node:events';
import { createLogger } from 'winston';
import { type Compression } from '../../../src/core/backups/archive/stored-files';
import { Archiver } from '../../../src/instance/archive/archiver';
import { ArchiveStore } from '../../../src/instance/archive/archive-store';
import { WalRestorer } from '../../../src/instance/archive/restorer';
import { openWalSocket } from '../../../src/instance/archive/wal-socket';
import { type ArchiverMessage, type ArchiverProcessOptions } from './archiver-process';

const options = JSON.parse(process.argv[2] ?? '{}') as ArchiverProcessOptions;
const { segmentBytes } = options;
const volume = new EventEmitter();
let recovered: Promise<unknown> = Promise.resolve();

const store = new ArchiveStore({
  ...{ volume: options.volume, systemIdentifier: 'test', segmentBytes },
  compression: options.compression as Compression,
  mayDiffer: () => false,
  onCorrupt: (_, because) => process.send?.({ corrupt: because }),
});
const archiver = new Archiver({
  store: {
    put: async (file, path) => {
      await recovered;
      return await store.put(file, path);
    },
  },
  ...{ walDirectory: options.walDirectory, segmentBytes },
  log: createLogger({ silent: true }),
});
const restorer = new WalRestorer({
  store,
  ...{ spoolDirectory: options.spoolDirectory, segmentBytes },
  isInHistory: () => true,
  mayAskPeers: () => false,
  fetchFromPeer: async () => await Promise.resolve('absent'),
});

process.on('message', (message: ArchiverMessage) => {
  if (message.kind === 'stopping') archiver.stopping(message.isStopping);
  else if (message.isHung) recovered = once(volume, 'recovered');
  else volume.emit('recovered');
  process.send?.({ done: true });
});

void restorer
  .open()
  .then(
    async () =>
      await openWalSocket(options.socket, async (question, gone) =>
        question.verb === 'archive'
          ? await archiver.archive(question.file, question.path)
          : await restorer.restore(question, gone),
      ),
  )
  .then(() => process.send?.({ done: true }));
