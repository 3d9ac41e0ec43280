import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { runCli } from '../../../../src/cli/main';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { decide } from '../../../../src/core/reconcile/decide';
import { stateRecordName } from '../../../../src/core/base/names';
import { timelineHistoryDirectory } from '../../../../src/core/databases/settings';
import { type Assignment, type HeartbeatResponse } from '../../../../src/core/model/protocol';
import {
  appendProgressMarker,
  isProgressMarkerMissing,
  selectProgressMarkersToSend,
} from '../../../../src/core/availability/outdated-state/ledger';
import {
  type ProgressMarker,
  type RecordTermHistory,
  type VolumeLedger,
} from '../../../../src/core/model/types/outdated-state';
import {
  advanceTermHistory,
  checkRecordFreshness,
  getRecordTermHistory,
} from '../../../../src/core/availability/outdated-state/lineage';
import { findServerWithNewestData } from '../../../../src/core/availability/outdated-state/evidence';
import {
  listDataLossRisks,
  resolveRollback,
} from '../../../../src/core/reconcile/transitions/resolution';
import { type ClusterSnapshot, type ClusterView } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { createInitialClusterState, type ClusterState } from '../../../../src/core/model/state';
import {
  beginStorageMove,
  commitStorageMove,
} from '../../../../src/core/reconcile/transitions/storage';
import { TimelineHistoryCache } from '../../../../src/instance/archive/histories';
import { moveArchiveAside } from '../../../../src/instance/outdated-state/discarded-archive';
import { LedgerKeeper } from '../../../../src/instance/outdated-state/ledger-keeper';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import {
  afterRecord,
  running,
  stoppedReport,
  switchover,
  withReport,
  withState,
} from '../../../support/world';

/** Each letter is the ID of one term. The first term uses the record's ID. */
const lineage = (ids: string, changes: Partial<RecordTermHistory> = {}): RecordTermHistory => ({
  recordId: ids.charAt(0),
  revision: 0,
  terms: ids.split('').map((id, index) => ({ term: index + 1, id, afterRevision: 5 })),
  ...changes,
});

describe('a state record compared with a volume', () => {
  const cases = [
    ['current', 'the volume missed several terms', lineage('abcd'), lineage('ab')],
    ['current', 'an earlier release restarted the term count', lineage('x'), lineage('abc')],
    ['current', 'a user discarded the term', lineage('axy', { discarded: ['b'] }), lineage('ab')],
    [
      'current',
      'the term has left the list',
      lineage('a', { terms: [{ term: 40, id: 'z' }] }),
      lineage('ab'),
    ],
    ['behind', 'it missed a revision', lineage('ab'), lineage('ab', { revision: 1 })],
    ['stale', 'it missed a term', lineage('a'), lineage('ab')],
    ['stale', 'it reused a term', lineage('ax'), lineage('ab')],
    ['stale', 'it overtook the volume', lineage('axyz'), lineage('ab')],
    ['stale', 'it failed over from an old revision', lineage('ab'), lineage('a', { revision: 6 })],
    ['stale', 'it predates delete and apply', lineage('a'), lineage('ab', { recordId: 'n' })],
  ] as const;
  for (const [verdict, when, record, volume] of cases) {
    it(`is ${verdict} if ${when}`, () =>
      expect(checkRecordFreshness(record, volume)).to.equal(verdict));
  }
});

describe("a primary's marks", () => {
  const after = (boots: string): readonly ProgressMarker[] =>
    boots
      .split('')
      .reduce<readonly ProgressMarker[]>(
        (all, bootId) => appendProgressMarker(all, { term: 1, bootId }),
        [],
      );
  const witnessed = after('aab').at(-1)!;

  it('survive any number of restarts', () => {
    for (const boots of ['aab', 'aabbc', 'aabcdefghijklm']) {
      expect(isProgressMarkerMissing(after(boots), witnessed), boots).to.equal(false);
    }
  });

  it('reveal a snapshot even after the counter has passed its former value', () => {
    expect(isProgressMarkerMissing(after('axxxxx'), witnessed)).to.equal(true);
    expect(isProgressMarkerMissing(after('axxxxx'), after('aa').at(-1)!)).to.equal(true);
  });
});

