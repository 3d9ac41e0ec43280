/**
 * Compares pgbench throughput with a plain streaming pair on the same nodes. The plain primary
 * archives with zstd. Like pgswarm, the baseline also replicates over TLS and archives on the standby.
 */
import { attempt, pause, run, waitFor } from '../../lab/shell';
import { productImage } from '../../lab/images';
import { CpuTimeSampler } from '../cpu-time';
import { BenchCluster, LARGE_MEMORY } from './cluster';
import { SCALE_PER_GIGABYTE } from './database';
import { median, spread, type Row, type SizeOptions } from './results';

const SECONDS = 10;
const WARM_UP_RUNS = 3;
const PORT = 5602;
const ARCHIVE_COMMAND = 'zstd -qf %p -o ../%f && sync ../%f';
const NODES = ['n1', 'n2'] as const;
const BASELINE = 'plain pair, with TLS and an archive on the standby';
const VARIANTS = {
  'plain pair': { sslmode: 'disable', standbyArchive: 'true' },
  [BASELINE]: { sslmode: 'require', standbyArchive: ARCHIVE_COMMAND },
} as const;

export async function* measureThroughput({ lab, n }: SizeOptions): AsyncIterable<Row> {
  const cluster = await BenchCluster.create(lab, {
    postgres: { version: 17, parameters: LARGE_MEMORY },
  });
  try {
    const [plain, managed] = [
      await startPlainPair(cluster),
      `${cluster.uri.replace(/&sslmode=\w+/, '')}&sslmode=disable`,
    ];
    for (const uri of [plain, managed]) {
      await cluster.pgbench('--initialize', '--quiet', `--scale=${SCALE_PER_GIGABYTE}`, uri);
      // Modify most pages once, so that the measured runs write few full-page images.
      for (let count = 0; count < WARM_UP_RUNS; count += 1) await transactionRate(cluster, uri);
    }
    const rates = new Map<string, number[]>();
    const cpuMs = new Map<string, number>();
    const record = (name: string, rate: number): unknown =>
      rates.set(name, [...(rates.get(name) ?? []), rate]);
    const subjects = [...Object.entries(VARIANTS), ['pgswarm', null] as const];
    // Each round runs in the reverse order of the previous one, so that drift cancels out.
    for (let round = 0; round < 2 * n; round += 1) {
      for (const [name, variant] of round % 2 === 0 ? subjects : subjects.toReversed()) {
        if (variant !== null) await configureStandby(cluster, variant);
        record(name, await transactionRate(cluster, variant === null ? managed : plain));
      }
    }
    const sampler = new CpuTimeSampler();
    await transactionRate(cluster, managed).finally(() => sampler.end());
    for (const [name, ms] of sampler.between(0, Infinity)) cpuMs.set(name, ms);
    yield* report(rates, cpuMs);
  } finally {
    for (const node of NODES) {
      await attempt([
        'docker',
        '-H',
        cluster.deployment.lab.docker(node),
        'rm',
        '-fv',
        `plain-${node}`,
      ]);
    }
    await cluster.remove();
    await attempt(['docker', '-H', await cluster.deployment.manager(), 'network', 'rm', 'plain']);
  }
}

function* report(
  rates: ReadonlyMap<string, readonly number[]>,
  cpuMs: ReadonlyMap<string, number>,
): Iterable<Row> {
  const baseline = rates.get(BASELINE) ?? [];
  for (const [name, values] of rates) {
    // Compare within each round, because the rate drifts as the tables age.
    const percent = median(values.map((value, round) => (100 * value) / (baseline[round] ?? NaN)));
    const target = name === 'pgswarm' ? { target: '≥ 97%', isMet: percent >= 97 } : {};
    yield {
      what: `throughput: ${name}`,
      result: `${spread(values, 'tps')}, ${percent.toFixed(0)}%`,
      ...target,
    };
  }
  for (const [name, ms] of [...cpuMs].filter(([name]) => name.startsWith('pgswarm')).toSorted()) {
    yield {
      what: `throughput: CPU share of ${name}`,
      result: `${((100 * ms) / (cpuMs.get('the whole machine') ?? NaN)).toFixed(1)}%`,
    };
  }
}

async function transactionRate(cluster: BenchCluster, uri: string): Promise<number> {
  const output = await cluster.pgbench(
    '--no-vacuum',
    '--protocol=prepared',
    '--client=8',
    `--time=${SECONDS}`,
    uri,
  );
  // Let archiving and replay finish, so that they do not slow down the next run.
  await pause(1000);
  await run(['sync']);
  return Number(/^tps = ([\d.]+)/m.exec(output)?.[1]);
}

async function startPlainPair(cluster: BenchCluster): Promise<string> {
  const { deployment } = cluster;
  await deployment.docker([
    'network',
    'create',
    '-d',
    'overlay',
    '--attachable',
    '--subnet',
    '10.66.2.0/24',
    'plain',
  ]);
  const settings = {
    ...LARGE_MEMORY,
    wal_log_hints: 'on',
    archive_mode: 'always',
    archive_command: ARCHIVE_COMMAND,
    ssl: 'on',
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'`);
  const setUp = {
    n1: `initdb -k d && openssl req -x509 -nodes -subj /CN=plain -keyout d/server.key -out d/server.crt &&
      printf 'host all all all trust\\nhost replication all all trust\\n' >> d/pg_hba.conf &&
      echo "${lines.join('\n')}" >> d/postgresql.conf`,
    n2: 'until pg_basebackup -h plain-n1 -D d -R -C -S standby -c fast; do sleep 1; done',
  };
  for (const node of NODES) {
    await run([
      ...[
        'docker',
        '-H',
        deployment.lab.docker(node),
        'run',
        '-d',
        '--name',
        `plain-${node}`,
        '--network',
        'plain',
      ],
      ...[
        '-p',
        `${PORT}:5432`,
        '-v',
        '/var/lib/postgresql',
        '--entrypoint',
        'sh',
        productImage,
        '-c',
      ],
      `cd /var/lib/postgresql && ${setUp[node]} && exec postgres -D d -k /tmp -h '*'`,
    ]);
  }
  await configureStandby(cluster, VARIANTS['plain pair']);
  return `postgresql://postgres@${deployment.lab.address('n1')}:${PORT}/postgres?sslmode=disable`;
}

async function configureStandby(
  cluster: BenchCluster,
  { sslmode, standbyArchive }: { sslmode: string; standbyArchive: string },
): Promise<void> {
  const psql = async (
    node: string,
    ...statements: readonly string[]
  ): Promise<string | undefined> => {
    const command = [
      'docker',
      'exec',
      `plain-${node}`,
      'psql',
      '-h',
      '/tmp',
      '-qAt',
      ...statements.flatMap((each) => ['-c', each]),
    ];
    const { code, stdout } = await cluster.deployment.lab.exec(node, command);
    return code === 0 && stdout.trim() !== '' ? stdout : undefined;
  };
  await waitFor(
    'the plain standby',
    120_000,
    async () =>
      await psql(
        'n2',
        `alter system set primary_conninfo = 'host=plain-n1 user=postgres sslmode=${sslmode}'`,
        `alter system set archive_command = '${standbyArchive}'`,
        'select pg_reload_conf()',
      ),
  );
  const streaming = `select pid from pg_stat_replication join pg_stat_ssl using (pid) where state = 'streaming' and ssl = ${String(sslmode === 'require')}`;
  await waitFor('the plain standby to stream', 120_000, async () => await psql('n1', streaming));
}
