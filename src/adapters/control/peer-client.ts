/**
 * An instance's line to its peers. A primary asks them for promises when no leader answers: that is
 * when nodes are gone and name servers hang. So where a peer was last is remembered, and asked at
 * once; at the same time its name is looked up, since another container may be that peer by now. The
 * first answer that the peer itself has signed counts, whichever way it came.
 */
import { type Readable } from 'node:stream';
import { messageOf, OperatingError } from '../../core/errors';
import { PEER_PORT } from '../../core/names';
import { type ArchiveHoldings, type PromiseAnswer, type PromiseRequest } from '../../core/protocol';
import { answerWithin } from '../time-limit';
import { askNameServer, type Resolve } from './name-server';
import {
  ARCHIVE_PATH,
  ARCHIVED_FILE_PATH,
  BACKUP_FILE_PATH,
  BACKUP_FILES_PATH,
  BACKUPS_PATH,
  MISDIRECTED,
  PROMISE_PATH,
} from './peer-server';
import { SignedExchange, type SignedAnswer } from './signed-exchange';
import { type Keys } from './signing';

/** Why a peer has not promised: its own words, or what kept its answer from coming. */
export interface Refusal {
  readonly peer: string;
  readonly because: string;
}

export interface PeerRound {
  /** By as many as were needed. */
  readonly isPromised: boolean;
  /** Those that were known when the round was decided. */
  readonly refusals: readonly Refusal[];
}

export interface PeerClientOptions {
  readonly cluster: string;
  /** The cluster's control key. */
  readonly key: Keys;
  readonly port?: number;
  readonly resolve?: Resolve;
}

/** A peer has this long for its answer, with the look-up of its name: it may be slow, and not gone. */
export const PEER_TIMEOUT_MS = 1900;
/** In good times the names are looked up again after this long. */
const PREPARED_FOR_MS = 10_000;
/** Avoids a DNS query for each file of a backup. */
const RESOLVED_FOR_MS = 1000;
const OK = 200;
const NOT_FOUND = 404;
/** For a segment of 16 MB over a slow line. */
const FILE_TIMEOUT_MS = 60_000;
/** For a packed backup of a terabyte over such a line. */
const BACKUP_FILE_TIMEOUT_MS = 24 * 60 * 60_000;
/** Peers before version 0.3.0 list all files of a backup in one response, at 120 bytes each. */
const LIST_BYTES_MAX = 32 * 1024 ** 2;

export interface ArchivedFile {
  /** The name under which the peer keeps it: it tells hash and compression. */
  readonly stored: string;
  readonly stream: Readable;
}

interface Answered {
  readonly address: string;
  readonly answer: PromiseAnswer;
}

export class PeerClient {
  readonly #exchange: SignedExchange;
  readonly #port: number;
  readonly #resolve: Resolve;
  /** By peer: the address that has answered last, or what a later look-up has found. */
  readonly #known = new Map<string, readonly string[]>();
  readonly #preparedAtMs = new Map<string, number>();
  readonly #resolved = new Map<string, { addresses: readonly string[]; untilMs: number }>();

  constructor({ cluster, key, port = PEER_PORT, resolve = resolvePeer }: PeerClientOptions) {
    this.#exchange = new SignedExchange(cluster, key);
    this.#port = port;
    this.#resolve = resolve;
  }