function stopped(
  situation: ClusterSnapshot,
  server: string,
  ledger: VolumeLedger,
): ClusterSnapshot {
  const currentAssignment = {
    leaderEpoch: 1,
    term: 0,
    task: 'stop',
    contract: null,
    rollCall: null,
  } as const;
  return withReport(situation, server, {
    ledger,
    currentAssignment,
    walEndLsn: '0/3000000',
    postgres: stoppedReport('shut down'),
  });
}

/** The record missed the promotion of pg2, and both servers are stopped. */
function held(): ClusterSnapshot {
  const { pair, promoting } = switchover();
  const old = stopped(pair, 'pg1', { lineage: getRecordTermHistory(pair.state!), written: [] });
  return afterRecord(
    stopped(old, 'pg2', { lineage: getRecordTermHistory(promoting.state!), written: [] }),
  );
}

describe('a rolled-back record', () => {
  it('names the server with the newest data', () => {
    const [finding] = decide(held()).findings;
    expect(finding?.condition).to.deep.equal({ type: 'Ready', reason: 'StaleRecord' });
    expect(finding?.because).to.contain('The newest data is on pg2');
  });

  it('names a promoted server that crashed before it stored its term', () => {
    const servers = [
      ...running().record.spec.servers,
      { name: 'pg3', node: { hostname: 'n3' }, port: 5432 },
    ];
    const trio = running({ servers });
    const old = { lineage: getRecordTermHistory(trio.state!), written: [] };
    const next = { lineage: getRecordTermHistory({ ...trio.state!, term: 2 }), written: [] };
    const both = stopped(stopped(trio, 'pg1', old), 'pg3', old);
    const all = withReport(stopped(both, 'pg2', next), 'pg2', {
      postgres: { ...stoppedReport('shut down in recovery'), standbySignal: true } as never,
    });
    const view = (timeline: number): ClusterView => {
      const crashed = stoppedReport('in production') as { control: object };
      const postgres = { ...crashed, control: { ...crashed.control, timeline } } as never;
      const situation = withReport(all, 'pg3', { postgres });
      return buildClusterView(situation, situation.state!);
    };
    expect(findServerWithNewestData(view(2))?.name).to.equal('pg3');
    expect(findServerWithNewestData(view(1))?.name).to.equal('pg2');
  });

  it('stops a running server of an earlier release in a term that it accepts', () => {
    const currentAssignment = {
      leaderEpoch: 1,
      term: 3,
      task: 'primary',
      contract: null,
      rollCall: null,
    } as const;
    const after = afterRecord(withReport(running(), 'pg2', { currentAssignment }));
    const assignment = findAssignment(buildClusterView(after, after.state!), 'pg2');
    expect([assignment?.term, assignment?.task.kind]).to.deep.equal([3, 'stop']);
  });

  it('drops an outdated guarantee and switchover without stopping the cluster', () => {
    const set = { number: 1, names: ['pg2'] };
    const old = withState(switchover().stopping, {
      sync: { wanted: set, guaranteed: set, barrier: null },
    });
    const ledger = { lineage: { ...getRecordTermHistory(old.state!), revision: 50 }, written: [] };
    const { sync, change, contract, rollback } = afterRecord(
      withReport(old, 'pg2', { ledger }),
    ).state!;
    expect(sync).to.deep.equal({ wanted: set, guaranteed: null, barrier: null });
    expect([change, contract, rollback]).to.deep.equal([null, null, null]);
  });
});

