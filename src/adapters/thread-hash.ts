/** Computes checksums on a worker thread, so that bulk data does not delay the renewal of the lease. */
import { createHash } from 'node:crypto';
import { Worker } from 'node:worker_threads';

type Algorithm = 'md5' | 'sha256';

interface Request {
  readonly id: number;
  readonly algorithm: Algorithm;
  /** Null asks for the digest. */
  readonly chunk: Uint8Array | null;
}

/** Less data is hashed faster than it is sent to the thread. */
const THREAD_MIN_BYTES = 1024 ** 2;
const IDLE_MS = 5000;
const PROGRAM = `
const { parentPort } = require('node:worker_threads');
const hashes = new Map();
parentPort.on('message', ({ id, algorithm, chunk }) => {
  const hash = hashes.get(id) ?? require('node:crypto').createHash(algorithm);
  if (chunk === null) hashes.delete(id);
  else hashes.set(id, hash.update(chunk));
  parentPort.postMessage(chunk === null ? hash.digest('hex') : '');
});`;

class HashThread {
  readonly #worker = new Worker(PROGRAM, { eval: true, execArgv: [] });
  /** The thread answers in order. */
  readonly #waiting: { resolve: (answer: string) => void; reject: (error: Error) => void }[] = [];
  #users = 0;
  #lastId = 0;
  #idleTimer: NodeJS.Timeout | undefined;
  #failure: Error | null = null;

  constructor() {
    this.#worker.on('message', (answer: string) => {
      this.#waiting.shift()?.resolve(answer);
      if (this.#waiting.length === 0) this.#worker.unref();
    });
    this.#worker.on('error', (error) => this.#end(error)).unref();
  }

  get hasEnded(): boolean {
    return this.#failure !== null;
  }

  async digest(algorithm: Algorithm, chunks: Chunks): Promise<Buffer> {
    const id = ++this.#lastId;
    this.#users += 1;
    clearTimeout(this.#idleTimer);
    let digest: string;
    try {
      for await (const chunk of chunks) await this.#ask({ id, algorithm, chunk });
    } finally {
      // This also frees the state of an abandoned checksum.
      digest = await this.#ask({ id, algorithm, chunk: null });
      if (--this.#users === 0) {
        this.#idleTimer = setTimeout(
          () => this.#end(new Error('the thread was idle')),
          IDLE_MS,
        ).unref();
      }
    }
    return Buffer.from(digest, 'hex');
  }

  async #ask(request: Request): Promise<string> {
    if (this.#failure !== null) throw this.#failure;
    // Without the copy, the whole buffer behind a slice would be sent.
    const chunk = request.chunk === null ? null : new Uint8Array(request.chunk);
    this.#worker.ref();
    this.#worker.postMessage({ ...request, chunk }, chunk === null ? [] : [chunk.buffer]);
    return await new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  #end(failure: Error): void {
    this.#failure = failure;
    for (const { reject } of this.#waiting.splice(0)) reject(failure);
    void this.#worker.terminate();
  }
}

type Chunks = AsyncIterable<Buffer> | Iterable<Buffer>;

let thread: HashThread | null = null;

/** Returns the digest of `chunks`, whose expected total size is `bytes`. */
export async function computeDigest(
  algorithm: Algorithm,
  chunks: Chunks,
  bytes: number,
): Promise<Buffer> {
  if (bytes >= THREAD_MIN_BYTES) {
    if (thread?.hasEnded !== false) thread = new HashThread();
    return await thread.digest(algorithm, chunks);
  }
  const hash = createHash(algorithm);
  for await (const chunk of chunks) hash.update(chunk);
  return hash.digest();
}
