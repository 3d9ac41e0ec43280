import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { load } from 'js-yaml';
import { decryptRecoveryFile, parseRecoveryFile } from '../../../src/adapters/stored/recovery-file';
import { readInstallationOptions } from '../../../src/core/swarm/installation/options';
import { ROOT_KEY_SECRET } from '../../../src/core/base/names';
import { type Store } from '../../../src/core/model/ports';
import { buildRecoveryClusterFile } from '../../../src/core/availability/recovery-files/contents';
import { isRecoverySourceMissing } from '../../../src/core/availability/recovery-files/identity';
import { createInitialClusterState, type ClusterState } from '../../../src/core/model/state';
import { recordFolder } from '../../contract/recorded';
import { specsRead } from '../../contract/spec';
import { storeOn } from '../../contract/stored/records';
import {
  deriveCredentials,
  openRecords,
  PASSPHRASE,
  recoveryFile,
  ROOT_KEY,
  storedIdentities,
} from '../../contract/stored/recovery';
import { DockerService } from '../../support/docker-service';
import { readSecret, runOnSwarm } from '../../support/fake-installation';
import { MemoryStore } from '../../support/memory-store';
import { PREVIOUS_RELEASE, versionsSince } from '../../support/releases';

const PREDECESSORS = {
  orders: {
    systemIdentifier: '7000000000000000001',
    logins: { reports: { number: 3, isOverlapping: true } },
  },
  deleted: {
    systemIdentifier: '7000000000000000002',
    logins: { reports: { number: 2, isOverlapping: false } },
  },
};

/** Creates a cluster's state record, as the operator does after the first `apply`. */
async function recreate(store: Store, cluster: string): Promise<ClusterState> {
  const records = await openRecords(store, cluster);
  await records.write(createInitialClusterState(cluster, 'new', 1));
  return records.state!;
}

for (const version of versionsSince('0.3.0')) {
  const { configs, credentials } = storedIdentities(version);

  const expectSameClusters = async (store: Store, rootKey: string): Promise<void> => {
    for (const [cluster, expected] of Object.entries(PREDECESSORS)) {
      const { uid, predecessor } = await recreate(store, cluster);
      expect(predecessor).to.deep.include(expected);
      const derived = await deriveCredentials(rootKey, cluster, { ...predecessor!, uid });
      expect(derived).to.deep.equal(credentials[cluster]);
    }
  };

  describe(`the identity records of ${version}`, () => {
    let store: MemoryStore;

    beforeEach(async () => {
      store = new MemoryStore();
      for (const name of Object.keys(configs)) {
        await store.create(name, (await storeOn(configs).read(name))!.value);
      }
    });

    it('give a recreated cluster the same passwords and CA', async () => {
      await expectSameClusters(store, ROOT_KEY);
    });

    it('keep only a recovered cluster from repeating its original bootstrap', async () => {
      const spec = specsRead(version)['every-field.yaml']!;
      expect(isRecoverySourceMissing(spec, await recreate(store, 'orders'))).to.equal(true);
      expect(isRecoverySourceMissing(spec, await recreate(store, 'deleted'))).to.equal(false);
      const other = specsRead(PREVIOUS_RELEASE.version)['shared-path.yaml']!;
      const { state } = await openRecords(store, 'orders');
      expect(isRecoverySourceMissing(other, state!)).to.equal(false);
    });
  });

  describe(`the recovery file of ${version}`, function () {
    this.timeout(60_000);
    const config = process.env['DOCKER_CONFIG'];
    const docker = new DockerService();

    before(async () => {
      process.env['DOCKER_CONFIG'] = '/nowhere';
      await docker.start();
    });
    after(() => {
      docker.stop();
      if (config === undefined) delete process.env['DOCKER_CONFIG'];
      else process.env['DOCKER_CONFIG'] = config;
    });

    it('restores the installation, its secrets, and the passwords and CA of each cluster', async () => {
      const store = new MemoryStore();
      const words = ['install', '--recovery-file', recoveryFile(version)];
      const text = await runOnSwarm({ docker, store }, words, { answer: PASSPHRASE });
      expect(text).to.match(/^0: /);
      expect([...text.matchAll(/^ {2}(\S+) \(orders: /gm)].map(([, name]) => name)).to.have.members(
        ['orders-certificate', 'feed-password', 'superuser-password', 'crm-password'],
      );
      expect(readInstallationOptions(docker.spec!)).to.include({
        page: 8080,
        git: 'https://git.example.com/fleet.git',
        allowImages: 'a/*',
        allowNetworks: 'backend',
        allowSuperuser: 'orders',
      });
      expect(readSecret(docker, 'orders-off-site')).to.equal('off-site key');
      expect(readSecret(docker, 'pgswarm-git-token')).to.equal('token');
      await expectSameClusters(store, readSecret(docker, ROOT_KEY_SECRET));
    });

    it('provides the cluster file, with the last primary and without the bootstrap', () => {
      const encrypted = parseRecoveryFile(readFileSync(recoveryFile(version), 'utf8'));
      const { clusters } = decryptRecoveryFile(encrypted, PASSPHRASE);
      const original = load(
        readFileSync(join(recordFolder(version), 'every-field.yaml'), 'utf8'),
      ) as { readonly spec: Readonly<Record<string, unknown>> };
      const { bootstrap: _, ...spec } = original.spec;
      // The file names the default of its time.
      const network = { publishPorts: true, ...(spec['network'] as object) };
      const files = clusters.map((each) => [each.name, buildRecoveryClusterFile(each, 'volumes')]);
      expect(Object.fromEntries(files)).to.deep.equal({
        orders: { ...original, spec: { ...spec, network, primary: 'pg2' } },
        deleted: null,
      });
    });
  });
}
