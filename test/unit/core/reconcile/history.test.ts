/**
 * Checks that the event history outlives the state record and contains no duplicates. The tests use
 * a journal in a temporary directory.
 */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  closeSync,
  mkdtempSync,
  openSync,
  readdirSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { useFakeTimers } from 'sinon';
import { createLogger } from 'winston';
import { runCli } from '../../../../src/cli/main';
import { decide } from '../../../../src/core/reconcile/decide';
import {
  describeServerStates,
  mergeHistories,
  describeSpecSource,
  type HistoryEntry,
} from '../../../../src/core/reconcile/history';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { ClusterHistory } from '../../../../src/operator/cluster/history';
import { FileEventJournal } from '../../../../src/operator/journal';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import { failureOf } from '../../../support/failure';
import { NOW_MS, running, switchover, withReport } from '../../../support/world';

const entry = (minute: number, message = `event ${minute}`): HistoryEntry => ({
  at: new Date(Date.UTC(2026, 0, 1, 0, minute)).toISOString(),
  term: 1,
  rule: 'test',
  message,
});
const log = createLogger({ silent: true });

describe("the operator's event journal", () => {
  let folder = '';
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-journal-'));
  });
  afterEach(() => {
    comeBack();
    rmSync(folder, { recursive: true });
  });
  /** FIFOs that simulate a hung disk: opening one blocks until its other end is opened. */
  let hanging: readonly string[] = [];
  const comeBack = (): void => {
    for (const file of hanging) {
      const end = openSync(file, 'r+');
      rmSync(file);
      closeSync(end);
    }
    hanging = [];
  };
  const read = (since = ''): Promise<readonly HistoryEntry[]> =>
    new FileEventJournal(folder, log).read('orders', since);

  it('does not repeat a spec generation that an earlier release worded differently', async () => {
    const old = {
      ...entry(1, 'generation 1 of the spec is in force, applied by test'),
      rule: 'apply',
      generation: 1,
    };
    writeFileSync(join(folder, 'orders.jsonl'), `${JSON.stringify(old)}\n`);
    const next = { ...old, generation: 2, message: 'spec generation 2 was applied by test' };
    const journal = new FileEventJournal(folder, log);
    journal.add('orders', [{ ...old, message: 'spec generation 1 was applied by test' }, next]);
    expect(await journal.read('orders', '')).to.deep.equal([old, next]);
  });

  it('retains events dropped from the state record, without duplicates', async () => {
    const first = new FileEventJournal(folder, log);
    first.add('orders', [entry(1), entry(2)]);
    first.add('orders', [entry(2), entry(3)]);
    await first.read('orders', '');
    // A later operator leader on this node adds the events that are still in the state record.
    const second = new FileEventJournal(folder, log);
    second.add('orders', [entry(3), entry(4)]);
    expect(await second.read('orders', '')).to.deep.equal([1, 2, 3, 4].map((each) => entry(each)));
    expect(await second.read('orders', entry(3).at)).to.deep.equal([entry(3), entry(4)]);
  });

  it('uses a separate, private file for each cluster', async () => {
    const journal = new FileEventJournal(folder, log);
    journal.add('orders', [entry(1)]);
    journal.add('ledger', [entry(2)]);
    expect(await journal.read('ledger', '')).to.deep.equal([entry(2)]);
    expect(await read()).to.deep.equal([entry(1)]);
    expect(statSync(join(folder, 'orders.jsonl')).mode & 0o077).to.equal(0);
  });

  it('rotates a large file and keeps one previous file', async () => {
    const file = join(folder, 'orders.jsonl');
    const large = (message: string): string =>
      `${JSON.stringify(entry(1, message))}\n${' '.repeat(5 * 1024 * 1024)}\n`;
    writeFileSync(`${file}.1`, large('first'));
    writeFileSync(file, large('second'));
    const journal = new FileEventJournal(folder, log);
    journal.add('orders', [entry(2, 'third')]);
    const messages = (await journal.read('orders', '')).map(({ message }) => message);
    expect(messages).to.deep.equal(['second', 'third']);
    expect(readdirSync(folder).toSorted()).to.deep.equal(['orders.jsonl', 'orders.jsonl.1']);
    expect(statSync(file).size).to.be.below(1000);
  });

  it('skips a line truncated by a crash', async () => {
    const journal = new FileEventJournal(folder, log);
    journal.add('orders', [entry(1)]);
    await journal.read('orders', '');
    appendFileSync(join(folder, 'orders.jsonl'), '{"at":"2026');
    expect(await read()).to.deep.equal([entry(1)]);
    const next = new FileEventJournal(folder, log);
    next.add('orders', [entry(2)]);
    next.add('orders', [entry(3)]);
    expect(await next.read('orders', '')).to.deep.equal([entry(1), entry(2), entry(3)]);
  });

  it('does not throw on a write failure', async () => {
    const file = join(folder, 'file');
    writeFileSync(file, '');
    const journal = new FileEventJournal(join(file, 'below'), log);
    journal.add('orders', [entry(1)]);
    expect(await failureOf(journal.read('orders', ''))).to.have.property(
      'code',
      'HistoryUnreadable',
    );
  });

  // Each blocked file operation occupies one of the four threads shared by file and DNS requests.
  it('times out on a disk that hangs, without blocking other file reads', async () => {
    const journal = new FileEventJournal(folder, log);
    const clusters = ['a', 'b', 'c', 'd'];
    hanging = clusters.map((each) => join(folder, `${each}.jsonl`));
    for (const file of hanging) execFileSync('mkfifo', [file]);
    const seconds = useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    for (const each of clusters) journal.add(each, [entry(1)]);
    const asked = failureOf(journal.read('d', ''));
    await seconds.tickAsync(2_000);
    seconds.restore();
    expect((await asked).message).to.include('disk read timed out after 2 s');
    expect(await readFile(__filename, 'utf8')).to.include('that hangs');
    comeBack();
    expect(await journal.read('d', '')).to.deep.equal([entry(1)]);
  });

  it('removes the history of clusters that were deleted long ago', async () => {
    const journal = new FileEventJournal(folder, log);
    const quiet = ['quiet.jsonl', 'gone.jsonl', 'gone.jsonl.1', 'notes.txt'];
    for (const name of [...quiet, 'late.jsonl']) writeFileSync(join(folder, name), '');
    const longAgo = Date.now() / 1000 - 31 * 86_400;
    for (const name of quiet) utimesSync(join(folder, name), longAgo, longAgo);
    journal.removeExpired(['quiet']);
    await journal.read('quiet', '');
    expect(readdirSync(folder).toSorted()).to.deep.equal([
      'late.jsonl',
      'notes.txt',
      'quiet.jsonl',
    ]);
  });
});

