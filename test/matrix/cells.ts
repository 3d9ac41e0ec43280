/** Defines the fault matrix: each fault, its duration and the expected outcome. */
import { type Shape, type SyncMode } from './cluster';
import * as diskFaults from './disk-faults';
import * as faults from './faults';
import { type Fault } from './faults';
import {
  isolatedWhilePromoting,
  killedBesideBrokenOverlay,
  killedWhileStandbyReboots,
  lostWhilePromoting,
  unstartableWhilePromoting,
  killedWhilePromoting,
  killedWhileStopping,
  laggingStandby,
} from './compound-faults';

export interface Cell {
  readonly name: string;
  /** The label used in result tables. */
  readonly title: string;
  readonly fault: Fault;
  /**
   * When to end the fault: shortly after a different server becomes primary, as soon as writes
   * resume, or after a number of milliseconds.
   */
  readonly until: 'moved' | 'written' | number;
  readonly primary: 'moves' | 'stays' | 'either';
  /** The target for the median write downtime, or null if there is none. */
  readonly gapTargetMs: number | null;
  /** The required placement of the leaders relative to the primary's node, if any. */
  readonly leaders?: Leaders;
  /** The required cluster configuration. The cell is skipped for incompatible configurations. */
  readonly needs?: Partial<Shape>;
  /** The replication modes in which the cell is skipped. */
  readonly skips?: readonly SyncMode[];
  /** The time limit for restoring redundancy. See `Result.backMs`. */
  readonly backTargetMs?: number;
  /**
   * How long a thawed backend may acknowledge writes before it is killed. With synchronous
   * replication, this covers only earlier writes that the new primary also has.
   */
  readonly lateMsMax?: number;
}

export interface Leaders {
  readonly swarm?: LeaderPlacement;
  readonly operator?: LeaderPlacement;
}

/**
 * `moved` means that the operators have moved the leader off the primary's node. `spare` is a node
 * without a server.
 */
type LeaderPlacement = 'here' | 'elsewhere' | 'moved' | 'spare';

export const backTargetMs = 15_000;
/**
 * A returning node must first rejoin the Swarm. This may involve a Raft election, and overlay
 * network names are only restored by Docker's next bulk sync, which runs every 30 s.
 */
const afterReturnMs = 60_000;
const leaseGapMs = 6000;
/** Raft elections were measured at 14 to 20 s. This adds a margin of 3 s. */
const electionGapMs = 23_000;

const elsewhere: Leaders = { swarm: 'elsewhere', operator: 'elsewhere' };

const processes: readonly Cell[] = [
  {
    name: 'postmaster-kill',
    title: 'postmaster SIGKILL',
    fault: faults.killPostmaster,
    until: 'written',
    primary: 'either',
    gapTargetMs: 300,
  },
  {
    name: 'manager-kill',
    title: 'instance manager SIGKILL',
    fault: faults.killManager,
    until: 'written',
    primary: 'either',
    gapTargetMs: leaseGapMs,
  },
  {
    name: 'manager-freeze',
    title: 'instance manager SIGSTOP, PostgreSQL still running',
    fault: faults.freezeManager,
    until: 'moved',
    primary: 'moves',
    gapTargetMs: leaseGapMs,
  },
  {
    name: 'container-kill',
    title: 'container SIGKILL',
    fault: faults.killContainer,
    until: 'written',
    // A new operator leader must wait out any unknown lease, so the old primary may restart first.
    primary: 'either',
    gapTargetMs: leaseGapMs,
  },
];

