/**
 * Removes tablespace locations from the WAL that is replayed during a restore, so that the restored
 * server does not use the original server's directories.
 */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import pLimit from 'p-limit';
import { stripTablespaceLocations } from '../../adapters/postgres/tablespace-records';
import { addTablespaceLocations } from '../../adapters/postgres/tablespaces';
import { WAL_LONG_PAGE_HEADER, WAL_PAGE_HEADER } from '../../core/postgres/wal-layout';

const SEGMENT = /^[0-9A-F]{24}$/;

export class TablespaceWalRewriter {
  readonly #dataDirectory: string;
  /** Partial records that continue into the next segment, keyed by that segment's start LSN. */
  readonly #unfinished = new Map<bigint, Buffer>();
  readonly #inTurn = pLimit(1);

  constructor(dataDirectory: string) {
    this.#dataDirectory = dataDirectory;
  }

  /** Processes the segments that came with the backup. */
  async prepareAll(): Promise<void> {
    const folder = join(this.#dataDirectory, 'pg_wal');
    for (const name of (await readdir(folder)).toSorted()) await this.prepare(join(folder, name));
  }

  /** Rewrites a segment before PostgreSQL reads it. Other files are left unchanged. */
  async prepare(path: string, name = path.slice(path.lastIndexOf('/') + 1)): Promise<void> {
    if (!SEGMENT.test(name)) return;
    await this.#inTurn(() => this.#prepare(path));
  }

  async #prepare(path: string): Promise<void> {
    const file = await open(path, 'r+');
    try {
      const segment = await file.readFile();
      const { addressAt, addressBytes } = WAL_PAGE_HEADER;
      if (segment.length < addressAt + addressBytes) return;
      const start = segment.readBigUInt64LE(addressAt);
      const before = this.#unfinished.get(start) ?? null;
      const { tablespaces, unfinished } = stripTablespaceLocations(segment, before);
      if (unfinished !== null) {
        const segmentBytes = segment.readUInt32LE(WAL_LONG_PAGE_HEADER.segmentBytesAt);
        this.#unfinished.set(start + BigInt(segmentBytes), unfinished);
      }
      if (tablespaces.length === 0) return;
      await addTablespaceLocations(this.#dataDirectory, tablespaces);
      await file.write(segment, 0, segment.length, 0);
      await file.sync();
    } finally {
      await file.close();
    }
  }
}
