import { expect } from 'chai';
import { type Assignment } from '../../../src/core/model/protocol';
import {
  assignmentRejectionReason,
  shouldDeferAssignment,
  replaceUnknownTask,
} from '../../../src/instance/lease/assignment-validation';
import { primaryWith } from '../../integration/support/assignments';

const assignment = (changes: Partial<Assignment> = {}): Assignment => ({
  cluster: 'orders',
  server: 'pg1',
  leaderEpoch: 5,
  term: 3,
  task: { kind: 'wait', because: 'test' },
  settings: {
    parameters: {},
    hba: [],
    subnet: '10.0.200.0/24',
    database: 'app',
    owner: 'app',
    archive: { compression: 'zstd', timeoutMs: 300_000 },
    retention: { keep: null, maxAgeMs: null },
  },
  reportEveryMs: 1000,
  ttlMs: 5000,
  rollCall: null,
  others: [],
  backup: null,
  scratchRestore: null,
  plannedRestore: null,
  ...changes,
});

const rows: readonly {
  readonly name: string;
  readonly received: Partial<Assignment>;
  readonly first?: boolean;
  readonly because?: string;
}[] = [
  { name: 'the first assignment', received: { term: 0, leaderEpoch: 0 }, first: true },
  { name: 'a repeated assignment', received: {} },
  { name: 'a new term', received: { term: 4 } },
  { name: 'a new leader', received: { leaderEpoch: 6 } },
  { name: 'an older term', received: { term: 2 }, because: 'outdated term (term 2,' },
  {
    name: 'an older term from a newer leader',
    received: { term: 2, leaderEpoch: 9 },
    because: 'term 2',
  },
  {
    name: 'an older leader',
    received: { leaderEpoch: 4 },
    because: 'former operator leader (epoch 4,',
  },
  {
    name: 'an older leader with a newer term',
    received: { leaderEpoch: 4, term: 9 },
    because: 'epoch 4',
  },
  { name: 'a different server', received: { server: 'pg2' }, because: 'is for server pg2' },
  { name: 'a different cluster', received: { cluster: 'x' }, first: true, because: 'of cluster x' },
];

describe('an assignment', () => {
  for (const { name, received, first = false, because = null } of rows) {
    it(`is ${because === null ? 'accepted' : 'ignored'}: ${name}`, () => {
      const found = assignmentRejectionReason(
        assignment(received),
        first ? null : assignment(),
        assignment(),
      );
      if (because === null) expect(found).to.equal(null);
      else expect(found).to.include(because);
    });
  }
});

describe('task compatibility', () => {
  it('replaces an unknown task with a wait task that explains the reason', () => {
    const task = { kind: 'hibernate' } as unknown as Assignment['task'];
    expect(replaceUnknownTask(assignment({ task })).task).to.deep.equal({
      kind: 'wait',
      because:
        'a newer operator assigned the task "hibernate", which this version of the instance manager does not support',
    });
  });

  it('leaves a known task unchanged', () => {
    const known = assignment({ task: { kind: 'stop', because: 'test' } });
    expect(replaceUnknownTask(known)).to.equal(known);
  });
});

describe('a new lease contract', () => {
  const under = (ttlMs: number, ...peers: readonly string[]): Partial<Assignment> => ({
    task: primaryWith({ contract: { ttlMs, peers } }),
  });
  const before = assignment(under(5000, 'pg2'));
  const cases: readonly (readonly [string, Partial<Assignment>, number | null, boolean])[] = [
    ['adds a peer, without a lease', under(5000, 'pg2', 'pg3'), null, true],
    ['has shorter leases, without a lease', under(4000, 'pg2'), null, true],
    ['comes with a lease', under(5000, 'pg2', 'pg3'), 4000, false],
    ['comes with a lease that is about to expire', under(5000, 'pg2', 'pg3'), 700, true],
    ['comes with a short but full-length lease', under(2000, 'pg2', 'pg3'), 2000, false],
    ['is unchanged', under(5000, 'pg2'), null, false],
    ['disables leases', { task: primaryWith() }, null, false],
    ['belongs to a new term', { ...under(4000, 'pg3'), term: 4 }, null, false],
    ['is replaced by a stop task', { task: { kind: 'stop', because: '' } }, null, false],
  ];
  for (const [name, changes, leaseMs, isTooEarly] of cases) {
    it(`${name}: ${isTooEarly ? 'deferred' : 'accepted'}`, () => {
      expect(shouldDeferAssignment(assignment(changes), before, leaseMs)).to.equal(isTooEarly);
    });
  }
});
