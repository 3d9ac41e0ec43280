import { expect } from 'chai';
import {
  choosePreviousToDrop,
  listAbandonedDatabases,
} from '../../../../src/core/databases/dump-file/previous';

const GB = 1024 ** 3;
const DAY_MS = 24 * 3_600_000;

describe('what a load leaves behind', () => {
  const kept = [0, 1000].map((replacedAtMs) => ({
    ...{ name: `at${replacedAtMs}`, formerName: 'app', connectionLimit: -1, replacedAtMs },
  }));

  for (const [freeBytes, nowMs, dropped] of [
    [5 * GB, DAY_MS - 1, undefined],
    [5 * GB, DAY_MS, 'at0'],
    [5 * GB - 1, 2000, 'at0'],
    [null, 2000, undefined],
  ] as const) {
    it(`loses ${dropped ?? 'nothing'} with ${freeBytes} of 50 GB free after ${nowMs} ms`, () => {
      const space = freeBytes === null ? null : { freeBytes, sizeBytes: 50 * GB };
      expect(choosePreviousToDrop(kept, space, nowMs)?.name).to.equal(dropped);
    });
  }

  it('is abandoned only if its load was registered and has ended', () => {
    const names = ['file_a_0', 'file_ab_0', 'backup_c_0', 'mjd3k2_1', 'previous_1767225600000_1'];
    expect(
      listAbandonedDatabases(
        names.map((name) => `pgswarm_load_${name}`),
        ['file_a'],
      ),
    ).to.deep.equal(['pgswarm_load_file_ab_0']);
  });
});
