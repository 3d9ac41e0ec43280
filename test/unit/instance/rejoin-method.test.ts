import { expect } from 'chai';
import { type Upstream } from '../../../src/core/postgres/replication-types';
import {
  applyComparisonResult,
  clearComparisonResult,
  hasWalComparisonResult,
  chooseRejoinMethod,
  getRejoinState,
  type RejoinContext,
  type RejoinState,
  type RejoinMethodName,
  type UpstreamComparison,
} from '../../../src/instance/rejoin/rejoin-method';

const DIVERGED: UpstreamComparison = {
  kind: 'diverged',
  fork: { timeline: 1, endLsn: '0/3000060' },
};
const OUTRUN: UpstreamComparison = { kind: 'outrun', segment: '000000010000000000000003' };
const UPSTREAM: Upstream = {
  ...{ server: 'pg2', host: 'pg2', port: 5432, slot: 'pgswarm_pg1', systemIdentifier: '7' },
};

const facts = (changes: Partial<RejoinContext>): RejoinContext => ({
  ...{ upstream: 'pg2', isRewindInterrupted: false, comparison: { kind: 'aligned' }, failed: {} },
  ...changes,
});

const rows: readonly {
  readonly name: string;
  readonly facts: Partial<RejoinContext>;
  readonly rung: RejoinMethodName;
  readonly because: string;
}[] = [
  { name: 'starts a server that has not diverged', facts: {}, rung: 'start', because: '' },
  {
    name: 'rewinds a diverged server',
    facts: { comparison: DIVERGED },
    rung: 'rewind',
    because: 'the local WAL extends past 0/3000060, where pg2 forked from timeline 1',
  },
  {
    name: 'reclones a diverged server after a failed rewind, and gives both reasons',
    facts: { comparison: DIVERGED, failed: { rewind: 'pg_rewind: no' } },
    rung: 'reclone',
    because:
      'the local WAL extends past 0/3000060, where pg2 forked from timeline 1; pg_rewind: no',
  },
  {
    name: 'always reclones a partially rewound server',
    facts: { isRewindInterrupted: true, comparison: DIVERGED },
    rung: 'reclone',
    because:
      'an interrupted rewind left the data directory unusable; ' +
      'an interrupted rewind cannot be retried',
  },
  {
    name: 'reclones if the upstream has removed required WAL',
    facts: { comparison: OUTRUN },
    rung: 'reclone',
    because:
      'pg2 has already removed WAL segment 000000010000000000000003; ' +
      'pg_rewind can only repair a timeline divergence',
  },
  {
    name: 'reclones a server that has not diverged but cannot replicate',
    facts: { failed: { start: 'not in this history' } },
    rung: 'reclone',
    because: 'not in this history; pg_rewind can only repair a timeline divergence',
  },
  {
    name: 'starts a server despite an earlier failed rewind',
    facts: { failed: { rewind: 'pg_rewind: no' } },
    rung: 'start',
    because: '',
  },
];

describe('rejoin method selection', () => {
  for (const { name, facts: changes, rung, because } of rows) {
    it(name, () => {
      expect(chooseRejoinMethod(facts(changes))).to.deep.equal({ name: rung, because });
    });
  }

  it('never starts a diverged or partially rewound server, regardless of earlier failures', () => {
    const standings: readonly UpstreamComparison[] = [DIVERGED, OUTRUN, { kind: 'aligned' }];
    const failures: readonly RejoinState['failed'][] = [
      ...[{}, { start: 's' }, { rewind: 'r' }, { start: 's', rewind: 'r' }],
    ];
    for (const comparison of standings) {
      for (const failed of failures) {
        for (const isRewindInterrupted of [false, true]) {
          const { name } = chooseRejoinMethod(facts({ comparison, failed, isRewindInterrupted }));
          if (name === 'start') {
            expect([comparison.kind, isRewindInterrupted]).to.eql(['aligned', false]);
          }
          if (name === 'rewind') {
            expect([comparison.kind, isRewindInterrupted]).to.eql(['diverged', false]);
          }
          if (name !== 'reclone') expect(failed[name]).to.equal(undefined);
        }
      }
    }
  });
});

describe('the rejoin state', () => {
  const known: RejoinState = {
    ...{
      upstream: UPSTREAM,
      comparison: null,
      replicationError: 'removed',
      isDivergenceRuledOut: false,
    },
    failed: { rewind: 'no' },
  };

  it('is reset when the upstream changes', () => {
    expect(getRejoinState(known, { ...UPSTREAM, slot: 'another' })).to.equal(known);
    expect(getRejoinState(known, { ...UPSTREAM, server: 'pg3' })).to.deep.include({
      ...{ replicationError: null, failed: {} },
    });
    expect(getRejoinState(null, UPSTREAM).comparison).to.equal(null);
  });

  it('rules out a plain start after the second unexplained failure', () => {
    const once = applyComparisonResult(known, { kind: 'aligned' });
    expect(once).to.deep.include({
      replicationError: null,
      isDivergenceRuledOut: true,
      failed: known.failed,
    });
    const twice = applyComparisonResult(
      { ...once, replicationError: 'again' },
      { kind: 'aligned' },
    );
    expect(twice.failed).to.deep.equal({ rewind: 'no', start: 'again' });
  });

  it('records a comparison result that explains the failure', () => {
    expect(applyComparisonResult(known, OUTRUN)).to.deep.equal({ ...known, comparison: OUTRUN });
  });

  it('has no findings at the first start', () => {
    const first = applyComparisonResult(getRejoinState(null, UPSTREAM), { kind: 'aligned' });
    expect(hasWalComparisonResult(first)).to.equal(true);
    expect(hasWalComparisonResult(clearComparisonResult(first))).to.equal(false);
    expect(hasWalComparisonResult(clearComparisonResult(known))).to.equal(true);
  });
});
