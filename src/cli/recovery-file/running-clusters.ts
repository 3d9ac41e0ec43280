/** Checks an export against the running clusters, and records it in their state. */
import { computeEncryptionKeyId } from '../../adapters/stores/encryption';
import { errorMessage } from '../../core/base/errors';
import { type RecoveryFileContents } from '../../core/availability/recovery-files/contents';
import { summarizeForRecovery } from '../../core/availability/recovery-files/freshness';
import { parseOffSiteSecret } from '../../core/backups/off-site/secret';
import { findOffSiteStore } from '../../core/backups/off-site/status';
import { type ClusterView } from '../../core/model/situation';
import { findServiceDrifts } from '../../core/swarm/services/drift';
import { listClusterNames, loadCluster } from '../cluster';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { submitRequest } from '../submit-request';
import { requireText } from '../../core/base/text';

/** An export must also work while the operators are in trouble, so a failure is only reported. */
export async function loadRunningClusters(ports: CliPorts): Promise<readonly ClusterView[]> {
  const views: ClusterView[] = [];
  for (const name of await listClusterNames(ports.connect().store)) {
    try {
      views.push((await loadCluster(ports, name)).view);
    } catch (error) {
      ports.output.note(`Warning: could not read the status of ${name}: ${errorMessage(error)}`);
    }
  }
  return views;
}

/** Throws if an included off-site secret lacks a key in use. Every other secret can be replaced. */
export function verifyOffSiteKeys(
  { output }: Pick<CliPorts, 'output'>,
  view: ClusterView,
  { secrets }: Pick<RecoveryFileContents, 'secrets'>,
): void {
  const name = view.spec.archive.remote?.secret ?? '';
  const included = secrets[name];
  if (included === undefined) return;
  const store = findServiceDrifts(view).length === 0 ? findOffSiteStore(view) : null;
  if (store?.keyTags === undefined) {
    output.note(
      `Warning: your copy of ${name} was not verified, because the uploader of ${view.spec.cluster} has not reported its encryption key.`,
    );
    return;
  }
  const needed = store.oldKeyItems === 0 ? store.keyTags.slice(0, 1) : store.keyTags;
  const { encryption } = parseOffSiteSecret(
    requireText(Buffer.from(included, 'base64'), `your copy of ${name}`),
  );
  const ids = encryption.map(computeEncryptionKeyId);
  if (needed.every((tag) => ids.some((id) => id.startsWith(tag)))) return;
  throw createCommandError(
    'SecretMissing',
    `Could not include ${name}: your copy lacks an encryption key that the off-site copy of ${view.spec.cluster} needs. Specify the file from which the secret was created.`,
  );
}

export async function recordExport(ports: CliPorts, view: ClusterView, at: string): Promise<void> {
  const { cluster } = view.spec;
  const recoveryFile = { at, contents: summarizeForRecovery(view) };
  await submitRequest(ports, cluster, {
    verb: 'recovery-file',
    message: `${ports.user} exported a recovery file`,
    grant: (state) => ({ ...state, recoveryFile }),
  }).catch((error: unknown) => {
    ports.output.note(
      `Warning: could not record the export for ${cluster}: ${errorMessage(error)}`,
    );
  });
}
