import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo, type Socket } from 'node:net';
import { expect } from 'chai';
import { DockerExec } from '../../../src/cli/operator/docker-exec';
import { failureOf } from '../../support/failure';

describe('docker exec in the operator container', () => {
  let docker: Server;
  let hijacked: Socket;

  before(async () => {
    docker = createServer((request, response) => {
      const [, name = ''] = /^\/v[\d.]+(\/[a-z]+\/[a-z]+)/.exec(request.url ?? '') ?? [];
      if (name === '/containers/json') response.end('[{"Id":"c"}]');
      else if (name === '/containers/c') response.writeHead(201).end('{"Id":"e"}');
      else {
        hijacked = request.socket;
        response.writeHead(409).end('{"message":"container c is not running"}');
      }
    }).listen(0, '127.0.0.1');
    await once(docker, 'listening');
  });
  after(() => docker.close());

  // A leaked connection kept `pgswarm status` from exiting while the operator was being replaced.
  it('closes the connection if the container has just exited', async () => {
    const { port } = docker.address() as AddressInfo;
    const address = `tcp://127.0.0.1:${port}`;
    const error = await failureOf(new DockerExec({ address, certificates: null }).tunnel(['true']));
    expect(error.message).to.include('container c is not running');
    if (!hijacked.closed) await once(hijacked, 'close');
  });
});
