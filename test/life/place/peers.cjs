/**
 * Preloaded into each instance manager to simulate the overlay network. Every container accepts peer
 * connections only on its own loopback address, and a server's name resolves to its newest container.
 * The address of a replaced container therefore refuses connections. See network.ts.
 */
const { Resolver } = require('node:dns/promises');
const { readFile } = require('node:fs/promises');
const { Agent } = require('node:http');
const { Agent: EncryptedAgent } = require('node:https');
const { createConnection, Server } = require('node:net');

const { PGSWARM_LIFE_PEERS, PGSWARM_LIFE_ADDRESS, PGSWARM_PEER_PORT } = process.env;
const ports = Object.values(JSON.parse(PGSWARM_LIFE_PEERS ?? '{}'));

Resolver.prototype.resolve4 = async (name) => [
  await readFile(`/run/addresses/${name.split('.')[0]}`, 'utf8'),
];

const { listen } = Server.prototype;
Server.prototype.listen = function (port, ...rest) {
  const host = port === Number(PGSWARM_PEER_PORT) ? [PGSWARM_LIFE_ADDRESS] : [];
  return listen.call(this, port, ...host, ...rest);
};

/** The third octet of a container's address identifies the server, and thus its peer port. */
const placeOf = ({ host, port }) => {
  const [, server] = /^127\.77\.(\d+)\./.exec(host) ?? [];
  return { host, port: ports[server] ?? port };
};

Agent.prototype.createConnection = (options) => createConnection(placeOf(options));
const { createConnection: encrypted } = EncryptedAgent.prototype;
EncryptedAgent.prototype.createConnection = function (options, ...rest) {
  return encrypted.call(this, { ...options, ...placeOf(options) }, ...rest);
};
