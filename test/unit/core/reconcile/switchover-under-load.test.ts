/** At 100 MB/s of WAL, reports that were sampled 250 ms apart differ by 25 MB. */
import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { formatLsn, lsnToBytes } from '../../../../src/core/postgres/lsn';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { type AbortedSwitchover } from '../../../../src/core/model/state';
import { afterRecord, round, switchover, withReport, withState } from '../../../support/world';

const MEGABYTE = 1024n ** 2n;
const { pair, asked, checkpointing } = switchover();

/** Advances the primary by 100 MB, without updating the standby's own report. */
function withLag(
  situation: ClusterSnapshot,
  megabytes: bigint,
  replayDelayMs: number,
): ClusterSnapshot {
  const { postgres } = situation.observation.reports['pg1']!.report;
  if (postgres.state !== 'primary') throw new Error('pg1 is not the primary');
  const end = lsnToBytes(postgres.lsn) + 100n * MEGABYTE;
  const replayedLsn = formatLsn(end - megabytes * MEGABYTE);
  const standbys = postgres.standbys.map((row) => ({ ...row, replayedLsn, replayDelayMs }));
  return withReport(situation, 'pg1', { postgres: { ...postgres, lsn: formatLsn(end), standbys } });
}

function aged(situation: ClusterSnapshot, phaseMs: number, stalledMs: number): ClusterSnapshot {
  const { observation, nowMs } = situation;
  const times = { phaseSinceMs: nowMs - phaseMs, phaseProgressedAtMs: nowMs - stalledMs };
  return { ...situation, observation: { ...observation, ...times } };
}

const unfinished = withReport(checkpointing, 'pg1', { checkpointedFor: null });

describe('a switchover at a high WAL rate', () => {
  const cases: readonly (readonly [string, ClusterSnapshot, string])[] = [
    ['begins although the standby’s own report is older', withLag(asked, 0n, 1), 'begin'],
    ['stops the primary if the standby replays promptly', withLag(checkpointing, 8n, 80), 'stop'],
    [
      'waits for a standby that replays slowly',
      withLag(checkpointing, 8n, 5000),
      'await-checkpoint',
    ],
    ['waits while the lag exceeds maxLag', withLag(checkpointing, 20n, 200), 'await-checkpoint'],
    [
      'tolerates lag during a long checkpoint',
      aged(withLag(unfinished, 50n, 500), 3_600_000, 500),
      'await-checkpoint',
    ],
    [
      'tolerates lag just after a long checkpoint',
      aged(withLag(checkpointing, 50n, 500), 60_000, 2000),
      'await-checkpoint',
    ],
    [
      'gives up if the lag persists',
      aged(withLag(checkpointing, 50n, 500), 60_000, 11_000),
      'give-up',
    ],
    ['gives up if the checkpoint stalls', aged(unfinished, 3_600_000, 301_000), 'give-up'],
  ];
  for (const [name, situation, rule] of cases) {
    it(name, () => expect(decide(situation).rule).to.equal(`switchover-${rule}`));
  }
});

describe('a stalled checkpoint', () => {
  const message = 'the CHECKPOINT on pg1 has made no progress for more than 30 s';

  it('is reported during a switchover', () => {
    const stalled = withReport(unfinished, 'pg1', { isCheckpointStalled: true });
    expect(decide(stalled).because).to.equal(message);
  });

  it('raises a condition at other times', () => {
    const { findings } = decide(withReport(pair, 'pg1', { isCheckpointStalled: true }));
    const condition = { type: 'ServersReady', reason: 'CheckpointStalled' };
    expect(findings[0]).to.deep.equal({ rule: 'checkpoint-stalled', because: message, condition });
  });
});

describe('a switchover that is aborted after the primary was stopped', () => {
  const stopping = withReport(round(checkpointing).situation, 'pg1', {
    postgres: { state: 'stopping' },
  });
  const aborted = afterRecord(aged(stopping, 11_000, 11_000));
  const stoppedAtMs = Date.parse(checkpointing.now);
  const resumed = {
    ...withReport(aborted, 'pg1', pair.observation.reports['pg1']!.report),
    now: new Date(stoppedAtMs + 37_200).toISOString(),
  };

  it('records no downtime while the primary is still down', () => {
    expect(aborted.state?.abortedSwitchover?.hasCausedDowntime).to.equal(true);
    expect(decide(aborted).rule).not.to.equal('switchover-writes-resumed');
  });

  it('ends the promotion request, like an abort before the primary was stopped', () => {
    const request = {
      to: 'pg2',
      at: pair.now,
      by: 'ada',
      waitMs: 3_600_000,
      acceptsLoss: false,
      primaryIsDead: false,
    };
    const requestAfter = (situation: ClusterSnapshot): unknown =>
      afterRecord(aged(withState(situation, { request }), 301_000, 301_000)).state?.request;
    expect([stopping, unfinished].map(requestAfter)).to.deep.equal([null, null]);
  });

  it('distinguishes an order that did not arrive from a slow shutdown', () => {
    const { currentAssignment, postgres } = pair.observation.reports['pg1']!.report;
    const fenced = round(checkpointing).situation.observation.reports['pg1']!.report.postgres;
    const causes = [
      {},
      { currentAssignment, postgres },
      { currentAssignment },
      { currentAssignment, postgres: fenced },
    ].map(
      (report) =>
        afterRecord(aged(withReport(stopping, 'pg1', report), 11_000, 11_000)).state!
          .abortedSwitchover!.isDueToFailure,
    );
    expect(causes).to.deep.equal([undefined, true, true, true]);
  });

  it('distinguishes WAL that did not arrive from WAL that was not replayed', () => {
    const stopped = aged(round(checkpointing).situation, 11_000, 11_000);
    const { postgres } = stopped.observation.reports['pg2']!.report;
    if (postgres.state !== 'standby') throw new Error('pg2 is not a standby');
    const early = formatLsn(1n);
    const refusals = [early, postgres.receivedLsn].map((receivedLsn) => {
      const report = { postgres: { ...postgres, receivedLsn, replayedLsn: early } };
      return afterRecord(withReport(stopped, 'pg2', report)).state!.abortedSwitchover!;
    });
    expect(refusals.map((each) => each.isDueToFailure)).to.deep.equal([true, undefined]);
  });

  it('is retried a minute after writes have resumed, but only after a first failure', () => {
    const recorded = afterRecord(resumed);
    const ruleAt = (delayMs: number, change: Partial<AbortedSwitchover>): string =>
      decide({
        ...withState(recorded, {
          abortedSwitchover: { ...recorded.state!.abortedSwitchover!, ...change },
        }),
        now: new Date(Date.parse(resumed.now) + delayMs).toISOString(),
      }).rule;
    expect(ruleAt(59_000, { isDueToFailure: true })).to.equal('switchover-refused');
    expect(ruleAt(60_000, { isDueToFailure: true })).to.equal('switchover-begin');
    expect(ruleAt(600_000, { isDueToFailure: true, attempts: 2 })).to.equal('switchover-refused');
    expect(ruleAt(600_000, {})).to.equal('switchover-refused');
  });

  it('reports the downtime once writes have resumed', () => {
    const recorded = afterRecord(resumed);
    expect(recorded.state?.events.at(-1)?.message).to.include('write downtime up to 37200 ms');
    expect(decide(recorded).because).to.include('It interrupted writes for up to 38 s');
  });
});
