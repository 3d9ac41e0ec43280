/** Loads the AWS SDK only in processes that use S3. */
import { join } from 'node:path';
import { errorMessage } from '../../core/errors';
import { OFF_SITE_CREDENTIALS_FILE } from '../../core/names';
import { parseOffSiteSecret } from '../../core/remote/secret';
import { type Log } from '../log';
import { readTextFileIfExists } from '../postgres/durable-files';
import type * as Client from './s3-client';

// eslint-disable-next-line @typescript-eslint/no-require-imports
export const loadS3Client = (): typeof Client => require('./s3-client') as typeof Client;

/**
 * Loads the SDK at startup if the off-site secret contains S3 credentials. Loading blocks the event
 * loop, possibly for seconds under a tight CPU limit, so it must finish before the instance manager
 * holds a lease. The spec is not available that early, but the secret is a reliable indicator: S3
 * cannot be used without credentials, and a running container's secrets never change.
 */
export async function preloadS3Client(
  secretsDirectory: string,
  log: Pick<Log, 'warn'>,
): Promise<void> {
  try {
    const secret = await readTextFileIfExists(join(secretsDirectory, OFF_SITE_CREDENTIALS_FILE));
    if (secret !== null && parseOffSiteSecret(secret).accessKeyId !== null) loadS3Client();
  } catch (error) {
    // This failure must not prevent PostgreSQL from starting. The off-site workers will report the
    // error in the cluster status.
    log.warn('Could not load the S3 client for off-site uploads', { error: errorMessage(error) });
  }
}
