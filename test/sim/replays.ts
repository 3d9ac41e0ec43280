/** Records entire leadership periods. The production recorder keeps only the most recent part. */
import sinon from 'sinon';
import { type DecisionRecording } from '../../src/core/reconcile/leader-memory/recording';
import { DecisionRecorder } from '../../src/operator/cluster/recorder';

interface Reel {
  readonly from: DecisionRecording['from'];
  readonly entries: DecisionRecording['entries'][number][];
}

/** Starts recording, and returns functions to read the recordings and to stop. */
export function recordAll(): {
  readonly recordings: () => readonly DecisionRecording[];
  readonly end: () => void;
} {
  const reels = new Map<DecisionRecorder, Reel>();
  const reelOf = (recorder: DecisionRecorder, from: DecisionRecording['from']): Reel => {
    const reel = reels.get(recorder) ?? { from, entries: [] };
    reels.set(recorder, reel);
    return reel;
  };
  const noted = sinon.stub(DecisionRecorder.prototype, 'recordEvent').callsFake(function (
    this: DecisionRecorder,
    ...[before, event, atMs]: Parameters<DecisionRecorder['recordEvent']>
  ) {
    reelOf(this, before).entries.push({ atMs, event });
  });
  const decided = sinon.stub(DecisionRecorder.prototype, 'recordDecision').callsFake(function (
    this: DecisionRecorder,
    ...[memory, { rule, because, steps }, situation]: Parameters<DecisionRecorder['recordDecision']>
  ) {
    const { nowMs: atMs, now, newUid, leaderEpoch, image, fingerprints } = situation;
    const given = { now, newUid, leaderEpoch, image, fingerprints };
    reelOf(this, memory).entries.push({ atMs, given, rule, because, steps: steps.length });
  });
  return {
    recordings: () =>
      [...reels.values()].map(
        (reel) => JSON.parse(JSON.stringify({ format: 1, ...reel })) as DecisionRecording,
      ),
    end: () => {
      noted.restore();
      decided.restore();
    },
  };
}
