/** Crash recovery before a rewind must keep the WAL that pg_rewind reads. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { runProgram } from '../../src/adapters/postgres/programs';
import { recoverInSingleUserMode } from '../../src/adapters/postgres/rewind';
import { BareServer, signal } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

describe('a primary that crashed several WAL segments after its last checkpoint', () => {
  const binDirectory = findBinDirectory() ?? '';
  let servers: BareServer[] = [];

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    servers = [await BareServer.create(binDirectory), await BareServer.create(binDirectory)];
  });

  after(async () => {
    for (const server of servers) {
      await server.quiet();
      await server.gone();
      server.remove();
    }
  });

  async function stop(server: BareServer, name: NodeJS.Signals): Promise<void> {
    signal(server.postmasterPid, name);
    await server.gone();
  }

  function listenOnOwnSocket({ directory, address }: BareServer): void {
    const settings = `\nport = ${address.port}\nunix_socket_directories = '${directory}'\n`;
    appendFileSync(join(directory, 'postgresql.conf'), settings);
  }

  /** Returns a directory of programs that run as the owner of the data directory. */
  function programsAsOwner(server: BareServer): string {
    const { uid, gid } = runAs() ?? {};
    if (uid === undefined || gid === undefined) return binDirectory;
    const wrappers = join(dirname(server.directory), 'bin');
    mkdirSync(wrappers);
    for (const name of ['postgres', 'pg_rewind']) {
      const command = `setpriv --reuid ${uid} --regid ${gid} --clear-groups ${binDirectory}/${name}`;
      writeFileSync(join(wrappers, name), `#!/bin/sh\ncd /\nexec ${command} "$@"\n`, {
        mode: 0o755,
      });
    }
    return wrappers;
  }

  /** Copies an idle server without a checkpoint, and promotes the copy. */
  async function promoteCopy(source: BareServer, copy: BareServer): Promise<void> {
    rmSync(copy.directory, { recursive: true });
    execFileSync('cp', ['-a', source.directory, copy.directory]);
    rmSync(join(copy.directory, 'postmaster.pid'));
    listenOnOwnSocket(copy);
    appendFileSync(join(copy.directory, 'postgresql.conf'), "wal_keep_size = '1GB'\n");
    writeFileSync(join(copy.directory, 'standby.signal'), '');
    await copy.start();
    copy.sql('select pg_promote()');
  }

  it('is rewound to the rows of the new primary', async () => {
    const [old, next] = servers as [BareServer, BareServer];
    appendFileSync(join(old.directory, 'postgresql.conf'), '\nwal_log_hints = on\n');
    await old.start();
    old.sql('create table marks (name text)');
    old.sql('checkpoint');
    for (const name of ['a', 'b', 'c']) {
      old.sql(`insert into marks values ('${name}')`);
      old.sql('select pg_switch_wal()');
    }
    await promoteCopy(old, next);
    old.sql("insert into marks values ('diverged')");
    await stop(old, 'SIGQUIT');
    next.sql("insert into marks values ('d')");
    await stop(next, 'SIGINT');

    const programs = programsAsOwner(old);
    await recoverInSingleUserMode(old.directory, programs);
    await runProgram('pg_rewind', ['-D', old.directory, '--source-pgdata', next.directory], {
      binDirectory: programs,
    });

    listenOnOwnSocket(old);
    await old.start();
    expect(old.sql("select string_agg(name, '' order by name) from marks")).to.equal('abcd');
  });
});
