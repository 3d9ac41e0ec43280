/**
 * Validates `sharedStorage`. A cluster on shared storage has no replicating standbys, so features
 * that depend on replication are rejected.
 */
import type { SpecDraft } from '../../model/spec/draft';
import {
  createFieldError,
  createFieldWarning,
  type ValidationFinding,
} from '../../model/spec/findings';
import type { ExistingCluster } from '../../model/spec/existing-clusters';

const AT = 'spec.sharedStorage';
const NO_COPY = 'with `sharedStorage`, only the primary runs PostgreSQL';

export function checkSharedStorage(
  spec: SpecDraft,
  own: ExistingCluster | undefined,
): ValidationFinding[] {
  const { sharedStorage } = spec;
  const moved = checkMove(sharedStorage !== undefined, own);
  if (sharedStorage === undefined) return moved;
  return [...moved, ...checkPlace(sharedStorage), ...checkStandbys(spec), ...checkCount(spec)];
}

/**
 * Rejects switching an initialized cluster to or from shared storage, because its data would not be
 * moved.
 */
function checkMove(isShared: boolean, own: ExistingCluster | undefined): ValidationFinding[] {
  if (own?.dataVersion === undefined || (own.sharedStorage !== undefined) === isShared) return [];
  const message = isShared
    ? 'an existing cluster cannot be moved from per-server volumes to shared storage'
    : 'an existing cluster cannot be moved from shared storage to per-server volumes';
  const hint = `${isShared ? 'remove `sharedStorage`' : 'restore the previous `sharedStorage` setting'}, or create a new cluster from a backup of this cluster`;
  return [createFieldError(AT, message, hint)];
}

function checkPlace({
  path,
  driver,
  options,
}: NonNullable<SpecDraft['sharedStorage']>): ValidationFinding[] {
  const isMounted = (driver ?? options) !== undefined;
  if (path === undefined && !isMounted) {
    return [
      createFieldError(
        AT,
        'the storage location is not specified',
        'specify either `path`, or `driver` and `options`',
      ),
    ];
  }
  if (path === undefined || !isMounted) return [];
  const message = '`path` cannot be combined with `driver` or `options`';
  return [
    createFieldError(
      AT,
      message,
      'use `path` if the storage is already mounted on the nodes, or `driver` and `options` to have Docker mount it',
    ),
  ];
}

function checkStandbys({ servers = [], replication, endpoint }: SpecDraft): ValidationFinding[] {
  const refuse = (at: string, effect: string): ValidationFinding[] => [
    createFieldError(at, `${NO_COPY}, so ${effect}`, 'remove this field'),
  ];
  return [
    ...servers.flatMap((server, index) =>
      (['replication', 'hotStandby', 'applyDelay', 'upstream'] as const)
        .filter((field) => server?.[field] !== undefined)
        .flatMap((field) => refuse(`spec.servers[${index}].${field}`, 'no standby replays WAL')),
    ),
    ...((replication?.synchronous ?? false) === false
      ? []
      : refuse('spec.replication.synchronous', 'synchronous replication is not possible')),
    ...(endpoint?.readOnlyPort === undefined
      ? []
      : refuse('spec.endpoint.readOnlyPort', 'no standby can serve read-only queries')),
  ];
}

function checkCount({ servers }: SpecDraft): ValidationFinding[] {
  if (servers?.length !== 1) return [];
  const message = 'failover is not possible with only one server';
  return [createFieldWarning('spec.servers', message, 'add a server on a different node')];
}