const nodes: readonly Cell[] = [
  {
    name: 'node-kill',
    title: 'node killed, both leaders elsewhere',
    fault: faults.killNode,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: leaseGapMs,
    leaders: elsewhere,
  },
  {
    name: 'node-kill-swarm-leader',
    title: 'node killed while Swarm leader',
    fault: faults.killNode,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: electionGapMs,
    leaders: { swarm: 'here' },
  },
  {
    name: 'node-kill-lead-moved',
    title: 'node killed after `--move-swarm-lead` moved the leadership',
    fault: faults.killNode,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: 7000,
    leaders: { swarm: 'moved' },
  },
  {
    name: 'standby-kill',
    title: "standby's node killed, Swarm leader elsewhere",
    fault: faults.killStandbyNode,
    until: 15_000,
    primary: 'stays',
    backTargetMs: afterReturnMs,
    gapTargetMs: 3000,
    leaders: { swarm: 'here' },
  },
  {
    name: 'standby-kill-swarm-leader',
    title: "standby's node killed while Swarm leader",
    fault: faults.killSwarmLeader,
    until: 25_000,
    primary: 'stays',
    backTargetMs: afterReturnMs,
    gapTargetMs: 500,
    leaders: { swarm: 'elsewhere' },
    needs: { servers: 3 },
  },
  {
    name: 'node-kill-operator',
    title: 'node killed with the operator leader',
    fault: faults.killNode,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: null,
    leaders: { swarm: 'elsewhere', operator: 'here' },
  },
  {
    name: 'node-kill-operator-moved',
    title: 'node killed after its operator transferred the leadership',
    fault: faults.killNode,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: leaseGapMs,
    leaders: { swarm: 'elsewhere', operator: 'moved' },
  },
  {
    name: 'node-freeze',
    title: 'node frozen, thawed after the failover',
    fault: faults.freezeNode,
    until: 'moved',
    primary: 'moves',
    gapTargetMs: leaseGapMs,
    leaders: elsewhere,
    lateMsMax: 50,
  },
  {
    name: 'others-kill',
    title: 'all other nodes killed: no standby, no quorum',
    fault: faults.killOtherNodes,
    until: 12_000,
    primary: 'either',
    // The Raft election and agent registration can delay container startup by up to 85 s.
    backTargetMs: 2 * afterReturnMs,
    gapTargetMs: null,
  },
];

const networkCells: readonly Cell[] = [
  {
    name: 'node-cut',
    title: 'node fully isolated',
    fault: faults.cutNode,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: leaseGapMs,
    leaders: elsewhere,
  },
  {
    name: 'node-cut-from-nodes',
    title: 'node cut off from the other nodes, not from its clients',
    fault: faults.cutFromNodes,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: leaseGapMs,
    leaders: elsewhere,
  },
  {
    name: 'operators-cut',
    title: 'primary cut off from the operators only',
    fault: faults.cutFromOperators,
    until: 15_000,
    primary: 'stays',
    gapTargetMs: null,
  },
  {
    name: 'standbys-cut',
    title: 'primary cut off from its standbys only',
    fault: faults.cutFromStandbys,
    until: 15_000,
    primary: 'either',
    gapTargetMs: null,
  },
  {
    name: 'operators-and-standbys-cut',
    title: 'primary cut off from operators and standbys',
    fault: faults.cutFromOperatorsAndStandbys,
    until: 'moved',
    primary: 'moves',
    gapTargetMs: leaseGapMs,
  },
  {
    name: 'outgoing-cut',
    title: "primary's outgoing packets dropped",
    fault: faults.cutOutgoing,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: leaseGapMs,
    leaders: elsewhere,
  },
  {
    name: 'incoming-cut',
    title: "primary's incoming packets dropped",
    fault: faults.cutIncoming,
    until: 'moved',
    primary: 'moves',
    backTargetMs: afterReturnMs,
    gapTargetMs: leaseGapMs,
    leaders: elsewhere,
  },
];

const overlayCell = (name: string, title: string, fault: Fault): Cell => ({
  ...{ name, title, fault },
  until: 20_000,
  primary: 'stays',
  gapTargetMs: null,
  backTargetMs: afterReturnMs,
  leaders: { operator: 'elsewhere' },
});

const overlay: readonly Cell[] = [
  overlayCell('overlay-node', "overlay fails on the leader's node", faults.cutLeaderOverlay({})),
  overlayCell(
    'overlay-link',
    'overlay fails between the leader and the primary',
    faults.cutLeaderOverlay({}, 'link'),
  ),
  overlayCell(
    'overlay-outgoing',
    "overlay drops the packets from the leader's node",
    faults.cutLeaderOverlay({ oneWay: true }),
  ),
  overlayCell(
    'overlay-large',
    "overlay drops large packets on the leader's node",
    faults.cutLeaderOverlay({ large: true }),
  ),
  {
    ...overlayCell(
      'overlay-primary',
      "overlay fails on the primary's node",
      faults.cutPrimaryOverlay,
    ),
    until: 'moved',
    primary: 'moves',
    gapTargetMs: leaseGapMs,
  },
];

