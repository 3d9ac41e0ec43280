/** Azurite has no hierarchical namespace, so this mock follows Microsoft's description of one. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { AzureStore } from '../../../src/adapters/stores/azure-store';
import { parseOffSiteSecret } from '../../../src/core/backups/off-site/secret';
import { listObjectNames } from '../../../src/adapters/stores/object-store';

const entryOf = (name: string): string =>
  `<Blob><Name>${name}</Name><Properties><Content-Length>0</Content-Length></Properties><Metadata>${name.endsWith('blob') ? '' : '<hdi_isfolder>true</hdi_isfolder>'}</Metadata></Blob>`;

describe('an Azure account with a hierarchical namespace', () => {
  it('lists only blobs, and keeps no empty directory', async () => {
    let names = ['a', 'a/1', 'a/1/x', 'a/1/x/blob', 'a/2', 'a/2/blob'];
    const server = createServer(({ method, url = '' }, response) => {
      const name = decodeURIComponent(url.replace(/^\/account\/box\/|\?.*/g, ''));
      response.setHeader('content-type', 'application/xml');
      if (method === 'GET') {
        response.end(
          `<EnumerationResults><Blobs>${names.map(entryOf).join('')}</Blobs></EnumerationResults>`,
        );
      } else if (names.some((each) => each.startsWith(`${name}/`))) {
        response.writeHead(409).end('<Error><Code>DirectoryIsNotEmpty</Code></Error>');
      } else {
        names = names.filter((each) => each !== name);
        response.writeHead(202).end();
      }
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}/account`;
    const keys = parseOffSiteSecret(`encryption-key = ${'0'.repeat(64)}\nsas-token = sig=1`);
    const store = new AzureStore({ account: 'account', container: 'box', endpoint }, keys);
    const { signal } = new AbortController();
    try {
      expect(await listObjectNames(store, '', signal)).to.deep.equal(['a/1/x/blob', 'a/2/blob']);
      await store.remove('a/1/x/blob', signal);
      expect(names).to.deep.equal(['a', 'a/2', 'a/2/blob']);
    } finally {
      server.close();
    }
  });
});
