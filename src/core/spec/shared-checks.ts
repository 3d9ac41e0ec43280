/**
 * Validates `sharedStorage`. Such a cluster has no replicating standbys, so features that need them
 * are rejected.
 */
import type { SpecDraft } from './draft';
import { errorAt, warningAt, type Finding } from './findings';
import type { OtherCluster } from './others';

const AT = 'spec.sharedStorage';
const NO_COPY = 'with `sharedStorage` only the primary runs PostgreSQL';

export function checkSharedStorage(spec: SpecDraft, own: OtherCluster | undefined): Finding[] {
  const { sharedStorage } = spec;
  const moved = checkMove(sharedStorage !== undefined, own);
  if (sharedStorage === undefined) return moved;
  return [...moved, ...checkPlace(sharedStorage), ...checkStandbys(spec), ...checkCount(spec)];
}

/**
 * Rejects switching an initialized cluster to or from shared storage, because its data would not be
 * moved.
 */
function checkMove(isShared: boolean, own: OtherCluster | undefined): Finding[] {
  if (own?.dataVersion === undefined || (own.sharedStorage !== undefined) === isShared) return [];
  const message = isShared
    ? 'the data of this cluster is on a volume of each server, and does not move by itself'
    : 'the data of this cluster is on shared storage, and does not move by itself';
  const hint = `${isShared ? 'remove it' : 'write it as it was'}; or make a new cluster, restored from a backup of this one`;
  return [errorAt(AT, message, hint)];
}

function checkPlace({ path, driver, options }: NonNullable<SpecDraft['sharedStorage']>): Finding[] {
  const isMounted = (driver ?? options) !== undefined;
  if (path === undefined && !isMounted) {
    return [
      errorAt(
        AT,
        'it does not say where the storage is',
        'write `path`, or `driver` and `options`',
      ),
    ];
  }
  if (path === undefined || !isMounted) return [];
  const message =
    'the storage is either mounted on the nodes (`path`), or by Docker (`driver`, `options`)';
  return [errorAt(AT, message, 'remove one of them')];
}

function checkStandbys({ servers, replication, endpoint }: SpecDraft): Finding[] {
  const remove = 'remove it';
  return [
    ...(servers ?? []).flatMap((server, index) =>
      (['replication', 'hotStandby', 'applyDelay', 'upstream'] as const).flatMap((field) =>
        server?.[field] === undefined
          ? []
          : [
              errorAt(
                `spec.servers[${index}].${field}`,
                `${NO_COPY}: no standby replays WAL`,
                remove,
              ),
            ],
      ),
    ),
    ...(replication?.synchronous === undefined
      ? []
      : [
          errorAt(
            'spec.replication.synchronous',
            `${NO_COPY}: no commit can wait for another`,
            remove,
          ),
        ]),
    ...(endpoint?.readOnlyPort === undefined
      ? []
      : [errorAt('spec.endpoint.readOnlyPort', `${NO_COPY}: no standby answers queries`, remove)]),
  ];
}

function checkCount({ servers }: SpecDraft): Finding[] {
  if (servers?.length !== 1) return [];
  const message = 'there is no second server that could go on with the data';
  return [warningAt('spec.servers', message, 'add one on another node')];
}
