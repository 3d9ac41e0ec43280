/** The endpoint's HAProxy supervisor, with a way to wait until a route is in effect. */
import { EventEmitter, once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createLog } from '../../../src/adapters/log';
import { type EndpointRoute } from '../../../src/core/swarm/endpoint/route';
import { TransparentProxy } from '../../../src/endpoint/proxy';
import { freePort } from '../../support/free-port';

export const HAPROXY = '/usr/sbin/haproxy';

export interface TestProxy {
  readonly port: number;
  route(route: EndpointRoute): Promise<void>;
  listClients: TransparentProxy['listClients'];
  remove(): Promise<void>;
}

export async function startProxy(maxClients = 100): Promise<TestProxy> {
  const directory = mkdtempSync(join(tmpdir(), 'pgswarm-proxy-'));
  const events = new EventEmitter();
  const port = await freePort();
  const log = createLog({ component: 'endpoint' });
  const onDrained = (): void => void events.emit('applied');
  const proxy = await TransparentProxy.begin({ directory, port, maxClients, log, onDrained });
  return {
    port,
    route: async (route) => {
      const applied = once(events, 'applied');
      proxy.send(route);
      await applied;
    },
    listClients: async () => await proxy.listClients(),
    remove: async () => {
      await proxy.end();
      rmSync(directory, { recursive: true });
    },
  };
}
