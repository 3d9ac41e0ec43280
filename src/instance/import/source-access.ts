/** Reads the import's secret, and provides its credentials to libpq in private in-memory files. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  haveSynchronousStandbysCaughtUp,
  importPassfilePath,
} from '../../adapters/postgres/apply-workers';
import { type LocalPostgresAddress } from '../../adapters/postgres/local-connection';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { OperatingError } from '../../core/base/errors';
import {
  parseSourceAddress,
  renderSourceConninfo,
  type SourceAddress,
  type SourceCredentialFiles,
} from '../../core/migration/import/source-address';
import { IMPORT_SECRET_FILE } from '../../core/base/names';
import { type InstanceEnvironment } from '../environment';
import { readSecretIfMounted } from '../../adapters/files/secret-file';

export interface SourceAccess {
  readonly address: SourceAddress;
  readonly conninfo: (database: string) => string;
}

type Directories = Pick<InstanceEnvironment, 'secretsDirectory' | 'runDirectory'>;

const credentialFiles = ({ runDirectory }: Directories): SourceCredentialFiles => ({
  password: importPassfilePath(runDirectory),
  rootCertificate: join(runDirectory, 'import-ca.pem'),
});

export async function readSourceAddress(directories: Directories): Promise<SourceAddress> {
  const file = join(directories.secretsDirectory, IMPORT_SECRET_FILE);
  const secret = await readSecretIfMounted(file, 'the import secret');
  if (secret === null) {
    throw new OperatingError('transient', 'SecretMissing', 'the import secret is not mounted yet');
  }
  return parseSourceAddress(secret);
}

/** Lets the subscriptions connect unless they must wait for the standbys, and returns the result. */
export async function releaseSubscriptions(
  directories: Directories,
  primary: LocalPostgresAddress,
): Promise<boolean> {
  const isHeld = (await readTextFileIfExists(credentialFiles(directories).password)) === null;
  if (isHeld && !(await haveSynchronousStandbysCaughtUp(primary))) return false;
  await openSourceAccess(directories);
  return true;
}

export async function openSourceAccess(directories: Directories): Promise<SourceAccess> {
  const address = await readSourceAddress(directories);
  const files = credentialFiles(directories);
  await writeFileDurably(
    files.password,
    `*:*:*:*:${address.password.replaceAll(/[\\:]/g, '\\$&')}\n`,
  );
  await writeFileDurably(files.rootCertificate, address.rootCertificate ?? '');
  return { address, conninfo: (database) => renderSourceConninfo(address, database, files) };
}

export async function removeSourceCredentials(directories: Directories): Promise<void> {
  const { password, rootCertificate } = credentialFiles(directories);
  for (const file of [password, rootCertificate]) await rm(file, { force: true });
}
