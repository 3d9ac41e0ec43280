import { expect } from 'chai';
import sinon from 'sinon';
import { LocalState } from '../../src/instance/local-state';
import { planSyncStandbyUpdate } from '../../src/instance/next-action/maintenance-actions';
import * as overrideModule from '../../src/instance/next-action/sync-override';
import { LedgerKeeper } from '../../src/instance/outdated-state/ledger-keeper';
import { FAMILIES } from './families';
import { Random } from './kernel/random';
import {
  OBSTACLES,
  overrideBeforeTwoFailures,
  overrideLastingly,
  overrideUnobserved,
} from './override';
import { runSeed } from './run';

const run = async (seed: number) =>
  (await FAMILIES.faults(seed, { servers: null, trace: null })).violation;

const runUnobserved = async (seed: number, obstacle: (typeof OBSTACLES)[number]) =>
  (
    await runSeed(seed, {
      ...{ servers: seed % 2 === 0 ? 2 : 3, trace: null, ttlMs: 5000, faults: [], faultsMs: 0 },
      synchronous: { mode: 'any', number: 1, durability: 'required' },
      prelude: async (world) => await overrideUnobserved(world, new Random(seed), obstacle),
    })
  ).violation;

describe('a failover after a user has disabled synchronous replication', () => {
  afterEach(() => sinon.restore());

  it('loses no guaranteed commit if an operator could record the change', async () => {
    expect(await run(56)).to.equal(null);
  });

  it('loses no guaranteed commit if no operator leads', async () => {
    expect(await run(485240)).to.equal(null);
  });

  it('violates S3 if the primary does not restore the setting', async () => {
    sinon
      .stub(overrideModule, 'planPrimarySyncActions')
      .callsFake((facts, _, sync) => planSyncStandbyUpdate(facts, sync));
    expect((await run(485240))?.invariant).to.equal('S3');
  });

  for (const obstacle of OBSTACLES) {
    it(`waits for the primary if the standbys lack those commits (${obstacle})`, async () => {
      for (const seed of [1, 2, 3, 4]) {
        expect(await runUnobserved(seed, obstacle), `seed ${seed}`).to.equal(null);
      }
    });
  }

  for (const [name, prelude, servers, mode] of [
    ['the chosen standby fails too', overrideBeforeTwoFailures, 3, 'first'],
    ['the primary cannot undo the edit', overrideLastingly, 2, 'any'],
  ] as const) {
    it(`loses no guaranteed commit if ${name}`, async () => {
      for (const seed of [1, 2, 3, 4]) {
        const { violation } = await runSeed(seed, {
          ...{ servers, trace: null, ttlMs: 5000, faults: [], faultsMs: 0 },
          nodes: ['n1', 'n2', 'n3', 'n4', 'n5'],
          synchronous: { mode, number: 1, durability: 'required' },
          prelude: async (world) => await prelude(world, new Random(seed)),
        });
        expect(violation, `seed ${seed}: ${violation?.invariant}`).to.equal(null);
      }
    });
  }

  for (const obstacle of ['short cut', 'lasting cut', 'outage'] as const) {
    it(`violates S3 if no server reports the edit (${obstacle})`, async () => {
      sinon.stub(LedgerKeeper.prototype, 'recordOverrideNotice');
      const stub = sinon.stub(LocalState.prototype, 'report');
      stub.callsFake(function (this: LocalState, postgres) {
        const { syncOverride: _, ...report } = stub.wrappedMethod.call(this, postgres);
        return report;
      });
      expect((await runUnobserved(1, obstacle))?.invariant).to.equal('S3');
    });
  }
});
