/** At 100 MB/s of WAL, reports that were sampled 250 ms apart differ by 25 MB. */
import { expect } from 'chai';
import { decide } from '../../src/core/decide';
import { formatLsn, lsnToBytes } from '../../src/core/postgres/lsn';
import { type ClusterSnapshot } from '../../src/core/situation';
import { switchover, withReport } from '../support/world';

const MEGABYTE = 1024n ** 2n;
const { asked, checkpointing } = switchover();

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
