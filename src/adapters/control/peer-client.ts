/**
 * The instance manager's client for its peers. When a primary cannot reach the operator leader, it
 * asks its peers to promise not to be promoted. At such times, nodes are often down and DNS lookups
 * may hang, so the client contacts each peer's cached address immediately. It also resolves the
 * peer's name in parallel, in case the container has been replaced, and uses the first signed
 * response from either address.
 */
import { type Readable } from 'node:stream';
import {
  expandHistories,
  type CompactHistories,
} from '../../core/backups/archive/compact-histories';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { PEER_PORT, serverHostName } from '../../core/base/names';
import {
  type ArchivedWalInventory,
  type LeaseExtensionResponse,
  type LeaseExtensionRequest,
} from '../../core/model/protocol';
import { unlessAborted } from '../abort';
import { awaitWithTimeout } from '../timeout';
import { queryDns, type HostResolver } from './dns';
import {
  type ArchivedFile,
  ARCHIVE_LIST_API_PATH,
  ARCHIVED_FILE_API_PATH,
  BACKUP_FILE_API_PATH,
  BACKUP_FILE_LIST_API_PATH,
  BACKUP_LIST_API_PATH,
  HTTP_MISDIRECTED_REQUEST,
  LEASE_EXTENSION_API_PATH,
  UPGRADE_BUNDLE_API_PATH,
} from './peer-server';
import {
  EARLIER_ARCHIVE_API_PATH,
  type EarlierArchiveAnswers,
  type EarlierArchiveRequest,
} from './earlier-archive-api';
import { SignedHttpClient, type SignedResponse } from './signed-client';
import { type SigningKeys } from './signing';
import { type HostPort } from './operator-directory';

/**
 * Describes why a peer did not grant a lease extension: either the peer refused or the request
 * failed.
 */
export interface LeaseExtensionRefusal {
  readonly peer: string;
  readonly because: string;
}

export interface LeaseExtensionRoundResult {
  /** Whether enough peers granted the lease extension. */
  readonly isPromised: boolean;
  /** The refusals received before the outcome was decided. */
  readonly refusals: readonly LeaseExtensionRefusal[];
}

export interface BackupFileRequest {
  readonly id: string;
  readonly path: string;
  /** The number of bytes to skip. */
  readonly offset?: number;
}

export interface PeerClientOptions {
  readonly cluster: string;
  /** The cluster's control key. */
  readonly key: SigningKeys;
  readonly port?: number;
  readonly resolve?: HostResolver;
}

/**
 * The timeout for a peer request, including the DNS lookup. It must be long enough for a slow but
 * healthy peer to respond.
 */
const PEER_TIMEOUT_MS = 1900;
/** Requests for a lease extension overlap, so even a very late response is worth waiting for. */
export const LEASE_EXTENSION_TIMEOUT_MS = 3500;
/** Interval at which `prepare` refreshes a peer's address. */
const ADDRESS_REFRESH_MS = 10_000;
/** How long DNS results are cached. The cache avoids a DNS query for every file in a backup. */
const DNS_CACHE_TTL_MS = 1000;
const OK = 200;
const NOT_FOUND = 404;
/**
 * The timeout for downloading an archived file. It is long enough to transfer a 16 MB segment over
 * a slow link.
 */
const FILE_TIMEOUT_MS = 60_000;
const UPGRADE_BUNDLE_TIMEOUT_MS = 10 * 60_000;
/** Effectively unlimited. The caller aborts a download that makes no progress. */
const BACKUP_FILE_TIMEOUT_MS = 24 * 24 * 3_600_000;
/**
 * The size limit for list responses.
 */
const LIST_BYTES_MAX = 32 * 1024 ** 2;

interface PeerResponse {
  readonly address: string;
  readonly answer: LeaseExtensionResponse;
}

export class PeerClient {
  readonly #exchange: SignedHttpClient;
  readonly #port: number;
  readonly #resolve: HostResolver;
  /**
   * Maps each peer to its last known addresses, taken from the most recent response or DNS lookup.
   */
  readonly #cachedAddresses = new Map<string, readonly string[]>();
  readonly #preparedAtMs = new Map<string, number>();
  readonly #resolved = new Map<string, { addresses: readonly string[]; untilMs: number }>();
  /** The peers that DNS does not know, but that answered the last probe at their former address. */
  readonly #unlisted = new Map<string, readonly string[]>();

  constructor({ cluster, key, port = PEER_PORT, resolve }: PeerClientOptions) {
    this.#exchange = new SignedHttpClient(cluster, key);
    this.#port = port;
    this.#resolve = resolve ?? ((peer) => queryDns(serverHostName(cluster, peer), PEER_TIMEOUT_MS));
  }

