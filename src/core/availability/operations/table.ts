/**
 * The table of conflicts: what happens to a request (row) while an operation (column) is active.
 * Commands, Git sources and rules all consult it through `conflicts.ts`. The types require a cell
 * for every pair. See docs/reference/operations.md, which is generated from it.
 */
import { type OperationKind, type RequestKind } from '../../model/types/operations';

export interface Cell {
  /**
   * - `wait`: the request is accepted, and begins when the operation has ended.
   * - `refuse`: a command fails. A request that was accepted earlier waits.
   * - `cancel`: the request ends the operation.
   */
  readonly verdict: 'allow' | 'wait' | 'refuse' | 'cancel';
  readonly because: string;
  /** Whether the verdict also applies to an operation that is only queued. */
  readonly includesQueued?: true;
  /** Whether the verdict applies only if the request names one of the operation's servers. */
  readonly isPerServer?: true;
  /** Replaces this cell while the operation is in one of the phases. */
  readonly exception?: { readonly phases: readonly string[]; readonly cell: Cell };
}

type Row = Readonly<Record<OperationKind, Cell>>;

const cells = <Kind extends OperationKind>(cell: Cell, ...kinds: Kind[]): Record<Kind, Cell> =>
  Object.fromEntries(kinds.map((kind) => [kind, cell])) as Record<Kind, Cell>;

const wait = (because: string): Cell => ({ verdict: 'wait', because });
const refuse = (because: string): Cell => ({ verdict: 'refuse', because });
const cancel = (because: string): Cell => ({ verdict: 'cancel', because });
const queued = (cell: Cell): Cell => ({ ...cell, includesQueued: true });
const perServer = (cell: Cell): Cell => ({ ...cell, isPerServer: true });
const except = (usual: Cell, phases: readonly string[], cell: Cell): Cell => ({
  ...usual,
  exception: { phases, cell },
});

const ALLOW: Cell = { verdict: 'allow', because: 'neither endangers the other' };
const RESUMES: Cell = { verdict: 'allow', because: 'the interrupted work is repeated afterwards' };
const URGENT: Cell = { verdict: 'allow', because: 'the request may be needed to end an outage' };
const INTERRUPTS = wait('the request would interrupt it');
const NEEDS_SERVERS = wait('the request needs servers that keep running');
const ROLES_CHANGING = refuse('the primary is being changed');
const UNLESS_STUCK = wait('a forced request replaces a promotion that does not end');
const IF_UNSTARTABLE = cancel('the new primary cannot start; otherwise, the restore waits for it');
const ONLY_ONE = queued(refuse('only one can run at a time'));
const MUST_MATCH_SOURCE = refuse('the data must match the source until the cutover');
const DATA_CHANGING = refuse('the data directories are being replaced');
const NO_WRITER = refuse('clients could be left without a writable database');
const NOT_ACTING = refuse('the operator is not making changes');
const ENDS_WORK = cancel('PostgreSQL is stopped, and its data is replaced');

const PROMOTING = ['promoting'];
const PRIMARY_STOPPED = ['converting', 'aborting', 'undoing'];

/** In these states, the operator carries out no requests. */
const HALTED = cells(NOT_ACTING, 'pause', 'deletion', 'rollback');

const SWITCHOVER: Row = {
  ...HALTED,
  failover: except(wait('the primary has failed'), PROMOTING, ROLES_CHANGING),
  switchover: ROLES_CHANGING,
  update: queued(wait('the target may not have been restarted yet')),
  restore: except(INTERRUPTS, PROMOTING, ROLES_CHANGING),
  ...cells(INTERRUPTS, 'restart', 'reclone', 'load', 'fileLoad', 'cutover', 'upgrade'),
  ...cells(RESUMES, 'drill'),
  backup: {
    verdict: 'allow',
    because: 'a backup can take hours; it fails if its server changes role',
  },
  ...cells(ALLOW, 'import', 'undecidedUpgrade'),
};

const PROMOTE: Row = {
  ...SWITCHOVER,
  ...cells(URGENT, 'update', 'restart', 'reclone'),
  failover: except(wait('the primary has failed'), PROMOTING, UNLESS_STUCK),
  switchover: except(ROLES_CHANGING, PROMOTING, UNLESS_STUCK),
  restore: except(INTERRUPTS, PROMOTING, UNLESS_STUCK),
};

