/** Lets each call of `apply`, `plan` and `delete` to the store meet an election in the Swarm. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { runCli } from '../../../src/cli/main';
import { OperatingError } from '../../../src/core/base/errors';
import { specRecordName } from '../../../src/core/base/names';
import { type SpecRecord } from '../../../src/core/model/spec/spec';
import { portsOf, recordingOutput, world, type World } from '../../support/cli-ports';

const ELECTION = new OperatingError('transient', 'SwarmWithoutLeader', 'node lost leader status');

const clusterFile = (port: number): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: shop }
spec:
  postgres: { version: 17 }
  primary: pg1
  servers: [{ name: pg1, node: { hostname: n1 }, port: ${port} }]
`;

async function run(swarm: World, ...argv: readonly string[]): Promise<void> {
  const output = recordingOutput();
  expect(await runCli(argv, portsOf(swarm, output)), output.text()).to.equal(0);
}

/** Fails one call to the store. Returns a function that ends this and reports whether it failed. */
function failCall({ store }: World, failing: number, takesEffect: boolean): () => boolean {
  let calls = 0;
  const disturb =
    <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>) =>
    async (...args: Args): Promise<Result> => {
      calls += 1;
      if (calls !== failing) return await call(...args);
      if (takesEffect) await call(...args);
      throw ELECTION;
    };
  const methods = {
    list: store.list.bind(store),
    read: store.read.bind(store),
    create: store.create.bind(store),
    update: store.update.bind(store),
  };
  const { list, read, create, update } = methods;
  Object.assign(store, { list: disturb(list), read: disturb(read) });
  Object.assign(store, { create: disturb(create), update: disturb(update) });
  return () => {
    Object.assign(store, methods);
    return calls >= failing;
  };
}

/** Runs the command once for each of its calls, and returns the spec record after each run. */
async function failEachCall(
  prepare: (swarm: World) => Promise<void>,
  ...argv: readonly string[]
): Promise<readonly (SpecRecord | undefined)[]> {
  const records: (SpecRecord | undefined)[] = [];
  for (const takesEffect of [false, true]) {
    for (let failing = 1, hasFailed = true; hasFailed; failing += 1) {
      const swarm = await world(null);
      await prepare(swarm);
      const finish = failCall(swarm, failing, takesEffect);
      await run(swarm, ...argv);
      hasFailed = finish();
      records.push((await swarm.store.read<SpecRecord>(specRecordName('shop')))?.value);
    }
  }
  expect(records.length, 'the number of runs').to.be.above(6);
  return records;
}

describe('an election in the Swarm', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-election-'));
  after(() => rmSync(folder, { recursive: true, force: true }));
  const [first, second] = [5401, 5402].map((port) => {
    const path = join(folder, `${port}.yaml`);
    writeFileSync(path, clusterFile(port));
    return path;
  }) as [string, string];
  const versionsOf = (records: readonly (SpecRecord | undefined)[]): readonly string[] => [
    ...new Set(records.map((each) => `${each?.generation}: ${each?.spec.servers[0]?.port}`)),
  ];

  it('does not keep apply from creating a cluster', async () => {
    const records = await failEachCall(() => Promise.resolve(), 'apply', first);
    expect(versionsOf(records)).to.deep.equal(['1: 5401']);
  });

  it('does not keep apply from changing a cluster exactly once', async () => {
    const records = await failEachCall((swarm) => run(swarm, 'apply', first), 'apply', second);
    expect(versionsOf(records)).to.deep.equal(['2: 5402']);
  });

  it('does not make apply mistake its own write for a change of the generation', async () => {
    const argv = ['apply', second, '--if-generation', '1'];
    const records = await failEachCall((swarm) => run(swarm, 'apply', first), ...argv);
    expect(versionsOf(records)).to.deep.equal(['2: 5402']);
  });

  it('does not make apply overwrite a later change', async () => {
    const swarm = await world(null);
    const { store } = swarm;
    await run(swarm, 'apply', first);
    const update = store.update.bind(store);
    store.update = async (record, value) => {
      store.update = update;
      await update(record, value);
      await run(swarm, 'apply', first);
      throw ELECTION;
    };
    const output = recordingOutput();
    expect(await runCli(['apply', second], portsOf(swarm, output))).to.equal(1);
    expect(output.text())
      .to.include('electing a leader')
      .and.to.match(/generation\s+is\s+3/);
    const stored = await store.read<SpecRecord>(specRecordName('shop'));
    expect(versionsOf([stored?.value])).to.deep.equal(['3: 5401']);
  });

  it('does not keep plan from succeeding', async () => {
    const records = await failEachCall((swarm) => run(swarm, 'apply', first), 'plan', '-f', second);
    expect(versionsOf(records)).to.deep.equal(['1: 5401']);
  });

  it('does not keep delete from waiting for the deletion', async () => {
    const prepare = async (swarm: World): Promise<void> => {
      await run(swarm, 'apply', first);
      const { store } = swarm;
      const read = store.read.bind(store);
      let readsSinceRequest = 0;
      // The operator removes the record after the command has polled twice.
      store.read = async <T>(name: string) => {
        const spec = await read<SpecRecord>(specRecordName('shop'));
        if (spec?.value.deletion != null) readsSinceRequest += 1;
        if (spec !== null && readsSinceRequest > 6) await store.remove(spec);
        return await read<T>(name);
      };
    };
    const records = await failEachCall(prepare, 'delete', 'shop', '--yes', '--volumes');
    expect(records.filter((each) => each !== undefined)).to.deep.equal([]);
  });
});
