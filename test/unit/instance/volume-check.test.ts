import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { type InstanceEnvironment } from '../../../src/instance/environment';
import { createVolumeCheckWorker } from '../../../src/instance/volume/startup';

const LOST = { kind: 'foreign', detail: '', isDataMissing: true } as const;
const RESTORING = { replacementVolume: { systemIdentifier: '1', volumeId: 'new', timeline: 1 } };

describe('a rejected volume that has become usable', () => {
  for (const [title, values, exits] of [
    ['after a repair', { volume: LOST, assignment: null }, true],
    [
      'if it was never locked',
      { volume: { kind: 'unusable', detail: '' }, assignment: RESTORING },
      true,
    ],
    ['while a restore fills it', { volume: LOST, assignment: RESTORING }, false],
    ['once the restore has ended', { volume: { kind: 'empty' }, assignment: {} }, false],
  ] as const) {
    it(`${exits ? 'ends' : 'keeps'} its container ${title}`, async () => {
      const dataVolume = mkdtempSync(join(tmpdir(), 'pgswarm-check-'));
      const environment = { dataVolume, sharedFolder: null } as InstanceEnvironment;
      let hasExited = false;
      const worker = createVolumeCheckWorker(
        environment,
        createLogger({ silent: true }),
        { values },
        () => (hasExited = true),
      );
      await worker.run({} as never);
      rmSync(dataVolume, { recursive: true });
      expect([worker.isEnabled?.(), hasExited]).to.deep.equal([exits, exits]);
    });
  }
});
