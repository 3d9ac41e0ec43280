/** Times each backup method, its copy to the peer and a restore, for a database of many files. */
import { step } from '../../lab/progress';
import { BenchCluster, SERVERS } from './cluster';
import { timed, type Row, type SizeOptions } from './results';

const BASE_FILES = 20_000;
/** With the system catalogs, this makes about 700 files per database. */
const TABLES = 400;
export const METHODS: Readonly<Record<string, readonly string[]>> = {
  base: [],
  plain: ['--plain'],
  snapshot: ['--method', 'snapshot'],
  dump: ['--method', 'dump'],
};
/** Allows for variation between single measurements. */
const LINEAR_TOLERANCE = 1.2;

export async function* measureFiles({ lab, factors, methods }: SizeOptions): AsyncIterable<Row> {
  const cluster = await BenchCluster.create(lab, { backup: { retention: { keep: 1 } } });
  const secondsPerFile = new Map<string, number>();
  try {
    const tables = `do $$ begin for i in 1..${TABLES} loop execute format('create table t%s (n int)', i); end loop; end $$`;
    await cluster.sql('pg1', 'create database model');
    await cluster.sql('pg1', tables, 'model');
    for (const files of factors.map((factor) => factor * BASE_FILES)) {
      const databases = await step(
        `creating ${files} files`,
        async () => await grow(cluster, files),
      );
      for await (const [what, seconds] of operations(cluster, methods)) {
        const limit = secondsPerFile.get(what);
        secondsPerFile.set(what, limit ?? seconds / files);
        yield {
          what: `${files} files, ${databases} databases: ${what}`,
          result: `${seconds.toFixed(0)} s`,
          ...(limit === undefined
            ? {}
            : { target: 'linear', isMet: seconds <= limit * files * LINEAR_TOLERANCE }),
        };
      }
    }
    const { term } = await cluster.whole();
    yield {
      what: 'many files: failovers',
      result: String(term - 1),
      target: '0',
      isMet: term === 1,
    };
  } finally {
    await cluster.remove();
  }
}

/** Adds databases until the data directory has this many files, and returns their number. */
async function grow(cluster: BenchCluster, files: number): Promise<number> {
  const count = async (command: string): Promise<number> =>
    Number(
      await cluster.inside('pg1', [
        'sh',
        '-c',
        `cd /var/lib/pgswarm/data/pgdata/base && ${command} | wc -l`,
      ]),
    );
  const [databases, existing] = [await count('ls'), await count('find . -type f')];
  const added = Math.ceil((files - existing) / (TABLES + 298));
  for (let index = 0; index < added; index += 1) {
    await cluster.sql(
      'pg1',
      `create database d${databases + index} template model strategy file_copy`,
    );
  }
  await cluster.caughtUp();
  return databases + added;
}

async function* operations(
  cluster: BenchCluster,
  methods: readonly string[],
): AsyncIterable<readonly [string, number]> {
  let longestDelaySeconds = 0;
  const watch = async (): Promise<void> => {
    const delays = await cluster.metric('nodejs_eventloop_lag_max_seconds');
    longestDelaySeconds = Math.max(longestDelaySeconds, ...delays);
  };
  for (const method of methods) {
    const options = METHODS[method] ?? [];
    yield [
      `${method} backup`,
      await timed(async () => await cluster.pgswarm('backup', '--server', 'pg1', ...options)),
    ];
    await watch();
    const isCopied = async () =>
      await cluster.until(
        'a copy on both servers',
        ({ backups }) => backups.at(-1)?.on.length === SERVERS.length,
      );
    yield [`${method}, copy to the peer`, await timed(isCopied)];
    await watch();
    if (method !== 'dump') {
      yield [
        `${method}, restore drill`,
        await timed(async () => await cluster.pgswarm('drill', '--server', 'pg2')),
      ];
    }
  }
  console.error(`  longest event loop delay: ${Math.round(longestDelaySeconds * 1000)} ms`);
}
