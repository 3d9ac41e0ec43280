/**
 * Requests between instance managers and operators are signed with the cluster's control key.
 * Responses are signed with the same key, and their signature covers the request's nonce. This
 * prevents forged messages and replayed responses without relying on overlay network encryption,
 * which some kernels do not support.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';

export const CLUSTER_HEADER = 'x-pgswarm-cluster';
export const NONCE_HEADER = 'x-pgswarm-nonce';
export const SIGNATURE_HEADER = 'x-pgswarm-signature';
/**
 * The HTTP header for the signed metadata of a file response. The metadata includes a hash that
 * authenticates the file's content.
 */
export const FILE_METADATA_HEADER = 'x-pgswarm-answer';

/** A single signing key, or a list of accepted keys during key rotation. */
export type SigningKeys = Buffer | readonly Buffer[];

export const toKeyList = (keys: SigningKeys | null): readonly Buffer[] => {
  if (keys === null) return [];
  return Buffer.isBuffer(keys) ? [keys] : keys;
};

const sign = (key: Buffer, parts: readonly string[]): string =>
  createHmac('sha256', key).update(parts.join('\n')).digest('hex');

export interface SignedRequest {
  readonly method: string;
  readonly path: string;
  readonly nonce: string;
  readonly body: string;
}

export const signRequest = (key: Buffer, request: SignedRequest): string =>
  sign(key, ['request', request.method, request.path, request.nonce, request.body]);

export const signResponse = (key: Buffer, nonce: string, status: number, body: string): string =>
  sign(key, ['answer', nonce, String(status), body]);

/** Compares two signatures in constant time. */
export function signatureMatches(expected: string, received: unknown): boolean {
  if (typeof received !== 'string') return false;
  // Compare lengths in bytes rather than characters, because `timingSafeEqual` throws if the byte
  // lengths differ.
  if (Buffer.byteLength(received) !== Buffer.byteLength(expected)) return false;
  return timingSafeEqual(Buffer.from(expected), Buffer.from(received));
}
