/** Disturbs a load before each of its programs in turn, and compares the rows afterwards. */
import { once } from 'node:events';
import { expect } from 'chai';
import { type ClientRunner } from '../../src/adapters/postgres/load/client';
import { listPreviousDatabases } from '../../src/adapters/postgres/load/staged-load';
import { eventually } from '../support/eventually';
import { FileLoader } from './support/file-loader';
import { findBinDirectory, runAs } from './support/instance-process';

const ROWS = 'select (select sum(n) from logged), (select sum(n) from cache)';

describe('a disturbed load into an empty database', function () {
  this.timeout(300_000);
  const binDirectory = findBinDirectory();
  let loader: FileLoader;

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    loader = await FileLoader.start(binDirectory);
    await loader.source.sql(`create table logged as select generate_series(1, 10) as n;
      create unlogged table cache as table logged`);
  });

  after(async () => await (loader as FileLoader | undefined)?.stop());

  const listKept = async (): Promise<readonly string[]> =>
    (await listPreviousDatabases(loader.runner)).map(({ name }) => name);

  async function atEveryStep(
    disturb: () => Promise<unknown>,
    check?: (step: string) => Promise<void>,
  ): Promise<void> {
    const file = loader.dump('pg_dump postgres');
    const outcomes = new Set<boolean>();
    for (let step = 1; ; step += 1) {
      for (const name of ['app', ...(await listKept())]) {
        await loader.target.sql(`drop database ${name} with (force)`);
      }
      await loader.target.sql('create database app');
      let count = 0;
      const runner: ClientRunner = async (command) => {
        if ((count += 1) === step) await disturb();
        return await loader.runner(command);
      };
      let swapStep = Infinity;
      const beforeSwap = (): void => void (swapStep = count + 1);
      const isLoaded = (await loader.load(file, { runner, beforeSwap, replace: false })) === 'app';
      outcomes.add(isLoaded);
      if (isLoaded) expect(await loader.target.sql(ROWS, 'app'), `step ${step}`).to.equal('55|55');
      await check?.(`step ${step}`);
      if (step >= swapStep) break;
      expect(step, 'the load never reaches its swap').to.be.below(50);
    }
    expect([...outcomes]).to.have.members([true, false]);
  }

  it('has all rows if it succeeds although a backend has crashed', async () => {
    await atEveryStep(async () => {
      const [victim, witness] = [
        await loader.target.connect('postgres'),
        await loader.target.connect('postgres'),
      ];
      const { rows } = await victim.query<{ pid: number }>('select pg_backend_pid() as pid');
      process.kill(rows[0]!.pid, 'SIGKILL');
      await once(witness, 'error');
      await eventually(async () => await loader.target.sql('select'));
    });
  });

  it('keeps the rows that an application has written in the meantime', async () => {
    await atEveryStep(
      async () => await loader.target.sql('create table written as select 7', 'app'),
      async (step) => {
        const [database = 'app'] = await listKept();
        const rows = await loader.target.sql('table written', database).catch(String);
        expect(rows, step).to.equal('7');
      },
    );
  });
});
