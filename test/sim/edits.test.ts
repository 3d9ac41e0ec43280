/** Runs random pairs of cluster files, and verifies that the checks detect known faults. */
import { expect } from 'chai';
import * as membersModule from '../../src/core/availability/membership/members';
import * as removalModule from '../../src/core/availability/membership/removal';
import * as configurationModule from '../../src/core/reconcile/rules/configuration';
import * as imageRefusalsModule from '../../src/core/swarm/services/image-refusals';
import * as unreplicatedModule from '../../src/core/availability/restarts/unreplicated';
import { type ClusterView, type ServerView } from '../../src/core/model/situation';
import { type Spec } from '../../src/core/model/spec/spec';
import { runEditSeed } from './edits/run';
import { replaced } from './mutants';

const SEEDS = 20;
/** Seeds beyond those that have found a fault in the operator. */
const REGRESSIONS = [
  216, 283, 346, 353, 360, 545, 546, 632, 779, 787, 900, 906, 910, 913, 919, 1108, 1353, 1438, 1568,
  2385, 2506, 2511, 2708, 3107, 3199, 3304, 3540, 4588, 560067, 624580, 628886, 660174, 1000070,
  7700104,
];

const MUTANTS = [
  {
    name: 'a removed primary is not a member',
    invariant: 'E1',
    seed: 1,
    install: () => replaced(membersModule, { withActiveMembers: (spec: Spec) => spec }),
  },
  {
    name: 'a removed standby leaves the synchronous set before its successor is cloned',
    invariant: 'E5',
    seed: 105,
    install: () =>
      replaced(removalModule, {
        isRetiring: (server: ServerView, { primary }: ClusterView) =>
          server.isRemoved && server !== primary,
      }),
  },
  {
    name: 'the switchover does not wait for the update of its target',
    invariant: 'E4',
    seed: 539,
    install: () => replaced(configurationModule, { isUpdateExpected: () => false }),
  },
  {
    name: 'a refusal by a server with the old image blocks its update',
    invariant: 'E1',
    seed: 762,
    install: () =>
      replaced(imageRefusalsModule, { interpretRefusals: ({ report }: ServerView) => report }),
  },
  {
    name: 'an update always switches over',
    invariant: 'E7',
    seed: 906,
    install: () =>
      replaced(unreplicatedModule, {
        describeSwitchoverLoss: () => null,
        findInPlaceReason: () => null,
      }),
  },
] as const;

describe('simulated edits', function () {
  // These tests can be very slow when other processes compete for the CPU.
  this.timeout(1_800_000);

  it(`satisfy E1 to E7 with ${SEEDS} seeds`, async () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      expect((await runEditSeed(seed, null)).violation).to.equal(null);
    }
  });

  it('satisfy E1 to E7 if the image changes together with a preloaded library', async () => {
    for (let seed = 750; seed < 750 + SEEDS; seed += 1) {
      expect((await runEditSeed(seed, null)).violation).to.equal(null);
    }
  });

  for (const seed of REGRESSIONS) {
    it(`satisfy E1 to E7 with seed ${seed}`, async () => {
      expect((await runEditSeed(seed, null)).violation).to.equal(null);
    });
  }

  for (const { name, invariant, seed, install } of MUTANTS) {
    it(`violate ${invariant} if ${name}`, async () => {
      const restore = install();
      try {
        expect((await runEditSeed(seed, null)).violation?.invariant).to.equal(invariant);
      } finally {
        restore();
      }
    });
  }
});