  /**
   * Requests a lease extension from every peer. Up to `maySkip` peers may refuse or fail. Resolves
   * as soon as the outcome is certain, without cancelling outstanding requests. Never rejects.
   */
  async requestPromises(
    request: Omit<LeaseExtensionRequest, 'to'>,
    peers: readonly string[],
    maySkip = 0,
  ): Promise<LeaseExtensionRoundResult> {
    const refusals: LeaseExtensionRefusal[] = [];
    const needed = peers.length - maySkip;
    if (needed <= 0) return { isPromised: peers.length === 0, refusals };
    return await new Promise((resolve) => {
      let promised = 0;
      const ask = async (peer: string): Promise<void> => {
        const answer = await this.#sendRequest({ ...request, to: peer });
        if (answer.promised) promised += 1;
        else refusals.push({ peer, because: answer.because });
        const isPromised = promised >= needed;
        if (isPromised || refusals.length > maySkip) {
          resolve({ isPromised, refusals: [...refusals] });
        }
      };
      for (const peer of peers) void ask(peer);
    });
  }

  /**
   * Resolves and caches the peers' addresses in advance, in case DNS fails later. This method is
   * cheap enough to call on every heartbeat.
   */
  prepare(peers: readonly string[]): void {
    const nowMs = performance.now();
    for (const peer of peers) {
      if (nowMs - (this.#preparedAtMs.get(peer) ?? -Infinity) < ADDRESS_REFRESH_MS) continue;
      this.#preparedAtMs.set(peer, nowMs);
      this.#lookUp(peer).then(
        (addresses) => this.#cachedAddresses.set(peer, addresses),
        // Keep the cached address. If DNS is still failing, `requestPromises` will report the
        // error.
        () => undefined,
      );
    }
  }

  /**
   * Lists the contents of a peer's archive, or returns null if the peer has no archive yet. Throws
   * if the peer does not respond.
   */
  async listArchive(peer: string): Promise<ArchivedWalInventory | null> {
    // A 0.5.0 peer otherwise sends every history in full.
    const body = JSON.stringify({ to: peer, acceptsCompactHistories: true });
    const query = { path: ARCHIVE_LIST_API_PATH, body, timeoutMs: PEER_TIMEOUT_MS };
    const causes: string[] = [];
    for (const host of await this.#resolveAddresses(peer)) {
      try {
        const answer = await this.#exchange.request({ host, port: this.#port }, query);
        if (answer.status === OK) return parseInventory(answer.body);
        causes.push(`${host} returned HTTP ${answer.status}`);
      } catch (error) {
        causes.push(errorMessage(error));
      }
    }
    const message = `could not list the archived files on ${peer}: ${causes.join('; ')}`;
    throw new OperatingError('transient', 'PeerUnreachable', message);
  }

  /**
   * Opens a file in a peer's archive. Do not trust the content until the stream has ended without
   * an error and its hash matches the one in the stored name.
   */
  async openArchived(
    peer: string,
    wanted: { readonly file: string; readonly systemIdentifier: string },
    signal: AbortSignal,
  ): Promise<Omit<ArchivedFile, 'bytes'> | 'absent' | 'unreachable'> {
    const body = JSON.stringify({ ...wanted, to: peer });
    const query = { path: ARCHIVED_FILE_API_PATH, body, timeoutMs: FILE_TIMEOUT_MS, signal };
    // Errors are discarded because the caller only needs to know that it must try another source.
    // `listArchive` reports why a peer is unreachable.
    for (const host of await this.#resolveAddresses(peer).catch(() => [])) {
      const answer = await this.#exchange
        .requestFile({ host, port: this.#port }, query)
        .catch(() => null);
      if (answer?.status === NOT_FOUND) return 'absent';
      if (answer?.status !== OK || answer.content === null) continue;
      const { stored } = JSON.parse(answer.body) as Pick<ArchivedFile, 'stored'>;
      return { stored, stream: answer.content };
    }
    return 'unreachable';
  }

  /**
   * Returns the IDs of a peer's backups that have the given system identifier, oldest first. Throws
   * if the peer does not respond.
   */
  async listBackups(
    peer: string,
    systemIdentifier: string,
    signal?: AbortSignal,
  ): Promise<readonly string[]> {
    const answer = await this.#requestOne(peer, BACKUP_LIST_API_PATH, { systemIdentifier }, signal);
    return parseAnswer(peer, answer) as readonly string[];
  }

  /**
   * Lists the metadata files in a backup on a peer. The caller must validate the result.
   */
  async listBackupFiles(peer: string, id: string, signal: AbortSignal): Promise<unknown> {
    const query = { id, scope: 'metadata' };
    const answer = await this.#requestOne(peer, BACKUP_FILE_LIST_API_PATH, query, signal);
    return parseAnswer(peer, answer);
  }

  /** Opens a backup file on a peer for reading, without verifying its content. */
  async openBackupFile(
    peer: string,
    { id, path, offset = 0 }: BackupFileRequest,
    signal: AbortSignal,
  ): Promise<Readable> {
    return await this.#openFile(peer, BACKUP_FILE_API_PATH, { id, path, offset }, signal);
  }

  /** Returns null if the peer does not offer the archive. */
  async readEarlierArchive<Kind extends keyof EarlierArchiveAnswers>(
    peer: string,
    request: EarlierArchiveRequest<Kind>,
    signal: AbortSignal,
  ): Promise<EarlierArchiveAnswers[Kind] | null> {
    const answer = await this.#requestOne(peer, EARLIER_ARCHIVE_API_PATH, request, signal);
    if (answer.status === NOT_FOUND) return null;
    return parseAnswer(peer, answer) as EarlierArchiveAnswers[Kind] | null;
  }

  async openEarlierFile(
    peer: string,
    file: Omit<EarlierArchiveRequest, 'kind'>,
    signal: AbortSignal,
  ): Promise<Readable> {
    return await this.#openFile(peer, EARLIER_ARCHIVE_API_PATH, { ...file, kind: 'file' }, signal);
  }

  async #openFile(
    peer: string,
    path: string,
    file: BackupFileRequest | EarlierArchiveRequest,
    signal: AbortSignal,
  ): Promise<Readable> {
    const body = JSON.stringify({ to: peer, ...file });
    const query = { path, body, timeoutMs: BACKUP_FILE_TIMEOUT_MS, signal };
    const answer = await this.#exchange.requestFile(await this.#endpointOf(peer), query);
    if (answer.content !== null) return answer.content;
    throw notAnsweredError(peer, answer.body);
  }

  async openUpgradeBundle(peer: string, id: string, signal: AbortSignal): Promise<Readable> {
    const body = JSON.stringify({ to: peer, id });
    const query = {
      path: UPGRADE_BUNDLE_API_PATH,
      body,
      timeoutMs: UPGRADE_BUNDLE_TIMEOUT_MS,
      signal,
    };
    const answer = await this.#exchange.requestFile(await this.#endpointOf(peer), query);
    if (answer.content !== null) return answer.content;
    const kind = answer.status === NOT_FOUND ? 'refused' : 'transient';
    throw new OperatingError(kind, 'NotAnswered', `${peer} returned an error: ${answer.body}`);
  }

  async #requestOne(
    peer: string,
    path: string,
    query: object,
    signal?: AbortSignal,
  ): Promise<SignedResponse> {
    return await this.#exchange.request(await this.#endpointOf(peer), {
      path,
      body: JSON.stringify({ ...query, to: peer }),
      timeoutMs: FILE_TIMEOUT_MS,
      answerBytesMax: LIST_BYTES_MAX,
      ...(signal === undefined ? {} : { signal }),
    });
  }

  async #endpointOf(peer: string): Promise<HostPort> {
    const [host] = await this.#resolveAddresses(peer);
    if (host === undefined) throw unknownPeerError(peer);
    return { host, port: this.#port };
  }

  /**
   * Resolves a peer's name for a file transfer. `#cachedAddresses` is not used here, because it is
   * refreshed only on the primary and could hold the address of a replaced container. Throws
   * `PeerUnknown` if the peer has no running container.
   */
  async #resolveAddresses(peer: string): Promise<readonly string[]> {
    const cached = this.#resolved.get(peer);
    if (cached !== undefined && performance.now() < cached.untilMs) return cached.addresses;
    const lookUp = this.#lookUp(peer);
    const addresses = await awaitWithTimeout(PEER_TIMEOUT_MS, lookUp, () =>
      unknownPeerError(peer),
    ).then(
      (found) => {
        this.#unlisted.delete(peer);
        return found;
      },
      (error: unknown) => {
        void this.#probeUnlisted(peer, cached?.addresses[0]);
        const answering = this.#unlisted.get(peer);
        if (answering === undefined) throw error;
        return answering;
      },
    );
    this.#resolved.set(peer, { addresses, untilMs: performance.now() + DNS_CACHE_TTL_MS });
    return addresses;
  }

  /**
   * Swarm's DNS can lose the name of a running container. Usually the peer is down, however, and a
   * promotion must not wait for it, so no caller awaits this probe.
   */
  async #probeUnlisted(peer: string, host: string | undefined): Promise<void> {
    if (host === undefined) return;
    const body = JSON.stringify({ to: peer, systemIdentifier: '0' });
    const query = { path: BACKUP_LIST_API_PATH, body, timeoutMs: PEER_TIMEOUT_MS };
    const [probe] = await Promise.allSettled([
      this.#exchange.request({ host, port: this.#port }, query),
    ]);
    if (probe.status === 'fulfilled' && probe.value.status === OK) this.#unlisted.set(peer, [host]);
    else this.#unlisted.delete(peer);
  }

  close(): void {
    this.#exchange.close();
  }

  async #sendRequest(request: LeaseExtensionRequest): Promise<LeaseExtensionResponse> {
    const ended = new AbortController();
    const timeoutError = new Error(`the request timed out after ${LEASE_EXTENSION_TIMEOUT_MS} ms`);
    const timer = setTimeout(() => ended.abort(timeoutError), LEASE_EXTENSION_TIMEOUT_MS);
    try {
      const { address, answer } = await Promise.any(this.#attempts(request, ended.signal));
      this.#cachedAddresses.set(request.to, [address]);
      return answer;
    } catch (error) {
      return { promised: false, because: [...new Set(collectErrorMessages(error))].join('; ') };
    } finally {
      clearTimeout(timer);
      // Cancel any outstanding requests to the peer's other addresses.
      ended.abort();
    }
  }

  #attempts(request: LeaseExtensionRequest, signal: AbortSignal): readonly Promise<PeerResponse>[] {
    const body = JSON.stringify(request);
    const askAt = (address: string): Promise<PeerResponse> =>
      this.#requestAt(address, body, signal);
    const known = this.#cachedAddresses.get(request.to) ?? [];
    const cachedAttempts = new Map(known.map((address) => [address, askAt(address)]));
    const lookedUp = unlessAborted(signal, this.#lookUp(request.to)).then((addresses) =>
      Promise.any(addresses.map((address) => cachedAttempts.get(address) ?? askAt(address))),
    );
    return [...cachedAttempts.values(), lookedUp];
  }

  async #requestAt(address: string, body: string, signal: AbortSignal): Promise<PeerResponse> {
    const endpoint = { host: address, port: this.#port };
    const query = {
      path: LEASE_EXTENSION_API_PATH,
      body,
      timeoutMs: LEASE_EXTENSION_TIMEOUT_MS,
      signal,
    };
    const exchanged = this.#exchange.request(endpoint, query).catch((error: unknown) => {
      if (signal.aborted) throw error;
      // A keep-alive connection may have gone stale. Retry once on a new connection.
      return this.#exchange.request(endpoint, query);
    });
    const answer = await unlessAborted(signal, exchanged);
    if (answer.status === OK) {
      return { address, answer: JSON.parse(answer.body) as LeaseExtensionResponse };
    }
    const text =
      answer.status === HTTP_MISDIRECTED_REQUEST
        ? `the address ${address} now belongs to a different server`
        : `${address} returned HTTP ${answer.status}: ${answer.body.slice(0, 200)}`;
    throw new OperatingError('transient', 'NotAnswered', text);
  }

  async #lookUp(peer: string): Promise<readonly string[]> {
    const addresses = await this.#resolve(peer).catch((error: unknown) => {
      throw unknownPeerError(peer, `: ${errorMessage(error)}`, error);
    });
    if (addresses.length > 0) return addresses;
    throw unknownPeerError(peer, ': DNS returned no addresses');
  }
}

const notAnsweredError = (peer: string, body: string): OperatingError =>
  new OperatingError('transient', 'NotAnswered', `${peer} returned an error: ${body}`);

const unknownPeerError = (peer: string, detail = '', cause?: unknown): OperatingError =>
  new OperatingError(
    'transient',
    'PeerUnknown',
    `could not resolve host name ${peer}${detail}`,
    cause,
  );

function parseAnswer(peer: string, { status, body }: SignedResponse): unknown {
  if (status !== OK) throw notAnsweredError(peer, body);
  return JSON.parse(body);
}

/** Collects the error messages of all attempts, flattening nested AggregateErrors. */
const collectErrorMessages = (error: unknown): readonly string[] =>
  error instanceof AggregateError
    ? error.errors.flatMap(collectErrorMessages)
    : [errorMessage(error)];

function parseInventory(body: string): ArchivedWalInventory | null {
  const inventory = JSON.parse(body) as
    (Omit<ArchivedWalInventory, 'histories'> & { readonly histories: CompactHistories }) | null;
  return inventory === null
    ? null
    : { ...inventory, histories: expandHistories(inventory.histories) };
}
