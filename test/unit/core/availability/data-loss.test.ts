/** A failover reports "no data lost" only with proof. */
import { expect } from 'chai';
import { formatDataLossHistory, summarizeDataLoss } from '../../../../src/cli/text/data-loss-text';
import { isDataLoss } from '../../../../src/core/availability/failover/data-loss';
import { decodeStateRecord } from '../../../../src/adapters/stored/state-record';
import {
  proveLosslessPromotion,
  type LosslessFailoverProof,
} from '../../../../src/core/availability/failover/loss-proof';
import { type WalDivergence, type Report } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type ClusterState } from '../../../../src/core/model/state';
import {
  recordDataLossAssessment,
  recordMeasuredDataLoss,
  describeLostTransactions,
} from '../../../../src/core/reconcile/transitions/losses';
import { dataLossRules } from '../../../../src/core/reconcile/rules/losses';
import {
  running,
  spec,
  stoppedReport,
  withReport,
  withSpec,
  withState,
} from '../../../support/world';
import {
  beginFailover,
  finishRoleChange,
  recordNewPrimary,
} from '../../../../src/core/reconcile/transitions/role-changes';

const pair = running();
const at = pair.now;
const LSN = '0/3000000';
const divergence: WalDivergence = {
  term: 1,
  timeline: 1,
  fromLsn: LSN,
  toLsn: '0/30000E0',
  bytes: 224,
  transactions: 2,
  firstCommitAt: at,
  lastCommitAt: at,
  keptIn: 'diverged/1',
};

const electing = (state: ClusterState, knownLsn: string | null = LSN): ClusterState =>
  beginFailover(state, { generation: 1, at, reason: 'lost', stopEvidence: 'exited', knownLsn });

function promoting(
  state: ClusterState,
  primary: string,
  proof: LosslessFailoverProof | null,
): ClusterState {
  const change = { ...state.change!, shutdownLsn: LSN };
  const named = recordNewPrimary(state, change, {
    primary,
    contract: null,
    sync: state.sync,
    override: null,
  });
  return recordDataLossAssessment(named, { proof, at, subscriptions: [] });
}

const finished = (state: ClusterState): ClusterState =>
  finishRoleChange(state, state.change!, { timeline: state.term, writeGapMs: null, at });
const failedOver = (
  proof: LosslessFailoverProof | null,
  knownLsn: string | null = LSN,
): ClusterState => finished(promoting(electing(pair.state!, knownLsn), 'pg2', proof));
const summary = ({ lastChange }: ClusterState): string => summarizeDataLoss(lastChange!);
const lines = ({ cluster, losses }: ClusterState): string =>
  formatDataLossHistory({ cluster, losses, givenUp: [] }, new Date(at)).join('\n');
const committing = (mode: string): ClusterSnapshot =>
  withSpec(pair, { postgres: { ...spec().postgres, parameters: { synchronous_commit: mode } } });
const currentAssignment = pair.observation.reports['pg1']!.report.currentAssignment!;

describe('the list of losses', () => {
  it('shows an actual loss in preference to later entries from a restore', () => {
    const [loss] = failedOver(null).losses;
    const restored = ['pg1', 'pg2', 'pg3'].map((server) => ({
      ...loss!,
      server,
      term: 9,
      isDiscarded: true as const,
    }));
    const status = { cluster: 'orders', losses: [loss!], givenUp: restored };
    const shown = formatDataLossHistory(status, new Date(at));
    expect(shown[0]).to.equal(
      lines({ ...pair.state!, losses: [loss!] }).replace(/\nRunbook.*/, ''),
    );
    expect(shown.at(-1)).to.equal('Runbook: docs/runbooks/DataLost.md');
  });
});

/** The state after the rules have seen this report of pg1. */
function rejoined(state: ClusterState, report: Partial<Report>, base = pair): ClusterState {
  const situation = withReport(base, 'pg1', {
    currentAssignment: { ...currentAssignment, term: state.term },
    ...report,
  });
  const [step] = dataLossRules.flatMap(
    (rule) => rule.evaluate(buildClusterView(situation, state))?.steps ?? [],
  );
  return step?.kind === 'record' ? step.next : state;
}

