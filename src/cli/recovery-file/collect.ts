/** Collects the contents of a recovery file from a running installation. */
import { fingerprint } from '../../adapters/keys';
import {
  listOperatorSecrets,
  readInstallationOptions,
} from '../../core/swarm/installation/options';
import {
  findNextRootKeySecret,
  findRootKeySecret,
  type ServiceSpec,
} from '../../core/swarm/installation/service-spec';
import {
  NEXT_ROOT_KEY_FILE,
  ROOT_KEY_FILE,
  specRecordName,
  stateRecordName,
} from '../../core/base/names';
import { type Store } from '../../core/model/ports';
import {
  listRequiredSecrets,
  type RecoveryFileContents,
  type SavedCluster,
} from '../../core/availability/recovery-files/contents';
import {
  clusterIdentity,
  identityRecordName,
} from '../../core/availability/recovery-files/identity';
import { listFileSources } from '../../core/model/spec/file-sources';
import { listFormerDefaults } from '../../core/model/spec/former-defaults';
import { type PostgresCluster } from '../../core/model/spec/generated';
import { type SpecRecord } from '../../core/model/spec/spec';
import { type ClusterState, type ClusterIdentity } from '../../core/model/state';
import { withRecordedStorage } from '../../core/swarm/storage/active';
import { stripImageDigest } from '../../core/swarm/services/image-name';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { readOperatorFile, readOperatorRootKey } from './key-access';
import { readLocalFile } from './local-files';
import { requireOperatorService } from '../operator/wait';

/**
 * Collects the data to store in a recovery file. `included` lists additional secrets, each in the
 * form NAME=FILE.
 */
export async function collectRecoveryContents(
  ports: CliPorts,
  included: readonly string[],
): Promise<RecoveryFileContents> {
  const access = ports.connect();
  const installation = access.installation();
  // The clusters are read before the service, which therefore has every key that they use.
  const clusters = await collectClusters(access.store);
  const { spec } = await requireOperatorService(ports, 'pgswarm is not installed in this Swarm.');
  const rootKey = await readActiveRootKey(ports, spec, clusters);
  const names = Object.keys(await installation.secrets());
  const mtu = await installation.networkMtu();
  return {
    exportedAt: ports.now().toISOString(),
    exportedBy: ports.user,
    rootKey,
    installation: {
      ...readInstallationOptions(spec),
      image: stripImageDigest(spec.TaskTemplate.ContainerSpec.Image),
      ...(mtu === null ? {} : { mtu }),
    },
    clusters: clusters.map(({ saved }) => saved),
    secrets: {
      ...(await readOperatorSecrets(ports, spec)),
      ...(await readIncluded(included, names)),
    },
  };
}

interface CollectedCluster {
  readonly saved: SavedCluster;
  /** Null if only the cluster's identity remains. */
  readonly state: ClusterState | null;
}

/**
 * Returns the root key from which the clusters' passwords and CAs are derived. During a rotation,
 * that is the new key once the clusters have switched to it.
 */
async function readActiveRootKey(
  ports: CliPorts,
  spec: ServiceSpec,
  clusters: readonly CollectedCluster[],
): Promise<string> {
  const states = clusters.flatMap(({ state }) => state ?? []);
  const next = findNextRootKeySecret(spec);
  const pending = states.find(({ key }) => key === null);
  const usesNext = next !== undefined && states.some(({ key }) => key !== null);
  if (usesNext && pending !== undefined) {
    const sentence = `Could not export a recovery file: it holds one root key, but ${pending.cluster} has not switched to the new one yet. See: pgswarm root-key`;
    throw createCommandError('KeyNotSettled', sentence);
  }
  const key = await readOperatorRootKey(ports, usesNext ? NEXT_ROOT_KEY_FILE : ROOT_KEY_FILE);
  const secret = usesNext ? next : findRootKeySecret(spec);
  const stored = await ports.connect().installation().rootKeyFingerprint(secret?.SecretName);
  if (stored === null || stored === fingerprint(key)) return key;
  const sentence =
    'Could not export a recovery file: the operators are restarting with the new root key. Try again in a minute.';
  throw createCommandError('KeyNotSettled', sentence);
}

async function collectClusters(store: Store): Promise<readonly CollectedCluster[]> {
  const names = (await store.list()).flatMap(
    ({ name }) => /^pgswarm\.([^.]+)\.(?:spec|identity)$/.exec(name)?.[1] ?? [],
  );
  const clusters: CollectedCluster[] = [];
  for (const name of new Set(names)) {
    const state = (await store.read<ClusterState>(stateRecordName(name)))?.value ?? null;
    clusters.push({ state, saved: await collectCluster(store, name, state) });
  }
  return clusters;
}

async function collectCluster(
  store: Store,
  name: string,
  state: ClusterState | null,
): Promise<SavedCluster> {
  const record = await store.read<SpecRecord>(specRecordName(name));
  const identity =
    state === null
      ? (await store.read<ClusterIdentity>(identityRecordName(name)))?.value
      : clusterIdentity(state);
  if (identity === undefined) {
    throw createCommandError(
      'NoCredentials',
      `Could not export ${name}: the cluster is being created or deleted. Try again in a minute.`,
    );
  }
  const primary = state?.primary ?? null;
  if (record === null) return { name, identity, primary, document: null, requiredSecrets: [] };
  const { spec } = record.value;
  const document = record.value.document as PostgresCluster;
  return {
    name,
    identity: {
      ...identity,
      recovery: identity.recovery ?? { formerBootstrap: spec.bootstrap ?? null },
      fileSources: listFileSources(record.value),
      formerDefaults: listFormerDefaults(record.value),
    },
    primary,
    document: state === null ? document : withRecordedStorage(document, state),
    requiredSecrets: listRequiredSecrets(spec),
  };
}

/**
 * Reads the operator's Git secrets. They are saved under their default names, because `pgswarm
 * install` mounts them by those names.
 */
async function readOperatorSecrets(
  ports: CliPorts,
  spec: ServiceSpec,
): Promise<RecoveryFileContents['secrets']> {
  const secrets: Record<string, string> = {};
  for (const [name, path] of listOperatorSecrets(spec)) {
    secrets[name] = (await readOperatorFile(ports, path)).toString('base64');
  }
  return secrets;
}

/** Docker requires a secret to be non-empty and smaller than this size. */
const SECRET_BYTES_LIMIT = 500 * 1024;

async function readIncluded(
  included: readonly string[],
  existing: readonly string[],
): Promise<RecoveryFileContents['secrets']> {
  const secrets: Record<string, string> = {};
  for (const entry of included) {
    const [, name = '', path = ''] = /^([^=]+)=(.+)$/.exec(entry) ?? [];
    if (!existing.includes(name) || name.startsWith('pgswarm.')) {
      throw createCommandError(
        'SecretMissing',
        `Could not include ${entry}: expected NAME=FILE, where NAME is a Docker secret that you created. See: docker secret ls`,
      );
    }
    const data = await readLocalFile(path);
    if (data.length === 0 || data.length >= SECRET_BYTES_LIMIT) {
      throw createCommandError(
        'SecretMissing',
        `Could not include ${name}: ${path} is empty or too large for a Docker secret.`,
      );
    }
    secrets[name] = data.toString('base64');
  }
  return secrets;
}