  /**
   * Never rejects; is done as soon as all have promised but `maySkip` of them, or one more than that certainly
   * does not. The others are asked all the same.
   */
  async askPeers(
    request: Omit<PromiseRequest, 'to'>,
    peers: readonly string[],
    maySkip = 0,
  ): Promise<PeerRound> {
    const refusals: Refusal[] = [];
    const needed = peers.length - maySkip;
    if (needed <= 0) return { isPromised: peers.length === 0, refusals };
    return await new Promise((resolve) => {
      let promised = 0;
      const ask = async (peer: string): Promise<void> => {
        const answer = await this.#ask({ ...request, to: peer });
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

  /** Learns where the peers are while names are still answered; cheap enough for any heartbeat. */
  prepare(peers: readonly string[]): void {
    const nowMs = performance.now();
    for (const peer of peers) {
      if (nowMs - (this.#preparedAtMs.get(peer) ?? -Infinity) < PREPARED_FOR_MS) continue;
      this.#preparedAtMs.set(peer, nowMs);
      this.#lookUp(peer).then(
        (addresses) => this.#known.set(peer, addresses),
        // What is known stays; whoever asks for a promise is told why a name was not found.
        () => undefined,
      );
    }
  }

  /** The contents of a peer's archive, or null if it has none yet. Throws if the peer does not answer. */
  async holdingsOf(peer: string): Promise<ArchiveHoldings | null> {
    const body = JSON.stringify({ to: peer });
    const question = { path: ARCHIVE_PATH, body, timeoutMs: PEER_TIMEOUT_MS };
    const causes: string[] = [];
    for (const host of await this.#addressesOf(peer)) {
      try {
        const answer = await this.#exchange.ask({ host, port: this.#port }, question);
        if (answer.status === OK) return JSON.parse(answer.body) as ArchiveHoldings | null;
        causes.push(`${host} answered with status ${answer.status}`);
      } catch (error) {
        causes.push(messageOf(error));
      }
    }
    const message = `could not list the archive of ${peer}: ${causes.join('; ')}`;
    throw new OperatingError('transient', 'PeerUnreachable', message);
  }

  /**
   * Opens a file of a peer's archive. What the stream yields is worth nothing before it has ended
   * without an error and has the hash in the name under which it was stored.
   */
  async openArchived(
    peer: string,
    wanted: { readonly file: string; readonly systemIdentifier: string },
    signal: AbortSignal,
  ): Promise<ArchivedFile | 'absent' | 'unreachable'> {
    const body = JSON.stringify({ ...wanted, to: peer });
    const question = { path: ARCHIVED_FILE_PATH, body, timeoutMs: FILE_TIMEOUT_MS, signal };
    // The caller only needs to know that it must try elsewhere; `holdingsOf` reports the cause.
    for (const host of await this.#addressesOf(peer).catch(() => [])) {
      const answer = await this.#exchange
        .askForFile({ host, port: this.#port }, question)
        .catch(() => null);
      if (answer?.status === NOT_FOUND) return 'absent';
      if (answer?.status !== OK || answer.content === null) continue;
      return { stored: storedName(answer.body), stream: answer.content };
    }
    return 'unreachable';
  }

  /** Ids of a peer's backups of this database, oldest first. Throws if the peer does not answer. */
  async backupsOf(
    peer: string,
    systemIdentifier: string,
    signal?: AbortSignal,
  ): Promise<readonly string[]> {
    const answer = await this.#askOne(peer, BACKUPS_PATH, { systemIdentifier }, signal);
    if (answer.status === OK) return JSON.parse(answer.body) as readonly string[];
    throw new OperatingError('transient', 'NotAnswered', `${peer} answered: ${answer.body}`);
  }

  /** An unvalidated list that includes the metadata files of a peer's backup. */
  async filesOfBackup(peer: string, id: string, signal: AbortSignal): Promise<unknown> {
    const answer = await this.#askOne(peer, BACKUP_FILES_PATH, { id, scope: 'metadata' }, signal);
    if (answer.status === OK) return JSON.parse(answer.body);
    throw new OperatingError('transient', 'NotAnswered', `${peer} answered: ${answer.body}`);
  }

  /** A file of a peer's backup, unchecked. */
  async openBackupFile(
    peer: string,
    { id, path }: { readonly id: string; readonly path: string },
    signal: AbortSignal,
  ): Promise<Readable> {
    const body = JSON.stringify({ to: peer, id, path });
    const question = { path: BACKUP_FILE_PATH, body, timeoutMs: BACKUP_FILE_TIMEOUT_MS, signal };
    const [host] = await this.#addressesOf(peer);
    if (host === undefined) throw unknownPeer(peer);
    const answer = await this.#exchange.askForFile({ host, port: this.#port }, question);
    if (answer.content !== null) return answer.content;
    throw new OperatingError('transient', 'NotAnswered', `${peer} answered: ${answer.body}`);
  }

  async #askOne(
    peer: string,
    path: string,
    question: Readonly<Record<string, string>>,
    signal?: AbortSignal,
  ): Promise<SignedAnswer> {
    const [host] = await this.#addressesOf(peer);
    if (host === undefined) throw unknownPeer(peer);
    return await this.#exchange.ask(
      { host, port: this.#port },
      {
        path,
        body: JSON.stringify({ ...question, to: peer }),
        timeoutMs: FILE_TIMEOUT_MS,
        answerBytesMax: LIST_BYTES_MAX,
        ...(signal === undefined ? {} : { signal }),
      },
    );
  }

  /**
   * A replaced container has a new address. Only a primary keeps `#known` up to date, so transfers
   * resolve the name themselves. Throws `PeerUnknown` if the peer has no running container.
   */
  async #addressesOf(peer: string): Promise<readonly string[]> {
    const cached = this.#resolved.get(peer);
    if (cached !== undefined && performance.now() < cached.untilMs) return cached.addresses;
    const lookUp = this.#lookUp(peer);
    const addresses = await answerWithin(PEER_TIMEOUT_MS, lookUp, () => unknownPeer(peer));
    this.#resolved.set(peer, { addresses, untilMs: performance.now() + RESOLVED_FOR_MS });
    return addresses;
  }

  close(): void {
    this.#exchange.close();
  }

  async #ask(request: PromiseRequest): Promise<PromiseAnswer> {
    const ended = new AbortController();
    const silence = new Error(`no answer within ${PEER_TIMEOUT_MS} ms`);
    const timer = setTimeout(() => ended.abort(silence), PEER_TIMEOUT_MS);
    try {
      const { address, answer } = await Promise.any(this.#attempts(request, ended.signal));
      this.#known.set(request.to, [address]);
      return answer;
    } catch (error) {
      return { promised: false, because: [...new Set(reasons(error))].join('; ') };
    } finally {
      clearTimeout(timer);
      // What was asked at another address is of no use any more.
      ended.abort();
    }
  }

  #attempts(request: PromiseRequest, signal: AbortSignal): readonly Promise<Answered>[] {
    const body = JSON.stringify(request);
    const askAt = (address: string): Promise<Answered> => this.#askAt(address, body, signal);
    const known = this.#known.get(request.to) ?? [];
    const remembered = new Map(known.map((address) => [address, askAt(address)]));
    const lookedUp = unlessAborted(signal, this.#lookUp(request.to)).then((addresses) =>
      Promise.any(addresses.map((address) => remembered.get(address) ?? askAt(address))),
    );
    return [...remembered.values(), lookedUp];
  }

  async #askAt(address: string, body: string, signal: AbortSignal): Promise<Answered> {
    const endpoint = { host: address, port: this.#port };
    const question = { path: PROMISE_PATH, body, timeoutMs: PEER_TIMEOUT_MS, signal };
    const exchanged = this.#exchange.ask(endpoint, question).catch((error: unknown) => {
      if (signal.aborted) throw error;
      // The connection may have been one that was kept and is gone; the next one is new.
      return this.#exchange.ask(endpoint, question);
    });
    const answer = await unlessAborted(signal, exchanged);
    if (answer.status === OK) return { address, answer: JSON.parse(answer.body) as PromiseAnswer };
    const text =
      answer.status === MISDIRECTED
        ? `another server has the address ${address} now`
        : `${address} answered ${answer.status}: ${answer.body.slice(0, 200)}`;
    throw new OperatingError('transient', 'NotAnswered', text);
  }

  async #lookUp(peer: string): Promise<readonly string[]> {
    const addresses = await this.#resolve(peer).catch((error: unknown) => {
      const text = `the name ${peer} is not found: ${messageOf(error)}`;
      throw new OperatingError('transient', 'PeerUnknown', text, error);
    });
    if (addresses.length > 0) return addresses;
    throw new OperatingError('transient', 'PeerUnknown', `the name ${peer} has no address`);
  }
}

const unknownPeer = (peer: string): OperatingError =>
  new OperatingError('transient', 'PeerUnknown', `the name ${peer} is not found`);

const storedName = (body: string): string =>
  (JSON.parse(body) as { readonly stored: string }).stored;

const resolvePeer: Resolve = (peer) => askNameServer(peer, PEER_TIMEOUT_MS);

/** What the work yields, or the reason of the signal where that strikes first. */
function unlessAborted<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
    work.then(resolve, reject);
  });
}

/** Of every attempt; those after a look-up are one level deeper. */
const reasons = (error: unknown): readonly string[] =>
  error instanceof AggregateError ? error.errors.flatMap(reasons) : [messageOf(error)];