describe('the data loss of a failover', () => {
  it('is unknown without proof, even if the standby had all reported WAL', () => {
    expect(summary(failedOver(null))).to.equal('data loss unknown');
    expect(summary(failedOver(null, null))).to.equal('data loss unknown');
    expect(summary(failedOver(null, '0/3000010'))).to.equal('data loss unknown (at least 16 B)');
    expect(lines(failedOver(null))).to.match(
      /^possible data loss in term 1, .*not yet measured on pg1\nRunbook: \S+$/,
    );
  });

  it('is corrected to the measured amount once', () => {
    const state = rejoined(failedOver(null), { divergence });
    expect(summary(state)).to.equal('224 B lost');
    expect(state.losses).to.have.length(1);
    expect(rejoined(state, { divergence, losslessTerm: 1 })).to.equal(state);
  });

  it('is corrected to zero when the old primary has verified its WAL', () => {
    const state = rejoined(failedOver(null, '0/3000010'), { losslessTerm: 1 });
    expect(state.lastChange).to.include({ loss: 'none', lostBytes: 0 });
    expect(state.losses).to.deep.equal([]);
  });

  it('stays unknown if the old primary returns without evidence for that term', () => {
    for (const report of [{}, { losslessTerm: 7 }, { losslessTerm: 1, currentAssignment }]) {
      expect(summary(rejoined(failedOver(null), report))).to.equal('data loss unknown');
    }
  });

  it('stays unknown if commits are acknowledged before they are flushed', () => {
    const after = (mode: string): string =>
      summary(rejoined(failedOver(null), { losslessTerm: 1 }, committing(mode)));
    expect([after('off'), after('local')]).to.deep.equal(['data loss unknown', 'no data lost']);
  });

  it('stays unknown if SQL has made unflushed commits a default', () => {
    const after = (mode: string): string => {
      const situation = withReport(pair, 'pg2', { commitDefaults: [mode] });
      return summary(rejoined(failedOver(null), { losslessTerm: 1 }, situation));
    };
    expect([after('OFF'), after('local')]).to.deep.equal(['data loss unknown', 'no data lost']);
  });

  it('is not ruled out by synchronous replication if SQL has lowered a default', () => {
    const set = { number: 1, names: ['pg2'] };
    const state = { ...pair.state!, sync: { wanted: set, guaranteed: set, barrier: null } };
    const evidence = (server: string, mode: string): LosslessFailoverProof | null => {
      const view = buildClusterView(withReport(pair, server, { commitDefaults: [mode] }), state);
      const candidate = { server: view.servers[1]!, receivedLsn: LSN, priority: 100 };
      return proveLosslessPromotion(view, candidate);
    };
    expect(evidence('pg1', 'remote_apply')).to.equal('synchronous');
    expect(evidence('pg1', 'local')).to.equal(null);
    expect(evidence('pg2', 'off')).to.equal(null);
  });

  it('takes the WAL of another standby as a lower bound, and counts it once', () => {
    const state = recordMeasuredDataLoss(
      failedOver(null),
      'pg3',
      { ...divergence, bytes: 100 },
      at,
    );
    expect(summary(state)).to.equal('data loss unknown (at least 100 B)');
    expect(summary(rejoined(state, { divergence }))).to.equal('224 B lost');
  });

  it('includes the loss of a promotion that it interrupted', () => {
    const first = promoting(electing(pair.state!), 'pg2', null);
    const state = finished(promoting(electing(first), 'pg3', 'synchronous'));
    expect(state.lastChange).to.deep.include({ loss: 'unknown', terms: [1, 2] });
    expect(summary(rejoined(state, { losslessTerm: 1 }))).to.equal('no data lost');
  });

  it('is not resolved by evidence about the previous failover', () => {
    const second = finished(promoting(electing(failedOver(null)), 'pg3', null));
    const state = rejoined(second, { losslessTerm: 1 });
    expect(summary(state)).to.equal('data loss unknown');
    expect(state.losses.map(({ server }) => server)).to.deep.equal(['pg2']);
  });

  it('excludes commits that were still waiting for a synchronous standby', () => {
    const state = rejoined(failedOver('synchronous'), { divergence });
    expect(summary(state)).to.equal('no data lost');
    expect(lines(state)).to.match(/^unacknowledged commits discarded in term 1/);
  });

  it('is not raised by commits that a later restore has discarded on purpose', () => {
    const ledger = {
      lineage: { recordId: 'other', revision: 0, terms: [] },
      written: [],
      confirmed: { term: 1, lsns: { pg1: divergence.toLsn, pg2: divergence.toLsn } },
    };
    const kinds = (state: ClusterState, more: Partial<WalDivergence>): unknown =>
      rejoined(
        { ...state, restoredTerms: [2] },
        { divergence: { ...divergence, ...more }, ledger },
      ).losses.map(isDataLoss);
    expect(kinds(failedOver('synchronous'), { isRestorePoint: true })).to.deep.equal([false]);
    expect(kinds(failedOver('synchronous'), {})).to.deep.equal([true]);
    expect(kinds(failedOver(null), { isRestorePoint: true })).to.deep.equal([true]);
  });

  it('excludes the commits of a manual promotion, which are reported separately', () => {
    const state = rejoined(failedOver('synchronous'), {
      divergence: { ...divergence, isManual: true },
    });
    expect(summary(state)).to.equal('no data lost');
    expect(lines(state)).to.match(/^data from a manual promotion lost .*2 transactions.*\nRunbook/);
  });

  it('is unknown if an earlier release began a promotion without assessing it', () => {
    const assessed = { ...promoting(electing(pair.state!), 'pg2', null), image: null };
    const { assessedTerm: _, ...change } = assessed.change!;
    expect(assessed.losses).to.have.length(1);
    expect(decodeStateRecord({ ...assessed, change, losses: [] })).to.deep.equal(assessed);
    expect(decodeStateRecord(assessed)).to.deep.equal(assessed);
  });

  it('is unknown or measured in a record of an earlier release', () => {
    const state = failedOver(null);
    const lastChange = {
      kind: 'failover',
      from: 'pg1',
      to: 'pg2',
      writeGapMs: null,
      lostBytes: 0,
      at,
    };
    const read = (losses: ClusterState['losses']): ClusterState =>
      decodeStateRecord({ ...state, lastChange, losses });
    expect(summary(read([]))).to.equal('data loss unknown');
    expect(read([]).losses).to.deep.equal(state.losses);
    expect(summary(read([{ ...state.losses[0]!, measured: divergence }]))).to.equal('224 B lost');
  });
});

