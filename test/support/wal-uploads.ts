/** Archived segments of 16 MB that compress to half their size, and an uploader with a store in memory. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OffSiteRepository } from '../../src/adapters/stores/off-site-repository';
import {
  DEFAULT_WAL_SEGMENT_BYTES as segmentBytes,
  formatSegmentName,
} from '../../src/core/backups/archive/wal-files';
import { type Compression } from '../../src/core/model/spec/spec';
import { ArchiveStore } from '../../src/instance/archive/archive-store';
import { OffSiteLocation } from '../../src/instance/off-site/location';
import { WalUploader } from '../../src/instance/off-site/wal-upload';
import { BASE, MemoryObjects } from './off-site-uploader';

export const WORK = { signal: new AbortController().signal, progress: (): void => undefined };

export async function archiveSegments(
  volume: string,
  count: number,
  compression: Compression,
): Promise<ArchiveStore> {
  const archive = new ArchiveStore({
    volume,
    systemIdentifier: '7',
    segmentBytes,
    compression,
    mayDiffer: () => false,
    onCorrupt: () => undefined,
  });
  writeFileSync(join(volume, 'segment'), Buffer.concat([randomBytes(7_500_000)], segmentBytes));
  for (let number = 1; number <= count; number += 1) {
    await archive.put(
      {
        kind: 'segment',
        timeline: 1,
        segment: formatSegmentName({ timeline: 1, number }, segmentBytes),
      },
      join(volume, 'segment'),
    );
  }
  return archive;
}

export async function openWalUploader(archive: ArchiveStore): Promise<{
  store: MemoryObjects;
  location: OffSiteLocation;
  uploader: WalUploader;
  drain: () => Promise<void>;
}> {
  const store = new MemoryObjects();
  const remote = new OffSiteRepository(store, [randomBytes(32)]);
  const location = new OffSiteLocation({
    remote,
    base: BASE,
    segmentBytes,
    spoolDirectory: archive.directory,
    throttle: () => Promise.resolve(),
  });
  await location.list(WORK);
  const reader = {
    ...{
      systemIdentifier: '7',
      segmentBytes,
      revision: '0',
      inventory: archive.inventory,
      otherFiles: [],
      invalidVersions: [],
      histories: () => ({}),
    },
    ...{
      locationOf: archive.locationOf.bind(archive),
      locate: archive.locate.bind(archive),
      verify: archive.verify.bind(archive),
    },
  };
  const uploader = new WalUploader({
    location,
    archive: () => Promise.resolve(reader),
    firstUrgentSegment: () => 0,
  });
  const drain = async (): Promise<void> => {
    do await uploader.run(WORK);
    while (uploader.waiting !== 0);
  };
  return { store, location, uploader, drain };
}
