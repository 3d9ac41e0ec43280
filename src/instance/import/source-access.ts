/** Reads the import's secret, and provides its credentials to libpq in private in-memory files. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { OperatingError } from '../../core/errors';
import {
  parseSourceAddress,
  renderSourceConninfo,
  type SourceAddress,
  type SourceCredentialFiles,
} from '../../core/import/source-address';
import { IMPORT_SECRET_FILE } from '../../core/names';
import { type InstanceEnvironment } from '../environment';

export interface SourceAccess {
  readonly address: SourceAddress;
  readonly conninfo: (database: string) => string;
}

type Directories = Pick<InstanceEnvironment, 'secretsDirectory' | 'runDirectory'>;

const credentialFiles = ({ runDirectory }: Directories): SourceCredentialFiles => ({
  password: join(runDirectory, 'import.pgpass'),
  rootCertificate: join(runDirectory, 'import-ca.pem'),
});

export async function openSourceAccess(directories: Directories): Promise<SourceAccess> {
  const secret = await readTextFileIfExists(join(directories.secretsDirectory, IMPORT_SECRET_FILE));
  if (secret === null) {
    throw new OperatingError('transient', 'SecretMissing', 'the import secret is not mounted yet');
  }
  const address = parseSourceAddress(secret);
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
