/** Tests the comparison of a standby's WAL with its upstream's, by page and by byte. */
import { expect } from 'chai';
import {
  trimTrailingPageHeader,
  classifyWalPage,
  findWalDivergence,
} from '../../../../src/core/postgres/wal-page';

describe('a page of WAL', () => {
  const since = { timeline: 7, sinceLsn: '0/C001000' };

  for (const { name, address, page, expected } of [
    {
      name: 'written on the current timeline',
      address: 0xd000000n,
      page: { timeline: 7, address: 0xd000000n },
    },
    {
      name: 'recycled from the previous timeline under the same segment number',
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
      name: 'that contains the timeline switch',
      address: 0xc000000n,
      page: { timeline: 5, address: 0xc000000n },
    },
    {
      name: 'recycled for future use and ignored by recovery',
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
    it(name, () => expect(classifyWalPage(page, address, since)).to.equal(expected ?? 'own'));
  }

  it('is stale if it starts at the switch point but has the old timeline ID', () => {
    const page = { timeline: 6, address: 0xc002000n };
    const place = { timeline: 7, sinceLsn: '0/C002000' };
    expect(classifyWalPage(page, page.address, place)).to.equal('left over');
  });
});

describe("divergence between a standby's WAL and its upstream's", () => {
  const own = { timeline: 1, startLsn: '0/D000000', bytes: Uint8Array.of(1, 2, 3, 4, 0, 0) };

  for (const { name, theirs, endLsn, leftAtLsn = null, expected = null } of [
    { name: 'nowhere', theirs: [1, 2, 3, 4, 0, 0], endLsn: '0/D000006' },
    { name: 'the upstream has more', theirs: [1, 2, 3, 4, 5, 6], endLsn: '0/D000004' },
    {
      name: 'the standby has not received the latest WAL',
      theirs: [1, 2, 3, 4, 5, 6],
      endLsn: '0/D000006',
    },
    {
      name: 'different bytes at the same position',
      theirs: [1, 2, 9, 4, 0, 0],
      endLsn: '0/D000006',
      expected: '0/D000002',
    },
    {
      name: "bytes after the upstream's end of WAL",
      theirs: [1, 2, 3, 0, 0, 0],
      endLsn: '0/D000003',
      expected: '0/D000003',
    },
    {
      name: 'matching bytes that are not yet final on the upstream',
      theirs: [1, 2, 3, 4, 0, 0],
      endLsn: '0/D000003',
      expected: '0/D000003',
    },
    {
      name: "differences only after the upstream's timeline switch",
      theirs: [1, 2, 9, 9, 9, 9],
      endLsn: '0/D000006',
      leftAtLsn: '0/D000002',
    },
    {
      name: 'the upstream switched timelines earlier',
      theirs: [9],
      endLsn: '0/E000000',
      leftAtLsn: '0/C000000',
    },
  ]) {
    it(name, () => {
      const upstream = { bytes: Uint8Array.from(theirs), endLsn, leftAtLsn };
      expect(findWalDivergence(own, upstream)).to.equal(expected);
    });
  }
});

describe('the end of a WAL range', () => {
  for (const [lsn, expected, what] of [
    ['0/7000028', '0/7000000', 'after a segment header'],
    ['A/7002018', 'A/7002000', 'after a page header'],
    ['0/7000060', '0/7000060', 'after a record'],
    ['0/7000000', '0/7000000', 'at the end of a segment'],
    ['0/7002028', '0/7002028', 'after a record that started on the previous page'],
  ]) {
    it(`is read up to ${expected} when it is ${what}`, () => {
      expect(trimTrailingPageHeader(lsn!)).to.equal(expected);
    });
  }
});
