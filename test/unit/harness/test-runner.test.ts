/** The test runner must not be able to hide a failure. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { repository } from '../../lab/stage';
import { execute } from '../../runner/execute';
import { hostJob, type Job } from '../../runner/jobs';
import {
  describeCompleteness,
  failedWith,
  judgeLinter,
  summarize,
  type Outcome,
} from '../../runner/outcome';
import { jobsOf, select, SUITES } from '../../runner/plan';
import { CONDA_NEEDS } from '../../runner/prepare';
import { Results } from '../../runner/results';
import { runQueues, type Queue } from '../../runner/schedule';

describe('the test runner', () => {
  let folder: string;
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'pgswarm-runner-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  describe('when it runs a file', () => {
    async function runFile(source: string, more: Partial<Job> = {}): Promise<Outcome> {
      const file = join(folder, 'sample.cjs');
      writeFileSync(file, source);
      const job = hostJob('unit', 'sample', []);
      return await execute(
        { ...job, command: job.command.with(-1, file), ...more },
        {
          results: new Results(folder),
          env: process.env,
          allowsSkips: false,
          signal: new AbortController().signal,
        },
      );
    }

    it('stops at the first failure', async () => {
      const { passed, failures } = await runFile(`
        it('first', () => {});
        it('second', () => { throw new Error('3 rows are missing'); });
        it('third', () => {});`);
      expect(passed).to.equal(1);
      expect(failures).to.have.lengthOf(1);
      expect(failures[0]).to.match(/^second\nError: 3 rows are missing/);
    });

    it('fails a test that passes only when it is retried', async () => {
      const { failures } = await runFile(`
        let attempts = 0;
        it('flaky', function () { this.retries(1); if ((attempts += 1) === 1) throw new Error(); });`);
      expect(failures).to.deep.equal(['flaky\nRetries are not allowed.']);
    });

    it('fails every skipped test that the plan does not expect', async () => {
      const source = `
        it('needs version 17', function () { this.skip(); });
        describe('a store', () => { before(function () { this.skip(); }); it('uploads', () => {}); });`;
      const { failures, skipped } = await runFile(source, { expectedSkips: /version 17/ });
      expect(failures).to.deep.equal(['a store uploads\nSkipped unexpectedly.']);
      expect(skipped).to.deep.equal(['needs version 17']);
    });

    it('fails a file that has no tests, or that is killed before it reports', async () => {
      expect((await runFile('')).failures).to.deep.equal(['Mocha found no tests.']);
      const { failures } = await runFile(`it('a', () => process.kill(process.pid, 'SIGKILL'));`);
      expect(failures.join()).to.match(/status SIGKILL and reported no result/);
    });
  });

  it('counts lint and type errors in the last line', () => {
    const verdicts = [
      '[warn] src/a.ts\n[warn] Code style issues found in the above file.',
      "src/a.ts\n  1:7  error  'a' is never used  no-unused-vars\n  9:1  warning  too long  max-lines",
      "src/a.ts:1:7: Type 'string' is not assignable. [Error/typescript(TS2322)]\n" +
        'src/a.ts:2:1: Promises must be awaited. [Error/typescript(no-floating-promises)]\n\n2 problems',
      "src/page/a.mjs(1,7): error TS2304: Cannot find name 'b'.",
    ].map((output) => judgeLinter({ status: 1, output }));
    expect(summarize(verdicts)).to.equal('0 passed, 5 failed (3 lint errors, 2 type errors)');
    expect(summarize([judgeLinter({ status: 2, output: 'Oops!' })])).to.equal('0 passed, 1 failed');
  });

  it('calls test:all complete only if every job has passed', () => {
    const [passed, failed] = [
      judgeLinter({ status: 0, output: '' }),
      failedWith('a row is missing'),
    ];
    expect(describeCompleteness([passed, passed])).to.match(/^Complete: all 2 jobs have passed/);
    expect(describeCompleteness([passed, failed])).to.match(
      /^Incomplete: .* 1 passed, 1 failed and 0 /,
    );
    expect(describeCompleteness([passed, null])).to.match(
      /^Incomplete: .* 0 failed and 1 did not run/,
    );
  });

  it('finds a result only under the key with which it was recorded', () => {
    const under = (key: string): Results => new Results(folder, new Map([['e2e/a', key]]));
    const outcome = { ...failedWith('a row is missing'), job: 'e2e/a', seconds: 1 };
    under('first').record(outcome);
    expect([under('first').find('e2e/a'), under('second').find('e2e/a')]).to.deep.equal([
      outcome,
      null,
    ]);
  });

  describe('when it runs a queue', () => {
    const queue: Queue = {
      lab: 'x',
      jobs: ['a', 'b', 'c'].map((name) => hostJob('e2e', name, [])),
    };

    /** Returns what the runner did. `e2e/a` fails, and `faults` lists the steps that throw once. */
    async function trace(results: Results, faults: string[] = []): Promise<readonly string[]> {
      const steps: string[] = [];
      const take = (step: string): Promise<void> => {
        steps.push(step);
        return faults[0] === step ? Promise.reject(new Error(faults.shift())) : Promise.resolve();
      };
      await runQueues([queue], {
        find: ({ name }) => results.find(name),
        createLab: () => take('lab'),
        usableLabs: new Set(),
        warn: () => undefined,
        run: async ({ name }) => {
          await take(name);
          const failures = name === 'e2e/a' ? ['rows are missing'] : [];
          const outcome = { ...failedWith(''), failures, job: name, seconds: 1 };
          results.record(outcome);
          return outcome;
        },
      }).catch(() => steps.push('stopped'));
      return steps;
    }

    it('runs a failed file only once, and gives the next file a new lab', async () => {
      expect(await trace(new Results(folder))).to.deep.equal([
        'lab',
        'e2e/a',
        'lab',
        'e2e/b',
        'e2e/c',
      ]);
    });

    it('retries the set-up of a lab once', async () => {
      expect(await trace(new Results(folder), ['lab', 'lab'])).to.deep.equal([
        'lab',
        'lab',
        'stopped',
      ]);
    });

    it('continues an interrupted run, and keeps its failures', async () => {
      expect((await trace(new Results(folder), ['e2e/c'])).at(-1)).to.equal('stopped');
      const results = new Results(folder);
      expect(await trace(results)).to.deep.equal(['lab', 'e2e/c']);
      expect(results.find('e2e/a')?.failures).to.deep.equal(['rows are missing']);
    });
  });

  describe('has a plan that', () => {
    const all = jobsOf(SUITES.all());

    it('runs every test file in test:all, in jobs with unique names', () => {
      const files = readdirSync(join(repository, 'test'), { recursive: true, encoding: 'utf8' })
        .filter((file) => file.endsWith('.test.ts') && !/^(unit|golden|tidy)\//.test(file))
        .map((file) => `test/${file}`);
      const planned = new Set(all.flatMap(({ file }) => file ?? []));
      expect([...planned].toSorted()).to.deep.equal(files.toSorted());
      expect(new Set(all.map(({ name }) => name)).size).to.equal(all.length);
    });

    it('includes all of npm test in test:all', () => {
      expect(all).to.include.deep.members([...jobsOf(SUITES.core())]);
    });

    it('rejects an unknown name instead of running nothing', () => {
      expect(() => select(SUITES.all(), ['check', 'lives'])).to.throw(/"lives" is not a part/);
    });

    it('needs nothing from conda-forge for npm test', () => {
      const needs = jobsOf(SUITES.core()).flatMap((job) => job.needs);
      expect(needs.filter((need) => CONDA_NEEDS.includes(need))).to.deep.equal([]);
    });
  });

  for (const [uid, reason] of [
    [1000, 'you are not root'],
    [0, 'Docker is not installed'],
  ] as const) {
    it(`names the command that still works if ${reason}`, () => {
      writeFileSync(join(folder, 'id'), `#!/bin/sh\necho ${uid}`, { mode: 0o755 });
      symlinkSync('/usr/bin/dirname', join(folder, 'dirname'));
      const { status, stderr } = spawnSync('/bin/bash', [join(repository, 'test/run.sh'), 'core'], {
        env: { PATH: folder },
        encoding: 'utf8',
      });
      expect(status).to.equal(2);
      expect(stderr).to.include(reason).and.to.include('npm run check');
    });
  }
});
