/**
 * TLS between operators, servers and endpoints. Instead of certificates, it uses pre-shared keys
 * (RFC 8446, section 2.2) derived from the signing keys. Clients send nothing without TLS. The
 * port also accepts signed plaintext, for the query of 0.5.0 clients, and so that an unsupported
 * primary keeps its lease.
 */
import { createHmac } from 'node:crypto';
import { type Server } from 'node:http';
import { type AgentOptions } from 'node:https';
import { type Socket } from 'node:net';
import { createSecureContext, TLSSocket } from 'node:tls';
import { toKeyList, type SigningKeys } from './signing';

/**
 * The allowed ciphers. The first is the TLS 1.3 cipher suite. The second is required because Node
 * uses pre-shared keys only if the list includes a PSK cipher.
 */
const CIPHERS = 'TLS_AES_128_GCM_SHA256:PSK-AES128-GCM-SHA256';
/** The first byte of a TLS handshake; no HTTP request begins with it. */
const HANDSHAKE = 0x16;
/**
 * After a failed handshake, a 0.5.0 client sends an empty query to this path in plaintext. That makes
 * an operator load the cluster's key, and the status tells the client to try TLS again.
 */
export const PLAINTEXT_QUERY_PATH = '/v1/plaintext';
export const UPGRADE_REQUIRED = 426;
const FIRST_BYTE_MS = 10_000;
const FINGERPRINT_DIGITS = 16;

/** Derives a separate key, so that the signing key is never used for TLS. */
const sessionKey = (key: Buffer): Buffer =>
  createHmac('sha256', key).update('pgswarm/tls').digest();

/** A fingerprint that identifies a key without revealing it. */
const keyFingerprint = (key: Buffer): string =>
  createHmac('sha256', key).update('pgswarm/mark').digest('hex').slice(0, FINGERPRINT_DIGITS);

const pskIdentity = (name: string, key: Buffer): string => `${name}#${keyFingerprint(key)}`;

function findKeyByIdentity(
  identity: string,
  keysOf: (name: string) => SigningKeys | null,
): Buffer | null {
  const [name = '', fingerprint] = identity.split('#', 2);
  const keys = toKeyList(keysOf(name));
  return (
    (fingerprint === undefined
      ? keys[0]
      : keys.find((key) => keyFingerprint(key) === fingerprint)) ?? null
  );
}

/**
 * Enables TLS alongside plaintext on `server` and returns the server. `keysOf` looks up a client's
 * pre-shared keys by name and returns null if the name is unknown.
 */
export function enablePskTls(server: Server, keysOf: (name: string) => SigningKeys | null): Server {
  const secureContext = createSecureContext({ ciphers: CIPHERS, minVersion: 'TLSv1.3' });
  const pskCallback = (_: unknown, identity: string): Buffer | null => {
    const key = findKeyByIdentity(identity, keysOf);
    return key === null ? null : sessionKey(key);
  };
  const [serve] = server.listeners('connection') as ((socket: Socket) => void)[];
  if (serve === undefined) {
    throw new Error('could not enable TLS: the server has no connection listener');
  }
  server.removeListener('connection', serve);
  server.on('connection', (socket) => {
    const end = (): void => void socket.destroy();
    socket.setTimeout(FIRST_BYTE_MS, end);
    // Errors before the first byte are not logged, because no request has been received yet.
    socket.once('error', end);
    socket.once('readable', () => {
      socket.setTimeout(0).off('timeout', end).off('error', end);
      const first = socket.read(1) as Buffer | null;
      if (first === null) {
        end();
        return;
      }
      socket.unshift(first);
      const isEncrypted = first[0] === HANDSHAKE;
      const options = { isServer: true, secureContext, pskCallback };
      serve.call(server, isEncrypted ? new TLSSocket(socket, options) : socket);
    });
  });
  return server;
}

/** Agent options for a client that authenticates as `name` with `key`. */
export const pskAgentOptions = (name: string, key: Buffer): AgentOptions => ({
  ciphers: CIPHERS,
  minVersion: 'TLSv1.3',
  pskCallback: () => ({ psk: sessionKey(key), identity: pskIdentity(name, key) }),
  // Trust no certificate, so that only a server with the pre-shared key is accepted.
  ca: [],
  // Skip the host name check, because the pre-shared key already authenticates the server.
  checkServerIdentity: () => undefined,
  keepAlive: true,
});

/** Whether the error means that the server does not have the key, or has not loaded it yet. */
export function isTlsHandshakeError(error: unknown): boolean {
  const { code = '' } = error as { readonly code?: unknown };
  return typeof code === 'string' && /^(EPROTO$|ERR_SSL_)/.test(code);
}
