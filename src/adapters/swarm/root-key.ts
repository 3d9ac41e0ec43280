/**
 * Mounts the root key in the operator containers. `pgswarm install` normally creates the key as a
 * Docker secret along with the operator service. If the secret is missing, the operator leader
 * creates it and adds it to the service, which restarts the operators once. This also repairs the
 * service after `docker stack deploy`, which unmounts the secret unless root-key.yaml is
 * included.
 *
 * During a rotation, the new key is first created as a second secret, and replaces the old key at
 * the user's request. The new key is then stored under the original secret name, where every
 * pgswarm version expects it.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { hasErrorCode, OperatingError, nullOnErrorCode } from '../../core/base/errors';
import {
  findNextRootKeySecret,
  findRootKeySecret,
  withNextRootKey,
  withSingleRootKey,
  withRootKey,
  type ServiceSpec,
} from '../../core/swarm/installation/service-spec';
import { NEXT_ROOT_KEY_SECRET, ROOT_KEY_SECRET } from '../../core/base/names';
import { fingerprint } from '../keys';
import { retryOnConflict } from '../retry';
import { type Docker } from './docker';
import { type SecretResponse, type ServiceResponse } from './responses';

const KEY_BYTES = 32;

/**
 * The label that holds the key's fingerprint, so that the key can be identified without reading the
 * secret.
 */
const FINGERPRINT_LABEL = 'dev.pgswarm.fingerprint';

export type RootKeyMountResult = 'mounted' | 'was mounted already';

/**
 * Adds the root key secret to the operator service. Only the operator leader may call this, and
 * only if the key file is missing from its container.
 */
export async function mountRootKey(
  docker: Docker,
  containerId: string = hostname(),
): Promise<RootKeyMountResult> {
  const [present, next] = [
    await findSecret(docker, ROOT_KEY_SECRET),
    await findSecret(docker, NEXT_ROOT_KEY_SECRET),
  ];
  // At the end of a rotation, the root key secret is deleted and recreated. In between,
  // NEXT_ROOT_KEY_SECRET holds the only copy of the key, so mount that secret instead of generating
  // a new key.
  const only = present === null && next !== null ? { id: next.id, name: next.name } : null;
  const id = present?.id ?? (only === null ? await ensureRootKey(docker) : '');
  return await changeService(docker, containerId, (spec) => {
    if (only !== null) return withSingleRootKey(spec, only);
    const complete = withRootKey(spec, id);
    return next === null ? complete : withNextRootKey(complete, next.id);
  });
}

/**
 * Finishes a rotation by storing the new root key as ROOT_KEY_SECRET and removing leftover secrets.
 * Returns true when finished. Does nothing during an update of the operator service, because a
 * rollback would need the previous secrets.
 */
export async function finishRootKeyRotation(
  docker: Docker,
  rootKey: Buffer,
  containerId: string = hostname(),
): Promise<boolean> {
  // When the operator runs outside Swarm, the user supplies the root key, so there are no secrets
  // to clean up.
  if ((await findOperatorImage(docker, containerId)) === null) return true;
  const service = await readService(docker, await ownService(docker, containerId));
  if (/^(updating|rollback_started)$/.test(service.UpdateStatus?.State ?? '')) return false;
  const next = await findSecret(docker, NEXT_ROOT_KEY_SECRET);
  if (next === null) return true;
  const text = rootKey.toString('hex');
  const mark = fingerprint(text);
  if (findRootKeySecret(service.Spec)?.SecretName !== NEXT_ROOT_KEY_SECRET) {
    // Delete NEXT_ROOT_KEY_SECRET only if it contains the current root key. A different key means
    // that another rotation is pending, from which a stack deployment may have unmounted it.
    if (next.mark === mark) await docker.delete(`/secrets/${next.id}`);
    else if (findNextRootKeySecret(service.Spec) == null) {
      await changeService(docker, containerId, (spec) => withNextRootKey(spec, next.id));
    }
    return true;
  }
  const present = await findSecret(docker, ROOT_KEY_SECRET);
  const isAlreadyStored = present?.mark === mark;
  if (present !== null && !isAlreadyStored) await docker.delete(`/secrets/${present.id}`);
  const id = isAlreadyStored ? present.id : await createSecret(docker, ROOT_KEY_SECRET, text);
  const named = { id, name: ROOT_KEY_SECRET };
  await changeService(docker, containerId, (spec) => withSingleRootKey(spec, named));
  return false;
}

