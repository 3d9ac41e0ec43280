import { expect } from 'chai';
import { convertObservationToLocalClock } from '../../../src/cli/cluster';
import { type ClusterObservation } from '../../../src/core/model/observation';
import { running } from '../../support/world';

const { reports, swarm } = running().observation;

/** The type makes sure that a new field is added here too. */
const observedAt = (atMs: number): Required<ClusterObservation> => ({
  reports: { pg1: { report: reports['pg1']!.report, seenAtMs: atMs } },
  swarm,
  ...{
    phaseSinceMs: atMs,
    phaseProgressedAtMs: atMs,
    requestSinceMs: atMs,
    acceptedAtMs: atMs,
    primaryTaskSinceMs: atMs,
  },
  writeGapMs: 700,
  primaryPosition: { term: 1, lsn: '0/1' },
  grants: [{ endsAtMs: atMs }],
  streamingSinceMs: { pg2: atMs },
  feeds: {
    pg2: {
      from: null,
      isStreaming: true,
      sinceMs: atMs,
      failure: { upstream: 'pg3', times: 1, atMs },
    },
  },
  lateSinceMs: { pg2: atMs },
  updates: { pg2: { atMs, bootId: 'boot' } },
  volumesForgottenAtMs: { pg2: atMs },
  volumesRemoved: [],
  leadingSinceMs: atMs,
  isCutOff: true,
  isOverlayFailing: true,
  unansweredAtMs: { pg2: atMs },
});

describe("the operator's observation in the CLI", () => {
  it('has all its times on the local clock', () => {
    const nowMs = 86_400_000;
    const answer = { status: null, observation: observedAt(nowMs - 60_000), nowMs };
    expect(convertObservationToLocalClock(swarm!, answer, 500)).to.deep.equal(observedAt(-59_500));
  });
});
