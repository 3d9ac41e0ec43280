import { expect } from 'chai';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { decide } from '../../../../src/core/reconcile/decide';
import { findOffSiteProblem } from '../../../../src/core/backups/off-site/status';
import { chooseOffSiteUploader } from '../../../../src/core/backups/off-site/uploader';
import { parseMountLayout, type MountLayout } from '../../../../src/core/swarm/storage/mount-table';
import { running, spec, withReport } from '../../../support/world';

const layoutOf = (data: string, offSite: string): MountLayout =>
  parseMountLayout(
    [
      '1 0 0:50 / / rw - overlay overlay rw',
      '2 1 8:1 /var/lib/docker/containers/c/hostname /etc/hostname rw - ext4 /dev/sda1 rw',
      `3 1 ${data} /data rw`,
      `4 1 ${offSite} /remote rw\n`,
    ].join('\n'),
    { dataVolume: '/data/orders/pg1', remoteVolume: '/remote' },
  );

describe("Docker's own disk", () => {
  it('is measured separately only if the data is on a different one', () => {
    expect(layoutOf('8:1 /volumes/d/_data', '0:60 /').isDockerDiskSeparate).to.equal(false);
    expect(layoutOf('8:17 /d', '0:60 /').isDockerDiskSeparate).to.equal(true);
  });

  it('is reported when it fills up', () => {
    const dockerDisk = { sizeBytes: 9e9, freeBytes: 8e8, fullInMs: null, stage: 'tight' } as const;
    const { findings } = decide(withReport(running(), 'pg2', { dockerDisk }));
    const finding = findings.find(({ condition }) => condition?.type === 'DataVolume');
    expect(finding?.because).to.include("Docker's root directory on n2");
  });
});

describe('an off-site volume on a local disk', () => {
  for (const [title, mount, isLocal] of [
    ['a volume that Docker has created', '8:1 /var/lib/docker/volumes/nas/_data', true],
    ['such a volume on a separate disk', '8:17 /nas/_data', true],
    ['a directory below an unmounted mount point', '8:1 /mnt/nas/orders', true],
    ['a network file system', '0:60 /', false],
    ['a directory of a network file system', '0:60 /orders', false],
  ] as const) {
    it(`is ${isLocal ? '' : 'not '}recognized in ${title}`, () => {
      expect(layoutOf('8:33 /', mount).isOffSiteVolumeLocal).to.equal(isLocal);
    });
  }

  it('is reported on any server, and a different server uploads', () => {
    const archive = { ...spec().archive, remote: { secret: 'keys', volume: 'nas' } };
    for (const number of [1, 2]) {
      const local = withReport(running({ archive }), `pg${number}`, { isOffSiteVolumeLocal: true });
      const view = buildClusterView(local, local.state!);
      expect(findOffSiteProblem(view)?.because).to.include(`local disk of n${number}`);
      expect(chooseOffSiteUploader(view)).not.to.equal(`pg${number}`);
    }
  });
});
