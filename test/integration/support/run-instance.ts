/**
 * Runs a standalone instance manager. Peer names resolve to fake addresses, and connections to
 * those addresses are redirected to local ports.
 */
import { Resolver } from 'node:dns/promises';
import { Agent } from 'node:http';
import { Agent as EncryptedAgent } from 'node:https';
import { createConnection } from 'node:net';
import { type Duplex } from 'node:stream';
import { runInstance } from '../../../src/instance/main';

const peers = JSON.parse(process.env['PGSWARM_TEST_PEERS'] ?? '{}') as Record<string, number>;
const addressOf = (index: number): string => `127.77.0.${String(index + 1)}`;
const ports = Object.fromEntries(
  Object.values(peers).map((port, index) => [addressOf(index), port]),
);

Resolver.prototype.resolve4 = (async (name: string) => {
  const index = Object.keys(peers).indexOf(name.split('.')[0]!);
  return await Promise.resolve(index < 0 ? [] : [addressOf(index)]);
}) as Resolver['resolve4'];

Agent.prototype.createConnection = (options) => {
  const { host, port } = options as { host: string; port: number };
  const peer = ports[host];
  return createConnection(peer === undefined ? { host, port } : { host: '127.0.0.1', port: peer });
};

type Connect = (this: EncryptedAgent, ...how: readonly unknown[]) => Duplex;
const encrypted = Reflect.get(EncryptedAgent.prototype, 'createConnection') as Connect;
EncryptedAgent.prototype.createConnection = function (options, ...rest) {
  const { host } = options as { host: string };
  const port = ports[host];
  const reached = port === undefined ? options : { ...options, host: '127.0.0.1', port };
  return encrypted.call(this, reached, ...rest);
};

void runInstance(process.env).then((code) => {
  process.exitCode = code;
});
