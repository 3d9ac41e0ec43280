/** Backups that are damaged after their verification, on a server without peers. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { findBinDirectory, runAs } from './support/instance-process';
import { RestoringServer } from './support/restoring-server';
import { primaryWith } from './support/assignments';

describe('an in-place restore with damaged backups', function () {
  let server: RestoringServer | undefined;

  after(async () => await server?.end());

  it('uses an older backup, or refuses while the primary is still running', async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    server = await RestoringServer.begin(binDirectory);
    const { pg1, leader } = server;
    const damage = (id: string): void => {
      const volume = join(pg1.home, 'archive');
      const system = readdirSync(volume).find((name) => /^\d+$/.test(name))!;
      writeFileSync(join(volume, system, 'backups', id, 'data/base.tar.zst'), 'xx', { flag: 'r+' });
    };
    await pg1.sql('create table t as select 1 as n');
    const older = await server.backUp();
    await pg1.sql('insert into t values (2)');
    damage(await server.backUp());
    await pg1.sql('insert into t values (3)');

    const wish = server.wish({ latest: true });
    expect((await server.ask(wish)).words).to.include(`from backup ${older} `);
    await server.restore(wish);
    expect(await server.rows('select n from t order by n')).to.equal('1 2 3');
    await server.lead();

    damage(older);
    const scratchRestore = {
      id: 'd1',
      kind: 'drill',
      isRemote: false,
      upgrade: null,
      isForDump: false,
      target: wish.target,
      backup: null,
      query: null,
    } as const;
    leader.assign('pg1', primaryWith(), { scratchRestore });
    await leader.until(
      'pg1',
      ({ backups }) => backups[0]?.verification?.isCorrupt === true,
      60_000,
    );
    const refusal = await server.ask(server.wish({ latest: true }));
    expect(refusal.isPossible).to.equal(false);
    expect(refusal.words).to.include('is damaged: data/base.tar.zst does not match its checksum');
    expect(await server.rows('select n from t order by n')).to.equal('1 2 3');
  });
});