describe('history recorded by the operator leader', () => {
  const kept: HistoryEntry[] = [];
  const journal = {
    add: (_: string, entries: readonly HistoryEntry[]) => void kept.push(...entries),
  };
  beforeEach(() => void kept.splice(0));

  it('omits bookkeeping', () => {
    const { pair } = switchover();
    const load = { id: 'l1', by: 'ada', hasBegun: true };
    const loading = { ...pair, state: { ...pair.state!, fileLoads: [load] } };
    const decision = decide(loading);
    expect(decision.rule).to.equal('file-load-check');
    const view = buildClusterView(loading, loading.state);
    new ClusterHistory('orders', journal).recordDecision(decision, view, 12);
    expect(kept).to.deep.equal([]);
  });

  it('includes each decision with its evidence, duration and spec author', () => {
    const { asked } = switchover();
    const history = new ClusterHistory('orders', journal);
    history.recordDecision(decide(asked), buildClusterView(asked, asked.state!), 12);
    const [found] = kept;
    expect(found).to.include({ rule: 'switchover-begin', durationMs: 12, generation: 2 });
    expect(found?.appliedBy).to.equal('test');
    expect(found?.evidence).to.deep.equal([
      'pg1: primary, timeline 1, at 0/3000000',
      'pg2: standby, timeline 1, at 0/3000000, 0 B behind',
    ]);
    // The entry must match the event in the state record, so that merging removes the duplicate.
    const next = decide(asked).steps[0];
    const inStore = next?.kind === 'record' ? next.next.events : [];
    expect(mergeHistories(kept, inStore).filter(({ rule }) => rule === found?.rule)).to.have.length(
      1,
    );
  });

  it('includes events from the state record, and each generation once', () => {
    const { state, record } = running();
    const history = new ClusterHistory('orders', journal);
    history.recordEvents(state, record);
    history.recordEvents(state, record);
    expect(kept.slice(0, -1)).to.deep.equal(state?.events);
    expect(kept.at(-1)?.message).to.equal('spec generation 1 was applied by test');
    history.recordEvents(state, { ...record, generation: 2 });
    expect(kept.at(-1)?.generation).to.equal(2);
  });
});

