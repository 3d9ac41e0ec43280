/** Measures switchovers and rewinds of a busy database with large `shared_buffers`. */
import { step } from '../../lab/progress';
import { pause } from '../../lab/shell';
import { prepareLoad, startLoad, type LoadOptions } from '../load';
import { runPhase, type Phase } from '../phase';
import { UnmanagedPair } from '../unmanaged-pair';
import { BenchCluster, LARGE_MEMORY, SERVERS } from './cluster';
import { atMost, median, spread, type Row, type SizeOptions } from './results';

/** The pgbench scale factor that yields 1 GB. */
export const SCALE_PER_GIGABYTE = 68;
/** How long the load dirties buffers before each switchover or crash. */
const WARM_UP_MS = 15_000;

/** A busy server usually crashes during a spread checkpoint, which is the hard case for a rewind. */
const START_SPREAD_CHECKPOINT = `timeout 2 psql -h /run/pgswarm -U postgres -c "select pg_backup_start('')" || true`;

export async function* measureDatabase({
  lab,
  factors,
  n,
  ...options
}: SizeOptions): AsyncIterable<Row> {
  for (const gigabytes of factors) {
    const load = { clients: 4, scale: Math.ceil(gigabytes * SCALE_PER_GIGABYTE) };
    const cluster = await BenchCluster.create(lab, {
      postgres: { version: 17, parameters: LARGE_MEMORY },
    });
    try {
      await step(
        `loading ${gigabytes} GB`,
        async () => await prepareLoad(cluster.place, cluster.uri, load),
      );
      await cluster.caughtUp();
      if (n > 0) yield* compareSwitchovers(cluster, { gigabytes, load, n });
      yield await crashRepeatedly(cluster, `${gigabytes} GB: crashed primaries`, {
        ...options,
        load,
      });
    } finally {
      await cluster.remove();
    }
  }
}

async function* compareSwitchovers(
  cluster: BenchCluster,
  { gigabytes, load, n }: { gigabytes: number; load: LoadOptions; n: number },
): AsyncIterable<Row> {
  const { place, uri } = cluster;
  const options = { n, load, place, warmUpMs: WARM_UP_MS, isPrepared: true };
  const pair = await UnmanagedPair.start(place, { parameters: LARGE_MEMORY });
  const baseline = await step(`${gigabytes} GB by hand`, async () => {
    await prepareLoad(place, pair.uri, load);
    return await runPhase(
      { name: 'by hand', uri: pair.uri, switchOver: async () => await pair.switchOver() },
      options,
    );
  }).finally(async () => await pair.remove());
  yield { what: `${gigabytes} GB: switchover by hand`, result: spread(gaps(baseline), 'ms') };
  const phase = await runPhase(
    { name: 'pgswarm', uri, switchOver: async () => await cluster.switchOver() },
    options,
  );
  const ratio = median(gaps(phase)) / median(gaps(baseline));
  yield {
    what: `${gigabytes} GB: switchover`,
    result: `${spread(gaps(phase), 'ms')}, ${ratio.toFixed(2)} ×`,
    ...atMost(1.5, ratio, '× by hand'),
  };
  yield {
    what: `${gigabytes} GB: writes lost in switchovers`,
    result: String(phase.lost),
    target: '0',
    isMet: phase.lost === 0,
  };
}

export const gaps = ({ changes }: Phase<unknown>): readonly number[] =>
  changes.map(({ gapMs }) => gapMs);

interface CrashOptions extends Pick<SizeOptions, 'crashes' | 'rejoinLoad'> {
  readonly load: LoadOptions;
}

async function crashUnderLoad(
  cluster: BenchCluster,
  { load, rejoinLoad }: CrashOptions,
): Promise<void> {
  const running = await startLoad(cluster.place, cluster.uri, load);
  let rejoined: Promise<void>;
  try {
    await running.busy();
    const primary = (await cluster.whole()).primary ?? '';
    await pause(WARM_UP_MS);
    await cluster.caughtUp();
    await cluster.inside(primary, ['sh', '-c', START_SPREAD_CHECKPOINT]);
    rejoined = cluster.crashPrimary();
    await Promise.race([rejoined, ...(rejoinLoad === undefined ? [] : [pause(rejoinLoad * 1000)])]);
  } finally {
    await running.stop();
  }
  await rejoined;
}

export async function crashRepeatedly(
  cluster: BenchCluster,
  what: string,
  options: CrashOptions,
): Promise<Row> {
  const { crashes } = options;
  const actions = new Set<string>();
  for (let count = 1; count <= crashes; count += 1) {
    await step(`crash ${count}`, async () => await crashUnderLoad(cluster, options));
    // Swarm keeps only the last few containers, so read the logs each time.
    const logs = await Promise.all(SERVERS.map(async (each) => await cluster.logs(each)));
    for (const line of logs.flatMap((text) => text.split('\n'))) {
      if (line.includes('Action completed')) actions.add(line);
    }
  }
  await cluster.caughtUp();
  const contents =
    'select (select sum(abalance::int8 * aid) from pgbench_accounts), count(*), sum(delta) from pgbench_history';
  const [one, other] = await Promise.all(
    SERVERS.map(async (each) => await cluster.sql(each, contents, 'app')),
  );
  const [rewound, cloned] = ['rewind', 'reclone'].map(
    (kind) => [...actions].filter((line) => line.includes(`"action":"${kind}"`)).length,
  );
  return {
    what,
    result: `${rewound} of ${crashes} rewound, ${cloned} cloned, rows ${one === other ? 'equal' : 'differ'}`,
    target: 'all rewound',
    isMet: rewound === crashes && cloned === 0 && one === other,
  };
}
