/** `npm run check`, `npm test` and `npm run test:all`. See docs/development/testing.md. */
import { join, relative } from 'node:path';
import { Argument, Command } from 'commander';
import { Lab } from '../lab/lab';
import { note } from '../lab/progress';
import { LabError } from '../lab/shell';
import { repository } from '../lab/stage';
import { createLab, environmentOf } from './environment';
import { execute } from './execute';
import { type Job } from './jobs';
import { Checkout, keyFunction } from './keys';
import { describeCompleteness, failedWith, summarize, type Outcome, type Verdict } from './outcome';
import { jobsOf, select, SUITES, type Part, type Suite } from './plan';
import { prepare } from './prepare';
import { Results } from './results';
import { runQueues } from './schedule';

const SLOWEST_JOBS = 10;

interface Run {
  readonly suite: Suite;
  readonly results: Results;
  /** Throws if the job's inputs differ from those for which the run was prepared. */
  readonly assertUnchanged: (job: Job) => Promise<void>;
  readonly signal: AbortSignal;
}

const minutes = (ms: number): string => `${(ms / 60_000).toFixed(1)} min`;

async function runJob(job: Job, lab: string | undefined, run: Run): Promise<Outcome> {
  const { results, signal } = run;
  await run.assertUnchanged(job);
  const env = await environmentOf(job, lab);
  const outcome = await execute(job, { results, env, signal, allowsSkips: run.suite !== 'all' });
  await run.assertUnchanged(job);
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
  if (recorded > 0) {
    console.log(`Reusing the results of ${recorded} jobs whose inputs are unchanged.`);
  }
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

/** Returns the key of each job by its name, or no keys if results are not reused. */
async function readKeys(
  checkout: Checkout | null,
  jobs: readonly Job[],
): Promise<Map<string, string>> {
  if (checkout === null) return new Map();
  const keyOf = keyFunction(await checkout.read(), process.env);
  return new Map(jobs.map((job) => [job.name, keyOf(job)]));
}

function abortOnSignals(): AbortSignal {
  const interruption = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => interruption.abort(new LabError(`Interrupted by ${signal}.`)));
  }
  return interruption.signal;
}

interface Options {
  readonly list?: true;
  readonly pending?: true;
  readonly fresh?: true;
}

async function main(suite: Suite, names: readonly string[], options: Options): Promise<void> {
  const everyJob = jobsOf(SUITES[suite]());
  const parts = select(SUITES[suite](), names);
  if (options.list === true) {
    console.log(JSON.stringify(parts.map(({ name }) => name)));
    return;
  }
  const startedMs = performance.now();
  const checkout = suite === 'all' ? await Checkout.open(repository) : null;
  const folder = join(repository, '.build/results', suite);
  const keys = await readKeys(checkout, everyJob);
  const results = new Results(folder, keys);
  // Without keys, the recorded results may belong to any inputs.
  if (checkout === null) for (const { name } of everyJob) results.forget(name);
  if (options.fresh === true) for (const { name } of jobsOf(parts)) results.forget(name);
  if (options.pending === true) {
    for (const { name } of jobsOf(parts)) if (results.find(name) === null) console.log(name);
  } else {
    const assertUnchanged = async (job: Job): Promise<void> => {
      if ((await readKeys(checkout, [job])).get(job.name) === keys.get(job.name)) return;
      throw new LabError(`The inputs of ${job.name} changed during the run.`);
    };
    const run = { suite, results, assertUnchanged, signal: abortOnSignals() };
    const problems = await runParts(parts, run).then(
      () => [],
      (error: unknown) => [failedWith(`the run did not finish. ${describe(error)}`)],
    );
    console.log(`\nThe run took ${minutes(performance.now() - startedMs)}.`);
    process.exitCode = report(parts, results, problems) ? 0 : 1;
  }
  if (suite !== 'all') return;
  const current = new Results(folder, await readKeys(checkout, everyJob));
  console.log(describeCompleteness(everyJob.map(({ name }) => current.find(name))));
}

const describe = (error: unknown): string =>
  error instanceof LabError ? error.message : String((error as Error).stack ?? error);

new Command('test')
  .addArgument(new Argument('<suite>').choices(Object.keys(SUITES)))
  .argument('[names...]', 'run only these parts, jobs or test files')
  .option('--list', 'print the names of the parts as JSON')
  .option('--pending', 'print the selected jobs that have no result, instead of running them')
  .option('--fresh', 'discard the recorded results of the selected jobs')
  .action(main)
  .parseAsync()
  .catch((error: unknown) => {
    console.error(describe(error));
    process.exitCode = 2;
  });