describe('the proof that a promotion loses nothing', () => {
  const state = electing(pair.state!);
  const proof = (
    situation: ClusterSnapshot,
    changes: Partial<ClusterState> = {},
  ): LosslessFailoverProof | null => {
    const changed = withState(situation, { ...state, ...changes });
    const view = buildClusterView(changed, changed.state!);
    return proveLosslessPromotion(view, {
      server: view.servers[1]!,
      receivedLsn: LSN,
      priority: 1,
    });
  };

  it('is synchronous replication, if it covers all commits and was not overridden', () => {
    const set = { number: 1, names: ['pg2'] };
    const sync = { wanted: set, guaranteed: set, barrier: null };
    const request = {
      to: 'pg2',
      at,
      by: 'ada',
      waitMs: 3_600_000,
      acceptsLoss: true,
      primaryIsDead: true,
    };
    expect(proof(pair, { sync })).to.equal('synchronous');
    expect(proof(pair)).to.equal(null);
    expect(proof(pair, { sync, request })).to.equal(null);
    expect(proof(committing('local'), { sync })).to.equal(null);
  });

  it('is a clean shutdown whose WAL the standby has received', () => {
    const stopped = (clusterState: string, endLsn: string, timeline = 1): ClusterSnapshot =>
      withReport(pair, 'pg1', {
        currentAssignment: { ...currentAssignment, task: 'stop', rollCall: state.change!.id },
        postgres: stoppedReport(clusterState, endLsn, timeline),
      });
    expect(proof(stopped('shut down', LSN))).to.equal('clean-shutdown');
    expect(proof(stopped('shut down', '0/3000010'))).to.equal(null);
    expect(proof(stopped('shut down', LSN, 2))).to.equal(null);
    expect(proof(stopped('in production', LSN))).to.equal(null);
  });
});

describe('the number of lost transactions', () => {
  const describeCount = (transactions: number, more: object = {}): string =>
    describeLostTransactions({ transactions, ...more } as WalDivergence);

  it('is a lower bound if part of the WAL is missing', () => {
    expect(describeCount(3)).to.equal('3 transactions');
    expect(describeCount(3, { isIncomplete: true })).to.equal('at least 3 transactions');
    expect(describeCount(0, { isIncomplete: true })).to.equal('an unknown number of transactions');
  });
});
