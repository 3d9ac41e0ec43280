/** Runs the rollback scenarios. PGSWARM_SIM_ROLLBACK_SEEDS sets the number of seeds for each. */
import { expect } from 'chai';
import * as evidenceModule from '../../src/core/availability/outdated-state/evidence';
import * as ledgerModule from '../../src/core/availability/outdated-state/ledger';
import * as lineageModule from '../../src/core/availability/outdated-state/lineage';
import * as resolutionModule from '../../src/core/reconcile/transitions/resolution';
import { LedgerKeeper } from '../../src/instance/outdated-state/ledger-keeper';
import { LeaderElection } from '../../src/operator/leadership';
import { replaced } from './mutants';
import { runRollback, SCENARIOS, type Scenario } from './rollback';

const SEEDS = Number(process.env['PGSWARM_SIM_ROLLBACK_SEEDS'] ?? 1);
const MUTANT_SEEDS_MAX = 10;

type Install = () => () => void;

const { checkRecordFreshness: checkRecordFreshness, latestTerm } = lineageModule;
const { resolveRollback } = resolutionModule;

const blindOperator: Install = () => replaced(evidenceModule, { detectRollback: () => null });
const judging =
  (judge: typeof checkRecordFreshness): Install =>
  () =>
    replaced(lineageModule, { checkRecordFreshness: judge });
const withoutFork: typeof resolveRollback = (...given) => {
  const next = resolveRollback(...given);
  return { ...next, rollback: { ...next.rollback!, forkAbove: 0 } };
};

const MUTANTS: readonly (readonly [defect: string, invariant: string, Scenario, ...Install[]])[] = [
  // R2 must still hold here, because the instance managers refuse without the operator's help.
  ['the operator ignores the evidence', 'R3', 'a manager missed a failover', blindOperator],
  [
    'the instance managers also ignore it',
    'R2',
    'a manager missed a failover',
    blindOperator,
    () => replaced(LedgerKeeper.prototype, { check: () => null }),
  ],
  [
    'only term numbers are compared',
    'R2',
    'the stale record overtakes the term',
    judging((record, volume) =>
      latestTerm(volume).term > latestTerm(record).term ? 'stale' : 'current',
    ),
  ],
  [
    'revisions are ignored',
    'R4',
    'the record repeats a request within its term',
    judging((record, volume) => checkRecordFreshness(record, { ...volume, revision: 0 })),
  ],
  [
    'the leader keeps its rolled-back epoch',
    'R3',
    'a backup is restored while the servers run',
    () => replaced(LeaderElection.prototype, { recordEpoch: () => undefined }),
  ],
  [
    "the primary's marks are ignored",
    'R2',
    'the primary returns from a snapshot',
    () => replaced(ledgerModule, { isProgressMarkerMissing: () => false }),
  ],
  [
    'the kept server stays on its timeline',
    'L3',
    'a manager missed a failover',
    () => replaced(resolutionModule, { resolveRollback: withoutFork }),
  ],
];

describe('simulated rollbacks', function () {
  this.timeout(1_800_000);

  for (const scenario of Object.keys(SCENARIOS) as Scenario[]) {
    it(`lose no data and heal when ${scenario}`, async () => {
      for (let seed = 1; seed <= SEEDS; seed += 1) {
        expect(await runRollback(scenario, seed), `seed ${seed}`).to.equal(null);
      }
    });
  }

  for (const [defect, invariant, scenario, ...installs] of MUTANTS) {
    it(`violate ${invariant} when ${defect}`, async () => {
      const undos = installs.map((install) => install());
      try {
        let violation: string | null = null;
        for (let seed = 1; violation === null && seed <= MUTANT_SEEDS_MAX; seed += 1) {
          violation = await runRollback(scenario, seed);
        }
        expect(violation).to.match(new RegExp(`^${invariant}:`));
      } finally {
        for (const undo of undos) undo();
      }
    });
  }
});
