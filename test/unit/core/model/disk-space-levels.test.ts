import { expect } from 'chai';
import {
  describeVolumeSpace,
  freeSpaceThresholds,
  classifyVolumeSpace,
} from '../../../../src/core/model/disk-space';
import { type DiskSpaceLevel } from '../../../../src/core/model/types/storage';

const MB = 1024 ** 2;
const GB = 1024 ** 3;

describe('disk space classification', () => {
  describe('thresholds', () => {
    for (const [sizeBytes, full, short, tight] of [
      [500 * MB, 64 * MB, 96 * MB, 128 * MB],
      [20 * GB, 0.4 * GB, 1 * GB, 2 * GB],
      [2000 * GB, 1 * GB, 5 * GB, 10 * GB],
    ] as const) {
      it(`scale to a ${sizeBytes / GB} GB volume`, () => {
        const limits = freeSpaceThresholds(sizeBytes);
        expect(limits.full).to.be.closeTo(full, 1);
        expect(limits.short).to.be.closeTo(short, 1);
        expect(limits.tight).to.be.closeTo(tight, 1);
      });
    }
  });

  // The thresholds of a 500 MB volume are 64, 96 and 128 MB.
  for (const [freeMb, rate, before, stage] of [
    [400, null, 'ample', 'ample'],
    [128, 0, 'ample', 'ample'],
    [127, null, 'ample', 'tight'],
    [95, null, 'ample', 'short'],
    [63, null, 'ample', 'full'],
    [0, null, 'ample', 'full'],
    // A stage ends only well above its threshold. The less severe stages are then evaluated.
    [95, null, 'full', 'full'],
    [97, null, 'full', 'short'],
    [143, null, 'short', 'short'],
    [145, null, 'short', 'tight'],
    [191, null, 'tight', 'tight'],
    [193, null, 'tight', 'ample'],
    [193, null, 'full', 'ample'],
    // Hysteresis also applies to stages that are less severe than the previous one.
    [150, null, 'full', 'tight'],
    // At 0.2 MB/s, 370 MB is used up within an hour.
    [370, 0.2 * MB, 'ample', 'tight'],
    [370, 0.1 * MB, 'ample', 'ample'],
    [400, 0.1 * MB, 'tight', 'tight'],
    [400, 0.07 * MB, 'tight', 'ample'],
    // Five seconds of growth are subtracted from the free space.
    [100, 8 * MB, 'ample', 'full'],
    [370, 1000 * MB, 'ample', 'tight'],
    // A nearly empty volume has no forecast.
    [455, 1 * MB, 'ample', 'ample'],
  ] as const satisfies readonly (readonly [
    number,
    number | null,
    DiskSpaceLevel,
    DiskSpaceLevel,
  ])[]) {
    it(`${freeMb} MB free, growing by ${rate ?? '?'} B/s, ${before} before: ${stage}`, () => {
      const seen = { sizeBytes: 500 * MB, freeBytes: freeMb * MB, bytesPerSecond: rate };
      expect(classifyVolumeSpace(seen, before).stage).to.equal(stage);
    });
  }

  it('formats the free space and the forecast', () => {
    const room = { sizeBytes: 20 * GB, freeBytes: 1.25 * GB, stage: 'tight' as const };
    expect(describeVolumeSpace({ ...room, fullInMs: null })).to.equal('1280MB of 20GB free');
    expect(describeVolumeSpace({ ...room, fullInMs: 2_430_000 })).to.equal(
      '1280MB of 20GB free, full in about 41m at the current rate',
    );
  });
});
