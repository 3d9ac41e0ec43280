/** Translates failed S3 requests into condition reasons and hints. */
import { errorMessage, OperatingError, type ErrorKind } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';

/** Thrown when the object store responds with a non-2xx status. */
export class HttpStatusError extends Error {
  readonly status: number;
  /** The S3 error code; empty if the response was not an S3 error document. */
  readonly code: string;

  constructor(status: number, code: string, details: readonly string[]) {
    const text = [code, ...details].filter((each) => each !== '').join(', ');
    super(`HTTP ${status}${text === '' ? '' : ` (${text.slice(0, 400)})`}`);
    this.status = status;
    this.code = code;
  }
}

/** Thrown when a response has a success status but is not a valid S3 response. */
export class InvalidResponseError extends Error {}

/** Thrown when the idle timeout expires without any data being transferred. */
export class TransferStalledError extends Error {}

type Diagnosis = readonly [kind: ErrorKind, reason: Reason, hint: string];

const DENIED: Diagnosis = [
  'refused',
  'RemoteDenied',
  'Check that the credentials in the `archive.remote` secret are valid and grant access to the bucket',
];
const EXPIRED: Diagnosis = [
  'refused',
  'RemoteDenied',
  'Store new credentials in a new secret and update `archive.remote.secret`',
];
const BUSY: Diagnosis = [
  'transient',
  'RemoteBusy',
  "If the problem persists, check the object store's status and rate limits",
];
const FULL: Diagnosis = [
  'transient',
  'RemoteFull',
  'Free up space in the object store or increase its quota',
];
const REGION: Diagnosis = [
  'refused',
  'RemoteMisconfigured',
  'Set `region` and `endpoint` in `archive.remote.s3` to match the bucket',
];
const ENDPOINT_HINT =
  "Check that `archive.remote.s3.endpoint` points to the store's S3 API and that `addressing` is correct";
const UNSUPPORTED: Diagnosis = ['refused', 'RemoteMisconfigured', ENDPOINT_HINT];
/**
 * Invalid responses are treated as transient, because a load balancer may be serving a temporary
 * maintenance page.
 */
const INVALID: Diagnosis = ['transient', 'RemoteMisconfigured', ENDPOINT_HINT];
const UNREACHABLE: Diagnosis = [
  'transient',
  'RemoteUnreachable',
  'Check the endpoint URL, network connectivity from this node, and any proxy settings',
];
const UNTRUSTED: Diagnosis = [
  'transient',
  'RemoteUnreachable',
  "Check the store's TLS certificate. If a private CA issued it, append the CA's PEM certificate to the `archive.remote` secret",
];

/** Maps S3 error codes to diagnoses. See "Error responses" in the Amazon S3 API reference. */
const BY_CODE: Readonly<Record<string, Diagnosis>> = {
  NoSuchBucket: ['refused', 'RemoteMissing', 'Create the bucket or correct its name'],
  InvalidBucketName: ['refused', 'RemoteMisconfigured', 'Correct `archive.remote.s3.bucket`'],
  NoSuchKey: [
    'refused',
    'RemoteGone',
    'Check that objects are not being deleted by a lifecycle rule or another client',
  ],
  InvalidObjectState: [
    'refused',
    'RemoteArchived',
    'Restore the object from its archival storage class',
  ],
  RequestTimeTooSkewed: ['refused', 'ClockWrong', 'Correct the system clock on this node'],
  ExpiredToken: EXPIRED,
  TokenRefreshRequired: EXPIRED,
  AuthorizationHeaderMalformed: REGION,
  IllegalLocationConstraintException: REGION,
  InvalidRegion: REGION,
  RequestTimeout: BUSY,
  ConditionalRequestConflict: BUSY,
  OperationAborted: BUSY,
  IncompleteBody: BUSY,
  BadDigest: BUSY,
  XAmzContentSHA256Mismatch: BUSY,
  QuotaExceeded: FULL,
  QuotaExceededException: FULL,
  XMinioAdminBucketQuotaExceeded: FULL,
  XMinioStorageFull: FULL,
  InsufficientStorage: FULL,
};

const BY_STATUS: Readonly<Record<number, Diagnosis>> = {
  404: UNSUPPORTED,
  407: UNREACHABLE,
  408: BUSY,
  413: [
    'refused',
    'RemoteMisconfigured',
    'Configure the object store and any reverse proxy to accept request bodies of at least 5 MB',
  ],
  429: BUSY,
  501: UNSUPPORTED,
  507: FULL,
};

function diagnose(error: unknown): Diagnosis {
  if (error instanceof InvalidResponseError) return INVALID;
  if (error instanceof HttpStatusError) {
    const fallback = error.status >= 500 ? BUSY : error.status < 400 ? REGION : DENIED;
    return BY_CODE[error.code] ?? BY_STATUS[error.status] ?? fallback;
  }
  const { code = '' } = error as NodeJS.ErrnoException;
  return /CERT|UNABLE_TO_VERIFY/.test(code) ? UNTRUSTED : UNREACHABLE;
}

export const isRetryableS3Error = (error: unknown): boolean =>
  [BUSY, INVALID, UNREACHABLE].includes(diagnose(error));

export function toS3RequestError(action: string, error: unknown): OperatingError {
  const [kind, reason, hint] = diagnose(error);
  // Unwrap AggregateErrors. Node throws one with an empty message when it cannot connect to any of
  // a host's addresses.
  const causes: unknown[] = error instanceof AggregateError ? error.errors : [error];
  const message = `could not ${action}: ${causes.map(errorMessage).join(', ')}. ${hint}`;
  return new OperatingError(kind, reason, message, error);
}
