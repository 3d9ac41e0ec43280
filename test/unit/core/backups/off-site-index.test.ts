/** The compact structures that hold the names of a million segments. */
import { expect } from 'chai';
import { SegmentTable } from '../../../../src/core/backups/archive/segment-table';
import { formatSegmentName } from '../../../../src/core/backups/archive/wal-files';
import { WalNameSet } from '../../../../src/core/backups/archive/wal-name-set';
import { OffSiteStoreIndex } from '../../../../src/core/backups/off-site/store-index';
import { UploadTable, type FileUpload } from '../../../../src/core/backups/off-site/upload-table';
import fc from '../../../support/properties';

const SEGMENT_BYTES = 16 * 1024 ** 2;
const segmentName = (number: number, timeline = 1): string =>
  formatSegmentName({ timeline, number }, SEGMENT_BYTES);
const itemOf = (entry: string, suffix = '.zst'): string =>
  `wal/${entry.slice(0, 16)}/${entry}-${'ab'.repeat(16)}${suffix}`;

const someName = fc
  .tuple(
    fc.integer({ min: 253, max: 258 }),
    fc.integer({ min: 1, max: 2 }),
    fc.constantFrom('', '', '', '.partial'),
  )
  .map(([number, timeline, suffix]) => segmentName(number, timeline) + suffix);

describe('the table of off-site uploads', () => {
  const someUpload = (entry: string): fc.Arbitrary<FileUpload> =>
    fc
      .record({
        item: fc.constantFrom(
          itemOf(entry),
          itemOf(entry, ''),
          itemOf(entry).replace('wal/0', 'wal/F'),
        ),
        id: fc.constantFrom('0123456789abcdef', 'ffffffff00000000'),
        key: fc.constantFrom(null, 'current' as const, 'old' as const, 'unreadable' as const),
        parts: fc.constantFrom(1, 5, 255, 256),
        finalBytes: fc.constantFrom(null, -1, 0, 4 * 1024 ** 2, 2 ** 32),
        damagedPart: fc.constantFrom(null, null, null, 0),
        isComplete: fc.constantFrom(true, true, true, false),
      })
      .map(({ isComplete, ...run }) => ({
        ...run,
        partsAfterGap: null,
        last: isComplete ? run.parts - 1 : null,
      }));

  it('returns exactly what was stored, in name order', () => {
    const change = someName.chain((entry) =>
      fc.tuple(fc.constant(entry), fc.array(someUpload(entry), { maxLength: 2 })),
    );
    const property = fc.property(fc.array(change, { maxLength: 40, size: 'max' }), (changes) => {
      const table = new UploadTable();
      for (const [entry, runs] of changes) table.set(entry, runs);
      const expected = [...new Map(changes)].filter(([, runs]) => runs.length > 0);
      expect([...table.keys()].map((entry) => [entry, table.get(entry)])).to.deep.equal(
        expected.toSorted(([a], [b]) => (a < b ? -1 : 1)),
      );
    });
    fc.assert(property, { numRuns: 300 });
  });
});

describe('two tables that share memory', () => {
  it('can still be changed independently', () => {
    const [one, other] = [new SegmentTable(1), new SegmentTable(1)];
    const names = [1, 2].map((number) => segmentName(number));
    for (const table of [one, other]) for (const name of names) table.set(name, Buffer.from([7]));
    other.shareWith(one, names[0]!);
    expect(other.get(names[0]!)?.buffer).to.equal(one.get(names[0]!)?.buffer);
    one.delete(names[0]!);
    other.set(names[1]!, Buffer.from([8]));
    const contents = [one, other].map((table) => names.map((name) => table.get(name)?.[0]));
    expect(contents).to.deep.equal([
      [undefined, 7],
      [7, 8],
    ]);
  });
});

describe('a set of WAL names', () => {
  it('behaves like a set of strings', () => {
    const property = fc.property(
      fc.array(fc.tuple(someName, fc.boolean()), { maxLength: 60, size: 'max' }),
      (changes) => {
        const [names, expected] = [new WalNameSet(SEGMENT_BYTES), new Set<string>()];
        for (const [name, isAdded] of changes) {
          for (const set of [names, expected]) set[isAdded ? 'add' : 'delete'](name);
          expect(names.has(name)).to.equal(isAdded);
        }
        expect([names.size, [...names].toSorted()]).to.deep.equal([
          expected.size,
          [...expected].toSorted(),
        ]);
      },
    );
    fc.assert(property);
  });
});

describe('the off-site index', () => {
  it('tracks damage to a segment that was stored compactly', () => {
    const index = new OffSiteStoreIndex(SEGMENT_BYTES);
    const partOf = (number: number, at: number) => ({
      ...{ item: itemOf(segmentName(number)), run: '0123456789abcdef' },
      ...{ index: at, isLast: at === 1 },
    });
    for (let number = 0; number < 300; number += 1) {
      for (const at of [1, 0]) index.add(partOf(number, at), 'old');
    }
    index.markCorrupt(partOf(100, 0));
    index.remove(partOf(200, 1));
    for (const entry of index.entries()) index.summarize(entry);
    expect(index.inventory.map(({ from, to }) => [from, to])).to.deep.equal([
      [0, 99],
      [101, 199],
      [201, 299],
    ]);
    expect([index.oldKey.size, [...index.damaged], [...index.unreadable]]).to.deep.equal([
      298,
      [segmentName(100)],
      [segmentName(100)],
    ]);
  });
});
