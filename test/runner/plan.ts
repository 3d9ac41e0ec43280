/** The contents and the order of each suite. They depend only on the names of the test files. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { LabError } from '../lab/shell';
import { repository } from '../lab/stage';
import { FIXED_LIVES } from '../life/fixed-lives';
import { fastTestsJob, hostJob, integrationJob, linterJob, nameOf, type Job } from './jobs';
import { lifeJob, onlyMatching, simulationJob, swarmJob } from './jobs';
import { type Need } from './prepare';
import { type Queue } from './schedule';

/** A part runs alone. Its queues run at the same time. */
export interface Part {
  readonly name: string;
  readonly queues: readonly Queue[];
}

type Jobs = readonly Job[];

const words = (text: string): readonly string[] => text.trim().split(/\s+/);

const filesIn = (folder: string): readonly string[] =>
  readdirSync(join(repository, 'test', folder))
    .filter((name) => name.endsWith('.test.ts'))
    .map(nameOf)
    .toSorted();

/** Integration tests spend much of their time waiting, so four files can share two CPUs. */
const INTEGRATION_WIDTH = 4;
/** More concurrent clusters than this starve each other on two CPUs and fail over spontaneously. */
const LIFE_WIDTH = 3;
/** A killed primary must return within 15 s. Beside other clusters, its restart can take longer. */
const TIMED_LIFE = 'upgrade-crashes';

/** The integration files of `npm test`, slowest first. They need only Debian's packages. */
const CORE = words(`
  restore-in-place backup instance archive diverged-wal hba-lines time-zones
`);

/** These start first, so that no long file is left running alone at the end. */
const SLOWEST = words(`
  rejoin import-follow backup new-cluster restore instance restore-idle off-site dump locked-out
  logical-slots restore-in-place tablespaces scratch-restore
`);

/** These use the Docker API of a Swarm. */
const SWARM_ADAPTERS = words('root-key store swarm');

/** These depend on catalogs, parameters, WAL formats or programs that differ between versions. */
const VERSION_SENSITIVE = words(`
  rejoin backup instance logical-slots logical-replication-switchover import load-file load-properties restore-in-place
  tablespaces-restored settings standby-timeline contents restore-subscriptions restore-summaries
  incremental logical-replication declared declared-record roles every-parameter parameter-forms diverged-wal
  rewind-after-crash fill-segment major-upgrade-obstacles monitoring activity hba-lines wal-check
  restore restore-unstartable reserved-timeline streamed-dump dump-search before-drop restore-position latest-commits
`);

/** These test features that PostgreSQL 15 lacks. */
const SINCE_17 = words('incremental logical-slots restore-summaries');
const SKIPPED_ON_15 =
  /are complete in an incremental backup|is rewound at once if it is not permitted/;

/** Only this test of `import-follow` needs PostgreSQL 18. */
const SINCE_18 = /violate a NOT VALID not-null constraint/;

/** The other tests in this long file interrupt the instance manager, regardless of the version. */
const REWIND_TESTS = 'is rewound|without a rewind|last common checkpoint|past the fork';

const NEEDS: Readonly<Record<string, readonly Need[]>> = {
  'integration/alerts': ['prometheus'],
  'integration/monitoring': ['prometheus'],
  'integration/object-stores': ['object-stores'],
  'integration/off-site': ['object-stores'],
  'integration/release-fixtures': ['object-stores'],
  'e2e/disaster-recovery': ['object-stores', 'psql'],
  'e2e/documented-operations': ['psql'],
  'e2e/gitops': ['gitea'],
  'e2e/major-upgrade': ['upgrade-programs'],
  'e2e/off-site': ['object-stores'],
  'e2e/pair': ['prometheus'],
  'e2e/upgrade': ['object-stores'],
  'e2e/upgrade-from-git': ['gitea'],
  'e2e/versions': ['postgres-15', 'postgres-18'],
};

const integration = (names: readonly string[], version?: 15 | 18 | 19): readonly Job[] =>
  names.map((name) =>
    integrationJob(name, {
      needs: NEEDS[`integration/${name}`] ?? [],
      ...(version === undefined ? {} : { version }),
    }),
  );

function otherVersions(): Jobs {
  const jobs = VERSION_SENSITIVE.flatMap((name) => [
    ...integration(SINCE_17.includes(name) ? [] : [name], 15).map((job) => ({
      ...job,
      expectedSkips: SKIPPED_ON_15,
    })),
    ...integration([name], 18),
    ...integration([name], 19),
  ]);
  return [
    ...jobs.map((job) => (job.name.endsWith('/rejoin') ? onlyMatching(job, REWIND_TESTS) : job)),
    ...integration(['import-follow'], 18).map((job) => onlyMatching(job, SINCE_18.source)),
  ];
}

const e2e = (names: string): readonly Job[] =>
  words(names).map((name) => swarmJob(name, NEEDS[`e2e/${name}`]));

const readingPackedPages = (job: Job): Job => ({ ...job, reads: ['README.md', 'CHANGELOG.md'] });

const LINTERS: Queue = {
  jobs: [
    linterJob('oxlint', '--format', 'unix'),
    linterJob('tsc', '-p', 'src/page'),
    linterJob(
      'prettier',
      '--check',
      '--cache',
      '--cache-strategy',
      'content',
      '--cache-location',
      '.build/prettier',
      '.',
    ),
    linterJob(
      'eslint',
      '--cache',
      '--cache-strategy',
      'content',
      '--cache-location',
      '.build/eslint',
      '.',
    ),
  ],
};

const checks = (): Part => ({ name: 'check', queues: [LINTERS, { jobs: [fastTestsJob()] }] });

