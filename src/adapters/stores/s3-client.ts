/** Configures the AWS SDK. Only client-loader.ts may load this module. */
import { S3, S3ServiceException } from '@aws-sdk/client-s3';
import { errorMessage } from '../../core/base/errors';
import { type OffSiteCredentials } from '../../core/backups/off-site/secret';
import { s3Endpoint } from '../../core/backups/off-site/spec';
import { type S3Location } from '../../core/model/types/off-site';
import { InvalidResponseError, HttpStatusError } from './s3-errors';
import { S3Transport, type S3Timeouts } from './s3-transport';

// Suppress the SDK's warning about the end of Node 20 support, because it would appear as plain
// text in the JSON log. The SDK is pinned to a version that still supports Node 20.
process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true';

export function createS3Client(
  place: S3Location,
  keys: OffSiteCredentials,
  timeouts: S3Timeouts,
): S3 {
  const client = new S3({
    // Explicit values keep the SDK from using the environment, ~/.aws or instance metadata.
    credentials: {
      accessKeyId: keys.accessKeyId ?? '',
      secretAccessKey: keys.secretAccessKey ?? '',
      ...(keys.sessionToken === null ? {} : { sessionToken: keys.sessionToken }),
    },
    endpoint: s3Endpoint(place),
    region: place.region,
    forcePathStyle: place.addressing !== 'virtual-host',
    defaultsMode: 'standard',
    authSchemePreference: ['sigv4'],
    useFipsEndpoint: false,
    useDualstackEndpoint: false,
    useArnRegion: false,
    disableS3ExpressSessionAuth: true,
    // Disable the default CRC checksums, which many S3-compatible stores reject. Uploads use
    // Content-MD5 instead.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    // Disable the SDK's retries. S3Store has its own retry loop, which also handles invalid
    // responses and conflicting writes.
    retryMode: 'standard',
    maxAttempts: 1,
    requestHandler: new S3Transport(keys, timeouts),
  });
  client.middlewareStack.add((next) => async (args) => await next(args).catch(translateError), {
    step: 'initialize',
    priority: 'high',
  });
  // Over TLS, the signed Content-MD5 header protects the body, which saves hashing it a second time.
  client.middlewareStack.add(
    (next) => async (args) => {
      const { protocol, headers } = args.request as {
        protocol: string;
        headers: Record<string, string>;
      };
      if (protocol === 'https:' && 'content-md5' in headers) {
        headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD';
      }
      return await next(args);
    },
    { step: 'build' },
  );
  return client;
}

interface SdkError {
  readonly Code?: string;
  readonly $response?: {
    readonly statusCode: number;
    readonly headers: Readonly<Record<string, string>>;
  };
}

function translateError(error: unknown): never {
  const { $response: response, Code: code = '' } = error as SdkError;
  if (response === undefined) throw error;
  if (response.statusCode < 300) {
    throw new InvalidResponseError('the response is malformed', { cause: error });
  }
  const { location, 'x-amz-bucket-region': region } = response.headers;
  throw new HttpStatusError(response.statusCode, code, [
    error instanceof S3ServiceException && code !== '' ? errorMessage(error) : '',
    region === undefined ? '' : `the bucket is in region ${region}`,
    location === undefined ? '' : `redirected to ${location.replace(/\?.*/, '')}`,
  ]);
}
