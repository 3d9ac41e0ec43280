import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { OperatingError } from '../../../../src/core/base/errors';
import { eventually } from '../../../support/eventually';
import { failureOf } from '../../../support/failure';
import { archiveSegments, openWalUploader } from '../../../support/wal-uploads';

describe('uploading several WAL segments at once', () => {
  let volume: string;
  before(() => (volume = mkdtempSync(join(tmpdir(), 'pgswarm-wal-'))));
  after(() => rmSync(volume, { recursive: true }));

  it('completes none after one that fails, and all in order later', async () => {
    const { store, uploader, drain } = await openWalUploader(
      await archiveSegments(volume, 4, 'none'),
    );
    const segmentsWith = (part: string): string =>
      [...store.objects.keys()]
        .flatMap((name) => (name.endsWith(part) ? /(\d)-/.exec(name)![1] : []))
        .join();
    store.intercept = async (operation, name) => {
      if (operation !== 'put' || !/2-.*end$/.test(name)) return;
      await eventually(() => Promise.resolve(expect(segmentsWith('/000002')).to.include('4')));
      throw new OperatingError('transient', 'RemoteBusy', 'busy');
    };
    expect((await failureOf(drain())).code).to.equal('RemoteBusy');
    expect([segmentsWith('.end'), uploader.waiting]).to.deep.equal(['1', 3]);
    store.heal();
    await drain();
    expect(segmentsWith('.end')).to.equal('1,2,3,4');
  }).timeout(60_000);
});
