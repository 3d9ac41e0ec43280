/**
 * Everything that pgswarm stores carries a format version. Increment it when an earlier release
 * would misread the data, but not for a new field that can safely be ignored. A release reads all
 * formats up to its own and never modifies data in a newer format.
 */
import { OperatingError } from '../../core/base/errors';

export const FORMAT_VERSION = 1;

const FIELD = 'formatVersion';

/** Adds the format version to a value that is about to be stored. */
export const withFormatVersion = (value: unknown): object => ({
  [FIELD]: FORMAT_VERSION,
  ...(value as object),
});

/**
 * Returns the format version of a stored value. Data from the first release has no version field
 * and is treated as version 1.
 */
export function readFormatVersion(value: unknown): number {
  const version = (value as Readonly<Record<string, unknown>> | null)?.[FIELD];
  return typeof version === 'number' ? version : 1;
}

/** An error message if the format is too new for this release; otherwise null. */
export function unsupportedFormatReason(value: unknown): string | null {
  const version = readFormatVersion(value);
  return version <= FORMAT_VERSION
    ? null
    : `format version ${version} is not supported (this release supports up to ${FORMAT_VERSION}); use the newer pgswarm release that wrote the data`;
}

/** Removes the version field, or throws if the format is too new. `what` prefixes the message. */
export function stripFormatVersion<T>(value: T, what: string): T {
  const because = unsupportedFormatReason(value);
  if (because !== null) throw new OperatingError('refused', 'FormatTooNew', `${what}: ${because}`);
  if (typeof value !== 'object' || value === null || !(FIELD in value)) return value;
  const { [FIELD]: _, ...rest } = value as Record<string, unknown>;
  return rest as T;
}
