/** An object store backed by an S3-compatible bucket. */
import { setTimeout as pause } from 'node:timers/promises';
import type { ListObjectsV2Output, S3 } from '@aws-sdk/client-s3';
import { type OffSiteCredentials } from '../../core/backups/off-site/secret';
import { s3Endpoint } from '../../core/backups/off-site/spec';
import { type S3Location } from '../../core/model/types/off-site';
import {
  type ObjectListingEntry,
  type ObjectStore,
  missingCredentialsError,
  normalizePrefix,
} from './object-store';
import {
  InvalidResponseError,
  isRetryableS3Error,
  toS3RequestError,
  TransferStalledError,
  HttpStatusError,
} from './s3-errors';
import { loadS3Client } from './client-loader';
import type { S3Timeouts } from './s3-transport';
import { computeDigest } from '../thread-hash';

const ARCHIVAL_CLASSES: ReadonlySet<unknown> = new Set(['GLACIER', 'DEEP_ARCHIVE']);

export interface S3TimingOptions extends S3Timeouts {
  /** The maximum delay before the first retry. It doubles with each subsequent retry. */
  readonly backoffMs: number;
}

export const DEFAULT_S3_TIMING_OPTIONS: S3TimingOptions = {
  connectMs: 10_000,
  idleMs: 30_000,
  listIdleMs: 150_000,
  backoffMs: 250,
};
const MAX_ATTEMPTS = 5;
/**
 * The limit on stalled attempts per request. It is lower than the limit for other failures, because
 * each stalled attempt lasts until the idle timeout.
 */
const MAX_STALLS = 2;
/** The SDK parses a page in one piece. A full page of 1,000 keys can block for over 100 ms. */
const PAGE_SIZE = 500;

interface Cursor {
  readonly ContinuationToken?: string;
  readonly StartAfter?: string;
}

interface Page {
  readonly objects: readonly ObjectListingEntry[];
  readonly next: Cursor | null;
}

export class S3Store implements ObjectStore {
  readonly #client: S3;
  readonly #location: S3Location;
  readonly #prefix: string;
  readonly #backoffMs: number;
  #supportsConditionalWrites = true;

  constructor(location: S3Location, keys: OffSiteCredentials, timing = DEFAULT_S3_TIMING_OPTIONS) {
    if (keys.accessKeyId === null || keys.secretAccessKey === null) {
      throw missingCredentialsError('S3', '`access-key-id` or `secret-access-key`');
    }
    this.#prefix = normalizePrefix(location.prefix);
    this.#location = location;
    this.#backoffMs = timing.backoffMs;
    this.#client = loadS3Client().createS3Client(location, keys, timing);
  }

  async *listPages(
    prefix: string,
    signal: AbortSignal,
  ): AsyncGenerator<readonly ObjectListingEntry[]> {
    const query = {
      Bucket: this.#location.bucket,
      Prefix: this.#prefix + prefix,
      MaxKeys: PAGE_SIZE,
    };
    const visited = new Set<string>();
    let cursor: Cursor | null = {};
    while (cursor !== null) {
      const { objects, next }: Page = await this.#request(`list "${prefix}"`, signal, async () => {
        const page = await this.#client.listObjectsV2(
          { ...query, ...cursor },
          { abortSignal: signal },
        );
        const { Contents = [] } = page;
        if (!Contents.every(({ Key = '' }) => Key.startsWith(query.Prefix))) {
          throw new InvalidResponseError('the listing contains keys outside the requested prefix');
        }
        return {
          objects: Contents.map(({ Key = '', Size, StorageClass }) => ({
            name: detach(Key.slice(this.#prefix.length)),
            bytes: Size,
            ...(ARCHIVAL_CLASSES.has(StorageClass) ? { mayBeArchived: true as const } : {}),
          })),
          next: nextCursor(page, visited),
        };
      });
      yield objects;
      cursor = next;
    }
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer> {
    return await this.#request(`download "${name}"`, signal, async () => {
      const { Body } = await this.#client.getObject(this.#object(name), { abortSignal: signal });
      if (Body === undefined) throw new InvalidResponseError('the response has no body');
      const bytes = await Body.transformToByteArray();
      return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    });
  }

  async put(name: string, content: Buffer, signal: AbortSignal): Promise<void> {
    // Amazon S3 requires a checksum in buckets with Object Lock retention.
    const ContentMD5 = (await computeDigest('md5', [content], content.length)).toString('base64');
    const input = { ...this.#object(name), Body: content, ContentMD5 };
    const upload = async (condition: { readonly IfNoneMatch?: string }): Promise<void> => {
      const { ETag } = await this.#client.putObject(
        { ...input, ...condition },
        { abortSignal: signal },
      );
      if (ETag === undefined) throw new InvalidResponseError('the response has no ETag');
    };
    await this.#request(`upload "${name}"`, signal, async () => {
      if (this.#supportsConditionalWrites) {
        try {
          await upload({ IfNoneMatch: '*' });
          return;
        } catch (error) {
          // Status 412 means that the object already exists. Treat it as success, because an
          // earlier attempt may have stored the object even though its response was lost.
          if (hasStatus(error, 412)) return;
          // Alibaba Cloud sends this code with status 400.
          const isUnsupported = error instanceof HttpStatusError && error.code === 'NotImplemented';
          if (!isUnsupported && !hasStatus(error, 501)) throw error;
        }
      }
      await upload({});
      this.#supportsConditionalWrites = false;
    });
  }

  async remove(name: string, signal: AbortSignal): Promise<void> {
    await this.#request(`delete "${name}"`, signal, async () => {
      try {
        await this.#client.deleteObject(this.#object(name), { abortSignal: signal });
      } catch (error) {
        if (!(error instanceof HttpStatusError && error.code === 'NoSuchKey')) throw error;
      }
    });
  }

  #object(name: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#location.bucket, Key: this.#prefix + name };
  }

  /** Retries transient failures with exponential backoff and jitter. */
  async #request<T>(action: string, signal: AbortSignal, send: () => Promise<T>): Promise<T> {
    for (let attempt = 1, stalls = 0; ; attempt += 1) {
      try {
        return await send();
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof TransferStalledError) stalls += 1;
        if (!isRetryableS3Error(error) || attempt === MAX_ATTEMPTS || stalls === MAX_STALLS) {
          const bucket = `bucket ${this.#location.bucket} at ${s3Endpoint(this.#location)}`;
          throw toS3RequestError(`${action} (${bucket})`, error);
        }
      }
      const delayMs = this.#backoffMs * 2 ** (attempt - 1) * (0.5 + Math.random() / 2);
      await pause(delayMs, undefined, { signal }).catch(() => signal.throwIfAborted());
    }
  }
}

const hasStatus = (error: unknown, status: number): boolean =>
  error instanceof HttpStatusError && error.status === status;

/** Copies a string. Without the copy, a substring would keep the entire XML response in memory. */
const detach = (text: string): string => Buffer.from(text).toString();

/**
 * Returns the cursor for the next page, or null if the store explicitly reports `IsTruncated:
 * false`. If the store sends no continuation token, the listing resumes after the last key.
 */
function nextCursor(page: ListObjectsV2Output, visited: Set<string>): Cursor | null {
  if (page.IsTruncated === false) return null;
  const token = page.NextContinuationToken ?? '';
  const position = token === '' ? page.Contents?.at(-1)?.Key : token;
  if (position === undefined || visited.has(position)) {
    throw new InvalidResponseError(
      'the bucket listing is truncated and has no usable continuation token',
    );
  }
  visited.add(detach(position));
  return token === '' ? { StartAfter: position } : { ContinuationToken: token };
}
