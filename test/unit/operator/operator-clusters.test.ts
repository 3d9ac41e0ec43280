/** Tests how one operator takes over multiple clusters and routes Docker events to them. */
import { expect } from 'chai';
import { createLogger } from 'winston';
import { specRecordName, stateRecordName } from '../../../src/core/base/names';
import { type StoredRecord } from '../../../src/core/model/ports';
import { createLink } from '../../../src/core/availability/overlay/links';
import { Operator } from '../../../src/operator/operator';
import { eventually } from '../../support/eventually';
import { MemoryStore } from '../../support/memory-store';
import { IMAGE, pairsNamed, type Pair } from '../../bench/scale/clusters';

/** These fields identify a report and are not part of its payload. */
const KEYS = ['cluster', 'server', 'bootId', 'sequence'];

const NAMED = ['audit', 'orders', 'orders-eu'];

describe('an operator with multiple clusters', () => {
  let store: MemoryStore;
  let operator: Operator;
  let pairs: readonly Pair[];
  /** The clusters for which Swarm was queried, in order. */
  let looks: string[];
  /** The result that the fake Swarm returns for each step. */
  let applied: Promise<void>;
  let successors: (string | null)[];

  async function declare(clusters: readonly string[]): Promise<void> {
    pairs = pairsNamed(clusters);
    for (const { name, record, state } of pairs) {
      await store.create(specRecordName(name), record);
      await store.create(stateRecordName(name), state);
    }
  }

  beforeEach(() => {
    [store, looks, applied] = [new MemoryStore(), [], Promise.resolve()];
    successors = [];
    operator = new Operator({
      store,
      swarm: {
        observe: (cluster) => {
          looks.push(cluster);
          return Promise.resolve({ ...pairOf(cluster).swarm, seenAtMs: performance.now() });
        },
        apply: () => applied,
        watch: () => () => undefined,
      },
      clock: { monotonicMs: () => performance.now(), now: () => new Date() },
      log: createLogger({ silent: true }),
      newUid: () => 'uid',
      image: IMAGE,
      node: 'n3',
      fingerprints: (cluster) => pairOf(cluster).fingerprints,
      leadership: {
        isLeading: () => true,
        leftMs: () => 6_000,
        leaderAddress: () => null,
        handOver: () => undefined,
        resign: ({ successor }) => successors.push(successor),
      },
    });
  });
  afterEach(() => operator.stopLeading());

  const pairOf = (cluster: string): Pair => pairs.find(({ name }) => name === cluster)!;

  /** Waits until every cluster has made its first decision. */
  async function atRest(): Promise<void> {
    await eventually(() => {
      expect(operator.clusters().map((each) => operator.controller(each).detail())).not.to.include(
        null,
      );
      return Promise.resolve();
    });
  }

  it('has no status for metrics and notifications until the servers have had time to report', async () => {
    await declare(['orders']);
    await operator.startLeading(2, true);
    await atRest();
    expect(operator.getStatus('orders').status?.phase).to.equal('Unavailable');
    expect(operator.statuses()).to.deep.equal(new Map([['orders', null]]));
  });

  for (const [heard, expected] of [
    [[], ['n1']],
    [['audit'], []],
  ] as const) {
    it(`${expected.length === 0 ? 'stays' : 'makes way'} if it hears ${heard.length} of its clusters`, async () => {
      await declare(NAMED);
      await operator.startLeading(1, true);
      await atRest();
      for (const report of heard.flatMap((name) => pairOf(name).reports)) operator.report(report);
      const self = { node: 'n3', address: '10.0.0.3' };
      const links = [createLink({ node: 'n1', address: '10.0.0.1' })];
      for (const nowMs of [0, 30_000]) operator.noticeOverlay({ self, links, nowMs }, true);
      expect(successors).to.deep.equal(expected);
    });
  }

  const CASES: readonly (readonly [string, { type: string; name: string }, readonly string[]])[] = [
    ['its service', { type: 'service', name: 'pgswarm-orders-pg1' }, ['orders']],
    ['its secret', { type: 'secret', name: 'pgswarm.orders.owner.1a2b3c4d' }, ['orders']],
    [
      'a service whose name matches two clusters',
      { type: 'service', name: 'pgswarm-orders-eu-pg1' },
      ['orders', 'orders-eu'],
    ],
    ['a node', { type: 'node', name: 'n1' }, NAMED],
    ['a network, which may overlap any subnet', { type: 'network', name: 'pgswarm-orders' }, NAMED],
    ['an unrelated service, which may use a port', { type: 'service', name: 'web' }, NAMED],
    [
      'a reconnection, which may mean that events were missed',
      { type: 'connection', name: 'unix:///run/docker.sock' },
      NAMED,
    ],
  ];
  for (const [what, event, concerned] of CASES) {
    it(`refreshes ${concerned.join(', ')} after a Docker event for ${what}`, async () => {
      await declare(NAMED);
      await operator.startLeading(1, true);
      await atRest();
      looks = [];
      operator.changed(event);
      // Idle controllers query Swarm within the same event loop turn.
      await new Promise(setImmediate);
      expect(looks.toSorted()).to.deep.equal(concerned);
    });
  }

  it('keeps reporting a rejected file in the folder after a successful Git poll', async () => {
    await declare(['orders']);
    await operator.startLeading(1, true);
    await atRest();
    const specValid = (): unknown =>
      operator
        .controller('orders')
        .status()
        ?.conditions.find(({ type }) => type === 'SpecValid');
    operator.refuseSpec('orders', 'invalid port', 'folder');
    operator.refuseSpec('orders', 'invalid name', 'git');
    expect(specValid()).to.include({ message: 'invalid port\ninvalid name' });
    operator.refuseSpec('orders', null, 'git');
    expect(specValid()).to.include({ status: 'False', message: 'invalid port' });
    operator.refuseSpec('orders', null, 'folder');
    expect(specValid()).to.include({ status: 'True' });
  });

  it('reports a cluster as unknown only after listing the store', async () => {
    await declare(NAMED);
    const begun = operator.startLeading(1, true);
    expect(() => operator.controller('audit'))
      .to.throw()
      .with.property('kind', 'transient');
    await begun;
    expect(operator.controller('audit').cluster).to.equal('audit');
    expect(() => operator.controller('absent'))
      .to.throw('existing clusters: audit, orders, orders-eu')
      .with.property('kind', 'refused');
  });

  // Regression: a number in a report's `archive` field crashed each operator leader in turn.
  it('keeps running when a server sends malformed reports', async () => {
    await declare(['orders']);
    await operator.startLeading(1, true);
    await atRest();
    const controller = operator.controller('orders');
    const [first, second] = pairOf('orders').reports;
    operator.report(first!);
    let { sequence } = second!;
    const refused: string[] = [];
    for (const field of Object.keys(second!).filter((name) => !KEYS.includes(name))) {
      for (const value of [5, 'x', null, {}, [5]]) {
        sequence += 1;
        try {
          operator.report({ ...second!, sequence, [field]: value });
        } catch (error) {
          expect(error).to.have.property('code', 'ReportNotUnderstood');
          refused.push(field);
        }
        expect(controller.status()?.servers).to.have.length(2);
        expect(() => controller.decide()).not.to.throw();
      }
    }
    expect(refused).to.include.members(['postgres', 'archive', 'backups']);
    expect(operator.report({ ...second!, sequence: sequence + 1 })).to.have.property('assignment');
  });

  it("renews the primary's lease if its malformed report affects only the status", async () => {
    await declare(['orders']);
    await operator.startLeading(1, true);
    await atRest();
    const [first, second] = pairOf('orders').reports;
    for (const each of [first!, second!]) operator.report(each);
    const primary = operator.controller('orders').status()?.primary;
    const [ofPrimary, ofStandby] =
      first!.server === primary ? [first!, second!] : [second!, first!];
    const nonsense = { backups: 5 } as unknown as Partial<typeof ofPrimary>;
    const next = (report: typeof ofPrimary) => ({
      ...report,
      ...nonsense,
      sequence: report.sequence + 1,
    });
    expect(() => operator.report(next(ofStandby)))
      .to.throw()
      .with.property('code', 'ReportNotUnderstood');
    expect(operator.report(next(ofPrimary)))
      .to.have.property('leaseMs')
      .that.is.greaterThan(0);
  });

  it("renews the primary's lease so that it can stop cleanly when the cluster is deleted", async () => {
    await declare(['orders']);
    const [{ record }] = pairs as [Pair];
    const stored = (await store.read<typeof record>(specRecordName('orders')))!;
    await store.update(stored, { ...record, deletion: { removeVolumes: false } });
    applied = new Promise(() => undefined);
    await operator.startLeading(1, true);
    const primary = pairOf('orders').state.primary;
    const report = pairOf('orders').reports.find(({ server }) => server === primary)!;
    const answer = operator.report(report);
    expect(answer).to.have.nested.property('assignment.task.kind', 'wait');
    expect(answer).to.have.property('leaseMs').that.is.greaterThan(0);
  });

  it('limits the number of concurrent takeovers', async () => {
    const clusters = Array.from({ length: 20 }, (_, index) => `db-${index}`);
    await declare(clusters);
    let [atOnce, most] = [0, 0];
    const update = store.update.bind(store);
    store.update = async <T>(record: StoredRecord<unknown>, value: T): Promise<StoredRecord<T>> => {
      atOnce += 1;
      most = Math.max(most, atOnce);
      await new Promise(setImmediate);
      atOnce -= 1;
      return await update(record, value);
    };
    await operator.startLeading(2, true);
    expect(operator.clusters()).to.have.length(20);
    expect(most).to.be.within(4, 8);
  });
});
