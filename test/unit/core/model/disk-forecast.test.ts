import { expect } from 'chai';
import { classifyVolumeSpace } from '../../../../src/core/model/disk-space';
import { GrowthRateEstimator } from '../../../../src/instance/volume/growth-rate';

const MB = 1024 ** 2;
const GB = 1024 * MB;

/** Returns the seconds at which a volume with 70 GB free has a warning. */
function listWarnings(megabytesAt: (second: number) => number, seconds: number): number[] {
  const growth = new GrowthRateEstimator(60_000);
  const sizeBytes = 250 * GB;
  let freeBytes = 70 * GB;
  return Array.from({ length: seconds }, (_, second) => second).filter((second) => {
    freeBytes -= megabytesAt(second) * MB;
    growth.addSample(sizeBytes - freeBytes, second * 1000);
    const rates = {
      bytesPerSecond: growth.bytesPerSecond(second * 1000),
      trendBytesPerSecond: growth.trendBytesPerSecond(freeBytes),
    };
    return classifyVolumeSpace({ sizeBytes, freeBytes, ...rates }, 'ample').stage !== 'ample';
  });
}

describe('the forecast of a full volume', () => {
  for (const start of [0, 45, 600]) {
    it(`ignores 5 GB that are written within three minutes, from second ${start}`, () => {
      for (const length of [1, 10, 60, 120, 180]) {
        const burst = (at: number): number =>
          at > start && at <= start + length ? 5120 / length : 0;
        expect(listWarnings(burst, start + 600), `${length} s`).to.deep.equal([]);
      }
    });

    for (const [megabytes, within] of [
      [22, 362],
      [200, 62],
    ] as const) {
      it(`warns of ${megabytes} MB/s from second ${start} within ${within} s, without a break`, () => {
        const end = start + within + 200;
        const warnings = listWarnings((at) => (at > start ? megabytes : 0), end);
        expect(warnings[0]).to.be.within(start, start + within);
        expect(warnings).to.have.length(end - warnings[0]!);
      });
    }
  }

  it('ends the warning within two minutes after the growth', () => {
    expect(listWarnings((at) => (at < 600 ? 30 : 0), 1200).at(-1)).to.be.within(600, 720);
  });
});
