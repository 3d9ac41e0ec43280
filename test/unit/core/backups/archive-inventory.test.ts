import { expect } from 'chai';
import {
  containsSegment,
  countSegments,
  describeSegmentRange,
  filterSegmentsFrom,
  intersectSegmentInventories,
  createSegmentInventory,
  mergeSegmentInventories,
  subtractSegmentInventory,
} from '../../../../src/core/backups/archive/inventory';
import { type SegmentInventory, type SegmentRange } from '../../../../src/core/model/types/archive';
import {
  DEFAULT_WAL_SEGMENT_BYTES,
  type WalSegment,
} from '../../../../src/core/backups/archive/wal-files';
import fc from '../../../support/properties';

const range = (timeline: number, from: number, to: number): SegmentRange => ({
  timeline,
  from,
  to,
});

describe('an inventory', () => {
  it('groups unordered and duplicate segments into ranges', () => {
    const numbers = [7, 3, 2, 4, 7, 9, 3];
    const segments = numbers.map((number) => ({ timeline: 1, number }));
    expect(createSegmentInventory([{ timeline: 2, number: 5 }, ...segments])).to.deep.equal([
      range(1, 2, 4),
      range(1, 7, 7),
      range(1, 9, 9),
      range(2, 5, 5),
    ]);
  });

  it('keeps timelines apart', () => {
    const inventory = createSegmentInventory([
      { timeline: 1, number: 4 },
      { timeline: 2, number: 5 },
    ]);
    expect(inventory).to.have.length(2);
    expect(containsSegment(inventory, { timeline: 1, number: 5 })).to.equal(false);
    expect(containsSegment(inventory, { timeline: 2, number: 5 })).to.equal(true);
  });

  it('describes ranges by segment name', () => {
    const [one, more] = [range(1, 10, 10), range(2, 255, 257)];
    expect(describeSegmentRange(one, DEFAULT_WAL_SEGMENT_BYTES)).to.equal(
      'segment 00000001000000000000000A',
    );
    expect(describeSegmentRange(more, DEFAULT_WAL_SEGMENT_BYTES)).to.equal(
      '3 segments from 0000000200000000000000FF to 000000020000000100000001',
    );
  });

  // A quadratic algorithm would exceed the test timeout.
  it('handles 200,000 unordered, non-contiguous segments', () => {
    const segments = Array.from({ length: 200_000 }, (_, at) => ({
      timeline: 1 + (at % 3),
      number: ((at * 7919) % 200_000) * 2,
    }));
    const own = createSegmentInventory(segments);
    const peer = mergeSegmentInventories([
      range(1, 0, 399_999),
      range(2, 0, 399_999),
      range(3, 0, 399_999),
    ]);
    expect(countSegments(subtractSegmentInventory(peer, own))).to.equal(
      1_200_000 - countSegments(own),
    );
  });
});

/** Compares inventories with a slow but simple reference implementation based on sets. */
describe('inventory operations compared with set operations', () => {
  const segments = fc.array(
    fc.record({ timeline: fc.integer({ min: 1, max: 3 }), number: fc.nat(12) }),
    { maxLength: 30 },
  );
  const key = ({ timeline, number }: WalSegment): string => `${timeline}/${number}`;
  const setOf = (list: readonly WalSegment[]): ReadonlySet<string> => new Set(list.map(key));
  const everywhere = [1, 2, 3].flatMap((timeline) =>
    Array.from({ length: 14 }, (_, number) => ({ timeline, number })),
  );

  const operations: readonly {
    readonly name: string;
    readonly clever: (a: SegmentInventory, b: SegmentInventory) => SegmentInventory;
    readonly dumb: (inA: boolean, inB: boolean, number: number) => boolean;
  }[] = [
    { name: 'merge', clever: mergeSegmentInventories, dumb: (inA, inB) => inA || inB },
    { name: 'subtract', clever: subtractSegmentInventory, dumb: (inA, inB) => inA && !inB },
    { name: 'intersect', clever: intersectSegmentInventories, dumb: (inA, inB) => inA && inB },
    {
      name: 'fromNumber',
      clever: (a) => filterSegmentsFrom(a, 6),
      dumb: (inA, _, n) => inA && n >= 6,
    },
  ];

  for (const { name, clever, dumb } of operations) {
    it(name, () => {
      fc.assert(
        fc.property(segments, segments, (a, b) => {
          const [inA, inB] = [setOf(a), setOf(b)];
          const result = clever(createSegmentInventory(a), createSegmentInventory(b));
          const wanted = everywhere.filter((each) =>
            dumb(inA.has(key(each)), inB.has(key(each)), each.number),
          );
          expect(everywhere.filter((each) => containsSegment(result, each))).to.deep.equal(wanted);
          expect(countSegments(result)).to.equal(wanted.length);
          expect(result).to.deep.equal(createSegmentInventory(wanted));
        }),
      );
    });
  }
});
