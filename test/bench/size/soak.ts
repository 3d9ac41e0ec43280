/** Runs a busy cluster with backups, retention and a switchover every minute, and checks for growth. */
import { note } from '../../lab/progress';
import { pause } from '../../lab/shell';
import { runPhase } from '../phase';
import { BenchCluster } from './cluster';
import { gaps } from './database';
import { median, type Row, type SizeOptions } from './results';

const MINUTE_MS = 60_000;
const SWITCHOVERS_PER_BACKUP = 5;
/** How much the median of the last quarter may exceed that of the second quarter. */
const FLAT_TOLERANCE = 1.2;

export async function* measureSoak({ lab, minutes = 120 }: SizeOptions): AsyncIterable<Row> {
  const cluster = await BenchCluster.create(lab, { backup: { retention: { keep: 2 } } });
  const series = {
    'manager memory, MB': [],
    'file descriptors': [],
    'state record, bytes': [],
  } as Record<string, number[]>;
  let [count, dueAtMs] = [0, performance.now()];
  const switchOver = async (): Promise<void> => {
    await cluster.switchOver();
    if (count++ % SWITCHOVERS_PER_BACKUP === 0) await cluster.pgswarm('backup');
    dueAtMs += MINUTE_MS;
    await pause(Math.max(0, dueAtMs - performance.now()));
    series['manager memory, MB']?.push(
      Math.max(...(await cluster.metric('process_resident_memory_bytes'))) / 1024 ** 2,
    );
    series['file descriptors']?.push(Math.max(...(await cluster.metric('process_open_fds'))));
    series['state record, bytes']?.push(await cluster.recordBytes());
    const latest = Object.entries(series).map(
      ([name, each]) => `${name}: ${each.at(-1)?.toFixed(0)}`,
    );
    note(latest.join('; '));
  };
  try {
    const { uri, place } = cluster;
    const phase = await runPhase(
      { name: 'soak', uri, switchOver },
      { n: minutes, place, load: { clients: 2, scale: 10, rate: 200 } },
    );
    for (const [name, values] of Object.entries({ ...series, 'switchover, ms': gaps(phase) })) {
      // The first quarter is a warm-up, in which caches and bounded lists fill.
      const quarters = [0, 1, 2, 3].map((at) =>
        median(values.slice((at * minutes) / 4, ((at + 1) * minutes) / 4)),
      );
      const [, second = NaN, , last = NaN] = quarters;
      yield {
        what: `${minutes} minutes, by quarter: ${name}`,
        result: quarters.map(Math.round).join(', '),
        target: 'flat',
        isMet: last <= second * FLAT_TOLERANCE,
      };
    }
    const { term, backups } = await cluster.whole();
    const result = `${phase.lost} of ${phase.acknowledged} writes lost, ${term - 1} role changes, ${backups.length} backups`;
    yield {
      what: `${minutes} minutes`,
      result,
      target: '0 lost',
      isMet: phase.lost === 0 && term - 1 === minutes,
    };
  } finally {
    await cluster.remove();
  }
}