const UPDATE: Row = {
  ...HALTED,
  ...cells(INTERRUPTS, 'failover', 'switchover', 'restart', 'reclone'),
  backup: except(INTERRUPTS, ['automatic'], RESUMES),
  ...cells(INTERRUPTS, 'load', 'fileLoad', 'restore', 'cutover', 'upgrade'),
  drill: RESUMES,
  rollback: URGENT,
  ...cells(ALLOW, 'update', 'import', 'undecidedUpgrade'),
};

const RECLONE: Row = {
  ...HALTED,
  ...cells(wait('the operator is not making changes'), 'pause', 'rollback'),
  failover: except(NEEDS_SERVERS, PROMOTING, ROLES_CHANGING),
  ...cells(NEEDS_SERVERS, 'switchover', 'restore', 'upgrade'),
  ...cells(URGENT, 'update', 'restart', 'backup'),
  drill: RESUMES,
  ...cells(ALLOW, 'reclone', 'load', 'fileLoad', 'import', 'cutover', 'undecidedUpgrade'),
};

const LOAD: Row = {
  ...HALTED,
  ...cells(NEEDS_SERVERS, 'failover', 'switchover', 'update', 'restart', 'restore'),
  load: ONLY_ONE,
  fileLoad: wait('both may replace the same database'),
  ...cells(MUST_MATCH_SOURCE, 'import', 'cutover'),
  upgrade: DATA_CHANGING,
  ...cells(ALLOW, 'reclone', 'backup', 'drill', 'undecidedUpgrade'),
};

const HANDOVER: Row = {
  ...cells(wait('a new leader would prolong the downtime'), 'failover', 'switchover', 'cutover'),
  upgrade: wait('a new leader would prolong the downtime'),
  ...cells(INTERRUPTS, 'load', 'fileLoad'),
  ...cells(ALLOW, 'update', 'restart', 'reclone', 'backup', 'drill', 'restore', 'import'),
  ...cells(ALLOW, 'undecidedUpgrade', 'pause', 'deletion', 'rollback'),
};

const OPERATOR_UPGRADE: Row = {
  ...HANDOVER,
  load: ALLOW,
  fileLoad: refuse("the load runs in an operator's container"),
};