const control: readonly Cell[] = [
  {
    name: 'operators-kill',
    title: 'all operators killed, for 15 s',
    fault: faults.killOperators,
    until: 15_000,
    primary: 'stays',
    gapTargetMs: null,
  },
  {
    name: 'managers-cut',
    title: 'Swarm without quorum, for 20 s',
    fault: faults.cutManagers,
    until: 20_000,
    primary: 'stays',
    gapTargetMs: null,
  },
];

const disks: readonly Cell[] = [
  {
    name: 'data-full',
    title: 'data volume full',
    fault: faults.fillVolume,
    until: 15_000,
    primary: 'either',
    gapTargetMs: null,
    needs: { smallVolumeMb: 500 },
  },
  {
    name: 'archive-full',
    title: 'archive volume full',
    fault: faults.fillArchive,
    until: 5000,
    primary: 'stays',
    gapTargetMs: null,
    needs: { smallVolumeMb: 500 },
  },
  {
    name: 'slow-disk',
    title: 'slow disk: a few writes a second',
    fault: faults.slowDisk,
    until: 15_000,
    primary: 'either',
    gapTargetMs: null,
  },
];

/** Recovery can include a container restart, crash recovery and a reclone. */
const onLoopDisks = {
  needs: { servers: 3, sync: 'required', hasLoopDisks: true },
  backTargetMs: afterReturnMs,
} as const;
/** This is longer than it takes to replace a primary with a hung data disk. */
const longHangMs = 35_000;

const brokenDisks: readonly Cell[] = [
  {
    name: 'data-hang',
    title: 'data disk hangs',
    fault: diskFaults.hangData,
    until: 'moved',
    primary: 'moves',
    gapTargetMs: 30_000,
    ...onLoopDisks,
  },
  {
    name: 'data-fail',
    title: 'data disk returns I/O errors',
    fault: diskFaults.failData,
    until: 'moved',
    primary: 'moves',
    gapTargetMs: 5000,
    ...onLoopDisks,
  },
  {
    name: 'data-snapshot',
    title: 'data disk frozen for 5 s, as for a snapshot',
    fault: diskFaults.hangData,
    until: 5000,
    primary: 'stays',
    gapTargetMs: null,
    ...onLoopDisks,
  },
  {
    name: 'archive-hang',
    title: 'archive disk hangs',
    fault: diskFaults.hangArchive,
    until: longHangMs,
    primary: 'stays',
    gapTargetMs: 500,
    ...onLoopDisks,
  },
  {
    name: 'archive-fail',
    title: 'archive disk returns I/O errors',
    fault: diskFaults.failArchive,
    until: 15_000,
    primary: 'either',
    gapTargetMs: 500,
    ...onLoopDisks,
  },
  {
    name: 'standby-hang',
    title: "standby's data disk hangs",
    fault: diskFaults.hangStandby,
    until: longHangMs,
    primary: 'stays',
    gapTargetMs: 500,
    ...onLoopDisks,
  },
];

const powerLosses: readonly Cell[] = [
  {
    name: 'power-backup',
    title: 'standby loses power during a backup',
    fault: diskFaults.powerLossDuringBackup,
    until: 'written',
    primary: 'stays',
    gapTargetMs: null,
    ...onLoopDisks,
  },
  {
    name: 'power-clone',
    title: 'standby loses power during a clone',
    fault: diskFaults.powerLossDuringClone,
    until: 'written',
    primary: 'stays',
    gapTargetMs: null,
    ...onLoopDisks,
  },
  {
    name: 'power-rewind',
    title: 'old primary loses power during pg_rewind',
    fault: diskFaults.powerLossDuringRewind,
    until: 'moved',
    primary: 'moves',
    gapTargetMs: null,
    ...onLoopDisks,
  },
  {
    name: 'power-restore',
    title: 'primary loses power during an in-place restore',
    fault: diskFaults.powerLossDuringRestore,
    until: 0,
    primary: 'stays',
    gapTargetMs: null,
    ...onLoopDisks,
  },
  {
    name: 'power-all',
    title: 'all nodes lose power',
    fault: diskFaults.powerOffAllNodes,
    until: 0,
    primary: 'either',
    gapTargetMs: null,
    ...onLoopDisks,
    backTargetMs: 2 * afterReturnMs,
  },
];