describe('the history of a cluster', () => {
  it('shows which servers are not reporting, and for how long', () => {
    const silent = withReport(running(), 'pg2', null);
    const gone = { ...running(), nowMs: NOW_MS + 4_200 };
    expect(describeServerStates(buildClusterView(silent, silent.state!))[1]).to.equal(
      'pg2: no report received',
    );
    expect(describeServerStates(buildClusterView(gone, gone.state!))[1]).to.equal(
      'pg2: no report for 4.2 s',
    );
  });

  it('names the source of a spec', () => {
    expect(describeSpecSource({ kind: 'apply', by: 'ada' })).to.equal('ada');
    expect(describeSpecSource({ kind: 'file', path: '/etc/a.yaml' })).to.equal('/etc/a.yaml');
  });

  it('keeps evidence in the state record for role changes', () => {
    const { promoting, pair } = switchover();
    const rules = (situation: typeof pair): readonly string[] =>
      situation.state!.events.filter(({ evidence }) => evidence).map(({ rule }) => rule);
    expect(rules(promoting)).to.include.members(['switchover-begin', 'switchover-promote']);
    expect(rules(pair)).to.deep.equal([]);
  });
});

describe('pgswarm events', () => {
  const pair = running();
  const ask = async (
    argv: string,
    history: () => Promise<readonly HistoryEntry[]>,
  ): Promise<string> => {
    const output = recordingOutput();
    const ports = portsOf({ ...(await world(pair)), history }, output);
    expect(await runCli(['events', 'orders', ...argv.split(' ')], ports)).to.equal(0);
    return output.text();
  };

  it('merges the journal and the state record without duplicates', async () => {
    const old = { ...entry(0, 'long ago'), at: '2025-12-24T00:00:00.000Z', durationMs: 7 };
    const text = await ask('-n 100 -o json', () =>
      Promise.resolve([old, ...pair.state!.events.slice(0, 2)]),
    );
    expect(JSON.parse(text)).to.deep.equal([old, ...pair.state!.events]);
  });

  it('passes --since to the operator as a timestamp', async () => {
    let asked: string | null = '';
    const output = recordingOutput();
    const history = (since: string | null): Promise<[]> => {
      asked = since;
      return Promise.resolve([]);
    };
    const ports = portsOf({ ...(await world(pair)), history }, output);
    await runCli(['events', 'orders', '--since', '2h'], ports);
    expect(asked).to.equal('2025-12-31T22:12:00.000Z');
    await runCli(['events', 'orders', '--since', '2026-01-01T01:00:00+01:00'], ports);
    expect(asked).to.equal('2026-01-01T00:00:00.000Z');
    await runCli(['events', 'orders', '--since', '10m ago'], ports);
    expect(asked).to.equal('2026-01-01T00:02:00.000Z');
    await runCli(['events', 'orders', '--since', '2026-01-01 00:01:02.123 UTC'], ports);
    expect(asked).to.equal('2026-01-01T00:01:02.123Z');
  });

  it('prints only new events with -n 0 --watch', async () => {
    const output = recordingOutput();
    let polls = 0;
    const history = (): Promise<readonly HistoryEntry[]> => {
      polls += 1;
      return Promise.resolve(polls < 3 ? [entry(20)] : [entry(20), entry(21)]);
    };
    const ports = portsOf({ ...(await world(pair)), history }, output);
    const clock = { ...ports.clock, pause: () => Promise.resolve(polls < 4) };
    await runCli(['events', 'orders', '--watch', '-n', '0', '-o', 'json'], { ...ports, clock });
    expect(output.text()).to.equal(JSON.stringify(entry(21)));
  });

  it('prints each event once, on its own line, with --watch', async () => {
    const output = recordingOutput();
    let looks = 0;
    const history = (): Promise<readonly HistoryEntry[]> => {
      looks += 1;
      return Promise.resolve(looks === 1 ? [entry(20)] : [entry(20), entry(21)]);
    };
    const ports = portsOf({ ...(await world(pair)), history }, output);
    const pause = (): Promise<boolean> => Promise.resolve(looks < 3);
    const watched = { ...ports, clock: { ...ports.clock, pause } };
    await runCli(['events', 'orders', '--watch', '-n', '1', '-o', 'json'], watched);
    const lines = output
      .text()
      .split('\n')
      .map((line) => JSON.parse(line) as HistoryEntry);
    expect(lines).to.deep.equal([entry(20), entry(21)]);
  });
});
