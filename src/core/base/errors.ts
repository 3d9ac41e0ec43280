import { type Reason } from './reasons';

/**
 * How the caller should handle an operating error:
 *
 * - `transient`: retry with backoff.
 * - `stale`: the observed state is outdated; read it again immediately.
 * - `refused`: retrying will fail until the spec or the environment changes.
 * - `fatal`: stop.
 */
export type ErrorKind = 'transient' | 'stale' | 'refused' | 'fatal';

/**
 * An operational error. The message should name the failed operation and the affected object, and
 * suggest a fix.
 */
export class OperatingError extends Error {
  readonly kind: ErrorKind;
  /** A stable identifier, such as `DockerUnreachable`, `StaleRecord` or `ImageMissing`. */
  readonly code: Reason;

  constructor(kind: ErrorKind, code: Reason, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'OperatingError';
    this.kind = kind;
    this.code = code;
  }
}

/** Whether the error is an `OperatingError` with one of these codes. */
export const hasErrorCode = (error: unknown, ...codes: readonly Reason[]): boolean =>
  error instanceof OperatingError && codes.includes(error.code);

/** Whether the error is an `OperatingError` of one of these kinds. */
export const hasErrorKind = (error: unknown, ...kinds: readonly ErrorKind[]): boolean =>
  error instanceof OperatingError && kinds.includes(error.kind);

/** A rejection handler that returns null for an `OperatingError` with one of these codes. */
export const nullOnErrorCode =
  (...codes: readonly Reason[]) =>
  (error: unknown): null => {
    if (hasErrorCode(error, ...codes)) return null;
    throw error;
  };

/** Returns the message of a thrown value, which need not be an `Error`. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
