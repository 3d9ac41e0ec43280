/** Interprets the results of jobs, and summarizes a run. */

/** The file that test/support/reporter.cjs writes when Mocha ends. */
export interface MochaReport {
  readonly passed: number;
  /** The title and the error of each failed test or hook. */
  readonly failures: readonly string[];
  /** The full title of each skipped test. */
  readonly skipped: readonly string[];
}

export interface Outcome extends MochaReport {
  readonly job: string;
  readonly lintErrors: number;
  readonly typeErrors: number;
  readonly seconds: number;
}

export type Verdict = Omit<Outcome, 'job' | 'seconds'>;

export interface Exit {
  /** The exit code, or the signal that ended the process. */
  readonly status: number | string;
  readonly output: string;
}

const NOTHING: Verdict = { passed: 0, failures: [], skipped: [], lintErrors: 0, typeErrors: 0 };
const TAIL_LINES = 40;
/** An error line of Prettier, ESLint (stylish format), Oxlint (unix format) or tsc. */
const ERROR_LINE =
  /^\[warn\] (?!Code style issues)|^\[error\] \S+: |^\s+\d+:\d+\s+error\s|\[Error\b.*\]$|: error TS\d+/;
const TYPE_ERROR = /\bTS\d+\b/;

const tail = (output: string): string => output.trimEnd().split('\n').slice(-TAIL_LINES).join('\n');

export const failedWith = (message: string): Verdict => ({ ...NOTHING, failures: [message] });

/**
 * Judges a Mocha process. A crash, or a run without any test, is a failure even if no test failed.
 * So is a skipped test for which `maySkip` returns false.
 */
export function judgeTests(
  { status, output }: Exit,
  report: MochaReport | null,
  maySkip: (title: string) => boolean,
): Verdict {
  if (report === null || (status !== 0 && report.failures.length === 0)) {
    return failedWith(`Mocha ended with status ${status} and reported no result:\n${tail(output)}`);
  }
  const { passed, failures, skipped } = report;
  if (passed + failures.length + skipped.length === 0) return failedWith('Mocha found no tests.');
  const unexpected = skipped.filter((title) => !maySkip(title));
  return {
    ...NOTHING,
    passed,
    failures: [...failures, ...unexpected.map((title) => `${title}\nSkipped unexpectedly.`)],
    skipped: skipped.filter(maySkip),
  };
}

/** Judges a formatter, linter or compiler. Each error counts as one failure. */
export function judgeLinter({ status, output }: Exit): Verdict {
  if (status === 0) return NOTHING;
  const errors = output.split('\n').filter((line) => ERROR_LINE.test(line));
  if (errors.length === 0) return failedWith(`Ended with status ${status}:\n${tail(output)}`);
  const typeErrors = errors.filter((line) => TYPE_ERROR.test(line)).length;
  return { ...NOTHING, failures: errors, lintErrors: errors.length - typeErrors, typeErrors };
}

const count = (number: number, noun: string): string =>
  `${number} ${noun}${number === 1 ? '' : 's'}`;

/** Returns a line such as `10 passed, 3 failed, 1 skipped (2 lint errors, 0 type errors)`. */
export function summarize(verdicts: readonly Verdict[]): string {
  const sum = (of: (verdict: Verdict) => number): number =>
    verdicts.reduce((total, verdict) => total + of(verdict), 0);
  const skipped = sum((each) => each.skipped.length);
  const lintErrors = sum((each) => each.lintErrors);
  const typeErrors = sum((each) => each.typeErrors);
  return (
    `${sum((each) => each.passed)} passed, ${sum((each) => each.failures.length)} failed` +
    (skipped === 0 ? '' : `, ${skipped} skipped`) +
    (lintErrors + typeErrors === 0
      ? ''
      : ` (${count(lintErrors, 'lint error')}, ${count(typeErrors, 'type error')})`)
  );
}

/** States whether every job has passed. `outcomes` has null for each job without a result. */
export function describeCompleteness(outcomes: readonly (Verdict | null)[]): string {
  const missing = outcomes.filter((outcome) => outcome === null).length;
  const failed = outcomes.filter((outcome) => (outcome?.failures.length ?? 0) > 0).length;
  const total = count(outcomes.length, 'job');
  if (missing + failed === 0) return `Complete: all ${total} have passed for the current inputs.`;
  const passed = outcomes.length - missing - failed;
  return `Incomplete: of ${total}, ${passed} passed, ${failed} failed and ${missing} did not run for the current inputs.`;
}
