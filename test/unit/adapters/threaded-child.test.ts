import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { buffer, text } from 'node:stream/consumers';
import { expect } from 'chai';
import { hasNetworkMount } from '../../../src/adapters/child-process/spawn';
import { ThreadedChildProcess } from '../../../src/adapters/child-process/threaded-child';

const shell = (script: string, signal?: AbortSignal): ThreadedChildProcess =>
  new ThreadedChildProcess('sh', ['-c', script], { stdio: ['pipe', 'pipe', 'pipe'], signal });

describe('a program that is started from a separate thread', () => {
  it('is needed only if a network file system is mounted', () => {
    const local = '/dev/sda1 /mnt/nfs ext4 rw 0 0\nfusectl /sys/fs/fuse fusectl rw 0 0\n';
    expect(hasNetworkMount(local)).to.equal(false);
    for (const type of ['nfs4', 'fuse', 'fuse.glusterfs']) {
      expect(hasNetworkMount(`${local}host:/data /data ${type} rw 0 0\n`)).to.equal(true);
    }
  });

  it('relays input, output and the exit code', async () => {
    const child = shell('cat; echo failed >&2; exit 3');
    const input = randomBytes(3 * 1024 ** 2);
    child.stdin.write(input.subarray(0, 100));
    child.stdin.end(input.subarray(100));
    const [output, ...rest] = await Promise.all([
      buffer(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    expect(output.equals(input)).to.equal(true);
    expect(rest).to.deep.equal(['failed\n', [3, null]]);
  });

  it('receives no input if it is killed before it has started', async () => {
    const child = shell('exec cat');
    child.stdin.on('error', () => undefined).end('input');
    child.kill('SIGKILL');
    const result = await Promise.all([text(child.stdout), once(child, 'close')]);
    expect(result).to.deep.equal(['', [null, 'SIGKILL']]);
  });

  it('is terminated by an abort', async () => {
    const abort = new AbortController();
    const child = shell('exec sleep 60', abort.signal);
    await once(child, 'spawn');
    abort.abort();
    expect(await once(child, 'close')).to.deep.equal([null, 'SIGTERM']);
  });

  it('closes after it exits, even if its output is no longer read', async () => {
    const child = shell('echo ready; read -r _; head -c 150000 /dev/zero');
    await once(child.stdout, 'data');
    child.stdout.destroy();
    child.stdin.end('\n');
    await once(child, 'close');
  });

  it('reports a missing executable', async () => {
    const child = new ThreadedChildProcess('/missing', [], { stdio: ['ignore', 'pipe', 'pipe'] });
    expect((await once(child, 'error'))[0]).to.include({ code: 'ENOENT' });
  });
});
