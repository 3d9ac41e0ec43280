/** Loads each store's client library only in processes that use it. */
import { join } from 'node:path';
import { errorMessage } from '../../core/base/errors';
import { OFF_SITE_CREDENTIALS_FILE } from '../../core/base/names';
import { parseOffSiteSecret } from '../../core/backups/off-site/secret';
import { type Log } from '../log';
import { readSecretIfMounted } from '../files/secret-file';
import type * as Azure from './azure-store';
import type * as Client from './s3-client';
import type * as Sftp from './sftp-store';

/* eslint-disable @typescript-eslint/no-require-imports */
export const loadS3Client = (): typeof Client => require('./s3-client') as typeof Client;
export const loadAzureStore = (): typeof Azure => require('./azure-store') as typeof Azure;
export const loadSftpStore = (): typeof Sftp => require('./sftp-store') as typeof Sftp;
/* eslint-enable @typescript-eslint/no-require-imports */

/**
 * Loads the library for which the off-site secret has credentials. Loading blocks the event loop,
 * possibly for seconds under a tight CPU limit, so it must finish before the instance manager holds a
 * lease. The spec is not available that early, but a running container's secrets never change.
 */
export async function preloadStoreClient(
  secretsDirectory: string,
  log: Pick<Log, 'warn'>,
): Promise<void> {
  try {
    const file = join(secretsDirectory, OFF_SITE_CREDENTIALS_FILE);
    const secret = await readSecretIfMounted(file, 'the off-site secret');
    if (secret === null) return;
    const { accessKeyId, accountKey, sasToken, password, privateKey } = parseOffSiteSecret(secret);
    if (accessKeyId !== null) loadS3Client();
    if ((accountKey ?? sasToken) !== undefined) loadAzureStore();
    if ((password ?? privateKey) !== undefined) loadSftpStore();
  } catch (error) {
    // This failure must not prevent PostgreSQL from starting. The off-site workers will report the
    // error in the cluster status.
    log.warn('Could not load the client for off-site uploads', { error: errorMessage(error) });
  }
}
