import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  encodeRegistryAuth,
  type RegistryCredentials,
} from '../../../src/adapters/registry-credentials';
import {
  loadMountedRegistryAuth,
  buildRegistrySecret,
} from '../../../src/adapters/registry-secrets';

describe("the operators' registry credentials", () => {
  let folder: string;
  let broken: string[];
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-'));
    broken = [];
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  const write = (name: string, text: string): void => writeFileSync(join(folder, name), text);
  const authFor = (image: string): string | null =>
    loadMountedRegistryAuth((file) => broken.push(file), folder)(image);
  const ada: RegistryCredentials = {
    username: 'ada',
    password: 'pass:word',
    serveraddress: 'r.example.com:5000',
  };

  it('match those that pgswarm install read from docker login', () => {
    const token: RegistryCredentials = { identitytoken: 't', serveraddress: 'ghcr.io' };
    const hub = { ...ada, serveraddress: 'https://index.docker.io/v1/' };
    for (const [index, each] of [ada, token, hub].entries()) {
      write(`pgswarm.registry.${index}`, buildRegistrySecret(each).text);
    }
    expect(authFor('r.example.com:5000/pg:1@sha256:1')).to.equal(encodeRegistryAuth(ada));
    expect(authFor('ghcr.io/team/pg')).to.equal(encodeRegistryAuth(token));
    expect(authFor('team/pg')).to.equal(encodeRegistryAuth(hub));
    expect(authFor('other.example.com/pg')).to.equal(null);
    // This image is local and has no registry.
    expect(authFor('pgswarm:dev')).to.equal(null);
  });

  it('fall back to a user-supplied config.json for other registries', () => {
    const auth = Buffer.from('bob:1').toString('base64');
    write(
      'pgswarm.registry',
      JSON.stringify({ auths: { 'r.example.com:5000': { auth }, 'ghcr.io': { auth } } }),
    );
    write('pgswarm.registry.r.example.com:5000', buildRegistrySecret(ada).text);
    write('pgswarm.root-key', 'no JSON');
    expect(authFor('r.example.com:5000/pg')).to.equal(encodeRegistryAuth(ada));
    const bob = { username: 'bob', password: '1', serveraddress: 'ghcr.io' };
    expect(authFor('ghcr.io/pg')).to.equal(encodeRegistryAuth(bob));
    expect(broken).to.deep.equal([]);
  });

  it('are absent if the file is missing or unusable', () => {
    expect(
      loadMountedRegistryAuth(() => expect.fail(), join(folder, 'none'))('r.example.com/x'),
    ).to.equal(null);
    write('pgswarm.registry', JSON.stringify({ auths: { 'r.example.com': {} }, credsStore: 'x' }));
    write('pgswarm.registry.x', 'secret{');
    expect(authFor('r.example.com/x')).to.equal(null);
    expect(broken).to.have.length(2);
  });

  it('have a secret name that depends on the credentials without revealing them', () => {
    const { name } = buildRegistrySecret(ada);
    expect(name).to.match(/^pgswarm\.registry\.[0-9a-f]{8}$/);
    expect(buildRegistrySecret({ ...ada }).name).to.equal(name);
    expect(buildRegistrySecret({ ...ada, password: 'other' }).name).not.to.equal(name);
  });
});
