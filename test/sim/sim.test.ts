/** Checks that the simulation is deterministic, and that brief faults cost no cluster its primary. */
import { expect } from 'chai';
import sinon from 'sinon';
import {
  matchesRecordedDecision,
  replayDecisions,
} from '../../src/core/reconcile/leader-memory/recording';
import { Network } from './kernel/network';
import { recordAll } from './replays';
import { runSeed, type RunOptions } from './run';

/** Without the 400 ms stop budget and full-length leases, 6 of 7 seeds lose their primary. */
const BUSY_SEEDS = 15;
/** Each of these seeds stops a primary that requires a promise from every peer. */
const LOST_SEEDS = 5;
/**
 * These seeds lose their primary if it adopts a contract in the last second of an operator's
 * leadership.
 */
const TAKEN_BACK_SEEDS: readonly number[] = [2, 7, 15];
const MINUTE = 60_000;

/** These faults do nothing unless the cluster is healthy, so check that they interrupted Raft. */
async function expectSteadyWithoutLeader(
  seed: number,
  options: Pick<RunOptions, 'faults' | 'faultsMs'>,
): Promise<void> {
  const cut = sinon.spy(Network.prototype, 'cut');
  const { violation } = await runSeed(seed, {
    servers: 3,
    ttlMs: 5_000,
    trace: null,
    invariant: 'L2',
    ...options,
  }).finally(() => cut.restore());
  expect(violation).to.equal(null);
  const channels = cut.args.flatMap(([each]) => each.channels ?? []);
  expect(channels, `seed ${seed}`).to.include('raft');
}

describe('simulated clusters', () => {
  it('have the same history for the same seed', async () => {
    const history = async (): Promise<readonly string[]> => {
      const lines: string[] = [];
      await runSeed(5, { servers: 3, trace: (...line) => lines.push(line.join(' ')) });
      return lines;
    };
    expect(await history()).to.deep.equal(await history());
  }).timeout(10 * MINUTE);

  it('produce the same decisions when their recordings are replayed', async () => {
    const recorder = recordAll();
    for (const seed of [3, 6]) await runSeed(seed, { servers: null, trace: null });
    recorder.end();
    const decisions = recorder.recordings().flatMap(replayDecisions);
    expect(decisions.length).to.be.greaterThan(100);
    expect(decisions.filter((each) => !matchesRecordedDecision(each)).slice(0, 3)).to.deep.equal(
      [],
    );
  }).timeout(10 * MINUTE);

  it('keep their primary (L2) when every process waits up to 1.2 s for the CPU', async () => {
    const first = Array.from({ length: BUSY_SEEDS }, (_, index) => index + 1);
    // In these seeds, several long waits follow each other.
    for (const seed of [...first, 303, 361, 432, 438, 528]) {
      const course = { servers: null, ttlMs: 5_000, faults: ['machines are busy'], trace: null };
      const { violation } = await runSeed(seed, { ...course, invariant: 'L2' });
      expect(violation).to.equal(null);
    }
  }).timeout(10 * MINUTE);

  it('keep their primary (L2) when one of two standbys fails without an operator leader', async () => {
    for (let seed = 1; seed <= LOST_SEEDS; seed += 1) {
      const faults = ['standby fails without an operator leader'];
      await expectSteadyWithoutLeader(seed, { faults });
    }
  }).timeout(10 * MINUTE);

  it('keep their primary (L2) when a standby rejoins without an operator leader', async () => {
    for (const seed of TAKEN_BACK_SEEDS) {
      const faults = ['standby rejoins without an operator leader'];
      await expectSteadyWithoutLeader(seed, { faults, faultsMs: 3 * MINUTE });
    }
  }).timeout(10 * MINUTE);
});
