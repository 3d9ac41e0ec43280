import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import { decide } from '../../../src/core/reconcile/decide';
import {
  createEmptyClusterCache,
  buildObservation,
  applyCacheEvent,
  type ClusterCacheState,
} from '../../../src/core/reconcile/leader-memory/memory';
import {
  matchesRecordedDecision,
  replayDecisions,
  type DecisionRecording,
} from '../../../src/core/reconcile/leader-memory/recording';
import { DecisionRecorder } from '../../../src/operator/cluster/recorder';
import { running, withSpec } from '../../support/world';
import { decodeRecording } from '../../../src/adapters/control/codec';

const pair = running();

/** An operator leader that receives both servers' reports and decides once per second. */
class Leader {
  readonly recorder = new DecisionRecorder();
  memory: ClusterCacheState = createEmptyClusterCache(0);
  #nowMs = 0;

  pass(seconds: number, record = pair.record): void {
    this.note({ kind: 'records', record, state: pair.state });
    for (let second = 0; second < seconds; second += 1) {
      this.#nowMs += 1000;
      const sequence = this.#nowMs;
      this.note({ kind: 'swarm', seen: { ...pair.observation.swarm!, seenAtMs: this.#nowMs } });
      for (const { report } of Object.values(pair.observation.reports)) {
        this.note({ kind: 'report', report: { ...report, sequence } });
      }
      const observation = buildObservation(this.memory);
      const situation = { ...pair, record, observation, nowMs: this.#nowMs };
      this.recorder.recordDecision(this.memory, decide(situation), situation);
    }
  }

  note(event: Parameters<typeof applyCacheEvent>[1]): void {
    this.recorder.recordEvent(this.memory, event, this.#nowMs);
    this.memory = applyCacheEvent(this.memory, event, this.#nowMs);
  }

  async recordings(): Promise<readonly DecisionRecording[]> {
    const packed = await this.recorder.recordings();
    return packed.map((each) => decodeRecording(JSON.parse(gunzipSync(each).toString())));
  }
}

describe('the decision recorder', () => {
  it('keeps the events around a change and omits steady periods', async () => {
    const leader = new Leader();
    leader.pass(600);
    const before = await leader.recordings();
    expect(before.flatMap(({ entries }) => entries).length).to.be.below(20);
    leader.pass(3, withSpec(pair, { primary: 'pg2' }).record);
    leader.pass(600);
    const decisions = (await leader.recordings()).flatMap(replayDecisions);
    expect(decisions.map(({ rule }) => rule)).to.include('switchover-begin');
    expect(decisions.filter((each) => !matchesRecordedDecision(each))).to.deep.equal([]);
    expect(decisions.length).to.be.below(30);
  });
});
