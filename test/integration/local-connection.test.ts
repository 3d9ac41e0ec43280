/** Statements on a shared connection are serialized, and each has its own timeout. */
import { expect } from 'chai';
import { LocalConnection } from '../../src/adapters/postgres/local-connection';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const SLEEPS = 'select pg_sleep(20)';
const ANSWERS = 'select pg_backend_pid() as pid';

describe('statements on one connection', () => {
  const binDirectory = findBinDirectory();
  let server: BareServer;
  let connection: LocalConnection;

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    server = await BareServer.create(binDirectory);
    await server.start();
    connection = new LocalConnection(server.address);
  });

  after(async () => {
    if (binDirectory === null || runAs() === null) return;
    connection.close();
    await server.quiet();
    await server.gone();
    server.remove();
  });

  const pid = async (timeoutMs = 5000): Promise<number | undefined> =>
    (await connection.query<{ pid: number }>(ANSWERS, { timeoutMs }))[0]?.pid;

  it('all run in the same session', async () => {
    const pids = new Set(await Promise.all(Array.from({ length: 20 }, async () => await pid())));
    expect(pids.size).to.equal(1);
  });

  it("are not affected by another statement's error", async () => {
    const before = await pid();
    const refused = connection.query('select 1 / 0', { timeoutMs: 5000 }).catch(String);
    expect(await pid()).to.equal(before);
    expect(await refused).to.include('division by zero');
  });

  it('time out if an earlier statement hangs, after which a new session is opened', async () => {
    const before = await pid();
    const hanging = connection.query(SLEEPS, { timeoutMs: 60_000 }).catch(String);
    expect(await pid(300).catch(String)).to.include('timed out waiting for an earlier statement');
    // The hung statement fails too, long before its own timeout, because the session is closed.
    expect(await hanging).to.be.a('string');
    expect(await pid())
      .to.be.a('number')
      .and.not.equal(before);
  });
});
