/** Operations that are slow or briefly stalled must not be aborted. */
import { once } from 'node:events';
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { createCheckpointerProbe } from '../../src/adapters/postgres/checkpointer';
import { LocalConnection } from '../../src/adapters/postgres/local-connection';
import { detectPostgresMajorVersion } from '../../src/adapters/postgres/new-data-directory';
import { disconnectWalConsumers } from '../../src/adapters/postgres/slots';
import { CLONE_APPLICATION_NAME } from '../../src/adapters/postgres/sql';
import {
  renderClientToolConninfo,
  type ServerEnvironment,
} from '../../src/core/databases/settings';
import { eventually } from '../support/eventually';
import { BareServer, signal, until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

describe('slow operations on a real server', () => {
  const binDirectory = findBinDirectory() ?? '';
  let server: BareServer | undefined;

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    server = await BareServer.create(binDirectory);
    const settings = [
      '',
      "listen_addresses = '127.0.0.1'",
      'wal_sender_timeout = 1s',
      'bgwriter_lru_maxpages = 0',
    ];
    appendFileSync(join(server.directory, 'postgresql.conf'), settings.join('\n'));
    writeFileSync(
      join(server.directory, 'pg_hba.conf'),
      'local all all trust\nhost replication all all scram-sha-256\n',
    );
    await server.start();
    server.sql("create role pgswarm_replication login replication password 'secret'");
  });

  after(async () => {
    await server?.quiet();
    await server?.gone();
    server?.remove();
  });

  it('distinguishes a working checkpointer from an idle one', async () => {
    const hasProgressed = createCheckpointerProbe(server!.directory);
    await eventually(async () => expect(await hasProgressed()).to.equal(false));
    server!.sql('create table written as select generate_series(1, 10000)');
    expect(await hasProgressed()).to.equal(false);
    server!.sql('checkpoint');
    expect(await hasProgressed()).to.equal(true);
    await eventually(async () => expect(await hasProgressed()).to.equal(false));
  });

  /** Starts a slow base backup and freezes the process that streams its WAL. */
  async function startStalledBackup(name: string) {
    const { directory, address } = server!;
    const machine = {
      majorVersion: await detectPostgresMajorVersion(binDirectory),
      passfile: '/dev/null',
    };
    const upstream = {
      server: 'pg1',
      host: '127.0.0.1',
      port: address.port,
      slot: null,
      systemIdentifier: '',
    };
    const conninfo = renderClientToolConninfo(upstream, machine as ServerEnvironment, {
      applicationName: CLONE_APPLICATION_NAME,
    });
    const copy = join(dirname(directory), name);
    const backup = server!.help(join(binDirectory, 'pg_basebackup'), [
      '-D',
      copy,
      '-d',
      `${conninfo} password=secret`,
      '--checkpoint=fast',
      '--max-rate=8M',
    ]);
    const exited = once(backup, 'exit');
    await until(
      () =>
        server!.sql("select count(*) from pg_stat_replication where state = 'streaming'") === '1',
    );
    const streamer = Number(
      readFileSync(`/proc/${backup.pid}/task/${backup.pid}/children`, 'utf8'),
    );
    signal(streamer, 'SIGSTOP');
    return { copy, exited, resume: () => signal(streamer, 'SIGCONT') };
  }

  it("completes a base backup that stalls for longer than the server's wal_sender_timeout", async () => {
    const { copy, exited, resume } = await startStalledBackup('stalled');
    await sleep(2500);
    resume();
    expect(await exited).to.deep.equal([0, null]);
    expect(existsSync(join(copy, 'backup_manifest'))).to.equal(true);
  });

  it('does not let a stalled base backup delay a shutdown', async () => {
    const { resume } = await startStalledBackup('interrupted');
    const connection = new LocalConnection(server!.address);
    try {
      await disconnectWalConsumers(connection);
      signal(server!.postmasterPid, 'SIGINT');
      await server!.gone();
      expect(existsSync(join(server!.directory, 'postmaster.pid'))).to.equal(false);
    } finally {
      connection.close();
      resume();
    }
  });
});