describe('adoption of volumes with a ledger', () => {
  function adopt(first: VolumeLedger, second: VolumeLedger): ClusterState {
    const before = running();
    const blank = {
      ...createInitialClusterState('orders', before.state!.uid, 1),
      image: before.state!.image,
      usesDefaultDurability: true,
    };
    return afterRecord(stopped(stopped({ ...before, state: blank }, 'pg1', first), 'pg2', second))
      .state!;
  }
  const ledger = (ids: string): VolumeLedger => ({ lineage: lineage(ids), written: [] });

  it('continues after the highest term, even if its promotion never happened', () => {
    const { term, rollback } = adopt(ledger('ab'), ledger('abc'));
    expect([term, rollback]).to.deep.equal([4, null]);
  });

  it("waits for the end of a crashed standby's WAL, which its control data understates", () => {
    const before = running();
    const state = {
      ...createInitialClusterState('orders', before.state!.uid, 1),
      image: before.state!.image,
      usesDefaultDurability: true,
    };
    const postgres = { ...stoppedReport('in archive recovery', '0/2000000'), standbySignal: true };
    const found = withReport(stopped({ ...before, state }, 'pg1', ledger('a')), 'pg2', {
      postgres,
      ledger: ledger('a'),
    });
    expect(decide(found).because).to.contain('pg2 is still reading its WAL');
    expect(decide(withReport(found, 'pg2', { walEndLsn: '0/4000000' })).because).to.contain(
      'pg2 has newer data',
    );
  });

  it('starts no server if the volumes have different histories', () => {
    expect(adopt(ledger('axy'), ledger('ab')).rollback?.reason).to.equal('StaleRecord');
  });

  it('starts no server if the primary came from a snapshot', () => {
    const mark = { term: 1, bootId: 'a', tick: 1 };
    const state = adopt(
      { ...ledger('a'), written: [mark] },
      { ...ledger('a'), witnessed: { ...mark, tick: 2 } },
    );
    expect(state.rollback?.reason).to.equal('PrimaryRolledBack');
  });
});

describe('pgswarm resolve', () => {
  async function resolve(
    situation: ClusterSnapshot,
    ...words: readonly string[]
  ): Promise<{ text: string; state: ClusterState }> {
    const [place, output] = [await world(situation), recordingOutput()];
    await runCli(['resolve', 'orders', ...words], portsOf(place, output));
    const record = await place.store.read<ClusterState>(stateRecordName('orders'));
    return { text: output.text(), state: record!.value };
  }
  const KEEP = ['--keep', 'pg2', '--accept-data-loss', '--yes', '--wait', '1'];

  const refusals = [
    ['no server is named', held, [], '--keep pg2 --accept-data-loss'],
    ['it lists what could be lost', held, [], 'pg1 may have commits that pg2 lacks'],
    [
      'a standby cannot be examined',
      () => withReport(running(), 'pg2', null),
      [],
      'could have newer data: pg2',
    ],
    ['data loss is not accepted', held, ['--keep', 'pg1', '--yes'], 'pg2 has the newest data'],
    ['the choice is not confirmed', held, KEEP.slice(0, 3), 'Use --yes'],
    ['the server is down', () => withReport(held(), 'pg2', null), KEEP, 'pg2 is not responding'],
    ['the cluster is healthy', running, KEEP, 'No rollback'],
  ] as const;
  for (const [when, create, words, expected] of refusals) {
    it(`changes nothing if ${when}`, async () => {
      const situation = create();
      const { text, state } = await resolve(situation, ...words);
      expect(text).to.contain(expected);
      expect(state).to.deep.equal(situation.state);
    });
  }

  it('requests reclones that cannot be cancelled, even after they are requested again', async () => {
    const { state } = await resolve(held(), ...KEEP);
    const output = recordingOutput();
    const ports = portsOf(await world({ ...held(), state }), output);
    await runCli(['reclone', 'orders', 'pg1', '--replace-data', '--yes'], ports);
    await runCli(['reclone', 'orders', 'pg1', '--cancel'], ports);
    expect(output.text()).to.contain('Recloning pg1').and.to.contain('Cannot cancel the reclone');
  });

  it('keeps the other servers stopped during the promotion, which can be cancelled', async () => {
    const tasks = (state: ClusterState): unknown =>
      ['pg1', 'pg2'].map(
        (name) => findAssignment(buildClusterView(held(), state), name)?.task.kind,
      );
    const { state } = await resolve(held(), ...KEEP);
    expect([state.term, Object.keys(state.reclones)]).to.deep.equal([3, ['pg1']]);
    expect(tasks(state)).to.deep.equal(['stop', 'primary']);
    expect(tasks((await resolve({ ...held(), state }, '--cancel')).state)).to.deep.equal([
      'stop',
      'stop',
    ]);
  });
});

function keepPg2(situation: ClusterSnapshot): ClusterState {
  const view = buildClusterView(situation, situation.state!);
  return resolveRollback(view, view.servers[1]!, 'alice');
}

