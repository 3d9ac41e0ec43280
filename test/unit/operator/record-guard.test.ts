import { expect } from 'chai';
import { createLogger } from 'winston';
import { runCli } from '../../../src/cli/main';
import { checkMissingRecords } from '../../../src/core/reporting/doctor/lost-records';
import { createInitialClusterState } from '../../../src/core/model/state';
import { ClusterRecords } from '../../../src/operator/cluster/records';
import { RecordGuard } from '../../../src/operator/record-guard';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { MemoryStore } from '../../support/memory-store';
import { running } from '../../support/world';

const [SPEC, STATE] = ['pgswarm.orders.spec', 'pgswarm.orders.state'];

describe('the protection of the records', () => {
  let guard: RecordGuard;
  let names: readonly string[];
  let refusal: Error | null;

  beforeEach(async () => {
    [names, refusal] = [[], null];
    guard = new RecordGuard({
      store: (await world(running())).store,
      log: createLogger({ silent: true }),
      deployedClusters: () =>
        Promise.resolve(
          new Map([
            ['orders', 'a'],
            ['shop', 'b'],
          ]),
        ),
      protect: (records) => {
        names = records.map(({ name }) => name);
        return refusal === null ? Promise.resolve() : Promise.reject(refusal);
      },
    });
    await guard.check();
  });

  it('releases one record at a time, and the rest with the last cluster', async () => {
    const { store } = guard;
    expect(names).to.have.members([SPEC, STATE]);
    await store.create('pgswarm.orders.identity', {});
    await Promise.all([store.remove((await store.read(STATE))!), guard.check()]);
    expect(names).to.have.members([SPEC, 'pgswarm.orders.identity']);
    await store.remove((await store.read(SPEC))!);
    expect(names).to.deep.equal([]);
  });

  it('finds services without records', () => {
    expect(guard.unrecorded).to.deep.equal(['shop']);
  });

  it('warns while Docker keeps refusing it', async () => {
    refusal = new Error('denied');
    await Promise.all([guard.check(), guard.check(), guard.check()]);
    expect(guard.warnings()[0]?.message).to.match(/cannot protect them: denied$/);
    refusal = null;
    await guard.check();
    expect(guard.warnings()).to.deep.equal([]);
  });
});

describe('a cluster whose records were removed', () => {
  for (const words of [['status'], ['status', 'orders'], ['status', '--output', 'json']]) {
    it(`makes ${words.join(' ')} fail`, async () => {
      const output = recordingOutput();
      const ports = portsOf({ store: new MemoryStore(), situation: running() }, output);
      expect(await runCli(words, ports)).to.equal(1);
      expect(output.text()).to.include('The services of orders exist');
    });
  }

  it('is one error in doctor', () => {
    const services = ['orders', 'orders', 'shop', null].map((cluster) => ({ cluster }));
    const findings = checkMissingRecords({ services, clusters: [{ cluster: 'shop' }] });
    expect(findings.map(({ severity }) => severity)).to.deep.equal(['error']);
  });

  it('keeps the UID of its services when its file is applied again', async () => {
    const records = new ClusterRecords({
      cluster: 'orders',
      store: new MemoryStore(),
      deployedUid: () => Promise.resolve('deployed'),
      assertLeading: () => undefined,
      onRecordsUpdated: () => undefined,
    });
    await records.write(createInitialClusterState('orders', 'new', 1));
    expect(records.state).to.include({ uid: 'deployed', incarnation: 'new', primary: null });
  });
});
