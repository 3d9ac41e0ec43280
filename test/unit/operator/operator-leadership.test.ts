import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { OperatingError } from '../../../src/core/base/errors';
import { LEADER_RECORD_NAME } from '../../../src/core/base/names';
import { type Store } from '../../../src/core/model/ports';
import { type LeaderRecord } from '../../../src/core/availability/failover/leadership';
import { type Reason } from '../../../src/core/base/reasons';
import { LeaderElection } from '../../../src/operator/leadership';
import { MemoryStore, through, type Connection } from '../../support/memory-store';

/** An operator with its own store connection and a log of its leadership callbacks. */
interface Operator {
  readonly leadership: LeaderElection;
  readonly connection: Connection;
  readonly told: string[];
  /** Whether the predecessor's leases had expired, for each takeover. */
  readonly haveLeasesExpired: boolean[];
}

describe('operator leadership', () => {
  let time: sinon.SinonFakeTimers;
  let store: MemoryStore;
  let operators: Operator[];

  beforeEach(() => {
    time = sinon.useFakeTimers({
      toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'performance'],
    });
    store = new MemoryStore();
    operators = [];
  });

  afterEach(async () => {
    const released = Promise.all(operators.map(({ leadership }) => leadership.release()));
    await time.tickAsync(10_000);
    await released;
    time.restore();
  });

  function start(name: string, own?: Store): Operator {
    const connection: Connection = { state: 'open' };
    const told: string[] = [];
    const haveLeasesExpired: boolean[] = [];
    const leadership = new LeaderElection({
      store: own ?? through(store, connection),
      clock: { monotonicMs: () => performance.now(), now: () => new Date(0) },
      log: createLogger({ silent: true }),
      self: { holder: name, address: `${name}:7700`, node: `node-${name}` },
      onElected: (epoch, areOver) => {
        told.push(`leads ${epoch}`);
        haveLeasesExpired.push(areOver);
      },
      onLeadershipLost: () => told.push('loses'),
    });
    leadership.start();
    const operator = { leadership, connection, told, haveLeasesExpired };
    operators.push(operator);
    return operator;
  }

  const record = async (): Promise<LeaderRecord> =>
    (await store.read<LeaderRecord>(LEADER_RECORD_NAME))!.value;

  it('is acquired and kept by one of two operators that start together', async () => {
    const [a, b] = [start('a'), start('b')];
    await time.tickAsync(30_000);
    expect([a.told, b.told]).to.deep.equal([['leads 1'], []]);
    expect([a.leadership.isLeading(), b.leadership.isLeading()]).to.deep.equal([true, false]);
    expect(b.leadership.leaderAddress()).to.equal('a:7700');
    expect((await record()).counter).to.be.within(29, 31);
  });

  it('lasts longer while renewals are slow, but never extends the leases of primaries', async () => {
    let delayMs = 0;
    const slow: Store = {
      ...through(store, { state: 'open' }),
      update: async (before, value) => {
        const written = await store.update(before, value);
        await new Promise((resolve) => setTimeout(resolve, delayMs));
        return written;
      },
    };
    const a = start('a', slow);
    await time.tickAsync(3_000);
    const b = start('b');
    expect(await record()).not.to.have.property('leaseMs');
    for (delayMs of [1800, 3000, 5000]) await time.tickAsync(20_000);
    expect([a.told, b.told]).to.deep.equal([['leads 1'], []]);
    expect((await record()).leaseMs).to.equal(20_000);
    expect(a.leadership.leftMs()).to.be.at.most(1000);
    delayMs = 0;
    await time.tickAsync(70_000);
    expect(await record())
      .to.include({ epoch: 1 })
      .and.not.to.have.property('leaseMs');
  });

  it('passes to the other operator immediately on release', async () => {
    const [a, b] = [start('a'), start('b')];
    await time.tickAsync(3_000);
    await a.leadership.release();
    expect(a.told).to.deep.equal(['leads 1', 'loses']);
    await time.tickAsync(600);
    expect(b.told).to.deep.equal(['leads 2']);
  });

  it('passes to the designated successor even if another operator polls first', async () => {
    const [a, b] = [start('a'), start('b')];
    await time.tickAsync(100);
    const c = start('c');
    await time.tickAsync(3_000);
    a.leadership.handOver('node-c', () => true);
    await time.tickAsync(2_600);
    expect(a.told).to.deep.equal(['leads 1', 'loses']);
    expect([b.told, c.told]).to.deep.equal([[], ['leads 2']]);
    expect(a.leadership.leaderAddress()).to.equal('c:7700');
  });

  it('is kept if a handover is no longer safe', async () => {
    const a = start('a');
    await time.tickAsync(3_000);
    a.leadership.handOver('node-c', () => false);
    await time.tickAsync(5_000);
    expect(a.told).to.deep.equal(['leads 1']);
  });

  it('continues above the highest recorded epoch if the leader record is missing', async () => {
    await store.create('pgswarm.state.orders', { cluster: 'orders', leaderEpoch: 41 });
    await store.create('pgswarm.spec.orders', { generation: 7 });
    const a = start('a');
    await time.tickAsync(3_000);
    expect(a.told).to.deep.equal(['leads 42']);
    const removed = await store.read(LEADER_RECORD_NAME);
    await store.remove(removed!);
    await time.tickAsync(10_000);
    expect(a.told.slice(1)).to.deep.equal(['loses', 'leads 43']);
  });

  it('treats leases as valid after a takeover whose response was lost', async () => {
    const a = start('a');
    await time.tickAsync(3_000);
    // The successor's first write takes effect, but its response is lost.
    let isLost = false;
    const lossy: Store = {
      ...through(store, { state: 'open' }),
      update: async (record, value) => {
        const written = await store.update(record, value);
        if (isLost) return written;
        isLost = true;
        throw new OperatingError('transient', 'AnswerLost' as Reason, 'the answer was lost');
      },
    };
    const b = start('b', lossy);
    await a.leadership.release();
    await time.tickAsync(3_000);
    expect(b.told).to.deep.equal(['leads 3']);
    expect(b.haveLeasesExpired).to.deep.equal([false]);
  });

  it('is reacquired if the designated successor does not exist', async () => {
    const a = start('a');
    await time.tickAsync(3_000);
    a.leadership.handOver('node-c', () => true);
    await time.tickAsync(5_000);
    expect(a.told).to.deep.equal(['leads 1', 'loses', 'leads 2']);
  });

  it('expires 6 s after the last renewal, before another operator takes over', async () => {
    const [a, b] = [start('a'), start('b')];
    await time.tickAsync(2_500);
    a.connection.state = 'silent';
    await time.tickAsync(5_400);
    expect(a.leadership.isLeading()).to.equal(true);
    await time.tickAsync(200);
    expect(a.told).to.deep.equal(['leads 1', 'loses']);
    expect(b.told).to.deep.equal([]);
    await time.tickAsync(2_000);
    expect(b.told).to.deep.equal(['leads 2']);
    a.connection.state = 'open';
    await time.tickAsync(5_000);
    expect(a.leadership.leaderAddress()).to.equal('b:7700');
  });

  it('resumes in a new epoch after a 20 s Raft outage', async () => {
    const [a, b] = [start('a'), start('b')];
    await time.tickAsync(3_000);
    for (const { connection } of operators) connection.state = 'silent';
    await time.tickAsync(20_000);
    expect([a, b].map(({ leadership }) => leadership.isLeading())).to.deep.equal([false, false]);
    for (const { connection } of operators) connection.state = 'open';
    await time.tickAsync(4_000);
    expect([a, b].filter(({ leadership }) => leadership.isLeading())).to.have.length(1);
    expect((await record()).epoch).to.equal(2);
  });

  it('survives a renewal whose response was lost', async () => {
    const a = start('a');
    await time.tickAsync(1_000);
    a.connection.state = 'deaf';
    await time.tickAsync(2_500);
    a.connection.state = 'open';
    await time.tickAsync(10_000);
    expect(a.told).to.deep.equal(['leads 1']);
    expect(a.leadership.isLeading()).to.equal(true);
  });

  it('expires for a frozen process before any of its timers run', async () => {
    const a = start('a');
    await time.tickAsync(1_000);
    expect(a.leadership.isLeading()).to.equal(true);
    time.setSystemTime(0);
    time.jump(60_000);
    expect(a.leadership.leftMs()).to.equal(0);
  });
});
