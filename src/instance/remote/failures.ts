/** Classifies errors from off-site operations. */
import { OperatingError } from '../../core/errors';

export const hasErrorCode = (error: unknown, ...codes: readonly string[]): boolean =>
  error instanceof OperatingError && codes.includes(error.code);

/** The object exists but cannot be decrypted, so retrying does not help. */
export const isUnreadableObjectError = (error: unknown): boolean =>
  hasErrorCode(error, 'RemoteKeyMissing', 'RemoteDamaged');
