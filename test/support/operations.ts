/**
 * A cluster in each phase of each operation. The servers keep reporting that they are healthy, so
 * that only the table of conflicts can hold up a request.
 */
import { type ImportTask } from '../../src/core/model/types/import';
import { type MajorUpgradePhase } from '../../src/core/model/types/major-upgrade';
import { type OperationKind } from '../../src/core/model/types/operations';
import {
  buildScratchRestoreRequest,
  DRILL_RECOVERY_TARGET,
} from '../../src/core/backups/restore/scratch-restore';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import {
  type ClusterState,
  type RoleChange,
  type RoleChangePhase,
} from '../../src/core/model/state';
import { requestUpgradeBackup } from '../../src/core/reconcile/transitions/major-upgrade';
import { BACKUP } from './healthy';
import { afterRecord, running, spec, withReport, withState } from './world';
import { createRoleChange } from '../../src/core/reconcile/transitions/role-changes';
import { recordTaskRequest } from '../../src/core/reconcile/transitions/tasks';

export const DUMP = {
  ...BACKUP,
  id: '20260101T000600Z',
  method: 'dump',
  omittedUnlogged: [],
} as const;

export const idle = withReport(
  running({ servers: [...spec().servers, { name: 'pg3', node: { hostname: 'n3' }, port: 5432 }] }),
  'pg1',
  { backups: [DUMP] },
);

const [by, at] = ['bob', '2026-01-01T00:09:00.000Z'];
const state = idle.state!;
const having = (changes: Partial<ClusterState>): ClusterSnapshot => withState(idle, changes);

const change = (kind: RoleChange['kind'], phase: RoleChangePhase): RoleChange => ({
  phase,
  ...createRoleChange(state, {
    ...{ kind, from: 'pg1', to: phase === 'electing' ? null : 'pg3' },
    ...{ generation: 1, startedAt: at, reason: 'a test' },
  }),
});

const upgrade = (phase: MajorUpgradePhase): ClusterSnapshot =>
  having({ majorUpgrade: { from: 17, to: 18, generation: 1, phase } });

export const FOLLOWING: ImportTask = { secret: 'old', phase: 'following', since: at, notes: [] };
const order = { id: 'r1', target: DRILL_RECOVERY_TARGET, backup: null, by, at };
const drill = buildScratchRestoreRequest({ by, at });
const load = { backup: DUMP.id, database: 'app', replace: true, requiresAllRows: false, by, at };
const begun = { server: 'pg1', bootId: idle.observation.reports['pg1']!.report.bootId, term: 1 };
const UPGRADE_PHASES = [
  'preparing',
  'converting',
  'aborting',
  'starting',
  'undoing',
  'reverting',
] as const;

export const RUNNING: Readonly<Record<OperationKind, readonly ClusterSnapshot[]>> = {
  failover: (['electing', 'promoting'] as const).map((phase) =>
    having({ change: change('failover', phase) }),
  ),
  switchover: (['checkpointing', 'stopping', 'promoting'] as const).map((phase) =>
    having({ change: change('switchover', phase) }),
  ),
  update: [
    having({
      restart: { id: 'u', servers: ['pg3'], rollout: { because: 'a test', primary: 'switchover' } },
    }),
  ],
  restart: [having({ restart: { id: 'r', servers: ['pg3'] } })],
  reclone: [having({ reclones: { pg3: { id: 'c', by } } })],
  backup: [afterRecord(having(requestUpgradeBackup(state, null, at)))],
  drill: [afterRecord(having(recordTaskRequest(state, drill)))],
  load: [afterRecord(having(recordTaskRequest(state, load)))],
  fileLoad: [having({ fileLoads: [{ id: 'f', by, hasBegun: true, checkedAt: at }] })],
  restore: [
    having({ restore: { server: 'pg1', wanted: null, current: order, decision: null } }),
    having({
      restore: { server: 'pg1', wanted: null, current: order, decision: 'accepted' },
      change: change('restore', 'promoting'),
    }),
  ],
  import: [having({ import: FOLLOWING })],
  cutover: [having({ import: { ...FOLLOWING, cutover: { id: 'c', timeoutMs: 1, begun } } })],
  upgrade: UPGRADE_PHASES.map(upgrade),
  undecidedUpgrade: [upgrade('upgraded')],
  pause: [having({ paused: { by, since: at } })],
  deletion: [{ ...idle, record: { ...idle.record, deletion: { removeVolumes: false } } }],
  rollback: [having({ rollback: { reason: 'StaleRecord', evidence: 'a test' } })],
};
