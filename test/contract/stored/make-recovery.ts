/** Writes the recovery file and the identity records with the code of this checkout. See ../README.md. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { validateClusterFile } from '../../../src/cli/documents';
import { specRecordName, stateRecordName } from '../../../src/core/base/names';
import { identityRecordName } from '../../../src/core/availability/recovery-files/identity';
import { createInitialClusterState } from '../../../src/core/model/state';
import { DockerService } from '../../support/docker-service';
import { installationOn, runOnSwarm, type FakeSwarm } from '../../support/fake-installation';
import { MemoryStore } from '../../support/memory-store';
import { empty } from '../../support/world';
import { recordFolder } from '../recorded';
import { storeOn, type Configs } from './records';
import {
  deriveCredentials,
  identitiesFile,
  openRecords,
  PASSPHRASE,
  recoveryFile,
  ROOT_KEY,
  type StoredIdentities,
} from './recovery';

const IDENTITIES = {
  orders: {
    uid: 'uid-of-orders',
    systemIdentifier: '7000000000000000001',
    logins: { reports: { number: 3, isOverlapping: true } },
  },
  deleted: {
    uid: 'uid-of-deleted',
    systemIdentifier: '7000000000000000002',
    logins: { reports: { number: 2, isOverlapping: false } },
  },
};
const INSTALL =
  'install --image pgswarm:test --page 8080 --git https://git.example.com/fleet.git --allow-images a/* --allow-networks backend --allow-superuser orders';

async function createSwarm(): Promise<FakeSwarm> {
  const docker = new DockerService();
  await docker.start();
  return { docker, store: new MemoryStore() };
}

async function pgswarm(swarm: FakeSwarm, words: readonly string[]): Promise<void> {
  assert.match(await runOnSwarm(swarm, words, { answer: PASSPHRASE }), /^0: /);
}

/** `orders` has failed over to pg2, and `deleted` was deleted with its data retained. */
async function createClusters({ store }: FakeSwarm, version: string): Promise<void> {
  const file = join(recordFolder(version), 'every-field.yaml');
  const { spec, document } = validateClusterFile(file, []);
  for (const [name, identity] of Object.entries(IDENTITIES)) {
    const deletion = name === 'deleted' ? { removeVolumes: false } : null;
    await store.create(specRecordName(name), { ...empty().record, spec, document, deletion });
    const state = { ...createInitialClusterState(name, '', 1), ...identity, primary: 'pg2' };
    await store.create(stateRecordName(name), state);
  }
  await (await openRecords(store, 'deleted')).remove();
}

async function exportSite(swarm: FakeSwarm, version: string): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'pgswarm-recovery-'));
  const installation = installationOn(swarm.docker);
  await installation.importRootKey(ROOT_KEY);
  await installation.importSecret('pgswarm-git-token', btoa('token'));
  await installation.importSecret('orders-off-site', btoa('off-site key'));
  writeFileSync(join(directory, 'key'), 'off-site key');
  await pgswarm(swarm, INSTALL.split(' '));
  await createClusters(swarm, version);
  const included = ['--include-secret', `orders-off-site=${join(directory, 'key')}`];
  await pgswarm(swarm, ['recovery-file', 'export', recoveryFile(version), ...included]);
  rmSync(directory, { recursive: true });
}

async function main(version: string): Promise<void> {
  process.env['DOCKER_CONFIG'] = '/nowhere';
  const [lost, recovered] = [await createSwarm(), await createSwarm()];
  await exportSite(lost, version);
  await pgswarm(recovered, ['install', '--recovery-file', recoveryFile(version)]);
  const configs: Configs = {};
  const credentials: Record<string, Readonly<Record<string, string>>> = {};
  for (const [cluster, identity] of Object.entries(IDENTITIES)) {
    const { store } = cluster === 'deleted' ? lost : recovered;
    const { name, value } = (await store.read(identityRecordName(cluster)))!;
    await storeOn(configs).create(name, value);
    credentials[cluster] = await deriveCredentials(ROOT_KEY, cluster, identity);
  }
  const text = JSON.stringify({ configs, credentials } satisfies StoredIdentities);
  const style = await resolveConfig(__filename);
  writeFileSync(identitiesFile(version), await format(text, { ...style, parser: 'json' }));
  for (const { docker } of [lost, recovered]) docker.stop();
}

void main(process.argv[2]!);
