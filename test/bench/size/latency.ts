/** Runs a busy cluster with a long round-trip time between all nodes. */
import { pause } from '../../lab/shell';
import { prepareLoad, startLoad } from '../load';
import { runPhase } from '../phase';
import { BenchCluster } from './cluster';
import { gaps } from './database';
import { delayNetwork } from './network-delay';
import { spread, type Row, type SizeOptions } from './results';

const ROUND_TRIP_MS = 30;
const LOAD = { clients: 4, scale: 10 };

export async function* measureLatency({ lab, n, minutes = 10 }: SizeOptions): AsyncIterable<Row> {
  const cluster = await BenchCluster.create(lab);
  const { place, uri } = cluster;
  async function* roleChanges(label: string): AsyncIterable<Row> {
    const options = { n, load: LOAD, place, isPrepared: true };
    const planned = await runPhase(
      { name: label, uri, switchOver: async () => await cluster.switchOver() },
      options,
    );
    yield {
      what: `${label}: switchover`,
      result: `${spread(gaps(planned), 'ms')}, ${planned.lost} lost`,
      target: '0 lost',
      isMet: planned.lost === 0,
    };
    const crashes = await runPhase(
      { name: label, uri, switchOver: async () => await cluster.crashPrimary() },
      options,
    );
    yield {
      what: `${label}: failover after a container is killed`,
      result: spread(gaps(crashes), 'ms'),
    };
  }
  let removeDelay = (): void => undefined;
  try {
    await prepareLoad(place, uri, LOAD);
    yield* roleChanges('no delay');
    removeDelay = await delayNetwork(cluster.deployment, ROUND_TRIP_MS);
    const label = `${ROUND_TRIP_MS} ms round trip`;
    const { term, primary } = await cluster.whole();
    const startedAt = await cluster.sql(primary ?? '', 'select pg_postmaster_start_time()');
    const load = await startLoad(place, uri, LOAD);
    await pause(minutes * 60_000);
    const lag = await cluster
      .sql(
        primary ?? '',
        'select round(extract(epoch from write_lag) * 1000) from pg_stat_replication',
      )
      .finally(load.stop);
    yield {
      what: `${label}: write lag of the standby`,
      result: `${lag} ms`,
      target: `≥ ${ROUND_TRIP_MS} ms`,
      isMet: Number(lag) >= ROUND_TRIP_MS,
    };
    const isUndisturbed =
      (await cluster.whole()).term === term &&
      (await cluster.sql(primary ?? '', 'select pg_postmaster_start_time()')) === startedAt;
    yield {
      what: `${label}: failovers or restarts in ${minutes} minutes`,
      result: isUndisturbed ? 'none' : 'some',
      target: 'none',
      isMet: isUndisturbed,
    };
    yield* roleChanges(label);
  } finally {
    removeDelay();
    await cluster.remove();
  }
}
