import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  decryptRecoveryFile,
  encryptRecoveryFile,
  parseRecoveryFile,
} from '../../../src/adapters/stored/recovery-file';
import { Docker } from '../../../src/adapters/swarm/docker';
import { type InstallationClient } from '../../../src/adapters/swarm/installation';
import { ensureNextRootKey } from '../../../src/adapters/swarm/root-key';
import { validateClusterFile } from '../../../src/cli/documents';
import { readInstallationOptions } from '../../../src/core/swarm/installation/options';
import {
  getEnvVariable,
  withNextRootKey,
  withSingleRootKey,
} from '../../../src/core/swarm/installation/service-spec';
import { NEXT_ROOT_KEY_SECRET, ROOT_KEY_SECRET } from '../../../src/core/base/names';
import { buildRecoveryClusterFile } from '../../../src/core/availability/recovery-files/contents';
import { applySpecDefaults } from '../../../src/core/reconcile/cluster-file/defaults';
import {
  type ClusterIdentity,
  IDENTITY_DEFAULTS,
  createInitialClusterState,
  type ClusterState,
} from '../../../src/core/model/state';
import { recordKeyRotation } from '../../../src/core/reconcile/transitions/credentials';
import { DockerService } from '../../support/docker-service';
import { document } from '../../support/documents';
import { installationOn, readSecret, runOnSwarm } from '../../support/fake-installation';
import { MemoryStore } from '../../support/memory-store';
import { empty } from '../../support/world';

/** The first file in format version 1, written before 0.3.0 was released. Never regenerate it. */
const FIXTURE = join(__dirname, '../../contract/stored/version-1.recovery');
const PASSPHRASE = 'correct horse battery';
const ROOT_KEY = '0123456789abcdef'.repeat(4);
const IDENTITY = {
  ...IDENTITY_DEFAULTS,
  uid: 'lost',
  systemIdentifier: '7',
  logins: { app: { number: 1, isOverlapping: false } },
};
const GIT = 'https://git.example.com/fleet.git';

