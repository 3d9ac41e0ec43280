/** The default of `replication.synchronous`, and how an existing cluster gets it. */
import { expect } from 'chai';
import { validateDocument } from '../../../../src/adapters/files/documents';
import { runCli } from '../../../../src/cli/main';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { decide } from '../../../../src/core/reconcile/decide';
import { stateRecordName } from '../../../../src/core/base/names';
import { findChanges } from '../../../../src/core/reporting/notifications/changes';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { type PrimaryReport } from '../../../../src/core/model/protocol';
import { resolveReplication } from '../../../../src/core/availability/replication/default-durability';
import {
  NO_PACES,
  reportSlowStandbys,
  trackPaces,
} from '../../../../src/core/availability/replication/slow-standbys';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../../src/core/model/state';
import { acts, portsOf, recordingOutput, running, world } from '../../../support/cli-ports';
import { document, server } from '../../../support/documents';
import { empty, withState } from '../../../support/world';

const ANY_1 = { mode: 'any', number: 1, durability: 'preferred' };
const THREE = [server('pg1', 'n1'), server('pg2', 'n2'), server('pg3', 'n3')];

type File = NonNullable<Parameters<typeof document>[0]>;
const specOf = (changes: File = {}): Spec => validateDocument(document(changes)).spec!;

describe('the default durability', () => {
  const ALL = ['n1', 'n2', 'n3'];
  const rows: readonly (readonly [string, File, readonly string[], object | null])[] = [
    ['a pair', {}, ALL, ANY_1],
    ['three servers', { servers: THREE }, ALL, ANY_1],
    ['one server', { servers: THREE.slice(0, 1) }, ALL, null],
    ['manual failover', { failover: { mode: 'manual' } }, ALL, null],
    ['shared storage', { sharedStorage: { path: '/mnt/orders' } }, ALL, null],
    ['a standby with priority 0', { failover: { priorities: { pg2: 0 } } }, ALL, null],
    ['a delayed standby', { servers: [THREE[0]!, { ...THREE[1]!, applyDelay: '1h' }] }, ALL, null],
    ['a pair with one manager', {}, ['n1'], ANY_1],
    ['a pair on the only two managers', {}, ['n1', 'n2'], null],
    ['three servers with two managers', { servers: THREE }, ['n1', 'n2'], ANY_1],
    [
      'two managers that host the only candidates',
      { servers: THREE, failover: { priorities: { pg3: 0 } } },
      ['n1', 'n2'],
      null,
    ],
    ['synchronous: true', { replication: { synchronous: true } }, ['n1', 'n2'], ANY_1],
  ];
  for (const [name, file, managers, synchronous] of rows) {
    it(`is ${synchronous === null ? 'no' : 'one'} synchronous standby for ${name}`, () => {
      const nodes = empty().observation.swarm!.nodes.map((node) => ({
        ...node,
        isManager: managers.includes(node.hostname),
      }));
      expect(resolveReplication(specOf(file), null, nodes)).to.deep.equal({ synchronous });
    });
  }

  it('does not apply to synchronous: false', () => {
    const spec = specOf({ replication: { synchronous: false } });
    expect(resolveReplication(spec, null, undefined)).to.deep.equal({
      synchronous: null,
      isAsynchronous: true,
    });
  });
});

describe('commits with only one copy', () => {
  const statusOf = (situation: ClusterSnapshot) =>
    buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation));

  it('are shown if the default has no standby to wait for', () => {
    const { synchronous } = statusOf(running(specOf({ failover: { mode: 'manual' } })));
    expect(synchronous).to.deep.equal({ wanted: null, guaranteed: null });
    const declared = specOf({ replication: { synchronous: false } });
    expect(statusOf(running(declared)).synchronous).to.equal(null);
  });

  it('are notified after two minutes', () => {
    const fenced = withState(running(specOf()), { fenced: ['pg2'] });
    const status = statusOf(acts({ ...fenced, now: '2026-01-01T00:11:00.000Z' }));
    const { announced } = findChanges(undefined, status, '2026-01-01T00:11:00.000Z');
    const sentAt = (time: string): string =>
      findChanges(announced, status, `2026-01-01T${time}.000Z`)
        .notifications.map(({ message }) => message)
        .join();
    expect(sentAt('00:12:59')).not.to.include('only one copy');
    expect(sentAt('00:13:00')).to.include('new commits have only one copy, on pg1');
  });
});

