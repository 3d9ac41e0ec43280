/**
 * At shutdown, PostgreSQL sends the rest of the open segment as zeros. Filling it first limits
 * that.
 */
import { expect } from 'chai';
import { FILL_WAL_SEGMENT_SQL } from '../../src/adapters/postgres/sql';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const MB = 1024 ** 2;
const POSITION = "select pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '0/0')";

describe('the WAL segment of a primary that is about to stop', () => {
  const binDirectory = findBinDirectory();
  let server: BareServer;

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    server = await BareServer.create(binDirectory);
    await server.start();
  });

  after(async () => {
    if (binDirectory === null || runAs() === null) return;
    await server.quiet();
    await server.gone();
    server.remove();
  });

  it('is almost filled, and a second call adds nothing', () => {
    for (let count = 0; count < 2; count += 1) {
      server.sql(FILL_WAL_SEGMENT_SQL);
      const left = 16 * MB - (Number(server.sql(POSITION)) % (16 * MB));
      expect(left).to.be.within(MB, 2.5 * MB);
    }
  });
});
