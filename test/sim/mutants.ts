/**
 * Deliberately incorrect variants of the protocol. Each mutant breaks one rule by replacing a
 * function or method, and an invariant checker must detect it.
 */
import { type TimelineHistory } from '../../src/core/postgres/timelines';
import * as failureModule from '../../src/core/availability/failover/primary-failure';
import * as assignmentModule from '../../src/core/reconcile/assignment';
import { PeerClient } from '../../src/adapters/control/peer-client';
import { LEADERSHIP_TIMING } from '../../src/core/availability/failover/leadership';
import * as contractModule from '../../src/core/availability/failover/contract';
import * as forcedPromotionModule from '../../src/core/availability/failover/forced-promotion';
import * as lossProofModule from '../../src/core/availability/failover/loss-proof';
import * as ruleOutModule from '../../src/core/availability/failover/fencing-quorum';
import * as promiseModule from '../../src/core/availability/failover/lease-extension';
import * as viewModule from '../../src/core/reconcile/build-view';
import * as sharedStorageModule from '../../src/core/swarm/storage/shared-storage';
import * as confirmedModule from '../../src/core/availability/replication/confirmed';
import * as syncModule from '../../src/core/availability/replication/sync';
import * as transitionsModule from '../../src/core/reconcile/transitions/role-changes';
import { type Rule } from '../../src/core/reconcile/rules/rule';
import { RULES } from '../../src/core/reconcile/decide';
import {
  type Assignment,
  type LeaseContract,
  type StandbyReport,
  type AssignedTask,
} from '../../src/core/model/protocol';
import { type SyncReplicationSpec } from '../../src/core/model/spec/spec';
import { type ServerView, type ClusterView } from '../../src/core/model/situation';
import { LeaderElection } from '../../src/operator/leadership';
import { LeaseKeeper } from '../../src/instance/lease/lease-keeper';
import { MachineClock } from './kernel/process';
import { SimWatchdog } from './world/watchdog';
import * as walModule from './world/wal';
import * as candidateWalModule from '../../src/core/availability/failover/candidate-wal';
import { replicationOf } from './world/world';
import { FAULTS } from './faults';
import { type Branch, type Position } from './world/wal';

export interface Mutant {
  /** Describes the defect. */
  readonly name: string;
  /** The invariant that must be violated. Other violations are ignored. */
  readonly invariant: string;
  /** The family of scenarios to run, which chooses its own faults and checks every invariant. */
  readonly family?: 'lasting' | 'requests';
  /** The faults that expose the defect. */
  readonly faults: readonly string[];
  readonly servers: 2 | 3 | null;
  readonly synchronous?: SyncReplicationSpec | false | null;
  readonly ttlMs?: number;
  readonly storage?: 'all';
  /** The maximum number of seeds to try. */
  readonly seedsMax: number;
  /** A seed that detected the defect before. It is tried first. */
  readonly caughtBy?: number;
  /** Installs the defect and returns a function that removes it. */
  readonly install: () => Undo;
}

type Undo = () => void;

/** Puts `members` into a module or a prototype, until the returned function is called. */
export function replaced<Target extends object>(
  target: Target,
  members: Partial<Record<keyof Target, unknown>>,
): () => void {
  const before = Object.keys(members).map(
    (name) => [name, Object.getOwnPropertyDescriptor(target, name)] as const,
  );
  for (const [name, value] of Object.entries(members)) {
    Object.defineProperty(target, name, { value, configurable: true, writable: true });
  }
  return () => {
    for (const [name, descriptor] of before) {
      if (descriptor !== undefined) Object.defineProperty(target, name, descriptor);
    }
  };
}

const together =
  (...undo: readonly (() => void)[]) =>
  (): void => {
    for (const each of undo) each();
  };

/** Makes the rules evaluate a modified view. */
const seenAs = (change: (view: ClusterView) => ClusterView): (() => void) => {
  const { buildClusterView } = viewModule;
  return replaced(viewModule, {
    buildClusterView: (...[situation, state]: Parameters<typeof buildClusterView>) =>
      change(buildClusterView(situation, state)),
  });
};

