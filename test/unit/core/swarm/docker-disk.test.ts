import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { isDockerDiskSeparate } from '../../../../src/core/swarm/storage/mount-table';
import { running, withReport } from '../../../support/world';

const isSeparate = (data: string): boolean =>
  isDockerDiskSeparate(
    [
      '1 0 0:50 / / rw - overlay overlay rw',
      '2 1 8:1 /var/lib/docker/containers/c/hostname /etc/hostname rw - ext4 /dev/sda1 rw',
      `3 1 ${data} /data rw`,
      '4 1 0:60 / /remote rw\n',
    ].join('\n'),
    '/data/orders/pg1',
  );

describe("Docker's own disk", () => {
  it('is measured separately only if the data is on a different one', () => {
    expect(isSeparate('8:1 /volumes/d/_data')).to.equal(false);
    expect(isSeparate('8:17 /d')).to.equal(true);
  });

  it('is reported when it fills up', () => {
    const dockerDisk = { sizeBytes: 9e9, freeBytes: 8e8, fullInMs: null, stage: 'tight' } as const;
    const { findings } = decide(withReport(running(), 'pg2', { dockerDisk }));
    const finding = findings.find(({ condition }) => condition?.type === 'DataVolume');
    expect(finding?.because).to.include("Docker's root directory on n2");
  });
});
