/** An object store backed by a container in Azure Blob Storage. Only client-loader.ts may load this module. */
import { dirname } from 'node:path/posix';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { ContainerClient, newPipeline, StorageSharedKeyCredential } from '@azure/storage-blob';
import { errorMessage, OperatingError, type ErrorKind } from '../../core/base/errors';
import { type OffSiteCredentials } from '../../core/backups/off-site/secret';
import { azureEndpoint } from '../../core/backups/off-site/spec';
import { type AzureLocation } from '../../core/model/types/off-site';
import { type Reason } from '../../core/base/reasons';
import { createHttpAgents } from './http-agents';
import { watchProgress } from './idle-timeout';
import {
  missingCredentialsError,
  normalizePrefix,
  type ObjectListingEntry,
  type ObjectStore,
} from './object-store';
import { computeDigest } from '../thread-hash';

const CONNECT_MS = 10_000;
const IDLE_MS = 60_000;
/** The SDK parses a page in one piece, which blocks the event loop. */
const PAGE_SIZE = 250;
const CHUNK_BYTES = 64 * 1024;

interface RequestOptions {
  readonly abortSignal: AbortSignal;
  readonly onProgress: () => void;
}

interface RestError {
  readonly statusCode?: number;
  readonly code?: string;
}

export class AzureStore implements ObjectStore {
  readonly #container: ContainerClient;
  readonly #prefix: string;
  readonly #description: string;
  /** Whether the account has a hierarchical namespace, whose directories outlast their blobs. */
  #hasDirectories = false;

  constructor(location: AzureLocation, keys: OffSiteCredentials) {
    const { accountKey, sasToken } = keys;
    if ((accountKey ?? sasToken) === undefined) {
      throw missingCredentialsError('Azure', '`account-key` or `sas-token`');
    }
    const url = `${azureEndpoint(location)}/${location.container}`;
    const pipeline = newPipeline(
      accountKey === undefined
        ? undefined
        : new StorageSharedKeyCredential(location.account, accountKey),
      { retryOptions: { maxTries: 4, retryDelayInMs: 250 } },
    );
    const agent = createHttpAgents(keys, CONNECT_MS)[
      url.startsWith('https:') ? 'httpsAgent' : 'httpAgent'
    ];
    pipeline.factories.push({
      create: (next) => ({
        sendRequest: (request) => next.sendRequest(Object.assign(request, { agent })),
      }),
    });
    const query = accountKey === undefined ? `?${sasToken?.replace(/^\?/, '') ?? ''}` : '';
    this.#container = new ContainerClient(url + query, pipeline);
    this.#prefix = normalizePrefix(location.prefix);
    this.#description = `container ${url}`;
  }

