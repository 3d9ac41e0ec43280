/** Derives the operations from the state record alone, so that a command can check them atomically. */
import { isClosedForImport } from '../../model/import-task';
import { type MajorUpgradePhase } from '../../model/types/major-upgrade';
import { type ClusterState } from '../../model/state';
import { type Operation } from '../../model/types/operations';
import { describeTaskRequest, findTask, TASK_KINDS, type TaskKind } from '../../backups/tasks';

type Finder = (state: ClusterState) => readonly Operation[];

const stageOf = (hasBegun: boolean): Operation['stage'] => (hasBegun ? 'running' : 'queued');
const cancelWith = (command: string): string => `Cancel it with: pgswarm ${command}`;
const MUST_FINISH = 'It cannot be cancelled, and normally ends within a minute.';

const findHalts: Finder = ({ cluster, paused, rollback }) => [
  ...(paused === null
    ? []
    : ([
        {
          kind: 'pause',
          stage: 'running',
          description: `a pause by ${paused.by}`,
          cancel: `Resume it first: pgswarm resume ${cluster}`,
        },
      ] as const)),
  ...(rollback === null
    ? []
    : ([
        {
          kind: 'rollback',
          stage: 'running',
          description: 'a rollback',
          cancel: `To choose which data to keep, run: pgswarm resolve ${cluster}`,
        },
      ] as const)),
];

const findRoleChange: Finder = ({ cluster, change }) => {
  // The promotion that ends a restore is a phase of the restore.
  if (change === null || change.kind === 'restore') return [];
  const { kind, from, to, phase } = change;
  return [
    {
      kind: kind === 'failover' ? 'failover' : 'switchover',
      stage: 'running',
      phase,
      description: `a ${kind} from ${from} to ${to ?? 'another server'}`,
      servers: [from, to ?? from],
      cancel:
        phase === 'electing'
          ? `It cannot be cancelled, and ends when a standby is promoted or ${from} returns or is restored.`
          : phase === 'promoting'
            ? `If it does not end, choose another primary with: pgswarm promote ${cluster} SERVER. If no server can start, run: pgswarm restore ${cluster} --latest`
            : MUST_FINISH,
    },
  ];
};

const findPromotionRequest: Finder = ({ cluster, primary, change, request }) =>
  request === null || change?.to === request.to
    ? []
    : [
        {
          kind: 'switchover',
          stage: 'queued',
          request: 'promote',
          id: request.at,
          description: `a promotion of ${request.to} requested by ${request.by}`,
          cancel: cancelWith(`promote ${cluster} ${primary ?? ''}`),
        },
      ];

const findRestore: Finder = ({ cluster, restore, change }) => {
  if (restore === null) return [];
  const order = restore.wanted ?? restore.current;
  return [
    {
      kind: 'restore',
      stage: 'running',
      ...(change?.kind === 'restore' ? { phase: change.phase } : {}),
      ...(order === null ? {} : { id: order.id }),
      description: 'an in-place restore',
      servers: [restore.server],
      cancel:
        restore.decision === 'accepted'
          ? `It has been accepted. If ${restore.server} is lost, return to a standby's data with: pgswarm promote ${cluster} SERVER --accept-data-loss --primary-is-dead`
          : cancelWith(`restore ${cluster} --undo`),
    },
  ];
};

const findRestart: Finder = ({ cluster, restart }) => {
  if (restart === null) return [];
  const { id, servers, rollout } = restart;
  const kind = rollout === undefined ? 'restart' : 'update';
  return [
    {
      kind,
      stage: 'running',
      request: kind,
      id,
      description: `${rollout === undefined ? 'a restart' : 'a rolling update'} of ${servers.join(', ')}`,
      servers,
      cancel:
        rollout === undefined || rollout.isRequested === true
          ? cancelWith(`restart ${cluster} --cancel`)
          : REVERT_UPDATE,
    },
  ];
};

export const REVERT_UPDATE = 'To cancel it, revert the change that caused it.';

/** Reclones run one at a time, in the order of their requests. */
const findReclones: Finder = ({ cluster, reclones, storageMove }) => [
  ...Object.entries(reclones).map(([server, { id, isRequired }], index): Operation => ({
    kind: 'reclone',
    stage: stageOf(index === 0),
    request: 'reclone',
    id,
    description: `a reclone of ${server}`,
    servers: [server],
    cancel:
      isRequired === true
        ? "It cannot be cancelled, because the server's data was discarded."
        : cancelWith(`reclone ${cluster} ${server} --cancel`),
  })),
  ...(storageMove === null ? [] : [storageMove.server]).map((server): Operation => ({
    kind: 'reclone',
    stage: 'running',
    request: 'reclone',
    description: `a move of ${server} to new storage`,
    servers: [server],
    cancel: cancelWith(`reclone ${cluster} ${server} --cancel`),
  })),
];

