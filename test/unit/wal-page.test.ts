/** Tests the comparison of a standby's WAL with its upstream's, by page and by byte. */
import { expect } from 'chai';
import { endBeforeHeader, originOf, partingOf } from '../../src/core/postgres/wal-page';

describe('a page of WAL', () => {
  const since = { timeline: 7, sinceLsn: '0/C001000' };

  for (const { name, address, page, expected } of [
    { name: 'of the timeline', address: 0xd000000n, page: { timeline: 7, address: 0xd000000n } },
    {
      name: 'of the timeline before, renamed with its own number',
      address: 0xd000000n,
      page: { timeline: 6, address: 0xd000000n },
      expected: 'left over',
    },
    {
      name: 'from before the timeline began',
      address: 0xc000000n,
      page: { timeline: 6, address: 0xc000000n },
    },
    {
      name: 'in the midst of which the timeline began',
      address: 0xc000000n,
      page: { timeline: 5, address: 0xc000000n },
    },
    {
      name: 'renamed for future use: recovery does not read it',
      address: 0xe000000n,
      page: { timeline: 6, address: 0x3000000n },
      expected: 'empty',
    },
    {
      name: 'never written',
      address: 0xe000000n,
      page: { timeline: 0, address: 0n },
      expected: 'empty',
    },
  ]) {
    it(name, () => expect(originOf(page, address, since)).to.equal(expected ?? 'own'));
  }

  it('a page that begins with the timeline is its own', () => {
    const page = { timeline: 6, address: 0xc002000n };
    const place = { timeline: 7, sinceLsn: '0/C002000' };
    expect(originOf(page, page.address, place)).to.equal('left over');
  });
});

describe('where the WAL of a standby parts from its upstream’s', () => {
  const own = { startLsn: '0/D000000', bytes: Uint8Array.of(1, 2, 3, 4, 0, 0) };

  for (const { name, theirs, endLsn, leftAtLsn = null, expected = null } of [
    { name: 'nowhere', theirs: [1, 2, 3, 4, 0, 0], endLsn: '0/D000006' },
    { name: 'the upstream has more', theirs: [1, 2, 3, 4, 5, 6], endLsn: '0/D000004' },
    {
      name: 'what it has received ends, and the upstream has gone on',
      theirs: [1, 2, 3, 4, 5, 6],
      endLsn: '0/D000006',
    },
    {
      name: 'other bytes in the same place',
      theirs: [1, 2, 9, 4, 0, 0],
      endLsn: '0/D000006',
      expected: '0/D000002',
    },
    {
      name: 'bytes behind the end of the upstream',
      theirs: [1, 2, 3, 0, 0, 0],
      endLsn: '0/D000003',
      expected: '0/D000003',
    },
    {
      name: 'what is behind the end may already be written, and not be final',
      theirs: [1, 2, 3, 4, 0, 0],
      endLsn: '0/D000003',
      expected: '0/D000003',
    },
    {
      name: 'only beyond the point at which the upstream left the timeline',
      theirs: [1, 2, 9, 9, 9, 9],
      endLsn: '0/D000006',
      leftAtLsn: '0/D000002',
    },
    {
      name: 'the upstream left it before',
      theirs: [9],
      endLsn: '0/E000000',
      leftAtLsn: '0/C000000',
    },
  ]) {
    it(name, () => {
      const upstream = { bytes: Uint8Array.from(theirs), endLsn, leftAtLsn };
      expect(partingOf(own, upstream)).to.equal(expected);
    });
  }
});

describe('the end of a stretch of WAL', () => {
  for (const [lsn, expected, what] of [
    ['0/7000028', '0/7000000', 'behind the header of a segment'],
    ['A/7002018', 'A/7002000', 'behind the header of a page'],
    ['0/7000060', '0/7000060', 'behind a record'],
    ['0/7000000', '0/7000000', 'at the end of a segment'],
    ['0/7002028', '0/7002028', 'behind the end of a record that began on the page before'],
  ]) {
    it(`is read up to ${expected} when it is ${what}`, () => {
      expect(endBeforeHeader(lsn!)).to.equal(expected);
    });
  }
});
