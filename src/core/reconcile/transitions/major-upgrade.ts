/** State transitions for a major upgrade. The phases are described in `model/types/major-upgrade.ts`. */
import { isRetiredSystem, type NewTermSettings } from '../../model/major-upgrade-task';
import {
  type MajorUpgradeTask,
  type OriginalData,
  type RetiredSystem,
  type UndoRequest,
  type UpgradeAttempt,
} from '../../model/types/major-upgrade';
import { type ClusterState } from '../../model/state';
import { truncate } from '../../base/truncate';
import { recordTaskRequest } from './tasks';
import { type OperationKind } from '../../model/types/operations';
import { cancelOperations, cancelSuperseded } from './cancellation';
import {
  addSystemChange,
  listSystemChanges,
  MAX_SYSTEM_CHANGES,
} from '../../backups/earlier-systems/history';
import { type EarlierCopies } from '../../model/protocol/off-site-report';
import { RECONNECTION_MS } from '../../model/types/backup';
import { BACKUP_RETRIES, buildBackupRequest } from '../../backups/backup';

const MAX_RETIRED_SYSTEMS = 8;

function omit<T extends object, Key extends keyof T>(value: T, ...keys: Key[]): Omit<T, Key> {
  const kept = Object.entries(value).filter(([key]) => !keys.includes(key as Key));
  return Object.fromEntries(kept) as Omit<T, Key>;
}

function requireTask({ majorUpgrade }: ClusterState): MajorUpgradeTask {
  if (majorUpgrade === null) throw new Error('no major upgrade has been declared');
  return majorUpgrade;
}

export const updateMajorUpgrade = (
  state: ClusterState,
  changes: Partial<MajorUpgradeTask>,
): ClusterState => ({ ...state, majorUpgrade: { ...requireTask(state), ...changes } });

/** Declares an upgrade, or discards the rehearsal of a pending one. */
export const declareMajorUpgrade = (
  state: ClusterState,
  task: Pick<MajorUpgradeTask, 'from' | 'to' | 'generation' | 'failure'>,
): ClusterState => ({
  ...withdrawMajorUpgrade(state),
  postgresVersion: task.from,
  majorUpgrade: { ...task, phase: 'pending' },
});

export function repeatUpgradeRehearsal(state: ClusterState, generation: number): ClusterState {
  const { from, to, failure } = requireTask(state);
  const earlier = failure === undefined ? {} : { failure };
  return declareMajorUpgrade(state, { from, to, generation, ...earlier });
}

export const withdrawMajorUpgrade = (state: ClusterState): ClusterState => ({
  ...state,
  majorUpgrade: null,
  scratchRestore: state.scratchRestore?.request.upgrade == null ? state.scratchRestore : null,
});

/** Requests a base backup, unless a backup has already been requested. */
export const requestUpgradeBackup = (
  state: ClusterState,
  server: string | null,
  at: string,
): ClusterState =>
  state.backup === null
    ? recordTaskRequest(
        state,
        buildBackupRequest({
          server,
          by: 'the major upgrade',
          at,
          retries: BACKUP_RETRIES,
          delayMs: RECONNECTION_MS,
        }),
      )
    : state;

export const beginUpgradeAttempt = (
  state: ClusterState,
  attempt: Omit<UpgradeAttempt, 'id'>,
): ClusterState => ({
  ...state,
  changes: state.changes + 1,
  majorUpgrade: {
    ...omit(requireTask(state), 'confirmedBy', 'failure', 'downtimeMs'),
    phase: 'preparing',
    attempt: { ...attempt, id: `u${state.changes + 1}` },
  },
});

/** Returns to the `pending` phase. Another attempt requires a user's confirmation. */
export function endUpgradeAttempt(state: ClusterState, failure: string): ClusterState {
  const { from, to, generation, rehearsal } = requireTask(state);
  const task = { from, to, generation, phase: 'pending', failure: truncate(failure) } as const;
  return { ...state, majorUpgrade: rehearsal === undefined ? task : { ...task, rehearsal } };
}

/** The table of conflicts keeps most of these out of an upgrade, but an older CLI does not use it. */
const BOUND_TO_SYSTEM: readonly OperationKind[] = [
  'switchover',
  'update',
  'restart',
  'backup',
  'drill',
  'load',
  'fileLoad',
  'restore',
];

/** Starts a term on a different database system, and drops what described the previous one. */
const switchSystem = (
  state: ClusterState,
  next: NewTermSettings &
    Pick<ClusterState, 'primary' | 'timeline'> & {
      systemIdentifier: string;
      postgresVersion: number;
    },
  at: string,
): ClusterState => ({
  ...cancelOperations(state, BOUND_TO_SYSTEM, 'the major version was changed'),
  primaryPosition: null,
  subscribersAwait: null,
  restoredTimeline: null,
  offSiteFinding: null,
  loadedColumns: null,
  ...next,
  systemChanges: addSystemChange(state, next.systemIdentifier, at),
  term: state.term + 1,
  lastChange: state.lastChange === null ? null : omit(state.lastChange, 'endsAt'),
  lastDrill: null,
});

export function commitMajorUpgrade(
  state: ClusterState,
  next: NewTermSettings & { readonly systemIdentifier: string },
  original: OriginalData,
  at: string,
): ClusterState {
  const { primary } = state;
  const postgresVersion = requireTask(state).to;
  return updateMajorUpgrade(
    switchSystem(state, { ...next, primary, postgresVersion, timeline: 1 }, at),
    { phase: 'starting', original },
  );
}

