import { expect } from 'chai';
import {
  advanceLsn,
  formatLsn,
  locateLsn,
  offsetInSegment,
} from '../../../../src/core/postgres/lsn';
import {
  along,
  bytesBehind,
  byTimelineThenLsn,
  comparePositions,
  hasReached,
  type Position,
  positionAt,
  spanOf,
} from '../../../../src/core/postgres/position';
import { type TimelineHistory } from '../../../../src/core/postgres/timelines';
import fc from '../../../support/properties';

const NAMED = { diverged: 'diverged', unknown: 'unknown' } as const;
const LENGTH = 20;
/** The model's WAL crosses 1/0, where the order of the strings differs from that of the LSNs. */
const lsnOf = (offset: number): string => formatLsn(0xffff_fffcn + BigInt(offset));

/** Each character of `wal` stands for one byte, and names the branch that wrote it. */
interface Branch extends TimelineHistory {
  readonly start: number;
  readonly wal: string;
}

const promotions = fc.array(fc.record({ parent: fc.nat(), after: fc.nat(1), skipped: fc.nat(1) }), {
  maxLength: 8,
});

function trees(reusesIds: boolean): fc.Arbitrary<readonly Branch[]> {
  return promotions.map((all) => {
    const tree: Branch[] = [{ timeline: 1, history: [], start: 0, wal: '0'.repeat(LENGTH) }];
    for (const { parent: index, after, skipped } of all) {
      const parent = tree[index % tree.length]!;
      const start = parent.start + 1 + after;
      const timeline = reusesIds ? parent.timeline + 1 + skipped : tree.length + 1;
      const history = [...parent.history, { timeline: parent.timeline, endLsn: lsnOf(start) }];
      // No comparison of positions can distinguish two timelines with identical history files.
      const key = JSON.stringify([timeline, history]);
      if (tree.some((each) => JSON.stringify([each.timeline, each.history]) === key)) continue;
      const wal = parent.wal.slice(0, start).padEnd(LENGTH, String(tree.length));
      tree.push({ timeline, history, start, wal });
    }
    return tree;
  });
}

function forAllPairs(
  reusesIds: boolean,
  check: (a: Position, b: Position, expected: number | 'diverged') => void,
): void {
  const property = fc.property(trees(reusesIds), fc.nat(LENGTH), fc.nat(LENGTH), (tree, x, y) => {
    for (const a of tree) {
      for (const b of tree) {
        const isOrdered = a.wal.startsWith(b.wal.slice(0, Math.min(x, y)));
        check(positionAt(a, lsnOf(x)), positionAt(b, lsnOf(y)), isOrdered ? x - y : 'diverged');
      }
    }
  });
  fc.assert(property, { numRuns: 1000 });
}

const withoutHistory = ({ timeline, lsn }: Position): Position => ({ timeline, lsn });

describe('WAL positions', () => {
  it('are ordered exactly if one WAL is a prefix of the other, even with reused timeline IDs', () => {
    forAllPairs(true, (a, b, expected) => {
      expect([
        comparePositions(a, b, NAMED),
        hasReached(a, b, NAMED),
        bytesBehind(a, b, NAMED),
      ]).to.deep.equal(
        expected === 'diverged'
          ? [expected, expected, expected]
          : [expected, expected >= 0, Math.max(0, -expected)],
      );
    });
  });

  it('are compared with one history if it contains the other timeline, and are otherwise unknown', () => {
    forAllPairs(false, (a, b, expected) => {
      const contains = ({ timeline, history = [] }: Position, other: Position): boolean =>
        [...history, { timeline }].some((each) => each.timeline === other.timeline);
      expect([
        comparePositions(a, withoutHistory(b), NAMED),
        comparePositions(withoutHistory(a), b, NAMED),
        comparePositions(withoutHistory(a), withoutHistory(b), NAMED),
      ]).to.deep.equal(
        [contains(a, b), contains(b, a), a.timeline === b.timeline].map((isKnown) =>
          isKnown ? expected : 'unknown',
        ),
      );
    });
  });

  it('are unknown if one is missing', () => {
    const position = { timeline: 1, lsn: '0/0' };
    expect(hasReached(position, null, NAMED)).to.equal('unknown');
    expect(bytesBehind(null, position, NAMED)).to.equal('unknown');
  });

  it('cannot be compared without a result for both exceptions', () => {
    const position = { timeline: 1, lsn: '0/0' };
    // @ts-expect-error `unknown` is not handled.
    hasReached(position, position, { diverged: false });
    // @ts-expect-error `diverged` is not handled.
    hasReached(position, position, { unknown: false });
    // @ts-expect-error The timeline is missing.
    hasReached({ lsn: '0/0' }, position, NAMED);
  });

  it('sort by timeline before LSN', () => {
    const sorted = [
      { timeline: 1, lsn: '0/F' },
      { timeline: 1, lsn: '0/10' },
      { timeline: 2, lsn: '0/8' },
    ];
    expect(sorted.toReversed().toSorted(byTimelineThenLsn)).to.deep.equal(sorted);
  });

  it('behave like numbers within one history', () => {
    fc.assert(
      fc.property(fc.nat(LENGTH), fc.nat(LENGTH), (x, y) => {
        const [wal, a, b] = [along({ timeline: 1 }), lsnOf(x), lsnOf(y)];
        expect(wal.compare(a, b)).to.equal(x - y);
        expect(wal.bytesBetween(a, b)).to.equal(Math.max(0, y - x));
        expect(wal.earliest(a, b)).to.equal(lsnOf(Math.min(x, y)));
        expect(wal.furthest(null, a, undefined, b)).to.equal(lsnOf(Math.max(x, y)));
        expect(spanOf({ a, b }, 'a', 'b')).to.equal(y - x);
        expect(spanOf({ a, b: null }, 'a', 'b')).to.equal(null);
        expect(advanceLsn(a, y - x)).to.equal(b);
      }),
    );
  });

  it('map to exact file offsets, even beyond 2^53 bytes', () => {
    const [lsn, segmentBytes] = ['FFFFFFFF/1000001', 2 ** 24];
    expect(locateLsn(lsn, segmentBytes)).to.deep.equal({ number: 0xff_ffff_ff01, offset: 1 });
    expect(offsetInSegment(lsn, 0xff_ffff_ff02, segmentBytes)).to.equal(1 - segmentBytes);
  });
});
