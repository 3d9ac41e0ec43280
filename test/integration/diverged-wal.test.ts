import { cpSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  summarizeDivergedWal,
  type DivergedWalSummary,
} from '../../src/adapters/postgres/diverged-wal';
import { formatSegmentName } from '../../src/core/backups/archive/wal-files';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const segmentBytes = 16 * 1024 ** 2;

describe('counting the commits beyond a timeline fork', () => {
  const binDirectory = findBinDirectory();
  let server: BareServer;
  let walDirectory: string;
  /** The position before each of three commits, which are in consecutive segments. */
  const starts: string[] = [];
  const segments: string[] = [];

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    server = await BareServer.create(binDirectory);
    await server.start();
    for (const table of ['a', 'b', 'c']) {
      server.sql('select pg_switch_wal()');
      starts.push(server.sql('select pg_current_wal_lsn()'));
      server.sql(`create table ${table} ()`);
      segments.push(server.sql('select pg_walfile_name(pg_current_wal_lsn())'));
    }
  });

  after(async () => {
    if (starts.length === 0) return;
    await server.quiet();
    await server.gone();
    server.remove();
  });

  function preallocate(first: number): void {
    for (let number = first; number < first + 50; number += 1) {
      const path = join(walDirectory, formatSegmentName({ timeline: 1, number }, segmentBytes));
      writeFileSync(path, '');
      truncateSync(path, segmentBytes);
    }
  }

  // Preallocated segments surround the real ones, because the order of directory entries varies.
  beforeEach(() => {
    walDirectory = mkdtempSync(join(tmpdir(), 'pgswarm-diverged-'));
    preallocate(20);
    const source = join(server.sql('show data_directory'), 'pg_wal');
    for (const name of segments) cpSync(join(source, name), join(walDirectory, name));
    preallocate(70);
  });
  afterEach(() => rmSync(walDirectory, { recursive: true }));

  const read = (fromLsn = starts[0]!, endLsn: string | null = null): Promise<DivergedWalSummary> =>
    summarizeDivergedWal([{ timeline: 1, fromLsn, endLsn }], {
      walDirectory,
      segmentBytes,
      binDirectory: binDirectory!,
      signal: new AbortController().signal,
    });

  it('finds every commit among preallocated segments', async () => {
    expect(await read()).to.include({ commits: 3, isComplete: true });
    expect(await read(starts[0], starts[2])).to.include({ commits: 2, isComplete: true });
    expect(await read('0/14000000')).to.include({ commits: 0, isComplete: true });
  });

  it('reports an incomplete count if a segment is blank', async () => {
    writeFileSync(join(walDirectory, segments[1]!), Buffer.alloc(segmentBytes));
    expect(await read()).to.include({ commits: 1, isComplete: false });
  });

  for (const index of [0, -1]) {
    it(`reports an incomplete count if the ${index === 0 ? 'first' : 'last'} segment is truncated`, async () => {
      truncateSync(join(walDirectory, segments.at(index)!), 100);
      expect(await read()).to.include({ commits: segments.length - 1, isComplete: false });
    });
  }
});