const retire = (state: ClusterState, system: RetiredSystem): ClusterState => ({
  ...state,
  retiredSystems: [...state.retiredSystems, system].slice(-MAX_RETIRED_SYSTEMS),
});

/** Continues with the system that a user chose after a rollback, and retires all others. */
export function adoptSystem(
  state: ClusterState,
  kept: { readonly systemIdentifier: string; readonly postgresVersion: number },
  others: readonly string[],
  at: string,
): ClusterState {
  const { systemIdentifier: recorded, majorUpgrade, retiredSystems } = state;
  const isOther = (id: string): boolean => id !== kept.systemIdentifier;
  const known = retiredSystems.filter(({ systemIdentifier }) => isOther(systemIdentifier));
  const added = [...new Set([recorded, majorUpgrade?.original?.systemIdentifier, ...others])]
    .flatMap((id) => id ?? [])
    .filter((id) => isOther(id) && !isRetiredSystem(state, id))
    // Dumps extend an archive's retention, so assume that there are some.
    .map((systemIdentifier) => ({ systemIdentifier, at, hasDumps: true }));
  return {
    ...state,
    majorUpgrade: null,
    restoredTimeline: null,
    offSiteFinding: null,
    ...kept,
    systemChanges: addSystemChange(state, kept.systemIdentifier, at),
    retiredSystems: [...known, ...added].slice(-MAX_RETIRED_SYSTEMS),
  };
}

/**
 * Records the upgrades that only the off-site store knows, as after a recovery with a file from before
 * them. Returns null if there are none. The replaced systems are retired only if `isLatest`, because
 * the history of an undone system does not show that an earlier one has newer data.
 */
export function adoptSystemChanges(
  state: ClusterState,
  { changes: stored, systemsWithDumps }: EarlierCopies,
  { at, isLatest }: { readonly at: string; readonly isLatest: boolean },
): ClusterState | null {
  const known = listSystemChanges(state);
  const lastKnownMs = known.at(-1)?.atMs ?? 0;
  const missed = stored
    .filter(({ atMs }) => atMs > lastKnownMs)
    .filter(({ from, to }) => !known.some((each) => each.from === from && each.to === to))
    .toSorted((a, b) => a.atMs - b.atMs);
  if (missed.at(-1)?.to !== state.systemIdentifier || state.majorUpgrade !== null) return null;
  const systemChanges = [...known, ...missed].slice(-MAX_SYSTEM_CHANGES);
  return [...new Set(missed.map(({ from }) => from))]
    .filter((id) => isLatest && id !== state.systemIdentifier && !isRetiredSystem(state, id))
    .map((id) => ({ systemIdentifier: id, at, hasDumps: systemsWithDumps.includes(id) }))
    .reduce(retire, { ...state, systemChanges });
}

export function acceptMajorUpgrade(state: ClusterState, at: string): ClusterState {
  const { original } = requireTask(state);
  if (original === undefined) throw new Error('the major upgrade has not been performed');
  const { systemIdentifier, hasDumps } = original;
  return retire({ ...state, majorUpgrade: null }, { systemIdentifier, at, hasDumps });
}

/** Stops all servers. An undecided role change is dropped, because its data will be discarded. */
export function requestUpgradeUndo(
  state: ClusterState,
  request: Omit<UndoRequest, 'id'>,
): ClusterState {
  const changes = state.changes + 1;
  const undo = { ...request, id: `undo.${changes}` };
  const idle = cancelSuperseded(
    state,
    'undo',
    `${request.by} requested that the major upgrade be undone`,
  );
  return updateMajorUpgrade({ ...idle, changes }, { phase: 'undoing', undo });
}

/** Whether an undo has been committed. It can be repeated with a different server. */
const isReverted = (state: ClusterState): boolean =>
  state.systemIdentifier === requireTask(state).original?.systemIdentifier;

/** Returns to the phase before the undo request, because the old data is not available. */
export const cancelUpgradeUndo = (state: ClusterState): ClusterState =>
  updateMajorUpgrade(state, { phase: isReverted(state) ? 'reverting' : 'upgraded' });

/** An override must name the current primary, because the status and `failback: adopt` use it. */
function redirectOverride(
  { override }: ClusterState,
  to: string,
  at: string,
): ClusterState['override'] {
  if (override === null || override.to === to) return override;
  const reason = 'the major upgrade was undone';
  return { ...override, number: override.number + 1, from: override.to, to, reason, at };
}

export function commitUpgradeUndo(
  state: ClusterState,
  next: NewTermSettings & { readonly primary: string },
  discarded: Omit<RetiredSystem, 'systemIdentifier'>,
): ClusterState {
  const { original, from } = requireTask(state);
  if (original === undefined || state.systemIdentifier === null) {
    throw new Error('the major upgrade has not been performed');
  }
  const retired = isReverted(state)
    ? state
    : retire(state, { ...discarded, systemIdentifier: state.systemIdentifier });
  const { systemIdentifier } = original;
  return updateMajorUpgrade(
    switchSystem(
      { ...retired, override: redirectOverride(state, next.primary, discarded.at) },
      { ...next, systemIdentifier, postgresVersion: from, timeline: null },
      discarded.at,
    ),
    { phase: 'reverting' },
  );
}
