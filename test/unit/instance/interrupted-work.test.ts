import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, open, readFile, rm, type FileHandle } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { createCheckpointerProbe } from '../../../src/adapters/postgres/checkpointer';
import { LocalConnection } from '../../../src/adapters/postgres/local-connection';
import { RetryWindow } from '../../../src/adapters/retry-window';
import { downloadFile } from '../../../src/instance/backup/download-file';

describe('interrupted work', () => {
  const sandbox = createSandbox();
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'pgswarm-interrupted-'));
  });
  afterEach(async () => {
    sandbox.restore();
    await rm(directory, { recursive: true });
  });

  it('stores the correct file if a download resumes after a partial write', async () => {
    const [path, content] = [join(directory, 'file'), randomBytes(1000)];
    const handle = await open(path, 'w');
    const write = sandbox.stub(Object.getPrototypeOf(handle) as FileHandle, 'write').callThrough();
    await handle.close();
    write.onFirstCall().callsFake(async function (this: FileHandle) {
      await this.writev([content.subarray(0, 100)]);
      throw Object.assign(new Error('the file server timed out'), { code: 'ETIMEDOUT' });
    });
    const sha256 = createHash('sha256').update(content).digest('hex');
    await downloadFile(
      path,
      { path: 'file', bytes: content.length, sha256 },
      {
        openSource: async (offset) =>
          await Promise.resolve(Readable.from([content.subarray(offset)])),
        retries: new RetryWindow(),
        signal: new AbortController().signal,
        onProgress: () => undefined,
      },
    );
    expect(write.callCount).to.equal(2);
    expect(await readFile(path)).to.deep.equal(content);
  });

  it('fails a statement that is aborted while its connection is being opened', async () => {
    const server = createServer().listen(join(directory, '.s.PGSQL.5432'));
    await once(server, 'listening');
    const connection = new LocalConnection({ socketDirectory: directory, port: 5432 });
    const query = connection.query('checkpoint', { timeoutMs: 3_600_000 });
    const [socket] = (await once(server, 'connection')) as [Socket];
    try {
      await once(socket, 'data');
      connection.abort();
      expect(await query.catch((error: unknown) => error)).to.be.an('error');
    } finally {
      socket.destroy();
      server.close();
    }
  });

  it('stops counting a blocked checkpointer as progressing after ten minutes', async () => {
    const clock = sandbox.useFakeTimers({ toFake: ['performance'] });
    let writeCalls = 1;
    const probe = createCheckpointerProbe(directory, {
      findCheckpointers: async () => await Promise.resolve([7]),
      readProcessFile: async (_pid, name) =>
        await Promise.resolve(name === 'stat' ? '7 (postgres) D 1' : `syscw: ${writeCalls}`),
    });
    const sampleAfter = async (minutes: number): Promise<boolean> => {
      clock.tick(minutes * 60_000);
      return await probe();
    };
    expect([await sampleAfter(9), await sampleAfter(2)]).to.deep.equal([true, false]);
    writeCalls += 1;
    expect([await sampleAfter(0), await sampleAfter(9)]).to.deep.equal([true, true]);
  });
});
