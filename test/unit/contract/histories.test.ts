import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { isProgressMarkerMissing } from '../../../src/core/availability/outdated-state/ledger';
import { type VolumeLedger } from '../../../src/core/model/types/outdated-state';
import {
  checkRecordFreshness,
  getRecordTermHistory,
} from '../../../src/core/availability/outdated-state/lineage';
import { openLedgerFile } from '../../../src/instance/outdated-state/ledger-file';
import { readVolumeStatus } from '../../../src/instance/volume/volume';
import { storedHistories, type Moment } from '../../contract/stored/histories';
import { versionsSince } from '../../support/releases';

/** Opens the server's volume as an instance manager does when it starts. */
async function readLedger({ state, volumes }: Moment, server: string): Promise<VolumeLedger> {
  const volume = mkdtempSync(join(tmpdir(), 'pgswarm-history-'));
  try {
    mkdirSync(join(volume, 'pgdata'));
    writeFileSync(join(volume, 'pgswarm.json'), volumes[server]!);
    const status = await readVolumeStatus(volume, { cluster: state.cluster, server });
    expect(status).to.nested.include({
      'tag.systemIdentifier': state.systemIdentifier,
      'tag.volumeId': state.volumes[server]!.volumeId,
    });
    return (await openLedgerFile(volume, status)).initial!;
  } finally {
    rmSync(volume, { recursive: true });
  }
}

for (const version of versionsSince('0.3.0')) {
  describe(`the volume histories of ${version}`, () => {
    const { before, after } = storedHistories(version);

    for (const server of ['pg1', 'pg2']) {
      it(`of ${server} reject only a state record that missed the switchover`, async () => {
        const freshness = async (record: Moment, volume: Moment): Promise<string> =>
          checkRecordFreshness(
            getRecordTermHistory(record.state),
            (await readLedger(volume, server)).lineage,
          );
        expect(await freshness(before, before)).to.equal('current');
        expect(await freshness(after, before)).to.equal('current');
        expect(await freshness(after, after)).to.equal('current');
        expect(await freshness(before, after)).to.equal('stale');
      });
    }

    it('reveal that the volume of the primary was rolled back', async () => {
      const { witnessed } = await readLedger(after, 'pg1');
      const isRolledBack = async (primary: Moment): Promise<boolean> =>
        isProgressMarkerMissing((await readLedger(primary, 'pg2')).written, witnessed!);
      expect(await isRolledBack(after)).to.equal(false);
      expect(await isRolledBack(before)).to.equal(true);
    });
  });
}
