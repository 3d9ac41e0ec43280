/** The kinds of job that a run consists of. A job is one process, usually one test file. */
import { availableParallelism } from 'node:os';
import { basename } from 'node:path';
import { type Need } from './prepare';

export interface Job {
  /** Unique among all jobs. */
  readonly name: string;
  readonly command: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly needs: readonly Need[];
  /** A linter prints its errors. Any other job is a Mocha process. */
  readonly isLinter?: boolean;
  /** Whether temporary files are kept in memory. */
  readonly usesMemory?: boolean;
  /** Whether DOCKER_HOST points to a manager of the queue's lab. */
  readonly usesManager?: boolean;
  /** The test file, if the job runs only one. */
  readonly file?: string;
  /** The starts of the paths of inputs that inputs.ts cannot find. An empty one matches every file. */
  readonly reads?: readonly string[];
  /** Matches the titles of tests that cannot run in this job's configuration. */
  readonly expectedSkips?: RegExp;
}

const LOADER = ['--require', './test/support/typescript.cjs'];
const LAB = [process.execPath, ...LOADER, 'test/lab/main.ts'];
const bin = (name: string): string => `node_modules/.bin/${name}`;

/** The tests of a file share their servers, so the file stops at its first failure. */
const mocha = (file: string): readonly string[] => [
  ...[bin('mocha'), '--no-config', '--extension', 'ts', '--bail', '--exit', '--forbid-only'],
  ...['--timeout', '120000', ...LOADER, '--reporter', 'test/support/reporter.cjs', file],
];

const fileIn = (folder: string, name: string): string => `test/${folder}/${name}.test.ts`;

/** A test file that runs directly on this machine. */
export function hostJob(folder: string, name: string, needs: readonly Need[]): Job {
  const file = fileIn(folder, name);
  return { name: `${folder}/${name}`, command: mocha(file), needs, file };
}

export const linterJob = (name: string, ...options: readonly string[]): Job => ({
  name: `lint/${name}`,
  command: [bin(name), ...options],
  needs: [],
  isLinter: true,
  reads: [name === 'prettier' ? '' : 'test/'],
});

/** The suites that .mocharc.cjs selects. Their tests are independent of each other. */
export const fastTestsJob = (): Job => ({
  name: 'unit',
  command: [bin('mocha'), '--forbid-only', '--parallel', '--jobs', String(availableParallelism())],
  needs: ['tools'],
  usesMemory: true,
  reads: [''],
});

/**
 * The simulation is CPU-bound, so it runs at the lowest priority. A nice value applies only within
 * a session, so the priority of the autogroup must be lowered too (see sched(7)).
 */
export function simulationJob(name: string): Job {
  const job = hostJob('sim', name, []);
  const lower = 'echo 19 2> /dev/null > /proc/self/autogroup; exec nice -n 19 "$@"';
  return {
    ...job,
    command: ['bash', '-c', lower, 'bash', ...job.command],
    env: { TS_NODE_PROJECT: 'test/sim/tsconfig.json' },
  };
}

/**
 * A test file that runs in its own container of the product image. Unless it needs a Swarm, the
 * container has its own loopback interface, so that files cannot affect each other.
 */
export function integrationJob(
  name: string,
  options: {
    readonly needs?: readonly Need[];
    readonly version?: 15 | 18 | 19;
    readonly hasSwarm?: true;
  } = {},
): Job {
  const { needs = [], version, hasSwarm = false } = options;
  const file = fileIn('integration', name);
  return {
    name: `${version === undefined ? 'integration' : `postgres-${version}`}/${name}`,
    command: [
      ...LAB,
      'run',
      '--',
      'bash',
      'test/integration/support/with-initdb-template.sh',
      ...mocha(file),
    ],
    env: {
      PGSWARM_RUN_NETWORK: hasSwarm ? 'host' : 'none',
      ...(version === undefined ? {} : { PGSWARM_IMAGE: `pgswarm:dev-pg${version}` }),
    },
    needs: [
      'image',
      'disk',
      ...needs,
      ...(version === undefined ? [] : [`postgres-${version}` as const]),
    ],
    usesManager: hasSwarm,
    file,
  };
}

/** One scenario of test/life/life.test.ts. */
export function lifeJob(name: string): Job {
  const needsTwoVersions = /^(upgrade|hunt)-/.test(name);
  const job = hostJob('life', 'life', [
    'image',
    ...(needsTwoVersions ? (['upgrade-programs'] as const) : []),
    ...(name === 'upgrade-twice' ? (['postgres-19'] as const) : []),
  ]);
  return {
    ...onlyMatching(job, `\\[${name}\\]`, `life/${name}`),
    // Without this variable, each scenario would compile the program again.
    env: { PGSWARM_DIST: 'dist' },
  };
}

/** A test file that uses the Swarm of its queue. */
export const swarmJob = (name: string, needs: readonly Need[] = []): Job =>
  hostJob('e2e', name, ['image', ...needs]);

/** Restricts a job to the tests whose full titles match. */
export const onlyMatching = (job: Job, pattern: string, name = job.name): Job => ({
  ...job,
  name,
  command: [...job.command, '--grep', pattern],
});

export const nameOf = (file: string): string => basename(file, '.test.ts');
