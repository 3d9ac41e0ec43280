/** Tests how reported replication statistics appear in the status and the metrics. */
import { expect } from 'chai';
import { formatReplicationStatus } from '../../../../src/cli/text/replication-text';
import { plainTextStyler } from '../../../../src/cli/text/output';
import { formatClusterStatus } from '../../../../src/cli/text/status-text';
import { collectServerSamples } from '../../../../src/core/reporting/metrics/server';
import { type StandbyReport, type StreamingStandby } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { decide } from '../../../../src/core/reconcile/decide';
import { buildClusterStatus, type ClusterStatus } from '../../../../src/core/reporting/status';
import { validateClusterFile } from '../../../../src/cli/documents';
import { running } from '../../../support/cli-ports';

const HELD = 'replay is paused; run pg_wal_replay_resume()';

/**
 * Builds a status in which pg1 streams to pg2. `seen` is the primary's view, `own` the standby's.
 */
function statusWith(
  seen: Partial<StreamingStandby>,
  own: Partial<StandbyReport> = {},
): ClusterStatus {
  const { spec } = validateClusterFile('examples/pair.yaml', []);
  const situation = running(spec!);
  const { pg1, pg2 } = situation.observation.reports;
  if (pg1?.report.postgres.state !== 'primary' || pg2?.report.postgres.state !== 'standby') {
    throw new Error('the pair does not run');
  }
  const [standby] = pg1.report.postgres.standbys;
  const primary = {
    ...pg1.report.postgres,
    lsn: '0/3000100',
    standbys: [{ ...standby!, ...seen }],
  };
  const reports = {
    pg1: { ...pg1, report: { ...pg1.report, postgres: primary } },
    pg2: { ...pg2, report: { ...pg2.report, postgres: { ...pg2.report.postgres, ...own } } },
  };
  const now: ClusterSnapshot = { ...situation, observation: { ...situation.observation, reports } };
  return buildClusterStatus(buildClusterView(now, now.state!), decide(now));
}

const MEASURED: Partial<StreamingStandby> = {
  sentLsn: '0/3000100',
  writtenLsn: '0/3000100',
  writeDelayMs: 0.31,
  flushedLsn: '0/3000100',
  flushDelayMs: 0.94,
  replayedLsn: '0/3000000',
  replayDelayMs: 1520,
  syncState: 'quorum',
};

describe('replication in the status', () => {
  it('shows each WAL position with its lag in bytes and time', () => {
    const lines = formatReplicationStatus(statusWith(MEASURED), plainTextStyler).split('\n');
    expect(lines).to.deep.equal([
      'orders  primary pg1 at 0/3000100 on timeline 1',
      '',
      'STANDBY  FROM  STATE      SYNC STATE  WAL       LSN        BEHIND  DELAY',
      'pg2      pg1   streaming  quorum      sent      0/3000100  0 B     -',
      '                                      written   0/3000100  0 B     0.3 ms',
      '                                      flushed   0/3000100  0 B     0.9 ms',
      '                                      replayed  0/3000000  256 B   1.5 s',
    ]);
  });

  it('omits fields that an older instance manager does not report', () => {
    const { servers } = statusWith({ sentLsn: '0/3000100', flushedLsn: null, replayedLsn: null });
    expect(servers[1]?.replication).to.deep.equal({
      from: 'pg1',
      state: 'streaming',
      positions: { sent: { lsn: '0/3000100', behindBytes: 0, delayMs: null } },
    });
    expect(servers[0]).not.to.have.property('replication');
  });

  it('shows blocked WAL replay even if no promotion is pending', () => {
    const status = statusWith(MEASURED, { heldBy: HELD });
    const line = `WAL replay on pg2 is blocked: ${HELD}`;
    expect(formatReplicationStatus(status, plainTextStyler)).to.include(line);
    const whole = formatClusterStatus({ status, operatorError: null }, new Date(), plainTextStyler);
    expect(whole).to.include(line);
    expect(status.servers[1]).to.include({ eligible: false, because: line });
  });

  it('exports metrics for each WAL position', () => {
    const [, pg2] = statusWith(MEASURED).servers;
    const samples = collectServerSamples('orders', pg2!).filter(({ name }) => /repl/.test(name));
    expect(
      samples.map(({ name, labels, value }) => [name, labels['position'], value]),
    ).to.deep.equal([
      ['pgswarm_server_replay_held', undefined, 0],
      ['pgswarm_server_replication_behind_bytes', 'sent', 0],
      ['pgswarm_server_replication_behind_bytes', 'written', 0],
      ['pgswarm_server_replication_delay_seconds', 'written', 0.00031],
      ['pgswarm_server_replication_behind_bytes', 'flushed', 0],
      ['pgswarm_server_replication_delay_seconds', 'flushed', 0.00094],
      ['pgswarm_server_replication_behind_bytes', 'replayed', 256],
      ['pgswarm_server_replication_delay_seconds', 'replayed', 1.52],
    ]);
  });
});

describe('replay lag', () => {
  const rows: readonly [string, Partial<StandbyReport>, number | null][] = [
    ['behind the primary', { replayedLsn: '0/3000000' }, 256],
    ['ahead of the primary', { replayedLsn: '0/4000000' }, null],
    ['on another timeline', { timeline: 4, replayedLsn: '0/3000000' }, null],
    ['of another database system', { systemIdentifier: '1', replayedLsn: '0/3000100' }, null],
  ];
  for (const [name, standby, expected] of rows) {
    it(`is ${expected ?? 'unknown'} for a disconnected standby ${name}`, () => {
      const { servers } = statusWith({ server: 'pg9' }, { ...standby, receiver: null });
      expect(servers[1]?.lagBytes).to.equal(expected);
    });
  }

  it("is zero for a streaming standby whose report is newer than the primary's", () => {
    expect(statusWith({}, { replayedLsn: '0/4000000' }).servers[1]?.lagBytes).to.equal(0);
  });
});