/** Returns the image of the service that this process runs in, or null outside Swarm. */
export async function findOperatorImage(
  docker: Docker,
  containerId: string = hostname(),
): Promise<string | null> {
  const service = await ownService(docker, containerId)
    .then((name) => readService(docker, name))
    .catch(nullOnErrorCode('NotFound', 'NotInService'));
  return service?.Spec.TaskTemplate.ContainerSpec.Image ?? null;
}

const readService = async (docker: Docker, name: string): Promise<ServiceResponse<ServiceSpec>> =>
  (await docker.get(`/services/${name}`)) as ServiceResponse<ServiceSpec>;

/**
 * Returns the name of the Swarm service that this container belongs to, read from the container's
 * labels.
 */
async function ownService(docker: Docker, containerId: string): Promise<string> {
  const container = (await docker.get(`/containers/${containerId}/json`)) as {
    Config: { Labels?: Readonly<Record<string, string>> | null };
  };
  const name = container.Config.Labels?.['com.docker.swarm.service.name'];
  if (name !== undefined) return name;
  const text = `The container ${containerId} is not part of a Swarm service. Use \`pgswarm install\` to run the operator as a service.`;
  throw new OperatingError('refused', 'NotInService', text);
}

/** Returns the ID of the root key secret, creating the secret if necessary. */
export const ensureRootKey = async (docker: Docker): Promise<string> =>
  await ensureSecret(docker, ROOT_KEY_SECRET);

/**
 * Returns the ID of the secret that holds the new root key for a rotation, creating the secret if
 * necessary. Throws if the previous rotation has not been cleaned up yet.
 */
export async function ensureNextRootKey(docker: Docker): Promise<string> {
  const [present, next] = [
    await findSecret(docker, ROOT_KEY_SECRET),
    await findSecret(docker, NEXT_ROOT_KEY_SECRET),
  ];
  const isPreviousRotationFinished = next !== null && present?.mark !== next.mark;
  if (next === null || isPreviousRotationFinished) {
    return await ensureSecret(docker, NEXT_ROOT_KEY_SECRET);
  }
  const text =
    'The operators are still cleaning up after the previous root key rotation. Try again in a minute.';
  throw new OperatingError('transient', 'KeyNotSettled', text);
}

/** Imports the root key from a recovery file. Throws if the Swarm already has a root key. */
export const importRootKey = async (docker: Docker, key: string): Promise<string> =>
  await createSecret(docker, ROOT_KEY_SECRET, key);

/**
 * Returns the fingerprint of the root key in a secret, or null if the secret does not exist or an
 * older version stored the key without a fingerprint.
 */
export const findRootKeyFingerprint = async (
  docker: Docker,
  secret: string,
): Promise<string | null> => (await findSecret(docker, secret))?.mark ?? null;

async function ensureSecret(docker: Docker, name: string): Promise<string> {
  const existing = await findSecret(docker, name);
  if (existing !== null) return existing.id;
  try {
    return await createSecret(docker, name, randomBytes(KEY_BYTES).toString('hex'));
  } catch (error) {
    // If another process created the secret concurrently, use that secret.
    const other = hasErrorCode(error, 'AlreadyExists') ? await findSecret(docker, name) : null;
    if (other === null) throw error;
    return other.id;
  }
}

async function createSecret(docker: Docker, name: string, text: string): Promise<string> {
  const Labels = { [FINGERPRINT_LABEL]: fingerprint(text) };
  const body = { Name: name, Labels, Data: Buffer.from(text).toString('base64') };
  const { ID: id } = (await docker.post('/secrets/create', { body })) as { ID: string };
  return id;
}

interface SecretInfo {
  readonly id: string;
  readonly name: string;
  /** The key's fingerprint. Absent if an older version created the secret. */
  readonly mark?: string;
}

async function findSecret(docker: Docker, wanted: string): Promise<SecretInfo | null> {
  const query = { filters: { name: [wanted] } };
  const found = (await docker.get('/secrets', { query })) as SecretResponse[];
  // Look for an exact match, because Docker's name filter also matches prefixes.
  const secret = found.find(({ Spec: { Name: name } }) => name === wanted);
  if (secret === undefined) return null;
  const mark = secret.Spec.Labels?.[FINGERPRINT_LABEL];
  return { id: secret.ID, name: wanted, ...(mark === undefined ? {} : { mark }) };
}

async function changeService(
  docker: Docker,
  containerId: string,
  change: (spec: ServiceSpec) => ServiceSpec,
): Promise<RootKeyMountResult> {
  const name = await ownService(docker, containerId);
  return await retryOnConflict(async () => {
    const service = await readService(docker, name);
    const body = change(service.Spec);
    if (body === service.Spec) return 'was mounted already';
    const query = { version: service.Version.Index };
    await docker.post(`/services/${service.ID}/update`, { query, body });
    return 'mounted';
  });
}
