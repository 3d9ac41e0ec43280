/**
 * Checks that a replaced operator leader can no longer write. Two controllers share one store, and
 * the first still considers itself the leader.
 */
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { specRecordName, stateRecordName } from '../../../src/core/base/names';
import { type ClusterState } from '../../../src/core/model/state';
import { type Report } from '../../../src/core/model/protocol';
import { unregisterVolume } from '../../../src/core/reconcile/transitions/roles';
import { ClusterController } from '../../../src/operator/cluster/controller';
import { eventually } from '../../support/eventually';
import { MemoryStore } from '../../support/memory-store';
import { running, withSpec } from '../../support/world';

const CLUSTER = 'orders';
const pair = running();

describe('an operator takeover', () => {
  const started: ClusterController[] = [];
  let store: MemoryStore;

  beforeEach(async () => {
    store = new MemoryStore();
    await store.create(specRecordName(CLUSTER), pair.record);
    await store.create(stateRecordName(CLUSTER), pair.state);
  });
  afterEach(() => {
    for (const controller of started.splice(0)) controller.stop();
    sinon.restore();
  });

  async function lead(epoch: number): Promise<ClusterController> {
    const controller = new ClusterController(
      CLUSTER,
      { epoch, haveLeasesExpired: false },
      {
        store,
        swarm: {
          observe: () =>
            Promise.resolve({ ...pair.observation.swarm!, seenAtMs: performance.now() }),
          apply: () => Promise.resolve(),
          watch: () => () => undefined,
        },
        clock: { monotonicMs: () => performance.now(), now: () => new Date() },
        log: createLogger({ silent: true }),
        newUid: () => 'uid',
        image: 'pgswarm:test',
        fingerprints: () => ({ control: 'new', replication: 'new', owner: 'new', endpoint: 'new' }),
        leadingLeftMs: () => 6000,
        isLeading: () => true,
        onDeleted: () => undefined,
      },
    );
    await controller.start();
    started.push(controller);
    return controller;
  }

  const state = async (): Promise<ClusterState> =>
    (await store.read<ClusterState>(stateRecordName(CLUSTER)))!.value;

  const reportAll = (controller: ClusterController, sequence: number): void => {
    for (const { report } of Object.values(pair.observation.reports)) {
      controller.report({ ...report, sequence } satisfies Report);
    }
  };

  it('begins with a write that carries the new epoch', async () => {
    await lead(7);
    expect((await state()).leaderEpoch).to.equal(7);
  });

  it('writes nothing if another operator took over during the read', async () => {
    await lead(3);
    const problem = await lead(2).catch((error: unknown) => (error as Error).message);
    expect(problem).to.match(/is no longer the leader/);
    expect((await state()).leaderEpoch).to.equal(3);
  });

  it("blocks the previous leader's writes, even after it reloads the record", async () => {
    const old = await lead(2);
    await lead(3);
    // The user requests a switchover, which both controllers can see.
    const spec = (await store.read(specRecordName(CLUSTER)))!;
    await store.update(spec, withSpec(pair, { primary: 'pg2' }).record);
    const update = sinon.spy(store, 'update');
    old.reconcile('records');
    reportAll(old, 2);
    await eventually(() => {
      const condition = old.status()?.conditions.find(({ type }) => type === 'ObjectsReady');
      expect(condition?.message).to.match(/is no longer the leader/);
      return Promise.resolve();
    });
    expect(update.called).to.equal(false);
    expect((await state()).change).to.equal(null);
  });

  it('dates a condition from its change, even if the status is requested much later', async () => {
    const clock = sinon.useFakeTimers({
      now: 0,
      toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout'],
    });
    const controller = await lead(2);
    reportAll(controller, 2);
    await clock.tickAsync(120_000);
    const since = (wanted: string): number =>
      Date.parse(controller.status()!.conditions.find(({ type }) => type === wanted)!.since!);
    expect(since('Ready')).to.be.within(3500, 6000);
    expect(since('WalArchived')).to.be.within(63_500, 68_000);
  });

  it("resumes the previous leader's work", async () => {
    await lead(2);
    const successor = await lead(3);
    const spec = (await store.read(specRecordName(CLUSTER)))!;
    await store.update(spec, withSpec(pair, { primary: 'pg2' }).record);
    successor.reconcile('records');
    reportAll(successor, 2);
    await eventually(async () => {
      expect((await state()).change).to.include({ to: 'pg2', phase: 'checkpointing' });
    });
  });

  it('keeps a volume unregistered until the server reports it again', async () => {
    const controller = await lead(1);
    reportAll(controller, 1);
    const record = (await store.read<ClusterState>(stateRecordName(CLUSTER)))!;
    await store.update(record, unregisterVolume(record.value, 'pg2'));
    controller.reconcile('records');
    await eventually(() => {
      expect(controller.observation().volumesForgottenAtMs).to.have.keys('pg2');
      return Promise.resolve();
    });
    await new Promise(setImmediate);
    expect((await state()).volumes).to.have.keys('pg1');
    reportAll(controller, 2);
    await eventually(async () => expect((await state()).volumes).to.have.keys('pg1', 'pg2'));
  });
});
