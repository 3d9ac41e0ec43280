/** Tests notifications from real operators to an HTTP server in the lab's network. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { type Notification } from '../../src/core/reporting/notifications/types';
import { eventually } from '../support/eventually';
import { Deployment } from './deployment';
import { formatClusterFile } from './edited-cluster';

const CLUSTER = 'watched';
const SECRET = 'pgswarm-notify';

describe('notifications', function () {
  this.timeout(600_000);
  let deployment: Deployment;
  let receiver: Server;
  let isAccepting = true;
  let heartbeats = 0;
  const accepted: Notification[] = [];

  before(async () => {
    deployment = await Deployment.open();
    receiver = createServer((request, response) => {
      void text(request).then((body) => {
        if (request.url === '/beat') heartbeats += 1;
        else if (!isAccepting) response.statusCode = 503;
        else {
          accepted.push(...(JSON.parse(body) as { notifications: Notification[] }).notifications);
        }
        response.end();
      });
    });
    const host = deployment.addressForNodes();
    await once(receiver.listen(0, host), 'listening');
    const origin = `http://${host}:${(receiver.address() as AddressInfo).port}`;
    await deployment.secret(SECRET, `json ${origin}/hook\nheartbeat ${origin}/beat\n`);
    await deployment.mustPgswarm('install', '--notify', SECRET);
  });

  after(async () => {
    await deployment.mustPgswarm('install', '--no-notify');
    await deployment.clear();
    receiver.closeAllConnections();
    receiver.close();
  });

  it('sends a test message and a heartbeat, and nothing while a cluster is created', async () => {
    expect(await deployment.mustPgswarm('test-notification')).to.match(/^json at .*: delivered$/m);
    const file = deployment.directFile(
      'watched.yaml',
      formatClusterFile(CLUSTER, 'pg1', 'pg1@n1 pg2@n2'),
    );
    await deployment.mustPgswarm('apply', '-f', file, '--wait');
    await deployment.ready(CLUSTER, 'pg1');
    expect(heartbeats).to.be.above(0);
    expect(accepted.map(({ kind }) => kind)).to.deep.equal(['test']);
  });

  it('delivers a failover despite a failing receiver and a change of the leader', async () => {
    await deployment.until(CLUSTER, 'automatic failover', ({ lease }) => lease?.peers.length === 1);
    isAccepting = false;
    await deployment.forceFailover(CLUSTER);
    await eventually(async () => {
      expect(await deployment.mustPgswarm('status', CLUSTER)).to.match(
        /Could not notify json[^]*HTTP\s+503/,
      );
    });
    expect((await deployment.pgswarm('test-notification')).code).to.equal(1);
    await deployment.killLeader();
    isAccepting = true;
    await eventually(async () => {
      const summaries = await Promise.resolve(accepted.map(({ summary }) => summary));
      expect(summaries).to.include('failover from pg1 to pg2');
    });
  });
});
