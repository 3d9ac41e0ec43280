import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { resolveRegistryAuth } from '../../../src/adapters/registry-credentials';
import { imageForVersion, imageRegistry } from '../../../src/core/swarm/services/image-name';
import { failureOf } from '../../support/failure';

const basic = (text: string): string => Buffer.from(text).toString('base64');

describe('registry credentials', () => {
  let folder: string;
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'pgswarm-'))));
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  /** Returns the decoded X-Registry-Auth header, or null if there are no credentials. */
  const found = async (image: string, config: object): Promise<unknown> => {
    writeFileSync(join(folder, 'config.json'), JSON.stringify(config));
    const PATH = `${folder}:${process.env['PATH'] ?? ''}`;
    const header = await resolveRegistryAuth(image, { DOCKER_CONFIG: folder, PATH });
    return header === null ? null : JSON.parse(Buffer.from(header, 'base64url').toString());
  };

  /** Installs a fake credential helper that runs the given script. */
  const helper = (name: string, script: string): void => {
    const file = join(folder, `docker-credential-${name}`);
    writeFileSync(file, `#!/bin/sh\n[ "$1" = get ] || exit 9\nread -r server\n${script}\n`);
    chmodSync(file, 0o755);
  };

  it('are read from the file written by docker login', async () => {
    const auths = { 'registry.example.com:5000': { auth: basic('ada:pass:word') } };
    expect(await found('registry.example.com:5000/team/pgswarm:1', { auths })).to.deep.equal({
      username: 'ada',
      password: 'pass:word',
      serveraddress: 'registry.example.com:5000',
    });
    expect(await found('other.example.com/pgswarm', { auths })).to.equal(null);
  });

  it("are found under Docker's alternative names for a registry", async () => {
    const auths = {
      'https://index.docker.io/v1/': { auth: basic('hub:1') },
      'https://old.example.com/v1/': { auth: basic('old:2') },
    };
    expect(await found('team/pgswarm', { auths })).to.include({ username: 'hub' });
    expect(await found('old.example.com/pgswarm', { auths })).to.include({ username: 'old' });
  });

  it('are absent without a login or a configuration file', async () => {
    expect(await found('r.example.com/x', { auths: { 'r.example.com': {} } })).to.equal(null);
    expect(await resolveRegistryAuth('r.example.com/x', { DOCKER_CONFIG: '/nowhere' })).to.equal(
      null,
    );
  });

  it("come from the registry's helper in preference to the default helper", async () => {
    helper(
      'own',
      'echo "{\\"ServerURL\\":\\"$server\\",\\"Username\\":\\"ada\\",\\"Secret\\":\\"s\\"}"',
    );
    helper('all', 'echo \'{"Username":"<token>","Secret":"t"}\'');
    const config = { credsStore: 'all', credHelpers: { 'r.example.com': 'own' } };
    expect(await found('r.example.com/x', config)).to.deep.equal({
      username: 'ada',
      password: 's',
      serveraddress: 'r.example.com',
    });
    expect(await found('s.example.com/x', config)).to.deep.equal({
      identitytoken: 't',
      serveraddress: 's.example.com',
    });
  });

  it('are absent if the helper has no entry', async () => {
    helper('all', 'echo "credentials not found in native keychain"; exit 1');
    expect(await found('r.example.com/x', { credsStore: 'all' })).to.equal(null);
  });

  it('cause an error that names the helper if it fails', async () => {
    const missing = await failureOf(found('r.example.com/x', { credsStore: 'gone' }));
    expect(missing.message).to.match(/r\.example\.com.*docker-credential-gone.*ENOENT/);
    helper('all', 'echo "the keychain is locked"; exit 1');
    const locked = await failureOf(found('r.example.com/x', { credsStore: 'all' }));
    expect(locked.message).to.include('the keychain is locked');
  });

  it("are returned without waiting for the helper's background processes", async () => {
    const pidFile = join(folder, 'pid');
    // The background process keeps the output pipe open for longer than the test may run.
    helper('all', `sleep 600 &\necho $! > ${pidFile}\necho '{"Username":"ada","Secret":"s"}'`);
    try {
      expect(await found('r.example.com/x', { credsStore: 'all' })).to.include({ username: 'ada' });
    } finally {
      process.kill(Number(readFileSync(pidFile, 'utf8')));
    }
  });
});

describe('an image name', () => {
  it('identifies its registry', () => {
    const names = [
      'pgswarm:dev',
      'team/pgswarm',
      'localhost/x',
      'r.example.com/x',
      'host:5000/x:1',
    ];
    expect(names.map(imageRegistry)).to.deep.equal([
      ...['docker.io', 'docker.io', 'localhost', 'r.example.com', 'host:5000'],
    ]);
  });

  it('is converted to a different version only if its tag contains a version', () => {
    const names = [
      ...['r.example.com:5000/pgswarm:0.1.0@sha256:1', 'pgswarm:dev', 'r:5000/pgswarm'],
      ...['pgswarm:0.1.0-pg16', 'r/pgswarm:0.1.0-rc.1-pg17-postgis-3.5', 'pgswarm:0.1.0-rc.1'],
    ];
    expect(names.map((name) => imageForVersion(name, '0.2.0'))).to.deep.equal([
      ...['r.example.com:5000/pgswarm:0.2.0', 'pgswarm:dev', 'r:5000/pgswarm'],
      ...['pgswarm:0.2.0-pg16', 'r/pgswarm:0.2.0-pg17-postgis-3.5', 'pgswarm:0.2.0'],
    ]);
  });

  it('keeps its build suffix only within the same version', () => {
    const name = 'pgswarm:0.3.0-pg17-postgis-b0123abcd';
    expect(imageForVersion(name, '0.3.0')).to.equal(name);
    expect(imageForVersion(name, '0.4.0')).to.equal('pgswarm:0.4.0-pg17-postgis');
  });
});