describe('a rollback combined with a move to new storage', () => {
  const to = { data: { path: '/mnt/new' } };
  const moving = (server: string): ClusterSnapshot =>
    withState(held(), { storageMove: { server, to } });

  it('keeps the chosen server on the disk that was examined', () => {
    const state = keepPg2(withState(moving('pg2'), { volumes: { pg2: { volumeId: 'old' } } }));
    expect(buildClusterView(held(), state).primary?.spec.storage).to.deep.equal(to);
    expect(state.storageMove).to.equal(null);
  });

  it('does not treat a server as empty while its old disk is unmounted', () => {
    const situation = withReport(withState(running(), moving('pg1').state!), 'pg1', {
      volume: { kind: 'empty' },
      postgres: { state: 'stopped', control: null, standbySignal: false },
    });
    const view = buildClusterView(situation, situation.state!);
    expect(listDataLossRisks(view, view.servers[1]!)).to.deep.equal([
      'the data on pg1 could not be examined',
    ]);
    expect(keepPg2(situation).reclones).to.have.keys('pg1');
  });

  it('still reclones discarded data after a move is cancelled', async () => {
    const state = beginStorageMove(keepPg2(held()), { server: 'pg1', to });
    const place = await world({ ...held(), state });
    await runCli(['reclone', 'orders', 'pg1', '--cancel'], portsOf(place, recordingOutput()));
    const { value } = (await place.store.read<ClusterState>(stateRecordName('orders')))!;
    expect([value.storageMove, value.reclones['pg1']?.isRequired]).to.deep.equal([null, true]);
  });

  it('detects a record that missed the move', () => {
    const before = running().state!;
    const after = advanceTermHistory(before, commitStorageMove(before, { server: 'pg2', to }), '');
    expect(
      checkRecordFreshness(getRecordTermHistory(before), getRecordTermHistory(after)),
    ).to.equal('behind');
  });
});

describe("an instance manager's ledger", () => {
  const createKeeper = (initial: VolumeLedger | null): LedgerKeeper =>
    new LedgerKeeper({
      storage: { initial, write: () => Promise.resolve() },
      bootId: 'a',
      log: createLogger({ silent: true }),
      onChange: () => undefined,
    });
  function responseFor(server: string): HeartbeatResponse {
    const assignment = findAssignment(buildClusterView(running(), running().state!), server)!;
    return { assignment, leaseMs: null, positions: {}, archivePauseMs: null };
  }

  it('keeps the lineage of discarded data until the reclone has finished', () => {
    const keeper = createKeeper({ lineage: lineage('ab'), written: [] });
    const response = responseFor('pg2');
    const assignment = { ...response.assignment, isDataDiscarded: true as const };
    keeper.accept({ ...response, assignment }, stoppedReport('shut down'), true);
    expect(keeper.report().ledger?.lineage).to.deep.equal(lineage('ab'));
    keeper.accept(response, stoppedReport('shut down'), true);
    expect(keeper.report().ledger?.lineage).to.deep.equal(assignment.lineage);
  });

  it('stores a new term that arrives during a write, without another heartbeat', async () => {
    const written: VolumeLedger[] = [];
    const keeper = new LedgerKeeper({
      storage: { initial: null, write: (ledger) => Promise.resolve(void written.push(ledger)) },
      bootId: 'a',
      log: createLogger({ silent: true }),
      onChange: () => undefined,
    });
    const response = responseFor('pg2');
    for (const ids of ['a', 'ab']) {
      const assignment = { ...response.assignment, lineage: lineage(ids) };
      keeper.accept({ ...response, assignment }, stoppedReport('shut down'), true);
    }
    await new Promise(setImmediate);
    expect(written.map((each) => each.lineage)).to.deep.equal([lineage('a'), lineage('ab')]);
  });

  describe('with the notice of an override', () => {
    const response = responseFor('pg2');
    const end = { term: response.assignment.term, timeline: 1, lsn: '0/5000' };
    const accept = (keeper: LedgerKeeper, changes: Partial<Assignment> = {}): void =>
      keeper.accept(
        { ...response, assignment: { ...response.assignment, ...changes } },
        stoppedReport('shut down'),
        true,
      );

    it('keeps the latest notice, also after a heartbeat and a restart', () => {
      const keeper = createKeeper({ lineage: lineage('a'), written: [] });
      const earlierTerm = { ...end, term: end.term - 1, lsn: '0/9000' };
      for (const each of [{ ...end, lsn: '0/3000' }, end, { ...end, lsn: '0/4000' }, earlierTerm]) {
        keeper.recordOverrideNotice(each);
      }
      accept(keeper);
      expect(createKeeper(keeper.report().ledger!).report().primaryOverrideNotice).to.deep.equal(
        end,
      );
    });

    it('reports it without a ledger, and stores it once the server has data', () => {
      const keeper = createKeeper(null);
      keeper.recordOverrideNotice(end);
      expect(keeper.report()).to.deep.equal({ primaryOverrideNotice: end });
      accept(keeper);
      expect(keeper.report().ledger?.overrideNotice).to.deep.equal(end);
    });

    it('forgets it in a later term, and when a user discards the data', () => {
      for (const changes of [{ term: end.term + 1 }, { isDataDiscarded: true as const }]) {
        const keeper = createKeeper({ lineage: lineage('a'), written: [], overrideNotice: end });
        accept(keeper, changes);
        expect(keeper.report()).not.to.have.property('primaryOverrideNotice');
      }
    });
  });

  it('tells the primary what a standby has received, unless its WAL is foreign', () => {
    const standby = buildClusterView(running(), running().state!).servers[1]!.asStandby!;
    const postgres = { ...standby, receiver: null, receivedLsn: '7/100' };
    const reached = (changes: object): unknown =>
      selectProgressMarkersToSend(
        buildClusterView(withReport(running(), 'pg2', { postgres, ...changes }), running().state!),
        'pg1',
      ).reached ?? [];
    expect(reached({})).to.deep.include({ timeline: 1, lsn: '7/100' });
    expect(reached({ strayLsn: '7/0' })).not.to.deep.include({ timeline: 1, lsn: '7/100' });
  });

  it("waits for the standbys' marks only before the primary's first start", () => {
    const keeper = createKeeper(null);
    const response = { ...responseFor('pg1'), marks: { isIncomplete: true as const } };
    keeper.accept(response, stoppedReport('shut down'), true);
    expect(keeper.blockedActions).to.deep.equal(['start-primary']);
    keeper.accept(
      response,
      buildClusterView(running(), running().state!).primary!.asPrimary!,
      true,
    );
    keeper.accept(response, stoppedReport('in production'), true);
    expect(keeper.blockedActions).to.deep.equal([]);
  });
});

