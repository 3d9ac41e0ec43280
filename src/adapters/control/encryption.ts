/**
 * TLS between operators, servers and endpoints, with the key that both sides have anyway (RFC 8446, 2.2:
 * pre-shared keys) in place of certificates. A program of an earlier version speaks without it on the same
 * port; its messages are signed all the same.
 */
import { createHmac } from 'node:crypto';
import { type Server } from 'node:http';
import { type AgentOptions } from 'node:https';
import { type Socket } from 'node:net';
import { createSecureContext, TLSSocket } from 'node:tls';
import { allOf, type Keys } from './signing';

/** The first one is TLS 1.3's; without one of the others Node does not use such keys. */
const CIPHERS = 'TLS_AES_128_GCM_SHA256:PSK-AES128-GCM-SHA256';
/** The first byte of a TLS handshake; no HTTP request begins with it. */
const HANDSHAKE = 0x16;
const FIRST_BYTE_MS = 10_000;
const MARK_DIGITS = 16;

/** Never the key that signs. */
const sessionKey = (key: Buffer): Buffer =>
  createHmac('sha256', key).update('pgswarm/tls').digest();

/** Tells which of several keys somebody has, without giving it away. */
const markOf = (key: Buffer): string =>
  createHmac('sha256', key).update('pgswarm/mark').digest('hex').slice(0, MARK_DIGITS);

const identityOf = (name: string, key: Buffer): string => `${name}#${markOf(key)}`;

function keyNamed(identity: string, keysOf: (name: string) => Keys | null): Buffer | null {
  const [name = '', mark] = identity.split('#', 2);
  const keys = allOf(keysOf(name));
  return (mark === undefined ? keys[0] : keys.find((key) => markOf(key) === mark)) ?? null;
}

/** The same server, which takes encrypted connections, too. `keysOf`: null when nobody has that name. */
export function alsoEncrypted(server: Server, keysOf: (name: string) => Keys | null): Server {
  const secureContext = createSecureContext({ ciphers: CIPHERS, minVersion: 'TLSv1.3' });
  const pskCallback = (_: unknown, identity: string): Buffer | null => {
    const key = keyNamed(identity, keysOf);
    return key === null ? null : sessionKey(key);
  };
  const [serve] = server.listeners('connection') as ((socket: Socket) => void)[];
  if (serve === undefined) throw new Error('this server takes no connections');
  server.removeListener('connection', serve);
  server.on('connection', (socket) => {
    const end = (): void => void socket.destroy();
    socket.setTimeout(FIRST_BYTE_MS, end);
    // A connection that fails before its first byte carries no request to report on.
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

/** Of one who has this name and this key. */
export const encryptedAgent = (name: string, key: Buffer): AgentOptions => ({
  ciphers: CIPHERS,
  minVersion: 'TLSv1.3',
  pskCallback: () => ({ psk: sessionKey(key), identity: identityOf(name, key) }),
  // Who has the key is the right one.
  checkServerIdentity: () => undefined,
  keepAlive: true,
});

/** The other side does not speak TLS, or does not know the key yet. */
export function isWithoutEncryption(error: unknown): boolean {
  const { code = '' } = error as { readonly code?: unknown };
  return typeof code === 'string' && /^(EPROTO$|ERR_SSL_)/.test(code);
}
