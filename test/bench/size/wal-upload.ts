/** The rate of WAL uploads with 50 ms per request. The baseline sends one segment at a time. */
import { createReadStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { formatRemoteWalName } from '../../../src/core/backups/off-site/items';
import { MultipartUploader } from '../../../src/instance/off-site/item-writer';
import { archiveSegments, openWalUploader, WORK } from '../../support/wal-uploads';
import { median, spread, timed, type Row, type SizeOptions } from './results';

const SEGMENTS = 24;

export async function* measureWalUploads({ n }: SizeOptions): AsyncIterable<Row> {
  const volume = mkdtempSync(join(tmpdir(), 'pgswarm-wal-'));
  const rates = { own: [] as number[], baseline: [] as number[] };
  const archive = await archiveSegments(volume, SEGMENTS, 'zstd');
  for (let run = 0; run < 2 * n; run += 1) {
    const { store, location, drain } = await openWalUploader(archive);
    store.intercept = (operation) => (operation === 'put' ? pause(50) : undefined);
    const sendInTurn = async (): Promise<void> => {
      for (const file of archive.files()) {
        await archive.verify(file);
        await new MultipartUploader(location).write(
          formatRemoteWalName(file),
          createReadStream(archive.locationOf(file).path),
          WORK,
        );
      }
    };
    if (run % 2 === 0) rates.baseline.push(SEGMENTS / (await timed(sendInTurn)));
    else rates.own.push(SEGMENTS / (await timed(drain)));
  }
  rmSync(volume, { recursive: true });
  yield {
    what: 'WAL uploads',
    result: `${spread(rates.own, 'segments/s', 1)}; one at a time ${spread(rates.baseline, 'segments/s', 1)}`,
    target: '≥ 3 × one at a time',
    isMet: median(rates.own) >= 3 * median(rates.baseline),
  };
}