const findTaskOperation =
  (kind: TaskKind): Finder =>
  (state) => {
    const task = findTask(state, kind);
    if (task === null) return [];
    const { request, begun } = task;
    const { operation, command } = TASK_KINDS[kind];
    const option = kind === 'preview' ? '--end-preview' : '--cancel';
    return [
      {
        kind: operation,
        stage: stageOf(begun !== null),
        request: operation,
        id: request.at,
        ...('isAutomatic' in request && request.isAutomatic && { phase: 'automatic' }),
        ...(kind === 'load' && { servers: listPrimary(state) }),
        description: `${describeTaskRequest(request)} requested by ${request.by}`,
        cancel: cancelWith(`${command} ${state.cluster} ${option}`),
      },
    ];
  };

const listPrimary = ({ primary }: ClusterState): readonly string[] =>
  primary === null ? [] : [primary];

const findFileLoads: Finder = (state) =>
  state.fileLoads.map(({ id, by, hasBegun }) => ({
    kind: 'fileLoad',
    stage: stageOf(hasBegun),
    request: 'fileLoad',
    id,
    description: `a load of a file by ${by}`,
    servers: listPrimary(state),
    cancel: cancelWith(`load ${state.cluster} --cancel`),
  }));

const findImport: Finder = (state) => {
  const { cluster, import: task } = state;
  if (task === null || !isClosedForImport(state)) return [];
  const { phase, cutover } = task;
  const isEnding = phase === 'cancelling' || phase === 'cancelled';
  const following: Operation = {
    kind: 'import',
    stage: 'running',
    phase,
    description: isEnding ? 'a cancelled import' : 'an import',
    cancel: isEnding ? `See: pgswarm status ${cluster}` : cancelWith(`cutover ${cluster} --cancel`),
  };
  if (cutover === undefined) return [following];
  return [
    {
      kind: 'cutover',
      stage: stageOf(cutover.begun !== undefined),
      request: 'cutover',
      id: cutover.id,
      description: 'a cutover',
      cancel: cancelWith(`cutover ${cluster} --abort`),
    },
    following,
  ];
};

function describeUpgradeCancellation(cluster: string, phase: MajorUpgradePhase): string {
  if (phase === 'preparing' || phase === 'converting') {
    return 'To cancel it, revert spec.postgres.version.';
  }
  return phase === 'starting' || phase === 'upgraded'
    ? `Undo it with: pgswarm major-upgrade ${cluster} --undo`
    : MUST_FINISH;
}

const findUpgrade: Finder = ({ cluster, majorUpgrade: task }) =>
  task === null || task.phase === 'pending'
    ? []
    : [
        {
          kind: task.phase === 'upgraded' ? 'undecidedUpgrade' : 'upgrade',
          stage: 'running',
          phase: task.phase,
          description: `${task.undo === undefined || task.phase === 'upgraded' ? '' : 'the undo of '}a major upgrade to PostgreSQL ${task.to}`,
          servers: task.original?.holders ?? [],
          cancel: describeUpgradeCancellation(cluster, task.phase),
        },
      ];

const DELETION: Operation = {
  kind: 'deletion',
  stage: 'running',
  description: 'the deletion of the cluster',
  cancel: 'It cannot be cancelled. Apply the cluster file again when it has finished.',
};

/** A message names the first conflicting operation, so those that last longest come first. */
const FINDERS: readonly Finder[] = [
  findHalts,
  findUpgrade,
  findRestore,
  findRoleChange,
  findImport,
  findTaskOperation('load'),
  findFileLoads,
  ...(['backup', 'drill', 'preview'] as const).map(findTaskOperation),
  findReclones,
  findRestart,
  findPromotionRequest,
];

/**
 * Restarts and reclones are listed as running, because the record does not show whether they can
 * continue. `listOperations` determines that from the servers' reports.
 */
export const listRecordedOperations = (
  state: ClusterState,
  isDeleted = false,
): readonly Operation[] => [
  ...(isDeleted ? [DELETION] : []),
  ...FINDERS.flatMap((find) => find(state)),
];
