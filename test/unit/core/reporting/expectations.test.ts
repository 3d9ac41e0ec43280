import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  computeReliabilityEstimates,
  type FailureScenario,
} from '../../../../src/core/reporting/what-if/expectations';
import { type ServerSpec, type Spec } from '../../../../src/core/model/spec/spec';
import { spec } from '../../../support/world';
import { estimateLeaderLossDowntime } from '../../../../src/core/reporting/what-if/leader-loss';

const GIGABYTE = 1024 ** 3;
const SYNCHRONOUS = {
  replication: { synchronous: { mode: 'any', number: 1, durability: 'required' } },
} as const;

function automatic(changes: Partial<Spec> = {}, failover: Partial<Spec['failover']> = {}): Spec {
  const base = spec(changes);
  return { ...base, failover: { ...base.failover, mode: 'automatic', ...failover } };
}

function withParameters(parameters: Readonly<Record<string, string>>): Spec {
  const base = automatic();
  return { ...base, postgres: { ...base.postgres, parameters } };
}

const outage = (of: Spec, fault: FailureScenario): readonly number[] => {
  const found = computeReliabilityEstimates(of).outages.find((each) => each.fault === fault);
  return found === undefined ? [] : [found.bestMs, found.typicalMs, found.worstMs];
};

describe('estimated write downtime', () => {
  const rows: readonly { name: string; spec: Spec; node: readonly number[] }[] = [
    { name: 'the default lease', spec: automatic(), node: [4000, 4800, 6500] },
    {
      name: 'a longer lease',
      spec: automatic({}, { ttlMs: 30_000 }),
      node: [4000, 5300, 31_500],
    },
    { name: 'a delay', spec: automatic({}, { delayMs: 2_000 }), node: [6000, 6800, 8500] },
    { name: 'manual failover', spec: spec(), node: [] },
    { name: 'no standby', spec: automatic({ servers: servers('n1') }), node: [] },
    { name: 'one node', spec: automatic({ servers: servers('n1', 'n1') }), node: [] },
    {
      name: 'no failover candidate',
      spec: automatic({}, { priorities: { pg2: 0 } }),
      node: [],
    },
  ];
  for (const row of rows) {
    it(row.name, () => expect(outage(row.spec, 'node')).to.deep.equal(row.node));
  }

  it('covers a container failure on a single node', () => {
    const onOne = automatic({ servers: servers('n1', 'n1') });
    expect(outage(onOne, 'container')).to.deep.equal([4000, 4800, 6500]);
    expect(outage({ ...onOne, ...SYNCHRONOUS }, 'container')).to.deep.equal([4000, 4800, 6500]);
    expect(computeReliabilityEstimates(onOne).caveat).to.match(/same node as pg1/);
  });
});

function servers(...nodes: readonly string[]): readonly ServerSpec[] {
  return nodes.map((hostname, index) => ({
    name: `pg${index + 1}`,
    node: { hostname },
    port: 5432 + index,
  }));
}

describe('estimates compared with measurements', () => {
  // The benchmark table's columns are fault, cluster, n, and median, minimum and maximum downtime.
  const page = readFileSync(join(__dirname, '../../../../docs/development/figures.md'), 'utf8');
  const measured = page
    .split('\n')
    .map((line) => line.split('|').map((cell) => cell.trim()))
    .filter((cells) => cells.length === 13);
  const faults: readonly (readonly [start: string, fault: FailureScenario])[] = [
    ['node killed, both', 'node'],
    ['node frozen', 'node'],
    ['node killed while Swarm leader', 'swarmLeader'],
  ];
  for (const [start, fault] of faults) {
    it(start, () => {
      const rows = measured.filter(([, what]) => what?.startsWith(start) === true);
      expect(rows, 'rows of the page').not.to.have.length(0);
      for (const row of rows) {
        const replication = row[2]!.includes('asynchronous') ? {} : SYNCHRONOUS;
        const [best = 0, , worst = 0] = outage(automatic(replication), fault);
        const [least, most] = [Number(row[5]) * 1000, Number(row[6]) * 1000];
        // Allow for the delivery time of a heartbeat.
        expect(least).to.be.at.least(best - 100);
        expect(most).to.be.at.most(worst);
      }
    });
  }
});

