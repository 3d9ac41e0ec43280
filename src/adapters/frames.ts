/**
 * Docker multiplexes standard output and standard error over one connection. Each frame starts with
 * a header of one byte for the stream type, three bytes of padding and four bytes for the payload
 * length (Docker API v1.41, `ContainerAttach`).
 */

export type DockerStreamType = 'stdout' | 'stderr';

const HEADER_BYTES = 8;
const STDERR = 2;

/**
 * Returns a chunk handler that passes each frame's payload to the callback. A payload that spans
 * several chunks is delivered in several calls.
 */
export function createDockerStreamDemuxer(
  onPayload: (stream: DockerStreamType, bytes: Buffer) => void,
): (chunk: Buffer) => void {
  let header = Buffer.alloc(0);
  let remainingBytes = 0;
  let stream: DockerStreamType = 'stdout';
  return (chunk) => {
    let rest = chunk;
    while (rest.length > 0) {
      if (remainingBytes > 0) {
        onPayload(stream, rest.subarray(0, remainingBytes));
        const taken = Math.min(remainingBytes, rest.length);
        remainingBytes -= taken;
        rest = rest.subarray(taken);
        continue;
      }
      const missing = HEADER_BYTES - header.length;
      header = Buffer.concat([header, rest.subarray(0, missing)]);
      rest = rest.subarray(missing);
      if (header.length < HEADER_BYTES) return;
      stream = header[0] === STDERR ? 'stderr' : 'stdout';
      remainingBytes = header.readUInt32BE(4);
      header = Buffer.alloc(0);
    }
  };
}

export function encodeFrame(stream: DockerStreamType, payload: Buffer): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header[0] = stream === 'stderr' ? STDERR : 1;
  header.writeUInt32BE(payload.length, 4);
  return Buffer.concat([header, payload]);
}
