/** A recorded result must be discarded if an input of its job changes, and should be kept otherwise. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { repository } from '../../lab/stage';
import { InputFinder } from '../../runner/inputs';
import { hostJob, type Job } from '../../runner/jobs';
import { Checkout, keyFunction } from '../../runner/keys';
import { jobsOf, SUITES } from '../../runner/plan';

describe('the key of a job', () => {
  const job = hostJob('e2e', 'a', []);
  const INPUTS: Readonly<Record<string, string>> = {
    'test/e2e/a.test.ts': `
      import { b } from '../support/imported';
      /** Unlike ./b.test.ts, this
       * reads no 'docs/manual/other.md'. */ fork(join(__dirname, 'programs', 'forked.ts'));
      readPage('docs/manual/read.md');
      readPage(\`docs/reference/\${name}.md\`);
      run(\`\${ROOT}/test/life/run.sh\`);`,
    'test/support/imported.ts': "export { b } from '../matrix';",
    'test/matrix/index.ts': '',
    'test/matrix/fixtures/rows.json': '',
    'test/e2e/programs/forked.ts': '',
    'test/life/run.sh': 'exec node test/bench/started.ts',
    'test/bench/started.ts': '',
    'test/runner/execute.ts': '',
    'docs/manual/read.md': '',
    'docs/reference/computed.md': '',
    'docs/runbooks/Ready.md': '',
    'src/unrelated.ts': '',
    'unknown/kind.md': '',
  };
  const OTHERS = [
    'docs/manual/other.md',
    'CHANGELOG.md',
    'test/e2e/b.test.ts',
    'test/support/other.ts',
    'test/golden/help.txt',
    'ignored.log',
  ];
  let folder: string;
  let checkout: Checkout;

  function write(path: string, text: string): void {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }

  const key = async (of: Job = job, env: NodeJS.ProcessEnv = {}): Promise<string> =>
    keyFunction(await checkout.read(), env)(of);

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-inputs-'));
    execFileSync('git', ['init', '-q', '-b', 'main'], { cwd: folder });
    write('.gitignore', '*.log');
    for (const path of [...Object.keys(INPUTS), ...OTHERS]) write(path, INPUTS[path] ?? '');
    checkout = (await Checkout.open(folder))!;
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it('changes with exactly the files that the job can read', async () => {
    const changed: string[] = [];
    for (const path of [...Object.keys(INPUTS), ...OTHERS]) {
      const before = await key();
      write(path, `${INPUTS[path] ?? ''}\n`);
      if ((await key()) !== before) changed.push(path);
    }
    expect(changed).to.deep.equal(Object.keys(INPUTS));
  });

  it('changes if an input is added, deleted or made executable, but not if it is staged', async () => {
    const keys = [await key()];
    execFileSync('git', ['add', '.'], { cwd: folder });
    expect(await key()).to.equal(keys[0]);
    write('src/new.ts', '');
    keys.push(await key());
    rmSync(join(folder, 'src/unrelated.ts'));
    keys.push(await key());
    chmodSync(join(folder, 'test/life/run.sh'), 0o755);
    expect(new Set([...keys, await key()]).size).to.equal(4);
  });

  it('changes with the definition of the job and with the seed', async () => {
    const keys = [
      await key(),
      await key({ ...job, command: [...job.command, '--grep', 'a'] }),
      await key({ ...job, expectedSkips: /a/ }),
      await key({ ...job, expectedSkips: /b/ }),
      await key(job, { PGSWARM_SEED: '2' }),
    ];
    expect(new Set(keys).size).to.equal(keys.length);
    expect(await key(job, { PGSWARM_KEEP_LAB: '1', TERM: 'dumb' })).to.equal(keys[0]);
  });
});

describe('the jobs of test:all', () => {
  let readersOf: (path: string) => readonly string[];

  before(async function () {
    const checkout = (await Checkout.open(repository)) ?? this.skip();
    const finder = new InputFinder(await checkout.read());
    const jobs = jobsOf(SUITES.all()).map((job) => [job.name, finder.inputsOf(job)] as const);
    readersOf = (path) => jobs.flatMap(([name, inputs]) => (inputs.includes(path) ? [name] : []));
  });

  it('depend on a manual page only if they read it', () => {
    const checks = ['lint/prettier', 'unit'];
    expect(readersOf('docs/manual/sizing.md')).to.deep.equal(checks);
    expect(readersOf('docs/manual/tutorial.md')).to.deep.equal([...checks, 'e2e/tutorial']);
  });

  it('depend on no other test file', () => {
    const readers = readersOf('test/integration/dump.test.ts');
    expect(readers.filter((name) => !name.startsWith('lint/'))).to.deep.equal([
      'unit',
      'integration/dump',
    ]);
  });

  it('depend on the support files of a different suite only if they use them', () => {
    for (const path of ['test/life/kept.ts', 'test/bench/failover.ts', 'test/sim/run.ts']) {
      expect(readersOf(path), path).not.to.include('integration/dump').and.not.include('e2e/pair');
    }
  });

  it('depend on the programs that their scripts start, and on stored fixtures', () => {
    expect(readersOf('test/life/steps/writes.ts')).to.include('life/seed-3');
    expect(readersOf('test/life/major-upgrade/stored.ts')).to.include('life/upgrade-undo-0.3.0');
    expect(readersOf('test/integration/support/run-instance.ts')).to.include('postgres-18/rejoin');
    expect(readersOf('test/contract/record/0.2.0/volumes.tar.zst')).to.include(
      'integration/release-fixtures',
    );
  });
});
