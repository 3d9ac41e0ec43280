/**
 * Bootstraps a cluster from another cluster's archive by restoring a backup and replaying WAL to a
 * recovery target. The source archive is never modified.
 */
import { type SpecDraft } from '../spec/draft';
import { errorAt, quoted, type Finding } from '../spec/findings';
import { type RestoreSource } from '../spec/generated';
import { archiveVolumeName } from '../names';
import { describeTarget, parseTarget, type RestoreTarget, type TargetDocument } from './target';

/** The restore instructions for the first server. */
export interface RestoreOrder {
  /** The archive volume on the first server's node. Empty if `remoteOf` is set. */
  readonly volume: string;
  /** The cluster whose off-site copy is read instead of a volume. */
  readonly remoteOf?: string;
  readonly target: RestoreTarget;
  /** The backup ID, or null for the newest backup that ends before the target. */
  readonly backup: string | null;
}

/** Requires a document that passed validation. */
export function restoreOrder(source: RestoreSource): RestoreOrder {
  const parsed = parseTarget(promoted(source.target));
  const { from, remote, backup = null } = source;
  const volume = remote === true ? '' : volumeOf(source);
  if (parsed.kind === 'findings' || volume === undefined) throw new Error('it was not checked');
  const { target } = parsed;
  return { volume, target, backup, ...(remote === true ? { remoteOf: from ?? '' } : {}) };
}

/** Names the source archive in messages. */
export const describeSource = ({ volume, remoteOf }: RestoreOrder): string =>
  remoteOf === undefined ? volume : `the copy off site of ${remoteOf}`;

/** Completes the phrase `restored from …`. */
export const describeOrder = (order: RestoreOrder): string => {
  const { target, backup } = order;
  const from = describeSource(order);
  return `${from}${backup === null ? '' : `, backup ${backup}`}, to ${describeTarget(target)}`;
};

const AT = 'spec.bootstrap.restore';

type SourceDraft = NonNullable<NonNullable<SpecDraft['bootstrap']>['restore']>;

export function checkBootstrap(
  { bootstrap, archive, servers = [] }: SpecDraft,
  cluster?: string,
): Finding[] {
  const source = bootstrap?.restore;
  if (source === undefined) return [];
  const own = servers.flatMap((server) =>
    cluster === undefined || server?.name === undefined
      ? []
      : [archiveVolumeName(cluster, server.name)],
  );
  const names = source.remote === true ? checkRemoteSource(source, archive) : checkNames(source);
  return [...names, ...checkItself(source, { cluster, own }), ...checkTarget(source)];
}

/**
 * Tests for keys instead of values, because an invalid field keeps its key and has its own finding.
 */
function checkNames(source: SourceDraft): Finding[] {
  const [from, server, volume] = ['from', 'server', 'volume'].map((name) => name in source);
  const write = 'name the other cluster and its server, `from` and `server`, or the `volume`';
  if (volume === true) {
    if (from !== true && server !== true) return [];
    return [errorAt(AT, 'it names an archive twice: by its volume, and by its cluster', write)];
  }
  if (from === true && server === true) return [];
  return [errorAt(AT, 'it does not say whose archive is read', write)];
}

function checkRemoteSource(source: SourceDraft, archive: SpecDraft['archive']): Finding[] {
  if (archive === undefined || !('remote' in archive)) {
    const message = 'the file names no place off site';
    return [
      errorAt(`${AT}.remote`, message, 'write `archive.remote`, as the other cluster has it'),
    ];
  }
  const [from, server, volume] = ['from', 'server', 'volume'].map((name) => name in source);
  if (from === true && server !== true && volume !== true) return [];
  const message = 'with `remote: true` the other cluster is named, and nothing else';
  return [errorAt(AT, message, 'write `from`, without `server` and `volume`')];
}

interface Own {
  readonly cluster: string | undefined;
  /** The new cluster's archive volumes. */
  readonly own: readonly string[];
}

function checkItself({ from, volume }: SourceDraft, { cluster, own }: Own): Finding[] {
  const isOwnName = from !== undefined && from === cluster;
  const isOwnVolume = volume !== undefined && own.includes(volume);
  if (!isOwnName && !isOwnVolume) return [];
  const message = `${quoted((isOwnName ? from : volume) ?? '')} is this cluster itself`;
  const hint =
    'a cluster writes into its own archive: give the new one another name, and keep the old volumes';
  return [errorAt(`${AT}.${isOwnName ? 'from' : 'volume'}`, message, hint)];
}

function checkTarget({ target }: SourceDraft): Finding[] {
  // An invalid value may be the intended target, so avoid a follow-up error.
  if (target === undefined || Object.values(target).includes(undefined)) return [];
  const parsed = parseTarget(promoted(target), `${AT}.target`);
  return parsed.kind === 'findings' ? [...parsed.findings] : [];
}

/** Bootstrap always promotes, because it has no step in which a user could confirm the target. */
const promoted = (target: TargetDocument): TargetDocument => ({ ...target, action: 'promote' });

function volumeOf({ from, server, volume }: Partial<SourceDraft>): string | undefined {
  if (volume !== undefined) return volume;
  return from === undefined || server === undefined ? undefined : archiveVolumeName(from, server);
}
