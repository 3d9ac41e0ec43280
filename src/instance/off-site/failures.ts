/** Classifies errors from off-site operations. */
import { hasErrorCode } from '../../core/base/errors';

/**
 * Whether the error means that an object exists but cannot be read or decrypted. Retrying does not
 * help in that case.
 */
export const isUnreadableObjectError = (error: unknown): boolean =>
  hasErrorCode(error, 'RemoteKeyMissing', 'RemoteDamaged', 'RemoteArchived');