  async *listPages(
    prefix: string,
    signal: AbortSignal,
  ): AsyncGenerator<readonly ObjectListingEntry[]> {
    const cursor: { continuationToken?: string } = {};
    do {
      yield await this.#request(`list "${prefix}"`, signal, async ({ abortSignal }) => {
        const page = await this.#container
          .listBlobsFlat({ prefix: this.#prefix + prefix, abortSignal, includeMetadata: true })
          .byPage({ maxPageSize: PAGE_SIZE, ...cursor })
          .next();
        if (page.done === true) throw new Error('the response is not a listing');
        cursor.continuationToken = page.value.continuationToken ?? '';
        const { blobItems } = page.value.segment;
        const blobs = blobItems.filter(({ metadata }) => metadata?.['hdi_isfolder'] !== 'true');
        this.#hasDirectories ||= blobs.length < blobItems.length;
        return blobs.map(({ name, properties }) => ({
          // A substring would keep the entire response in memory.
          name: Buffer.from(name.slice(this.#prefix.length)).toString(),
          bytes: properties.contentLength,
          ...(properties.accessTier === 'Archive' ? { mayBeArchived: true as const } : {}),
        }));
      });
    } while (cursor.continuationToken !== '');
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer> {
    return await this.#request(`download "${name}"`, signal, async (options) => {
      const { readableStreamBody } = await this.#blob(name).download(0, undefined, options);
      if (readableStreamBody === undefined) throw new Error('the response has no body');
      return await buffer(readableStreamBody);
    });
  }

  async put(name: string, content: Buffer, signal: AbortSignal): Promise<void> {
    const blobHTTPHeaders = {
      blobContentMD5: await computeDigest('md5', [content], content.length),
    };
    // The SDK reports progress only for a stream.
    const chunks = Array.from({ length: Math.ceil(content.length / CHUNK_BYTES) }, (_, at) =>
      content.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES),
    );
    await this.#request(`upload "${name}"`, signal, async (options) => {
      try {
        const { etag } = await this.#blob(name).upload(
          () => Readable.from(chunks),
          content.length,
          {
            ...options,
            blobHTTPHeaders,
            conditions: { ifNoneMatch: '*' },
          },
        );
        if (etag === undefined) throw new Error('the response has no ETag');
      } catch (error) {
        if ((error as RestError).code !== 'BlobAlreadyExists') throw error;
      }
    });
  }

  async remove(name: string, signal: AbortSignal): Promise<void> {
    await this.#request(`delete "${name}"`, signal, async ({ abortSignal }) => {
      await this.#blob(name).deleteIfExists({ abortSignal });
      try {
        for (let path = dirname(name); this.#hasDirectories && path !== '.'; path = dirname(path)) {
          await this.#blob(path).deleteIfExists({ abortSignal });
        }
      } catch (error) {
        // Azure refuses to delete a directory that is not empty.
        if ((error as RestError).statusCode !== 409) throw error;
      }
    });
  }

  #blob(name: string): ReturnType<ContainerClient['getBlockBlobClient']> {
    return this.#container.getBlockBlobClient(this.#prefix + name);
  }

  async #request<T>(
    action: string,
    signal: AbortSignal,
    send: (options: RequestOptions) => Promise<T>,
  ): Promise<T> {
    signal.throwIfAborted();
    const request = new AbortController();
    const abort = (): void => request.abort();
    signal.addEventListener('abort', abort);
    const { progress, stop } = watchProgress(IDLE_MS, request);
    try {
      return await send({ abortSignal: request.signal, onProgress: progress });
    } catch (error) {
      signal.throwIfAborted();
      const [kind, reason, hint] = diagnose(error as RestError);
      const cause = errorMessage(request.signal.reason ?? error).replace(/\.?(\n.*)?$/s, '');
      // The SDK's error is not attached, because it contains the request with its credentials.
      throw new OperatingError(
        kind,
        reason,
        `could not ${action} (${this.#description}): ${cause}. ${hint}`,
      );
    } finally {
      stop();
      signal.removeEventListener('abort', abort);
    }
  }
}

/** See "Blob Storage error codes" in the Azure Storage REST API reference. */
function diagnose({ statusCode, code }: RestError): readonly [ErrorKind, Reason, string] {
  if (code === 'BlobNotFound') {
    return ['refused', 'RemoteGone', 'Check that no lifecycle rule or other client deletes blobs'];
  }
  if (code === 'BlobArchived' || code === 'BlobBeingRehydrated') {
    return ['refused', 'RemoteArchived', 'Rehydrate the blob from the archive tier'];
  }
  if (code === 'ContainerNotFound') {
    return ['refused', 'RemoteMissing', 'Create the container or correct its name'];
  }
  if (statusCode === undefined) {
    return [
      'transient',
      'RemoteUnreachable',
      'Check the endpoint, its certificate, and the network from this node',
    ];
  }
  if (statusCode === 507) {
    return ['transient', 'RemoteFull', 'Free up space in the storage account'];
  }
  if (statusCode >= 500 || statusCode === 429) {
    return [
      'transient',
      'RemoteBusy',
      "If the problem persists, check the storage account's status and limits",
    ];
  }
  return [401, 403, 409, 412].includes(statusCode)
    ? [
        'refused',
        'RemoteDenied',
        "Check that the credentials in the `archive.remote` secret are valid and have not expired, and check the container's policies",
      ]
    : [
        'transient',
        'RemoteMisconfigured',
        'Check `account` and `endpoint` in `archive.remote.azure`',
      ];
}
