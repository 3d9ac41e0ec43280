/**
 * Bootstraps a cluster from another cluster's archive by restoring a backup and replaying WAL to a
 * recovery target. The source archive is never modified.
 */
import { type SpecDraft } from '../../model/spec/draft';
import {
  createFieldError,
  quoteForMessage,
  type ValidationFinding,
} from '../../model/spec/findings';
import { type RestoreSource } from '../../model/spec/generated';
import { archiveVolumeName } from '../../base/names';
import { describeRecoveryTarget, parseRecoveryTarget } from './target';
import { type BootstrapRestoreConfig } from '../../model/types/restore';
import { type Reason } from '../../base/reasons';
import { type Spec } from '../../model/spec/spec';

/** The errors for which retrying a restore cannot help until a user changes something. */
export const RESTORE_REFUSALS: readonly Reason[] = [
  'SourceAmbiguous',
  'SourceEmpty',
  'SourceUnreadable',
  'NoBackup',
  'BackupDamaged',
  'WalMissing',
  'WalDamaged',
  'RestoreIncomplete',
  'TargetTooEarly',
  'TimelineUnreachable',
  'TargetUnreachable',
  'TargetNotReached',
  'VersionDiffers',
  'VersionMismatch',
];

/**
 * Converts `spec.bootstrap.restore` into restore instructions. The document must already have
 * passed validation.
 */
export function buildBootstrapRestoreConfig(source: RestoreSource): BootstrapRestoreConfig {
  const parsed = parseRecoveryTarget(source.target);
  const { from, remote, path, upload, lostAt, backup = null } = source;
  const volume = remote === true ? '' : volumeOf(source);
  if (parsed.kind === 'findings' || volume === undefined) {
    throw new Error('spec.bootstrap.restore was not validated before use');
  }
  const { target } = parsed;
  return {
    volume,
    target,
    backup,
    ...(path === undefined ? {} : { path }),
    ...(upload === undefined ? {} : { upload }),
    ...(lostAt === undefined ? {} : { lostAt }),
    ...(remote === true ? { remoteOf: from ?? '' } : {}),
  };
}

/** Describes the source archive for use in messages. */
export const describeRestoreSource = ({
  volume,
  path,
  remoteOf,
}: BootstrapRestoreConfig): string =>
  remoteOf === undefined
    ? [path ?? [], volume].flat().join('/')
    : `the off-site copy of ${remoteOf}`;

/** Describes the source and the recovery target. In messages, this text follows "restored from". */
export const describeBootstrapRestore = (order: BootstrapRestoreConfig): string => {
  const { target, backup } = order;
  const from = describeRestoreSource(order);
  return `${from}${backup === null ? '' : `, backup ${backup}`}, to ${describeRecoveryTarget(target)}`;
};

const AT = 'spec.bootstrap.restore';

type SourceDraft = NonNullable<NonNullable<SpecDraft['bootstrap']>['restore']>;

export function checkBootstrapSpec(
  { bootstrap, archive, servers = [] }: SpecDraft,
  cluster?: string,
): ValidationFinding[] {
  const source = bootstrap?.restore;
  if (source === undefined) return [];
  const own = servers.flatMap((server) =>
    cluster === undefined || server?.name === undefined
      ? []
      : [archiveVolumeName(cluster, server.name)],
  );
  const names = source.remote === true ? checkRemoteSource(source, archive) : checkNames(source);
  return [...names, ...checkSelfReference(source, cluster, own), ...checkTarget(source)];
}

/**
 * Checks that the source is specified in exactly one way. Only the presence of each key matters
 * here, because invalid values are reported separately.
 */
function checkNames(source: SourceDraft): ValidationFinding[] {
  const [from, server, volume] = ['from', 'server', 'volume'].map((name) => name in source);
  const hint =
    'specify either the source cluster and server (`from` and `server`) or the archive `volume`';
  if (volume === true) {
    if (from !== true && server !== true) return [];
    return [createFieldError(AT, '`volume` cannot be combined with `from` or `server`', hint)];
  }
  if (from === true && server === true) return [];
  return [createFieldError(AT, 'the source archive is not fully specified', hint)];
}

function checkRemoteSource(
  source: SourceDraft,
  archive: SpecDraft['archive'],
): ValidationFinding[] {
  if (archive === undefined || !('remote' in archive)) {
    const message = 'no off-site store is configured to restore from';
    return [
      createFieldError(
        `${AT}.remote`,
        message,
        "copy `archive.remote` from the source cluster's file",
      ),
    ];
  }
  const [from, server, volume] = ['from', 'server', 'volume'].map((name) => name in source);
  if (from === true && server !== true && volume !== true) return [];
  const message =
    '`remote: true` requires `from`, and cannot be combined with `server` or `volume`';
  return [
    createFieldError(
      AT,
      message,
      'set `from` to the source cluster, and omit `server` and `volume`',
    ),
  ];
}

/** `own` lists the new cluster's archive volumes. */
function checkSelfReference(
  { from, volume, remote }: SourceDraft,
  cluster: string | undefined,
  own: readonly string[],
): ValidationFinding[] {
  const isOwnName = remote !== true && from !== undefined && from === cluster;
  const isOwnVolume = volume !== undefined && own.includes(volume);
  if (!isOwnName && !isOwnVolume) return [];
  const message = `a cluster cannot be bootstrapped from its own archive (${quoteForMessage((isOwnName ? from : volume) ?? '')})`;
  const hint =
    'keep the old volumes, and give the new cluster a different name so that it writes to a separate archive';
  return [createFieldError(`${AT}.${isOwnName ? 'from' : 'volume'}`, message, hint)];
}

function checkTarget({ target }: SourceDraft): ValidationFinding[] {
  // Skip the check if a field has already been rejected as invalid. That field may be the intended
  // target, so reporting a missing target would be misleading.
  if (target === undefined || Object.values(target).includes(undefined)) return [];
  const parsed = parseRecoveryTarget(target, `${AT}.target`);
  return parsed.kind === 'findings' ? [...parsed.findings] : [];
}

function volumeOf({ from, server, volume }: Partial<SourceDraft>): string | undefined {
  if (volume !== undefined) return volume;
  return from === undefined || server === undefined ? undefined : archiveVolumeName(from, server);
}

export const isRestoringFromOwnBackup = ({ cluster, bootstrap }: Spec): boolean =>
  bootstrap?.restore?.remoteOf === cluster;
