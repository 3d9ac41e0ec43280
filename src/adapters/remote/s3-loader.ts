/** Loads the AWS SDK only in processes that use S3. */
import { join } from 'node:path';
import { errorMessage } from '../../core/errors';
import { REMOTE_SECRET_FILE } from '../../core/names';
import { parseOffSiteSecret } from '../../core/remote/secret';
import { type Log } from '../log';
import { readText } from '../postgres/durable-files';
import type * as Client from './s3-client';

// eslint-disable-next-line @typescript-eslint/no-require-imports
export const loadS3Client = (): typeof Client => require('./s3-client') as typeof Client;

/**
 * Loading blocks the event loop, for seconds under a tight CPU limit, so an instance manager loads
 * the SDK before it can hold a lease. The spec is not known yet at that point, but S3 requires
 * credentials in the secret, and the secrets of a running container never change.
 */
export async function preloadS3Client(
  secretsDirectory: string,
  log: Pick<Log, 'warn'>,
): Promise<void> {
  try {
    const secret = await readText(join(secretsDirectory, REMOTE_SECRET_FILE));
    if (secret !== null && parseOffSiteSecret(secret).accessKeyId !== null) loadS3Client();
  } catch (error) {
    // PostgreSQL must start regardless. The off-site workers report the same error in a condition.
    log.warn('Could not prepare the off-site store', { error: errorMessage(error) });
  }
}