export const CONFLICTS: Readonly<Record<RequestKind, Row>> = {
  switchover: SWITCHOVER,
  promote: PROMOTE,
  evacuation: { ...PROMOTE, ...cells(URGENT, 'load', 'fileLoad', 'cutover', 'upgrade') },
  update: UPDATE,
  repair: { ...UPDATE, ...cells(URGENT, 'backup', 'load', 'fileLoad') },
  restart: {
    ...HALTED,
    ...cells(ROLES_CHANGING, 'failover', 'switchover'),
    ...cells(queued(cancel('the new request replaces it')), 'update', 'restart'),
    ...cells(perServer(INTERRUPTS), 'load', 'fileLoad'),
    ...cells(INTERRUPTS, 'restore', 'cutover'),
    upgrade: DATA_CHANGING,
    ...cells(URGENT, 'reclone', 'backup'),
    drill: RESUMES,
    ...cells(ALLOW, 'import', 'undecidedUpgrade'),
  },
  reclone: RECLONE,
  move: {
    ...RECLONE,
    ...cells(ROLES_CHANGING, 'failover', 'switchover'),
    ...cells(DATA_CHANGING, 'restore', 'upgrade'),
    undecidedUpgrade: perServer(refuse('the server keeps the data that an undo needs')),
  },
  backup: {
    ...HALTED,
    ...cells(NEEDS_SERVERS, 'failover', 'switchover', 'update', 'restart', 'restore', 'cutover'),
    backup: except(ONLY_ONE, ['automatic'], queued(cancel('the new request replaces it'))),
    upgrade: DATA_CHANGING,
    ...cells(ALLOW, 'reclone', 'drill', 'load', 'fileLoad', 'import', 'undecidedUpgrade'),
  },
  drill: {
    ...HALTED,
    ...cells(NEEDS_SERVERS, 'failover', 'switchover', 'update', 'restart', 'restore', 'cutover'),
    drill: ONLY_ONE,
    upgrade: DATA_CHANGING,
    ...cells(ALLOW, 'reclone', 'backup', 'load', 'fileLoad', 'import', 'undecidedUpgrade'),
  },
  load: LOAD,
  fileLoad: { ...LOAD, fileLoad: ALLOW },
  restore: {
    ...HALTED,
    failover: except(
      wait('the restore begins only if no standby can be promoted'),
      PROMOTING,
      IF_UNSTARTABLE,
    ),
    switchover: except(queued(ROLES_CHANGING), PROMOTING, IF_UNSTARTABLE),
    ...cells(ENDS_WORK, 'backup', 'load', 'fileLoad'),
    ...cells(MUST_MATCH_SOURCE, 'import', 'cutover'),
    upgrade: DATA_CHANGING,
    undecidedUpgrade: refuse('the upgrade must first be accepted or undone'),
    ...cells(RESUMES, 'update', 'restart', 'reclone', 'drill'),
    restore: { verdict: 'allow', because: 'the request selects a different recovery target' },
  },
  cutover: {
    ...HALTED,
    ...cells(NEEDS_SERVERS, 'failover', 'switchover', 'update', 'restart'),
    ...cells(MUST_MATCH_SOURCE, 'load', 'fileLoad', 'restore', 'upgrade', 'undecidedUpgrade'),
    cutover: ONLY_ONE,
    ...cells(ALLOW, 'reclone', 'backup', 'drill', 'import'),
  },
  upgrade: {
    ...HALTED,
    ...cells(queued(INTERRUPTS), 'failover', 'switchover', 'update', 'restart', 'reclone'),
    ...cells(queued(INTERRUPTS), 'backup', 'drill', 'load', 'fileLoad', 'restore'),
    ...cells(INTERRUPTS, 'import', 'cutover'),
    ...cells(ONLY_ONE, 'upgrade', 'undecidedUpgrade'),
  },
  undo: {
    ...HALTED,
    ...cells(except(queued(ENDS_WORK), PROMOTING, ROLES_CHANGING), 'failover', 'switchover'),
    ...cells(queued(ENDS_WORK), 'update', 'restart', 'backup', 'drill', 'load', 'fileLoad'),
    ...cells(DATA_CHANGING, 'restore', 'import', 'cutover'),
    reclone: RESUMES,
    ...cells(ALLOW, 'upgrade', 'undecidedUpgrade'),
  },
  decision: {
    ...HALTED,
    cutover: cancel('the import is cancelled'),
    ...cells(ALLOW, 'failover', 'switchover', 'update', 'restart', 'reclone', 'backup', 'drill'),
    restore: DATA_CHANGING,
    ...cells(ALLOW, 'load', 'fileLoad', 'import', 'upgrade', 'undecidedUpgrade'),
  },
  pause: {
    ...cells(except(URGENT, PROMOTING, NO_WRITER), 'failover', 'restore'),
    switchover: NO_WRITER,
    cutover: queued(NO_WRITER),
    upgrade: except(ALLOW, PRIMARY_STOPPED, NO_WRITER),
    ...cells(ALLOW, 'update', 'restart', 'reclone', 'backup', 'drill', 'load', 'fileLoad'),
    ...cells(ALLOW, 'import', 'undecidedUpgrade', 'pause', 'deletion', 'rollback'),
  },
  deletion: {
    pause: NOT_ACTING,
    import: except(ALLOW, ['following'], refuse('its slots would retain WAL on the source')),
    cutover: queued(NO_WRITER),
    ...cells(cancel('the servers are removed'), 'failover', 'switchover', 'update', 'restart'),
    ...cells(cancel('the servers are removed'), 'reclone', 'backup', 'drill', 'load', 'fileLoad'),
    ...cells(cancel('the servers are removed'), 'restore', 'undecidedUpgrade'),
    upgrade: except(cancel('the servers are removed'), PRIMARY_STOPPED, DATA_CHANGING),
    ...cells(ALLOW, 'deletion', 'rollback'),
  },
  fence: {
    ...cells(except(URGENT, PROMOTING, perServer(ROLES_CHANGING)), 'failover', 'restore'),
    switchover: perServer(ROLES_CHANGING),
    ...cells(URGENT, 'update', 'restart', 'reclone', 'backup', 'drill', 'load', 'fileLoad'),
    ...cells(URGENT, 'import', 'cutover', 'upgrade', 'undecidedUpgrade'),
    ...cells(URGENT, 'pause', 'deletion', 'rollback'),
  },
  keyRotation: {
    ...cells(wait('the operator is not making changes'), 'pause', 'deletion', 'rollback'),
    ...cells(NEEDS_SERVERS, 'failover', 'switchover', 'restore', 'cutover', 'upgrade'),
    fileLoad: refuse("the load runs in an operator's container, with a password from the old key"),
    ...cells(INTERRUPTS, 'update', 'restart', 'reclone', 'backup', 'load'),
    ...cells(ALLOW, 'drill', 'import', 'undecidedUpgrade'),
  },
  handover: HANDOVER,
  operatorUpgrade: OPERATOR_UPGRADE,
};