/** Makes the operator issue only lease contracts that require a promise from every peer. */
function withoutSkipping(): Undo {
  const strict =
    <Args extends unknown[]>(build: (...args: Args) => LeaseContract | null) =>
    (...args: Args): LeaseContract | null => {
      const contract = build(...args);
      if (contract === null) return null;
      const { maySkip: _, ...rest } = contract;
      return rest;
    };
  return replaced(contractModule, {
    desiredLeaseContract: strict(contractModule.desiredLeaseContract),
    initialLeaseContract: strict(contractModule.initialLeaseContract),
    assignedLeaseContract: strict(contractModule.assignedLeaseContract),
    restrictLeaseContract: strict(contractModule.restrictLeaseContract),
    // The original calls the unmodified functions of its own module.
    isLeaseContractAcknowledged: (view: ClusterView) =>
      contractModule.isSameLeaseContract(
        view.primary?.report?.currentAssignment?.contract ?? null,
        contractModule.assignedLeaseContract(view),
      ),
  });
}

/** Modifies the standbys' reports before the rules see them. */
const heardAs = (change: (standby: StandbyReport) => StandbyReport): Undo =>
  seenAs((view) => ({
    ...view,
    servers: view.servers.map((server) =>
      server.asStandby === null ? server : { ...server, asStandby: change(server.asStandby) },
    ),
  }));

