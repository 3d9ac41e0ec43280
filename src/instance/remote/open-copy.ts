/** Reads the open segments that open-upload.ts writes. */
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { parseWalFile } from '../../core/archive/wal-files';
import { type Items } from '../../core/remote/parts';
import { type RemoteContents } from './remote-retention';

const FOLDER = 'open/';
const expand = promisify(gunzip);

/** The beginnings of segments that are not there as a whole, by their names: of each the longest. */
export async function* openSegmentsIn(
  items: Items,
  { remote, base, signal }: Pick<RemoteContents, 'remote' | 'base' | 'signal'>,
): AsyncGenerator<{ readonly item: string; readonly content: Buffer }> {
  for (const [item, { runs }] of items) {
    if (!item.startsWith(FOLDER) || parseWalFile(item.slice(FOLDER.length)) === null) continue;
    let longest = Buffer.alloc(0);
    for (const [run, indexes] of runs) {
      const pieces: Buffer[] = [];
      for (let index = 0; indexes.has(index); index += 1) {
        const part = { item, run, index, isLast: false };
        pieces.push(await expand(await remote.getPart(base, part, signal)));
      }
      const content = Buffer.concat(pieces);
      if (content.length > longest.length) longest = content;
    }
    if (longest.length > 0) yield { item, content: longest };
  }
}
