/** Streaming parser for `git cat-file --batch` output. Buffers at most one blob. */

const HEADER = /^([0-9a-f]+) (?:missing|\w+ (\d+))$/;

interface Blob {
  readonly id: string;
  /** Remaining bytes, including the newline after the content. */
  left: number;
  /** The chunks received so far, or null if the blob is too large and is being discarded. */
  readonly parts: Buffer[] | null;
}

export class GitBlobReader {
  readonly #bytesMax: number;
  readonly #visit: (blob: string, content: Buffer | null) => void;
  #header = '';
  #blob: Blob | null = null;

  constructor(bytesMax: number, visit: (blob: string, content: Buffer | null) => void) {
    this.#bytesMax = bytesMax;
    this.#visit = visit;
  }

  push(part: Buffer): void {
    let rest = part;
    while (rest.length > 0) {
      rest = this.#blob === null ? this.#head(rest) : this.#body(this.#blob, rest);
    }
  }

  #head(part: Buffer): Buffer {
    const end = part.indexOf('\n');
    this.#header += part.toString('latin1', 0, end === -1 ? part.length : end);
    if (end === -1) return part.subarray(part.length);
    const match = HEADER.exec(this.#header);
    this.#header = '';
    const [, id = '', size] = match ?? [];
    if (size === undefined) this.#visit(id, null);
    else {
      const bytes = Number(size);
      this.#blob = { id, left: bytes + 1, parts: bytes > this.#bytesMax ? null : [] };
    }
    return part.subarray(end + 1);
  }

  #body(blob: Blob, part: Buffer): Buffer {
    const taken = part.subarray(0, blob.left);
    // `taken` shares memory with the stream's chunk. The data is not copied until the blob is
    // complete.
    blob.parts?.push(taken);
    blob.left -= taken.length;
    if (blob.left === 0) {
      this.#blob = null;
      const content = blob.parts === null ? null : Buffer.concat(blob.parts).subarray(0, -1);
      this.#visit(blob.id, content);
    }
    return part.subarray(taken.length);
  }
}