const ANY_1: SyncReplicationSpec = { mode: 'any', number: 1, durability: 'required' };

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'a failover is reported as lossless without proof',
    invariant: 'S9',
    faults: ['node isolated'],
    servers: 3,
    synchronous: false,
    seedsMax: 20,
    caughtBy: 2,
    install: () => replaced(lossProofModule, { proveLosslessPromotion: () => 'clean-shutdown' }),
  },
  {
    name: 'an old copy on shared storage is deleted before the new primary has its own',
    invariant: 'S8',
    faults: ['switchover requested'],
    servers: 2,
    storage: 'all',
    seedsMax: 10,
    install: () =>
      replaced(sharedStorageModule, {
        buildIdleTask: (): AssignedTask => ({ kind: 'idle', holder: 'pg1', isOutdated: true }),
      }),
  },
  {
    name: 'the instance ignores its deadline',
    invariant: 'S1',
    faults: ['node isolated'],
    servers: null,
    seedsMax: 20,
    install: () =>
      together(
        replaced(LeaseKeeper.prototype, { refresh: () => undefined }),
        replaced(SimWatchdog.prototype, { setDeadline: () => undefined }),
      ),
  },
  {
    name: 'there is no watchdog outside of the instance manager',
    invariant: 'S1',
    faults: ['instance manager frozen'],
    servers: null,
    seedsMax: 40,
    install: () => replaced(SimWatchdog.prototype, { setDeadline: () => undefined }),
  },
  {
    name: 'the operator grants leases that outlast its leadership',
    invariant: 'S1',
    faults: ['node isolated'],
    servers: null,
    ttlMs: 10_000,
    caughtBy: 8,
    seedsMax: 60,
    install: (): Undo => {
      const leftMs = Object.getOwnPropertyDescriptor(LeaderElection.prototype, 'leftMs')
        ?.value as () => number;
      return replaced(LeaderElection.prototype, {
        leftMs(this: LeaderElection): number {
          return leftMs.call(this) > 0 ? 60_000 : 0;
        },
      });
    },
  },
  {
    name: 'a peer is promoted although it has promised to wait',
    invariant: 'S1',
    faults: ['server cut off from the operators'],
    servers: null,
    seedsMax: 60,
    install: () => replaced(promiseModule, { remainingLeaseExtensionMs: () => null }),
  },
  {
    name: 'promises remain valid after a peer is added',
    invariant: 'S1',
    faults: ['peers have promised, a contract changes, and the primary is cut off'],
    servers: 3,
    ttlMs: 5_000,
    caughtBy: 66,
    seedsMax: 100,
    // Skipping is disabled, because a promise from one of two peers would otherwise be sufficient.
    install: () =>
      together(
        replaced(promiseModule, { invalidatesLeaseExtensions: () => false }),
        withoutSkipping(),
      ),
  },
  {
    name: 'promises remain valid after the lease is shortened',
    invariant: 'S1',
    faults: ['peers have promised, a contract changes, and the primary is cut off'],
    servers: 2,
    ttlMs: 5_000,
    seedsMax: 20,
    install: () => replaced(promiseModule, { invalidatesLeaseExtensions: () => false }),
  },
  {
    name: 'one answer is enough for a promotion, although the primary may skip one of its peers',
    invariant: 'S1',
    faults: ['primary and one of its standbys cut off together'],
    servers: 3,
    synchronous: false,
    ttlMs: 5_000,
    seedsMax: 20,
    install: (): Undo => {
      const {
        getCurrentFencingQuorum: getCurrentFencingQuorum,
        getElectionFencingQuorum: getElectionFencingQuorum,
      } = ruleOutModule;
      const asIfNone = (view: ClusterView): ClusterView => ({
        ...view,
        state: { ...view.state, contract: needingAll(view.state.contract) },
      });
      return replaced(ruleOutModule, {
        getCurrentFencingQuorum: (view: ClusterView) => getCurrentFencingQuorum(asIfNone(view)),
        getElectionFencingQuorum: (rollCall: string, view: ClusterView) =>
          getElectionFencingQuorum(rollCall, asIfNone(view)),
      });
    },
  },
  {
    name: 'the state record omits that the primary may skip a peer',
    invariant: 'S1',
    faults: ['primary and one of its standbys cut off together'],
    servers: 3,
    synchronous: false,
    ttlMs: 5_000,
    seedsMax: 20,
    install: (): Undo => {
      const {
        assignedLeaseContract,
        desiredLeaseContract,
        restrictLeaseContract: restrictLeaseContract,
        initialLeaseContract,
      } = contractModule;
      return replaced(contractModule, {
        assignedLeaseContract: (view: ClusterView) => skippingOne(assignedLeaseContract(view)),
        desiredLeaseContract: (view: ClusterView) => needingAll(desiredLeaseContract(view)),
        restrictLeaseContract: (view: ClusterView) => needingAll(restrictLeaseContract(view)),
        initialLeaseContract: (...given: Parameters<typeof initialLeaseContract>) =>
          needingAll(initialLeaseContract(...given)),
      });
    },
  },
  {
    name: 'leases use a clock that stops during suspension',
    invariant: 'S1',
    faults: ['node suspended', 'server cut off from the operators'],
    servers: 2,
    synchronous: false,
    ttlMs: 5_000,
    seedsMax: 40,
    install: () =>
      replaced(MachineClock.prototype, {
        boottimeMs(this: MachineClock): number {
          return this.monotonicMs();
        },
      }),
  },
  {
    name: 'the term stays the same when the primary changes',
    invariant: 'S2',
    faults: ['node killed'],
    servers: null,
    seedsMax: 20,
    install: (): Undo => {
      const { recordNewPrimary } = transitionsModule;
      return replaced(transitionsModule, {
        recordNewPrimary: (...given: Parameters<typeof recordNewPrimary>) => ({
          ...recordNewPrimary(...given),
          term: given[0].term,
        }),
      });
    },
  },
  {
    name: 'a failover ignores the synchronous quorum',
    invariant: 'S3',
    faults: ['primary killed while the most advanced standby restarts'],
    servers: 3,
    synchronous: ANY_1,
    caughtBy: 2,
    seedsMax: 100,
    install: () =>
      replaced(syncModule, { checkFailoverQuorum: () => ({ isMet: true, missing: '' }) }),
  },
  {
    name: 'a standby is promoted without a guarantee',
    invariant: 'S16',
    faults: FAULTS.map(({ name }) => name),
    servers: 2,
    synchronous: null,
    caughtBy: 20,
    seedsMax: 200,
    install: (): Undo => {
      const { checkDataLoss } = candidateWalModule;
      return replaced(candidateWalModule, {
        checkDataLoss: (...[candidate, standbys, view]: Parameters<typeof checkDataLoss>) =>
          checkDataLoss(candidate, standbys, {
            ...view,
            spec: { ...view.spec, replication: replicationOf(false) },
          }),
      });
    },
  },
  {
    name: 'a standby keeps streaming after it answers the roll call',
    invariant: 'S3',
    faults: ['running primary replaced without a standby being notified'],
    servers: 3,
    synchronous: ANY_1,
    ttlMs: 5_000,
    caughtBy: 24,
    seedsMax: 40,
    install: (): Undo => {
      const { findAssignment } = assignmentModule;
      const without = (...given: Parameters<typeof findAssignment>): Assignment | null => {
        const assignment = findAssignment(...given);
        if (assignment === null) return null;
        const { leaveUpstream: _, ...rest } = assignment;
        return rest;
      };
      return together(
        // The evidence that the primary has stopped is wrong.
        replaced(failureModule, { isLeaseExpired: () => true }),
        replaced(promiseModule, { remainingLeaseExtensionMs: () => null }),
        heardAs((standby) => ({ ...standby, receiver: null })),
        replaced(assignmentModule, { findAssignment: without }),
      );
    },
  },
  {
    name: "a restarted standby's LSN is used before it has replayed its local WAL",
    invariant: 'S3',
    faults: ['primary killed while the most advanced standby restarts'],
    servers: 3,
    synchronous: ANY_1,
    ttlMs: 5_000,
    seedsMax: 40,
    install: () =>
      together(
        heardAs((standby) => ({
          ...standby,
          receivedLsn: standby.receivedLsn ?? standby.replayedLsn,
        })),
        // The check of confirmed positions would reject the same standby.
        replaced(confirmedModule, { findLostConfirmation: () => null }),
      ),
  },
  {
    name: 'an old primary is rewound although it has the only copy of acknowledged commits',
    invariant: 'S4',
    faults: ['primary killed while the most advanced standby restarts'],
    servers: 3,
    synchronous: ANY_1,
    caughtBy: 2,
    seedsMax: 100,
    install: () =>
      replaced(syncModule, { checkFailoverQuorum: () => ({ isMet: true, missing: '' }) }),
  },
  {
    name: 'a promotion does not start a new timeline',
    invariant: 'S5',
    faults: ['primary killed while its standbys lag'],
    servers: 2,
    synchronous: false,
    seedsMax: 20,
    install: (): Undo => {
      const { branchAt } = walModule;
      return replaced(walModule, {
        branchAt: (fork: Position): Branch => ({ ...branchAt(fork), timeline: 1 }),
        lineageOf: (): TimelineHistory => ({ timeline: 1, history: [] }),
      });
    },
  },
  {
    name: 'a pause is ignored',
    invariant: 'S6',
    faults: ['paused', 'node killed'],
    servers: null,
    seedsMax: 20,
    install: () => seenAs((view) => ({ ...view, state: { ...view.state, paused: null } })),
  },
  {
    name: 'an earlier report counts as a response to the roll call',
    invariant: 'S7',
    faults: ['node killed', 'container killed'],
    servers: null,
    seedsMax: 60,
    install: () =>
      seenAs((view) => ({
        ...view,
        servers: view.servers.map((server) => answered(server, view)),
      })),
  },
  {
    name: 'the leadership is renewed rarely, and no standby extends the short leases',
    invariant: 'L2',
    faults: ['machines are busy'],
    servers: null,
    ttlMs: 5_000,
    seedsMax: 20,
    install: (): Undo => {
      const refuse = async () => await Promise.resolve({ isPromised: false, refusals: [] });
      const undos = [
        replaced(LEADERSHIP_TIMING, { renewIntervalMs: 2_000 }),
        replaced(PeerClient.prototype, { requestPromises: refuse }),
      ];
      return () => {
        for (const undo of undos) undo();
      };
    },
  },
  {
    name: 'a role change never completes',
    invariant: 'L1',
    faults: ['node killed', 'switchover requested'],
    servers: null,
    seedsMax: 20,
    install: () => withoutRule('promotion-finish'),
  },
  {
    name: 'a failover waits for the faults to end',
    invariant: 'L4',
    ...{ family: 'lasting', faults: [], servers: null, seedsMax: 30 },
    install: () => withoutRule('failover-begin'),
  },
  {
    name: 'the status does not name the forced promotion',
    invariant: 'L4',
    ...{ family: 'lasting', faults: [], servers: null, seedsMax: 60, caughtBy: 7 },
    install: () => replaced(forcedPromotionModule, { describeForcedPromotion: () => '' }),
  },
  {
    name: 'a promotion request never expires',
    invariant: 'L5',
    ...{ family: 'requests', faults: [], servers: 3, seedsMax: 400, caughtBy: 217 },
    install: () => withoutRule('promotion-expired'),
  },
  {
    name: 'a switchover waits indefinitely for its target',
    invariant: 'L5',
    ...{ family: 'requests', faults: [], servers: 3, seedsMax: 60, caughtBy: 6 },
    install: () => withoutRule('switchover-give-up'),
  },
];

function withoutRule(name: string): Undo {
  const rules = RULES as Rule[];
  const at = rules.findIndex(({ id }) => id === name);
  if (at < 0) throw new Error(`there is no rule named ${name}`);
  const taken = rules.splice(at, 1);
  return () => void rules.splice(at, 0, ...taken);
}

function needingAll(contract: LeaseContract | null): LeaseContract | null {
  if (contract === null) return null;
  const { maySkip: _, ...rest } = contract;
  return rest;
}

const skippingOne = (contract: LeaseContract | null): LeaseContract | null =>
  contract === null || contract.peers.length < 2 ? contract : { ...contract, maySkip: 1 };

function answered(server: ServerView, { state }: ClusterView): ServerView {
  const { report } = server;
  if (report?.currentAssignment == null) return server;
  const currentAssignment = { ...report.currentAssignment, rollCall: state.change?.id ?? null };
  return { ...server, report: { ...report, currentAssignment } };
}
