/** Runs the endpoint's PgBouncer supervisor in its own process, because PgBouncer refuses root. */
import { createLog } from '../../../src/adapters/log';
import { type EndpointRoute } from '../../../src/core/swarm/endpoint/route';
import { type EndpointNeighbors } from '../../../src/core/swarm/endpoint/status';
import { Pooler, type PoolerOptions } from '../../../src/endpoint/pooler';
import { StatusMonitor } from '../../../src/endpoint/status-monitor';

export interface PoolerCommand {
  readonly route?: EndpointRoute;
  readonly reloadsCertificate?: true;
  readonly neighbors?: EndpointNeighbors;
}

async function main(): Promise<void> {
  const options = JSON.parse(process.argv[2] ?? '') as PoolerOptions;
  const log = createLog({ component: 'endpoint' });
  const pooler = await Pooler.begin({ ...options, log, onDrained: () => undefined });
  const monitor = new StatusMonitor(pooler, log);
  const ended = new AbortController();
  process.on('message', ({ route, neighbors, reloadsCertificate }: PoolerCommand) => {
    if (reloadsCertificate === true) void pooler.reloadCertificate();
    if (route !== undefined) pooler.send(route);
    if (neighbors !== undefined) pooler.setNeighbors(neighbors);
    process.send?.({ ...monitor.status(), peer: pooler.peer });
  });
  process.on('disconnect', () => {
    ended.abort();
    void pooler.end();
  });
  process.send?.('started');
  await monitor.run(ended.signal);
}

void main();