describe('an archive with a discarded history', () => {
  let root: string;
  beforeEach(() => (root = mkdtempSync(join(tmpdir(), 'pgswarm-rollback-'))));
  afterEach(() => rmSync(root, { recursive: true }));

  it("hides timelines above the primary's, except during a promotion", async () => {
    const socket = join(root, 'wal');
    const directory = timelineHistoryDirectory(socket);
    mkdirSync(directory);
    writeFileSync(join(root, 'history'), '1\t0/3000100\tno recovery target specified\n');
    const log = createLogger({ silent: true });
    const cache = new TimelineHistoryCache({
      socket,
      spoolDirectory: root,
      peers: { walInventories: [] },
      log,
    });
    await cache.load({ directory: root }, { kind: 'history', timeline: 2 }, join(root, 'history'));
    cache.limitTimeline(1);
    await cache.publish();
    expect(readdirSync(directory)).to.deep.equal(['00000002.history.hidden']);
    const mayReplay = (timeline: number): boolean =>
      cache.mayReplay(
        { kind: 'segment', timeline, segment: `0000000${timeline}0000000000000005` },
        2 ** 24,
      );
    expect([1, 2].map(mayReplay)).to.deep.equal([true, false]);
    await cache.withoutTimelineLimit(() => {
      expect(readdirSync(directory)).to.deep.equal(['00000002.history']);
      return Promise.resolve();
    });
  });

  it('is set aside only once if the reclone is retried', async () => {
    for (const name of ['old', 'new']) {
      mkdirSync(join(root, '7', name), { recursive: true });
      await moveArchiveAside(root, '7', 'resolve 2026');
    }
    expect(readdirSync(join(root, 'discarded-2026/7'))).to.deep.equal(['old']);
    expect(readdirSync(join(root, '7'))).to.deep.equal(['new']);
  });
});
