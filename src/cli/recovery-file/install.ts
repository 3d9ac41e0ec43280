/**
 * Implements `pgswarm install --recovery-file`. Every step is idempotent. Each cluster's UID and
 * system identifier (`ClusterIdentity`) are stored before the operators start. Otherwise, an
 * operator could treat a recovered cluster as a new one.
 */
import { randomUUID } from 'node:crypto';
import { fingerprint } from '../../adapters/keys';
import { version } from '../../adapters/version';
import { NEXT_ROOT_KEY_SECRET, ROOT_KEY_SECRET, stateRecordName } from '../../core/base/names';
import {
  describeMissingSecrets,
  type RecoveryFileContents,
  type SavedCluster,
} from '../../core/availability/recovery-files/contents';
import { identityRecordName } from '../../core/availability/recovery-files/identity';
import { type ClusterState, type ClusterIdentity } from '../../core/model/state';
import {
  imageForVersion,
  isLocalImage,
  withoutBuildSuffix,
} from '../../core/swarm/services/image-name';
import { runInstall, type InstallOptions } from '../commands/install';
import { provideLocalImage } from '../missing-image';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { readOperatorRootKey, requireSecureConnection, type KeyAccessOptions } from './key-access';
import { openRecoveryFile } from './local-files';

export interface RecoveryInstallOptions extends InstallOptions, KeyAccessOptions {
  readonly recoveryFile?: string;
}

export async function run(
  ports: CliPorts,
  { recoveryFile, passphraseFile, allowInsecureConnection, ...options }: RecoveryInstallOptions,
): Promise<void> {
  if (recoveryFile === undefined) {
    throw createCommandError('ChoiceRefused', '--passphrase-file requires --recovery-file.');
  }
  const contents = await openRecoveryFile(ports, recoveryFile, passphraseFile);
  requireSecureConnection(ports, allowInsecureConnection);
  const installation = ports.connect().installation();
  const isInstalled = (await installation.service()) !== null;
  const existing = Object.keys(await installation.secrets());
  const hasKey =
    isInstalled || existing.includes(ROOT_KEY_SECRET) || existing.includes(NEXT_ROOT_KEY_SECRET);
  if (hasKey) await requireSameRootKey(ports, contents.rootKey, isInstalled);
  const chosen = isInstalled ? options : await withSavedOptions(ports, contents, options);

  for (const cluster of contents.clusters) await importIdentity(ports, cluster, hasKey);
  if (!hasKey) await installation.importRootKey(contents.rootKey);
  for (const [name, data] of Object.entries(contents.secrets)) {
    if (existing.includes(name)) ports.output.note(`Keeping the existing Docker secret ${name}.`);
    else await installation.importSecret(name, data);
  }
  await runInstall(ports, chosen);
  printNextSteps(ports, contents, recoveryFile, existing);
}

async function requireSameRootKey(
  ports: CliPorts,
  rootKey: string,
  isInstalled: boolean,
): Promise<void> {
  const stored =
    (await ports.connect().installation().rootKeyFingerprint()) ??
    (isInstalled ? fingerprint(await readOperatorRootKey(ports)) : null);
  if (stored === fingerprint(rootKey)) return;
  const which = stored === null ? 'a root key that cannot be identified' : 'a different root key';
  const sentence = `Could not install the recovery file: this Swarm already has ${which}. No changes were made. If no cluster needs that key, remove the operators (docker stack rm pgswarm) and the key (docker secret rm ${ROOT_KEY_SECRET}), and retry. Otherwise, use a different Swarm.`;
  throw createCommandError('RootKeyDiffers', sentence);
}

/**
 * Merges the installation options from the recovery file with the command-line options, which take
 * precedence.
 */
async function withSavedOptions(
  ports: CliPorts,
  { installation }: RecoveryFileContents,
  options: InstallOptions,
): Promise<InstallOptions> {
  // Use the image that matches the CLI's version. The pgswarm version recorded in the recovery file
  // may be too old to read the data or to support `ClusterIdentity` records.
  const saved = imageForVersion(installation.image, version());
  // A new site usually has its own build of a local image.
  const isMissing =
    isLocalImage(saved) && (await ports.connect().images(ports.signal).find(saved)) === null;
  const image = options.image ?? (isMissing ? withoutBuildSuffix(saved) : saved);
  if (options.image === undefined || options.build === true) {
    await provideLocalImage(ports, image, options);
  }
  const kept = Object.entries(installation).filter(
    ([name]) => options.git !== false || !name.startsWith('git'),
  );
  // Generate a new salt. Reusing the old salt with the restored root key would make revoked web UI
  // links valid again.
  return { ...Object.fromEntries(kept), pageSalt: randomUUID(), ...options, image, build: false };
}

async function importIdentity(
  { connect, output }: CliPorts,
  { name, identity }: SavedCluster,
  hasKey: boolean,
): Promise<void> {
  const { store } = connect();
  const state = await store.read<ClusterState>(stateRecordName(name));
  if (state !== null) {
    const difference = state.value.uid === identity.uid ? '' : ' with a different identity';
    output.note(`Skipping ${name}: the cluster already exists${difference}.`);
    return;
  }
  const stored = await store.read<ClusterIdentity>(identityRecordName(name));
  // If the Swarm already had this root key and `pgswarm delete` left a `ClusterIdentity` record,
  // prefer that record, because it is newer than the one in the recovery file.
  const newest =
    hasKey && stored !== null && stored.value.recovery === null ? stored.value : identity;
  const value = { ...newest, recovery: identity.recovery ?? { formerBootstrap: null } };
  await (stored === null
    ? store.create(identityRecordName(name), value)
    : store.update(stored, value));
}

function printNextSteps(
  { output }: CliPorts,
  { clusters, secrets, exportedAt }: RecoveryFileContents,
  recoveryFile: string,
  existing: readonly string[],
): void {
  output.print(`Installed the recovery file that was exported at ${exportedAt}.`);
  const missing = describeMissingSecrets(clusters, [...existing, ...Object.keys(secrets)]);
  if (missing.length > 0) {
    output.print(
      ['Create these missing Docker secrets before you continue:', ...missing].join('\n  '),
    );
  }
  output.print(
    `To start the clusters, apply your current cluster files. To extract the saved cluster files, run: pgswarm recovery-file extract ${recoveryFile} --to DIR`,
  );
}