/** This file measures how soon killed processes have exited, which other jobs would delay. */
const watchdog = (...otherTimedJobs: Jobs): Part => ({
  name: 'watchdog',
  queues: [{ jobs: [...integration(['watchdog']), ...otherTimedJobs] }],
});

function randomSeeds(first: number, last: number): Job {
  const job = simulationJob('random');
  const seeds = { PGSWARM_SIM_FROM: String(first), PGSWARM_SIM_SEEDS: String(last - first + 1) };
  return { ...job, name: `sim/seeds-${first}-${last}`, env: { ...job.env, ...seeds } };
}

const coreSeeds = (): Job => randomSeeds(1, 20);

/** The random seeds take longest, so they start first. */
const simulation = (): Queue => ({
  jobs: [
    randomSeeds(21, 100),
    coreSeeds(),
    ...filesIn('sim')
      .filter((name) => name !== 'random')
      .map(simulationJob),
  ],
  width: 2,
});

const coreSimulation = (): Queue => ({
  jobs: [
    coreSeeds(),
    ...words('exhaustive eligibility small-swarms default-durability').map(simulationJob),
  ],
});

/** Each lab runs its files in a fixed order, so a file always has the same predecessor. */
const swarms = (name: string, [first, second]: readonly [Jobs, Jobs]): Part => ({
  name,
  queues: [
    { lab: 'test', jobs: first },
    { lab: 'test2', jobs: second },
  ],
});

function everything(): readonly Part[] {
  const others = filesIn('integration').filter(
    (name) => ![...SLOWEST, ...SWARM_ADAPTERS, 'watchdog'].includes(name),
  );
  const lives = FIXED_LIVES.map(({ name }) => name).filter((name) => name !== TIMED_LIFE);
  const withSkips = (job: Job): Job =>
    job.name === 'integration/import-follow' ? { ...job, expectedSkips: SINCE_18 } : job;
  return [
    checks(),
    {
      name: 'page',
      queues: [{ jobs: filesIn('page').map((name) => hostJob('page', name, ['browser'])) }],
    },
    {
      name: 'integration',
      queues: [
        { jobs: integration([...SLOWEST, ...others]).map(withSkips), width: INTEGRATION_WIDTH },
      ],
    },
    watchdog(lifeJob(TIMED_LIFE)),
    // The simulation has the lowest priority, and would exceed its time limit beside a long part.
    { name: 'simulation', queues: [simulation()] },
    { name: 'versions', queues: [{ jobs: otherVersions(), width: INTEGRATION_WIDTH }] },
    {
      name: 'life',
      queues: [{ jobs: lives.map(lifeJob), width: LIFE_WIDTH }],
    },
    swarms('swarm-failover', [
      e2e('story pair failover client tutorial cascade incidents'),
      [
        ...SWARM_ADAPTERS.map((name) => integrationJob(name, { hasSwarm: true })),
        ...e2e('faults disks storage shared-storage endpoint proxy override'),
      ],
    ]),
    swarms('swarm-operation', [
      e2e('documented-operations maintenance configuration notifications'),
      e2e('credentials watch gitops applications edits'),
    ]),
    { name: 'swarm-shared', queues: [{ lab: 'test', jobs: e2e('shared-swarm') }] },
    // npm needs minutes of CPU time, and gets too small a share beside the containers of a busy lab.
    {
      name: 'swarm-package',
      queues: [{ lab: 'test', jobs: e2e('package').map(readingPackedPages) }],
    },
    // While all containers are replaced, a second lab can delay the primary until its lease expires.
    { name: 'swarm-releases', queues: [{ lab: 'test', jobs: e2e('upgrade upgrade-from-git') }] },
    swarms('swarm-logical', [e2e('subscriber'), e2e('tables')]),
    swarms('swarm-migration', [e2e('major-upgrade import'), e2e('extensions versions')]),
    // Disaster recovery destroys its Swarm, so it comes last.
    swarms('swarm-backup', [e2e('documented-recovery archive'), e2e('off-site disaster-recovery')]),
  ];
}

export const SUITES = {
  check: (): readonly Part[] => [checks()],
  core: (): readonly Part[] => [
    checks(),
    { name: 'integration', queues: [{ jobs: integration(CORE), width: INTEGRATION_WIDTH }] },
    watchdog(),
    { name: 'swarm', queues: [{ lab: 'test', jobs: e2e('story') }, coreSimulation()] },
  ],
  all: everything,
} as const;

export type Suite = keyof typeof SUITES;

export const jobsOf = (parts: readonly Part[]): readonly Job[] =>
  parts.flatMap(({ queues }) => queues.flatMap(({ jobs }) => jobs));

/** Keeps the parts, jobs and test files with these names, or everything if no name is given. */
export function select(parts: readonly Part[], names: readonly string[]): readonly Part[] {
  if (names.length === 0) return parts;
  const namesOf = (part: Part, job: Job): readonly (string | undefined)[] => [
    part.name,
    job.name,
    job.file,
  ];
  const known = parts.flatMap((part) => jobsOf([part]).flatMap((job) => namesOf(part, job)));
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const choices = parts.map(({ name }) => name).join(', ');
    throw new LabError(
      `"${unknown}" is not a part, job or test file of this suite. The parts are: ${choices}.`,
    );
  }
  return parts
    .map((part) => ({
      ...part,
      queues: part.queues
        .map((queue) => ({
          ...queue,
          jobs: queue.jobs.filter((job) => names.some((name) => namesOf(part, job).includes(name))),
        }))
        .filter(({ jobs }) => jobs.length > 0),
    }))
    .filter(({ queues }) => queues.length > 0);
}