describe('the recovery file', function () {
  this.timeout(60_000);
  const config = process.env['DOCKER_CONFIG'];
  let docker: DockerService;
  let store: MemoryStore;
  let directory: string;

  beforeEach(async () => {
    process.env['DOCKER_CONFIG'] = '/nowhere';
    [docker, store] = [new DockerService(), new MemoryStore()];
    directory = mkdtempSync(join(tmpdir(), 'pgswarm-recovery-'));
    await docker.start();
  });
  afterEach(() => {
    docker.stop();
    rmSync(directory, { recursive: true });
    if (config === undefined) delete process.env['DOCKER_CONFIG'];
    else process.env['DOCKER_CONFIG'] = config;
  });

  const secret = (name: string): string => readSecret(docker, name);
  const client = (): InstallationClient => installationOn(docker);

  async function pgswarm(
    line: string,
    answer: string | null = PASSPHRASE,
    isPrivate = true,
  ): Promise<string> {
    const words = line
      .split(' ')
      .map((word) => word.replace('DIR', directory).replace('FIXTURE', FIXTURE));
    return await runOnSwarm({ docker, store }, words, { answer, isPrivate });
  }

  async function createSite(): Promise<void> {
    await client().importRootKey(ROOT_KEY);
    await client().importSecret('pgswarm-git-token', btoa('token'));
    await client().importSecret('keys', btoa('off-site key'));
    writeFileSync(join(directory, 'keys'), 'off-site key');
    await pgswarm(`install --image pgswarm:test --page 8080 --git ${GIT} --allow-images a/*`);
    const file = document({
      archive: { remote: { secret: 'keys', volume: 'nfs' } },
      tls: { secret: 'certificate' },
      bootstrap: { restore: { remote: true, from: 'ancestor', target: { latest: true } } },
    });
    await store.create('pgswarm.orders.spec', {
      ...empty().record,
      spec: applySpecDefaults(file, '10.0.200.0/24'),
      document: file,
    });
    await store.create('pgswarm.orders.state', {
      ...createInitialClusterState('orders', '', 1),
      ...IDENTITY,
      primary: 'pg2',
    });
  }

  it('is exported with the same contents as the fixture, and lists missing secrets', async () => {
    await createSite();
    const text = await pgswarm('recovery-file export DIR/site --include-secret keys=DIR/keys');
    expect(text).to.match(
      /^0: [^]*not in the file:\n {2}certificate \(orders: TLS certificate\)\nStore/,
    );
    const path = join(directory, 'site');
    const [exported, stored] = [path, FIXTURE].map((each) =>
      decryptRecoveryFile(parseRecoveryFile(readFileSync(each, 'utf8')), PASSPHRASE),
    );
    const clusters = stored!.clusters.map((cluster) =>
      cluster.document === null
        ? cluster
        : { ...cluster, identity: { ...cluster.identity, fileSources: [], formerDefaults: [] } },
    );
    expect(exported).to.deep.equal({ ...stored, clusters });
    expect(statSync(path).mode & 0o777).to.equal(0o600);
    const state = await store.read<ClusterState>('pgswarm.orders.state');
    expect(state?.value.recoveryFile?.contents.secrets).to.equal('certificate,keys');
  });

  it('is not exported with unsafe arguments', async () => {
    await createSite();
    const line = 'recovery-file export DIR/site';
    expect(await pgswarm(line, 'short')).to.match(/^1: .*at least 12/);
    expect(await pgswarm(line, null)).to.match(/^1: .*--passphrase-file/);
    expect(await pgswarm(line, PASSPHRASE, false)).to.match(/^1: .*not encrypted/);
    expect(await pgswarm(`${line} --include-secret typo=DIR/keys`)).to.match(/^1: .*NAME=FILE/);
    expect(await pgswarm('recovery-file export DIR/keys')).to.match(/^1: .*already exists/);
    expect(existsSync(join(directory, 'site'))).to.equal(false);
  });

  describe('during a root key rotation', () => {
    const next = { name: NEXT_ROOT_KEY_SECRET, id: '' };

    beforeEach(async () => {
      await createSite();
      next.id = await ensureNextRootKey(
        new Docker({ address: docker.address, certificates: null }),
      );
      docker.spec = withNextRootKey(docker.spec!, next.id);
    });

    async function exportedKey(): Promise<string> {
      const text = await pgswarm('recovery-file export DIR/site');
      if (!text.startsWith('0: ')) return text;
      const file = parseRecoveryFile(readFileSync(join(directory, 'site'), 'utf8'));
      return decryptRecoveryFile(file, PASSPHRASE).rootKey;
    }

    async function switchKey(): Promise<void> {
      const state = (await store.read<ClusterState>('pgswarm.orders.state'))!;
      await store.update(state, recordKeyRotation(state.value, 'new', ['app']));
    }

    it('has the previous key until the clusters switch', async () => {
      expect(await exportedKey()).to.equal(ROOT_KEY);
    });

    it('has the new key after they have switched', async () => {
      await switchKey();
      expect(await exportedKey()).to.equal(secret(NEXT_ROOT_KEY_SECRET));
    });

    it('is not exported while the clusters use different keys', async () => {
      await switchKey();
      await store.create('pgswarm.shop.spec', (await store.read('pgswarm.orders.spec'))!.value);
      await store.create('pgswarm.shop.state', createInitialClusterState('shop', 'other', 1));
      expect(await exportedKey()).to.match(/^1: [^]*shop has not switched/);
    });

    it('does not take the revoked key from an operator that has not restarted', async () => {
      await switchKey();
      docker.spec = withSingleRootKey(docker.spec!, next);
      expect(await exportedKey()).to.match(/^1: [^]*operators are restarting/);
    });
  });

  it('is installed although every step is interrupted', async () => {
    writeFileSync(join(directory, 'passphrase'), `${PASSPHRASE}\r\n`);
    const line = 'install --recovery-file FIXTURE --passphrase-file DIR/passphrase --page 9090';
    for (const changes of [0, 1, 1, 2]) {
      docker.changesLeft = changes;
      expect(await pgswarm(line, null)).to.not.match(/^0: /);
    }
    docker.changesLeft = Infinity;
    expect(await pgswarm(line, null)).to.match(/^0: [^]*missing Docker secrets.*\n {2}certificate/);
    expect(await pgswarm(line, null)).to.match(/^0: [^]*No changes were made/);
    expect([ROOT_KEY_SECRET, 'keys', 'pgswarm-git-token'].map(secret)).to.deep.equal([
      ROOT_KEY,
      'off-site key',
      'token',
    ]);
    expect(readInstallationOptions(docker.spec!)).to.include({
      page: 9090,
      git: GIT,
      allowImages: 'a/*',
    });
    expect(getEnvVariable(docker.spec!, 'PGSWARM_PAGE_SALT')).to.have.length(36);
    const records = await store.list();
    expect(records.map(({ name }) => name)).to.deep.equal(['pgswarm.orders.identity']);
    const identity = records[0]!.value as ClusterIdentity;
    expect({ ...identity, recovery: null }).to.deep.equal(IDENTITY);
    expect(identity.recovery?.formerBootstrap?.restore?.remoteOf).to.equal('ancestor');
  });

  it('changes nothing if the passphrase, the file or the root key is wrong', async () => {
    const line = 'install --recovery-file FIXTURE';
    expect(await pgswarm(line, 'wrong')).to.match(/^1: .*passphrase is incorrect/);
    const text = readFileSync(FIXTURE, 'utf8');
    for (const damaged of [
      '',
      'null',
      text.slice(0, 500),
      `${text.slice(0, 500)}_${text.slice(501)}`,
    ]) {
      writeFileSync(join(directory, 'bad'), damaged);
      expect(await pgswarm('install --recovery-file DIR/bad')).to.match(/^1: .*is damaged/);
    }
    expect(() => parseRecoveryFile(text.replace(': 1,', ': 2,'))).to.throw(/newer version/);
    await client().importRootKey('f'.repeat(64));
    expect(await pgswarm(line)).to.match(/^1: .*a different root key/);
    expect(docker.requests).to.have.length(1);
    expect(await store.list()).to.deep.equal([]);
  });

  it('provides valid cluster files for the volumes and for the off-site copy', async () => {
    await pgswarm('recovery-file extract FIXTURE --to DIR/volumes');
    await pgswarm('recovery-file extract FIXTURE --to DIR/bucket --from-off-site');
    const [volumes, bucket] = ['volumes', 'bucket'].map(
      (each) => validateClusterFile(join(directory, each, 'orders.yaml'), []).spec,
    );
    expect(volumes).to.include({ primary: 'pg2' }).and.not.have.property('bootstrap');
    expect(bucket?.bootstrap?.restore?.remoteOf).to.equal('orders');
    expect(await pgswarm('validate -f DIR/bucket/orders.yaml')).to.match(/^0: /);
  });

  it('resumes subscriptions and jobs only if the site is lost, and never those of a held copy', () => {
    const from = { hosts: ['shop:5432'], user: 'copy', passwordSecret: 'copy' };
    const file = document({
      archive: { remote: { secret: 'keys', volume: 'nfs' } },
      subscriptions: [{ name: 'sales', publications: ['sales'], from }],
      bootstrap: { replacesOriginal: true },
    });
    const saved = {
      name: 'orders',
      identity: IDENTITY,
      document: file,
      primary: null,
      requiredSecrets: [],
    };
    const testCopy = buildRecoveryClusterFile(saved, 'off-site')?.spec;
    expect(testCopy).not.to.have.property('subscriptions');
    expect(testCopy?.bootstrap).to.have.all.keys('restore');
    const lost = { lostAt: '2026-11-21T17:14:59Z' };
    const successor = buildRecoveryClusterFile(saved, lost)?.spec;
    expect(successor?.subscriptions).to.deep.equal(file.spec.subscriptions);
    expect(successor?.bootstrap?.replacesOriginal).to.equal(true);
    const copy = { ...saved, identity: { ...IDENTITY, isHeldCopy: true as const } };
    expect(buildRecoveryClusterFile(copy, lost)?.spec.bootstrap?.replacesOriginal).to.equal(false);
  });

  for (const encoding of ['utf8', 'utf16le'] as const) {
    it(`opens with a passphrase file in ${encoding} with a BOM, which 0.5.0 misread`, async () => {
      const bytes = Buffer.from(`\uFEFF${PASSPHRASE}\r\n`, encoding);
      writeFileSync(join(directory, 'passphrase'), bytes);
      const contents = decryptRecoveryFile(
        parseRecoveryFile(readFileSync(FIXTURE, 'utf8')),
        PASSPHRASE,
      );
      const misread = bytes.toString().replace(/[\r\n]+$/, '');
      writeFileSync(join(directory, 'old'), encryptRecoveryFile(contents, misread));
      const show = (file: string): Promise<string> =>
        pgswarm(`recovery-file show ${file} --passphrase-file DIR/passphrase`, null);
      expect(await show('DIR/old')).to.match(/^0: /);
      expect(await show('FIXTURE')).to.match(
        encoding === 'utf8' ? /^0: / : /passphrase is not valid UTF-8 text; save it as UTF-8/,
      );
    });
  }
});
