import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { createLogger } from 'winston';
import { LocalState } from '../../../src/instance/local-state';
import { LocalPostgres } from '../../../src/instance/postgres/local-postgres';

/** Reports that it is ready, but accepts no connections. */
const POSTMASTER = `#!/bin/sh
printf '%s\\n\\n\\n\\n\\n\\n\\nready\\n' $$ > postmaster.pid
exec sleep 60
`;

describe('a run of the postmaster', () => {
  const sandbox = createSandbox();
  const { signal } = new AbortController();
  let directory: string;
  let postgres: LocalPostgres;

  function advanceClock(ms: number): void {
    const now = performance.now.bind(performance);
    sandbox.stub(performance, 'now').callsFake(() => now() + ms);
  }

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'pgswarm-run-'));
    await writeFile(join(directory, 'postgres'), POSTMASTER, { mode: 0o755 });
    postgres = new LocalPostgres({
      directory,
      binDirectory: directory,
      address: { socketDirectory: directory, port: 5432 },
      startTimeoutMs: 60_000,
      shippedLsn: () => null,
      log: createLogger({ silent: true }),
      onChange: () => undefined,
    });
    await postgres.start(signal);
  });
  afterEach(async () => {
    sandbox.restore();
    await postgres.stop();
    await rm(directory, { recursive: true });
  });

  it('reports queries that keep failing', () => {
    expect(postgres.queryProblem).to.equal(null);
    advanceClock(5000);
    expect(postgres.queryProblem).to.not.equal(null);
  });

  it('does not count queries that failed before it began', async () => {
    await postgres.stop();
    await postgres.refreshStatus();
    advanceClock(5000);
    await postgres.start(signal);
    expect(postgres.queryProblem).to.equal(null);
  });

  it('is not affected by a late stop of the previous run', async () => {
    const previous = postgres.run!;
    await postgres.stop();
    await previous.fence({ quitAtMs: 0, killAtMs: 0 });
    expect(postgres.report.state).to.equal('stopped');
    await postgres.start(signal);
    await previous.completeForeignShutdown();
    expect(postgres.run).to.include({ phase: 'running', isStopRequested: false });
    expect(postgres.mayWrite).to.equal(true);
  });
});

describe('the state of a run', () => {
  const createState = (): LocalState =>
    new LocalState({
      identity: { cluster: 'orders', server: 'pg1', bootId: 'boot' },
      taskId: null,
      volume: { kind: 'empty' },
      onChange: () => undefined,
      parts: () => [],
      promiseLeftMs: () => null,
      hasSeenReload: () => true,
      ownAddress: () => null,
    });

  it('does not carry a demand for a restart into the next run', () => {
    const state = createState();
    state.run.set({ lacksPrimaryLimits: true });
    state.beginRun({});
    expect(state.run.values.lacksPrimaryLimits).to.equal(false);
  });

  it('ignores a late answer from the previous run', () => {
    const state = createState();
    const previous = state.beginRun({});
    state.beginRun({});
    previous.set({ isPasswordChanged: true });
    expect(state.snapshot({ state: 'unknown' })).to.not.have.property('isPasswordChanged');
  });
});
