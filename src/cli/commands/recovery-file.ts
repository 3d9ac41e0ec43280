/** `pgswarm recovery-file`: exports a recovery file, lists its contents or extracts cluster files. */
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { encryptRecoveryFile } from '../../adapters/stored/recovery-file';
import { fingerprint } from '../../adapters/keys';
import { errorMessage } from '../../core/base/errors';
import {
  buildRecoveryClusterFile,
  describeMissingSecrets,
  type RecoveryFileContents,
} from '../../core/availability/recovery-files/contents';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { collectRecoveryContents } from '../recovery-file/collect';
import { requireSecureConnection, type KeyAccessOptions } from '../recovery-file/key-access';
import {
  createLocalFile,
  openRecoveryFile,
  readLocalFile,
  readNewPassphrase,
} from '../recovery-file/local-files';
import {
  loadRunningClusters,
  recordExport,
  verifyOffSiteKeys,
} from '../recovery-file/running-clusters';
import { serializeOutput } from '../text/output';

export interface RecoveryFileOptions extends KeyAccessOptions {
  readonly includeSecret?: readonly string[];
  readonly to?: string;
  readonly fromOffSite?: boolean;
  readonly siteIsLost?: boolean;
}

async function runExport(
  ports: CliPorts,
  file: string,
  options: RecoveryFileOptions,
): Promise<void> {
  requireSecureConnection(ports, options.allowInsecureConnection);
  // The clusters are read first, so that a concurrent change counts as missing from the file.
  const views = await loadRunningClusters(ports);
  const contents = await collectRecoveryContents(ports, options.includeSecret ?? []);
  for (const view of views) verifyOffSiteKeys(ports, view, contents);
  const passphrase = await readNewPassphrase(ports, options.passphraseFile);
  await createLocalFile(file, encryptRecoveryFile(contents, passphrase));
  for (const view of views) await recordExport(ports, view, contents.exportedAt);
  ports.output.print(`Created ${file}. Store the file and its passphrase outside this Swarm.`);
  printContents(ports, contents);
}

async function runShow(ports: CliPorts, file: string, options: RecoveryFileOptions): Promise<void> {
  printContents(ports, await openRecoveryFile(ports, file, options.passphraseFile));
}

function printContents({ output }: CliPorts, contents: RecoveryFileContents): void {
  const { exportedAt, exportedBy, rootKey, installation, clusters, secrets } = contents;
  const names = clusters.map(({ name, document }) =>
    document === null ? `${name} (no cluster file)` : name,
  );
  output.print(`  exported  ${exportedAt} by ${exportedBy}`);
  output.print(`  root key  fingerprint ${fingerprint(rootKey)}`);
  output.print(`  image     ${installation.image}`);
  output.print(`  clusters  ${names.join(', ') || 'none'}`);
  output.print(`  secrets   ${Object.keys(secrets).join(', ') || 'none'}`);
  const missing = describeMissingSecrets(clusters, Object.keys(secrets));
  if (missing.length === 0) return;
  output.note(
    [
      'Warning: a recovery also needs these Docker secrets, which are not in the file:',
      ...missing,
    ].join('\n  '),
  );
  output.note('Store them separately, or export again with --include-secret NAME=FILE.');
}

async function runExtract(
  ports: CliPorts,
  file: string,
  { passphraseFile, to = '.', fromOffSite = false, siteIsLost = false }: RecoveryFileOptions,
): Promise<void> {
  const { output } = ports;
  const { clusters, exportedAt } = await openRecoveryFile(ports, file, passphraseFile);
  const source = fromOffSite ? 'off-site' : 'volumes';
  const files = clusters.flatMap((cluster) => {
    const document = buildRecoveryClusterFile(
      cluster,
      siteIsLost ? { lostAt: ports.now().toISOString() } : source,
    );
    if (document !== null) {
      return [
        { path: join(to, `${cluster.name}.yaml`), text: `${serializeOutput(document, 'yaml')}\n` },
      ];
    }
    const missing = cluster.document === null ? 'saved cluster file' : 'off-site copy';
    output.note(`Skipping ${cluster.name}: it has no ${missing}.`);
    return [];
  });
  if (files.length === 0) {
    throw createCommandError('FileNotCreated', 'There are no cluster files to extract.');
  }
  await mkdir(to, { recursive: true }).catch((error: unknown) => {
    throw createCommandError('FileNotCreated', `Could not create ${to}: ${errorMessage(error)}`);
  });
  for (const { path, text } of files) {
    const isExtracted = existsSync(path) && (await readLocalFile(path)).toString() === text;
    if (!isExtracted) await createLocalFile(path, text);
    output.print(path);
  }
  output.note(
    `These files were saved at ${exportedAt}. Before you apply them, add any later changes, especially to the servers, the retention policy and the off-site location.`,
  );
  if (fromOffSite && !siteIsLost) {
    output.note(
      'These files are for a test: the clusters will run no subscriptions or scheduled jobs, and upload nothing. If the original clusters are permanently gone, use --site-is-lost instead.',
    );
  }
}

export const RECOVERY_FILE_SUBCOMMANDS = { export: runExport, show: runShow, extract: runExtract };