describe('a cluster from before the default was synchronous', () => {
  function old(spec: Spec): ClusterSnapshot {
    const situation = running(spec);
    const state = { ...situation.state!, usesDefaultDurability: false };
    return acts({ ...situation, state });
  }

  async function pgswarm(situation: ClusterSnapshot, line: string) {
    const made = { ...(await world(situation)), images: { 'pgswarm:pg18': ['PG_MAJOR=18'] } };
    const output = recordingOutput();
    const code = await runCli(line.split(' '), portsOf(made, output));
    const state = await made.store.read<ClusterState>(stateRecordName('orders'));
    const text = output.text().replaceAll(/\s+/g, ' ');
    return { code, text, hasDefault: state?.value.usesDefaultDurability === true };
  }

  it('stays asynchronous if its file is applied again, and the plan says so', async () => {
    const situation = old(specOf());
    expect(situation.state?.sync.wanted).to.equal(null);
    const { text } = await pgswarm(situation, 'plan -f examples/pair.yaml');
    expect(text).to.include('data loss on failover: up to 16MB');
    expect(text).to.include('With pgswarm upgrade orders, commits begin to wait for a standby');
    const applied = await pgswarm(situation, 'apply -f examples/pair.yaml');
    expect(applied).to.include({ code: 0, hasDefault: false });
  });

  for (const image of [undefined, 'pgswarm:pinned']) {
    it(`gets the default from pgswarm upgrade, with ${image ?? "the operator's image"}`, async () => {
      const result = await pgswarm(
        old(specOf(image === undefined ? {} : { image })),
        'upgrade orders --wait 1',
      );
      expect(result.hasDefault).to.equal(true);
      expect(result.text).to.include('From now on, commits wait for a standby');
    });
  }

  it('is not changed by an upgrade that is refused', async () => {
    const result = await pgswarm(old(specOf()), 'upgrade orders --image pgswarm:pg18');
    expect(result).to.include({ code: 1, hasDefault: false });
  });
});

describe('a slow standby', () => {
  /** Each sample has a time, the primary's position and the standby's. Returns when it was slow. */
  function listSlowTimes(samples: readonly (readonly [number, number, number | null])[]): number[] {
    let paces = NO_PACES;
    return samples.flatMap(([atMs, written, flushed]) => {
      const flushedLsn = `0/${flushed ?? 0}`;
      const row = { server: 'pg2', state: 'streaming', flushedLsn };
      const sample = { timeline: 1, lsn: `0/${written}`, standbys: flushed === null ? [] : [row] };
      paces = trackPaces(paces, sample as unknown as PrimaryReport, atMs);
      return reportSlowStandbys(paces).slowStandbys?.includes('pg2') === true ? [atMs] : [];
    });
  }
  const eachSecond = (count: number, at: (second: number) => readonly [number, number | null]) =>
    Array.from({ length: count }, (_, second) => [second * 1000, ...at(second)] as const);

  it('is not one that is idle, or always a little behind', () => {
    expect(listSlowTimes(eachSecond(30, () => [5, 5]))).to.deep.equal([]);
    expect(listSlowTimes(eachSecond(30, (second) => [second + 1, second]))).to.deep.equal([]);
  });

  it('is one that flushes nothing, until it has kept up for ten seconds', () => {
    const times = listSlowTimes(
      eachSecond(30, (second) => [9, second < 3 ? 5 : second < 6 ? null : 9]),
    );
    expect([times[0], times.at(-1), times.length]).to.deep.equal([2_000, 11_000, 10]);
  });

  it('is one that advances, but stays more than a second behind', () => {
    const times = listSlowTimes(eachSecond(30, (second) => [second + 2, second]));
    expect([times[0], times.length]).to.deep.equal([10_000, 20]);
  });

  it('is not blamed for a stall of the primary', () => {
    expect(
      listSlowTimes([
        [0, 9, 5],
        [8_000, 9, 5],
        [8_010, 9, 5],
        [8_500, 9, 9],
      ]),
    ).to.deep.equal([]);
  });
});