const compound: readonly Cell[] = [
  {
    name: 'standby-lagging',
    title: 'container SIGKILL while the standbys are more than maxLag behind',
    fault: laggingStandby,
    until: 'written',
    primary: 'stays',
    gapTargetMs: null,
    needs: { sync: 'none' },
  },
  {
    name: 'node-kill-standby-reboot',
    title: 'node killed while the only standby reboots',
    fault: killedWhileStandbyReboots,
    // This is long enough for the standby to start, and for a wrong promotion.
    until: 40_000,
    primary: 'stays',
    gapTargetMs: null,
    backTargetMs: afterReturnMs,
    leaders: { swarm: 'spare', operator: 'spare' },
    needs: { servers: 2 },
    skips: ['none', 'required'],
  },
  {
    name: 'container-and-leader-kill',
    title: 'container and the operator leader SIGKILL at once',
    fault: faults.killContainerAndLeader,
    // The old primary's new container races against the new operator leader.
    until: 'written',
    primary: 'either',
    gapTargetMs: null,
  },
  {
    name: 'switchover-source-kill',
    title: "switchover: old primary's container SIGKILL while stopping",
    fault: killedWhileStopping,
    until: 3000,
    primary: 'either',
    gapTargetMs: null,
  },
  {
    name: 'switchover-target-kill',
    title: "switchover: new primary's container SIGKILL while promoting",
    fault: killedWhilePromoting,
    until: 3000,
    primary: 'either',
    gapTargetMs: null,
  },
];

/** The fault stays in place until writes have resumed. */
const lastingCell = (name: string, title: string, fault: Fault): Cell => ({
  ...{ name, title, fault },
  until: 'written',
  primary: 'either',
  gapTargetMs: null,
  backTargetMs: afterReturnMs,
});

const lasting: readonly Cell[] = [
  lastingCell(
    'target-unstartable',
    'switchover: new primary cannot start',
    unstartableWhilePromoting,
  ),
  lastingCell(
    'target-node-kill',
    "switchover: new primary's node killed while promoting",
    lostWhilePromoting,
  ),
  lastingCell(
    'target-node-cut',
    "switchover: new primary's node isolated while promoting",
    isolatedWhilePromoting,
  ),
  {
    ...lastingCell(
      'node-kill-overlay',
      "node killed while the spare manager's overlay fails",
      killedBesideBrokenOverlay,
    ),
    primary: 'moves',
    needs: { servers: 2 },
  },
];

export const CELLS: readonly Cell[] = [
  ...processes,
  ...nodes,
  ...networkCells,
  ...overlay,
  ...control,
  ...disks,
  ...brokenDisks,
  ...powerLosses,
  ...compound,
  ...lasting,
];

/** Returns the named cells in order. Throws for an unknown name. */
export function cellsNamed(names: readonly string[]): Cell[] {
  return names.map((name) => {
    const cell = CELLS.find((each) => each.name === name);
    if (cell !== undefined) return cell;
    throw new Error(
      `unknown cell "${name}"; valid cells: ${CELLS.map((each) => each.name).join(', ')}`,
    );
  });
}

/**
 * Adapts the requested configuration to a cell. Returns null if they are incompatible. A cell's own
 * replication mode replaces `default`, so that a run without options covers every cell.
 */
export function shapeFor({ needs = {}, skips = [] }: Cell, asked: Shape): Shape | null {
  if (skips.includes(asked.sync)) return null;
  if (needs.sync !== undefined && ![needs.sync, 'default'].includes(asked.sync)) return null;
  if (needs.servers !== undefined && needs.servers !== asked.servers) return null;
  return { ...asked, ...needs };
}
