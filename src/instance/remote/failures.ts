/** Classifies errors from off-site operations. */
import { OperatingError } from '../../core/errors';

export const hasErrorCode = (error: unknown, ...codes: readonly string[]): boolean =>
  error instanceof OperatingError && codes.includes(error.code);

/**
 * Whether the error means that an object exists but cannot be decrypted. Retrying does not help in
 * that case.
 */
export const isUnreadableObjectError = (error: unknown): boolean =>
  hasErrorCode(error, 'RemoteKeyMissing', 'RemoteDamaged');
