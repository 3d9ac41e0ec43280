/** `npm run check`, `npm test` and `npm run test:all`. See docs/development/testing.md. */
import { join, relative } from 'node:path';
import { Argument, Command } from 'commander';
import { Lab } from '../lab/lab';
import { note } from '../lab/progress';
import { LabError } from '../lab/shell';
import { repository } from '../lab/stage';
import { execute } from './execute';
import { type Job } from './jobs';
import { failedWith, summarize, type Outcome, type Verdict } from './outcome';
import { jobsOf, select, SUITES, type Part, type Suite } from './plan';
import { createMemoryFolder, prepare } from './prepare';
import { identifySourceTree, Results } from './results';
import { runQueues } from './schedule';

const SLOWEST_JOBS = 10;

interface Run {
  readonly suite: Suite;
  readonly results: Results;
  /** The source tree that `results` belongs to, or null if the results are not reused. */
  readonly tree: string | null;
  readonly signal: AbortSignal;
}

const minutes = (ms: number): string => `${(ms / 60_000).toFixed(1)} min`;

async function createLab(name: string): Promise<void> {
  const lab = await Lab.open(name);
  await lab.remove();
  await lab.up({ image: 'existing' });
}

async function environmentOf(job: Job, lab: string | undefined): Promise<NodeJS.ProcessEnv> {
  const { env } = process;
  if (job.usesMemory === true) {
    const folder = await createMemoryFolder();
    return folder === null ? env : { ...env, TMPDIR: folder };
  }
  if (lab === undefined) return env;
  const manager = job.usesManager === true ? await (await Lab.open(lab)).manager() : null;
  return {
    ...env,
    ...(manager === null ? {} : { DOCKER_HOST: manager }),
    PGSWARM_TEST_LAB: lab,
    PGSWARM_TEST_IMAGE: 'existing',
  };
}

async function runJob(job: Job, lab: string | undefined, run: Run): Promise<Outcome> {
  const { results, signal, tree } = run;
  const env = await environmentOf(job, lab);
  const outcome = await execute(job, { results, env, signal, allowsSkips: run.suite !== 'all' });
  if (tree !== null && tree !== (await identifySourceTree(repository))) {
    throw new LabError(`The source tree changed while ${job.name} was running.`);
  }
  results.record(outcome);
  const verdict = outcome.failures.length === 0 ? 'ok    ' : 'FAILED';
  console.log(`${verdict} ${String(outcome.seconds).padStart(4)} s  ${job.name}`);
  return outcome;
}

async function runPart({ name, queues }: Part, run: Run, usableLabs: Set<string>): Promise<void> {
  const startedMs = performance.now();
  console.log(`Part ${name}`);
  await runQueues(queues, {
    find: (job) => run.results.find(job.name),
    run: (job, lab) => runJob(job, lab, run),
    createLab,
    usableLabs,
    warn: note,
  });
  console.log(`Part ${name} took ${minutes(performance.now() - startedMs)}`);
}

/** PGSWARM_KEEP_LAB keeps the labs, so that a failure can be investigated. */
async function removeLabs(parts: readonly Part[]): Promise<void> {
  if (process.env['PGSWARM_KEEP_LAB'] !== undefined) return;
  const names = new Set(parts.flatMap(({ queues }) => queues.flatMap(({ lab }) => lab ?? [])));
  for (const name of names) await (await Lab.find(name))?.remove();
  await Lab.stopDaemonIfUnused();
}

/** Runs the jobs that have no recorded outcome. */
async function runParts(parts: readonly Part[], run: Run): Promise<void> {
  const isPending = (job: Job): boolean => run.results.find(job.name) === null;
  const pending = parts.filter((part) => jobsOf([part]).some(isPending));
  const jobs = jobsOf(pending).filter(isPending);
  const recorded = jobsOf(parts).length - jobs.length;
  if (recorded > 0) console.log(`Reusing the results of ${recorded} jobs for this source tree.`);
  const needs = jobs.flatMap((job) => job.needs);
  // The Swarm parts come last and share their labs, because loading the image takes a minute.
  const usableLabs = new Set<string>();
  try {
    await prepare(needs);
    for (const part of pending) await runPart(part, run, usableLabs);
  } finally {
    if (needs.includes('image')) await removeLabs(pending);
  }
}

function report(parts: readonly Part[], results: Results, problems: readonly Verdict[]): boolean {
  const outcomesOf = (of: readonly Part[]): Outcome[] =>
    jobsOf(of).flatMap(({ name }) => results.find(name) ?? []);
  const outcomes = outcomesOf(parts);
  console.log('\nSlowest jobs:');
  const slowest = outcomes.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_JOBS);
  for (const { seconds, job } of slowest) console.log(`${String(seconds).padStart(6)} s  ${job}`);
  for (const { job, failures } of outcomes.filter((each) => each.failures.length > 0)) {
    const log = relative(repository, results.path(job, 'log'));
    console.log(`\nFAILED: ${job} (${log})\n${failures.join('\n')}`);
  }
  for (const { failures } of problems) console.log(`\nFAILED: ${failures.join('\n')}`);
  const verdicts = [...outcomes, ...problems];
  console.log(`\n${summarize(verdicts)}`);
  return verdicts.every(({ failures }) => failures.length === 0);
}

async function main(
  suite: Suite,
  names: readonly string[],
  options: { readonly list?: true; readonly fresh?: true },
): Promise<void> {
  const parts = select(SUITES[suite](), names);
  if (options.list === true) {
    console.log(JSON.stringify(parts.map(({ name }) => name)));
    return;
  }
  const jobs = jobsOf(parts);
  const startedMs = performance.now();
  const tree = suite === 'all' ? await identifySourceTree(repository) : null;
  const results = new Results(join(repository, '.build/results', tree ?? suite));
  if (tree === null || options.fresh === true) for (const { name } of jobs) results.forget(name);
  const interruption = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => interruption.abort(new LabError(`Interrupted by ${signal}.`)));
  }
  const problems = await runParts(parts, {
    suite,
    results,
    tree,
    signal: interruption.signal,
  }).then(
    () => [],
    (error: unknown) => [failedWith(`the run did not finish. ${describe(error)}`)],
  );
  console.log(`\nThe run took ${minutes(performance.now() - startedMs)}.`);
  process.exitCode = report(parts, results, problems) ? 0 : 1;
}

const describe = (error: unknown): string =>
  error instanceof LabError ? error.message : String((error as Error).stack ?? error);

new Command('test')
  .addArgument(new Argument('<suite>').choices(Object.keys(SUITES)))
  .argument('[names...]', 'run only these parts, jobs or test files')
  .option('--list', 'print the names of the parts as JSON')
  .option('--fresh', 'discard the recorded results of the selected jobs')
  .action(main)
  .parseAsync()
  .catch((error: unknown) => {
    console.error(describe(error));
    process.exitCode = 2;
  });
