/** Classifies the errors of off-site tasks. */
import { OperatingError } from '../../core/errors';

export const hasCode = (error: unknown, ...codes: readonly string[]): boolean =>
  error instanceof OperatingError && codes.includes(error.code);

/** The object exists but cannot be decrypted, so retrying does not help. */
export const isUnreadable = (error: unknown): boolean =>
  hasCode(error, 'RemoteKeyMissing', 'RemoteDamaged');