describe('estimated data loss', () => {
  const synchronous = (durability: 'required' | 'preferred'): Spec =>
    automatic({ replication: { synchronous: { mode: 'any', number: 1, durability } } });

  it('is zero with required durability', () =>
    expect(computeReliabilityEstimates(synchronous('required')).loss.bytesMax).to.equal(0));
  it('is zero with preferred durability, and by default', () => {
    for (const each of [
      synchronous('preferred'),
      automatic({ replication: { synchronous: null } }),
    ]) {
      expect(computeReliabilityEstimates(each).loss).to.deep.equal({
        bytesMax: 0,
        because:
          'each commit waits for a standby; while none is available, a failover that would lose data requires user confirmation',
      });
    }
  });
  it('includes roles and databases that override synchronous_commit', () => {
    const role = { name: 'feed', password: 'none', memberOf: [], connectionLimit: -1 } as const;
    const database = { name: 'logs', owner: 'app', extensions: [], connectionLimit: -1 };
    const { bytesMax, because } = computeReliabilityEstimates({
      ...synchronous('required'),
      roles: [{ ...role, settings: { synchronous_commit: 'remote_apply' } }],
      databases: [{ ...database, settings: { Synchronous_Commit: 'local' } }],
    }).loss;
    expect(bytesMax).to.equal(null);
    expect(because).to.equal(
      'commits from the database logs (because of synchronous_commit); all other commits wait for a standby',
    );
  });
  it('is unbounded with asynchronous replication', () =>
    expect(computeReliabilityEstimates(automatic()).loss.bytesMax).to.equal(null));
  it('is zero with manual failover', () =>
    expect(computeReliabilityEstimates(spec()).loss.bytesMax).to.equal(0));
});

describe('estimated disk space for WAL', () => {
  const wal = (of: Spec, volumeBytes: number | null = null): number | null =>
    computeReliabilityEstimates(of, volumeBytes).wal.bytesMax;

  const rows: readonly { name: string; bytes: number | null; expected: number | null }[] = [
    { name: 'is unknown if the volume size is unknown', bytes: null, expected: null },
    { name: 'is a quarter of a large volume', bytes: 40 * GIGABYTE, expected: 10 * GIGABYTE },
    { name: 'is at least max_wal_size on a small volume', bytes: GIGABYTE, expected: GIGABYTE },
  ];
  for (const { name, bytes, expected } of rows) {
    it(name, () => expect(wal(automatic(), bytes)).to.equal(expected));
  }
  it("follows the user's parameters", () => {
    const limited = withParameters({ max_slot_wal_keep_size: '2048', max_wal_size: '512MB' });
    expect(wal(limited)).to.equal(2 * GIGABYTE);
  });
  it('can be unlimited', () => {
    const unlimited = withParameters({ max_slot_wal_keep_size: '-1' });
    expect(wal(unlimited)).to.equal(null);
    expect(computeReliabilityEstimates(unlimited).wal.because).to.match(/unlimited/);
  });
});

describe('limits of the estimates', () => {
  it('does not promise zero data loss on shared storage', () => {
    const { loss } = computeReliabilityEstimates(
      automatic({ sharedStorage: { path: '/mnt/data' } }),
    );
    expect(loss.bytesMax).to.equal(null);
    expect(loss.because).to.include('machine freezes');
  });

  it("limits a long lease to the operator's leadership, less the fencing margin", () => {
    const long = automatic({}, { ttlMs: 30_000 });
    expect(estimateLeaderLossDowntime('operatorLeader', long).worstMs).to.equal(
      estimateLeaderLossDowntime('operatorLeader', automatic()).worstMs,
    );
    expect(estimateLeaderLossDowntime('swarmLeader', long).bestMs).to.equal(4000);
  });

  it('ignores the case of parameter names', () => {
    const mixed = withParameters({ Max_WAL_Size: '8GB', Max_Slot_WAL_Keep_Size: '2GB' });
    expect(computeReliabilityEstimates(mixed).wal.bytesMax).to.equal(8 * GIGABYTE);
  });
});
