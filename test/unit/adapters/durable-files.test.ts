import { mkdtempSync, promises as files, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { writeFileDurably } from '../../../src/adapters/postgres/durable-files';

describe('a durable write', () => {
  const sandbox = createSandbox();
  let directory: string;

  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'pgswarm-durable-'))));
  afterEach(() => {
    sandbox.restore();
    rmSync(directory, { recursive: true });
  });

  it('is repeated if the directory could not be synced', async () => {
    const path = join(directory, 'marker');
    const error = new Error('EIO');
    sandbox.stub(files, 'open').callThrough().withArgs(directory).rejects(error);
    expect(await writeFileDurably(path, 'text').catch((cause: unknown) => cause)).to.equal(error);
    sandbox.restore();
    expect(await writeFileDurably(path, 'text')).to.equal(true);
    expect(await writeFileDurably(path, 'text')).to.equal(false);
  });
});
