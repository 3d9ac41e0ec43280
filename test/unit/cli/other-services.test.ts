import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { Docker } from '../../../src/adapters/swarm/docker';
import { runCli } from '../../../src/cli/main';
import { portsOf, recordingOutput, running, world } from '../../support/cli-ports';
import { failureOf } from '../../support/failure';
import { workloadsWith } from '../../support/workloads';
import { spec } from '../../support/world';

const NFS = { DriverConfig: { Name: 'local', Options: { type: 'nfs' } } };

describe('pgswarm simulate beside other services', () => {
  for (const [nodeId, fields, isNamed] of [
    ['id-n2', {}, true],
    ['id-n2', { mount: { Type: 'bind', Source: '/srv/panel' } }, true],
    ['id-n2', { constraints: ['node.role == manager'] }, true],
    ['id-n3', {}, false],
    ['id-n2', { constraints: ['node.hostname == n2'] }, false],
    ['id-n2', { isGlobal: true }, false],
    ['id-n2', { mount: { Type: 'bind', Source: '/var/run/docker.sock' } }, false],
    ['id-n2', { mount: { Type: 'volume', Source: 'a', VolumeOptions: NFS } }, false],
  ] as const) {
    it(`${isNamed ? 'names' : 'omits'} ${JSON.stringify(fields)} on ${nodeId}`, async () => {
      const output = recordingOutput();
      const workloads = await workloadsWith(nodeId, fields);
      const ports = portsOf({ ...(await world(running(spec()))), workloads }, output);
      expect(await runCli(['simulate', 'orders', '--lose', 'n2'], ports)).to.equal(0);
      expect(output.text().includes('without their local volumes: panel')).to.equal(isNamed);
    });
  }
});

describe('a request to a demoted manager', () => {
  it('waits for the promotion, unless the node was a worker from the start', async () => {
    const statuses = [503, 200, 503, 200];
    const server = createServer(({ url = '' }, response) => {
      const status = url.includes('/nodes') ? statuses.shift()! : 200;
      response.writeHead(status, { 'content-type': 'application/json' });
      response.end(status === 200 ? '[]' : '{"message":"This node is not a swarm manager."}');
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const docker = new Docker({ address, certificates: null }, 60_000);
    try {
      expect(await failureOf(docker.get('/nodes'))).to.include({ code: 'NotManager' });
      expect([await docker.get('/nodes'), await docker.get('/nodes')]).to.deep.equal([[], []]);
    } finally {
      server.close();
    }
  });
});
