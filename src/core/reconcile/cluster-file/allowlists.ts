/**
 * Restrictions on cluster files from a Git repository or watched directory. Unlike users of
 * `pgswarm apply`, the authors of these files are not necessarily trusted with Docker access. The
 * restrictions are therefore configured at installation time, and no cluster file can override
 * them.
 */
import { type SpecDraft } from '../../model/spec/draft';
import { type ExistingCluster } from '../../model/spec/existing-clusters';
import { type SourceClusters } from '../../model/spec/file-sources';
import {
  createFieldError,
  quoteForMessage,
  type ValidationFinding,
} from '../../model/spec/findings';
import { listSecretReferences, type SecretReference } from '../../model/spec/secret-references';
import { archiveVolumeName } from '../../base/names';
import { imageRepository } from '../../swarm/services/image-name';
import { listDeclaredVolumes } from '../../swarm/storage/checks';
import { listSuperuserFields } from '../../databases/declared-checks';

/** Allowlists of patterns, with `*` as a wildcard. */
export interface SpecAllowlists {
  /** If empty, only the repository of the operator's image is allowed. */
  readonly images: readonly string[];
  /**
   * Volumes that may be used as a bootstrap source or off-site destination. A pattern with the
   * prefix `cluster:`, `driver:` or `path:` allows that kind of object instead.
   */
  readonly sources: readonly string[];
  /**
   * Docker secrets that may be used for certificates and passwords. Anyone who controls both the
   * cluster file and the image can read these secrets.
   */
  readonly secrets: readonly string[];
  /** Existing networks that endpoints may join, or on which an import may reach its source. */
  readonly networks: readonly string[];
  /** The clusters whose files may give clients superuser access. */
  readonly superuser: readonly string[];
  /** Ports reserved for the operators on manager nodes. */
  readonly ports: readonly number[];
}

/** Everything that determines what the files of one source may use. */
export interface SpecRestrictions extends SpecAllowlists, SourceClusters {
  readonly operatorImage: string;
}

/** Parses the `PGSWARM_ALLOW_…` variables, which are comma-separated names or patterns. */
export function parseAllowlists(
  variables: Partial<Record<Exclude<keyof SpecAllowlists, 'ports'>, string | undefined>>,
  ports: readonly number[],
): SpecAllowlists {
  const listIn = (text = ''): readonly string[] =>
    text.split(',').flatMap((each) => each.trim() || []);
  return {
    images: listIn(variables.images),
    sources: listIn(variables.sources),
    secrets: listIn(variables.secrets),
    networks: listIn(variables.networks),
    superuser: listIn(variables.superuser),
    ports,
  };
}

/** `own` is the file's cluster, which may keep the image and the storage that it already has. */
export function checkAllowlists(
  spec: SpecDraft,
  allowed: SpecRestrictions,
  own?: ExistingCluster,
): ValidationFinding[] {
  const { sources, secrets, ports } = allowed;
  const { image, bootstrap, servers = [], endpoint, archive, sharedStorage } = spec;
  const offSiteVolume = archive?.remote?.volume;
  const taken = (at: string, port: number | undefined): ValidationFinding[] =>
    port === undefined || !ports.includes(port)
      ? []
      : [
          createFieldError(
            at,
            `port ${port} is reserved for the pgswarm operator`,
            'use a different port',
          ),
        ];
  return [
    ...(image === own?.image ? [] : checkImage(image, allowed)),
    ...checkRestoreSource(bootstrap, allowed, own),
    ...checkSharedStorage(sharedStorage, sources, own),
    ...(offSiteVolume === own?.archive?.remote?.volume
      ? []
      : checkSource('spec.archive.remote.volume', offSiteVolume, sources)),
    ...checkDrivers(servers, sources),
    ...listSecretReferences(spec).flatMap((secret) => checkSecret(secret, secrets)),
    ...servers.flatMap((server, index) => taken(`spec.servers[${index}].port`, server?.port)),
    ...taken('spec.endpoint.port', endpoint?.port),
    ...taken('spec.endpoint.readOnlyPort', endpoint?.readOnlyPort),
  ];
}

/** Checks the fields that extend access beyond the cluster's own network and database. */
export function checkAccessAllowlists(
  spec: SpecDraft,
  cluster: string,
  allowed: SpecRestrictions,
): ValidationFinding[] {
  const { networks, superuser } = allowed;
  const limit = { patterns: networks, option: '--allow-networks' };
  const isTrusted = superuser.some((pattern) => matchesPattern(cluster, pattern));
  return [
    // A file takes over the cluster that has its name, or the volumes that the cluster left behind.
    ...checkCluster('metadata.name', cluster, allowed),
    ...(spec.endpoint?.networks ?? []).flatMap((network, index) =>
      checkAllowlist(`spec.endpoint.networks[${index}].name`, network?.name, limit),
    ),
    ...checkAllowlist('spec.bootstrap.import.network', spec.bootstrap?.import?.network, limit),
    ...(isTrusted ? [] : listSuperuserFields(spec)).map((at) =>
      createFieldError(
        at,
        'superuser access is not allowed in cluster files from a Git repository or watched directory',
        `allow it for this cluster with: pgswarm install --allow-superuser ${cluster}`,
      ),
    ),
  ];
}

function checkImage(
  image: string | undefined,
  { images, operatorImage }: SpecRestrictions,
): ValidationFinding[] {
  const repository = imageRepository(operatorImage);
  if (image === undefined || (images.length === 0 && imageRepository(image) === repository)) {
    return [];
  }
  const limit = { patterns: images, option: '--allow-images' };
  // The option replaces the default, so the hint repeats it.
  const suggested = images.length === 0 ? [`${repository}:*`] : images;
  return checkAllowlist('spec.image', image, { ...limit, suggested });
}

/** Refuses the name of a cluster that a different source manages, or managed until its deletion. */
function checkCluster(
  at: string,
  cluster: string,
  { otherClusters, sources }: SpecRestrictions,
): ValidationFinding[] {
  if (!otherClusters.includes(cluster)) return [];
  const message = `the cluster ${cluster}, or the data that remains of it, does not belong to this Git repository or watched directory`;
  return checkSource(at, `cluster:${cluster}`, sources).map((each) => ({ ...each, message }));
}

function checkRestoreSource(
  bootstrap: SpecDraft['bootstrap'],
  allowed: SpecRestrictions,
  own: ExistingCluster | undefined,
): ValidationFinding[] {
  const { volume, from, server, path, remote } = bootstrap?.restore ?? {};
  const present = own?.bootstrap?.restore;
  const at = `spec.bootstrap.restore.${volume === undefined ? 'from' : 'volume'}`;
  if (remote === true) {
    // The store's secret must be allowed too. It suffices for a cluster from a different Swarm.
    return from === undefined || from === present?.remoteOf ? [] : checkCluster(at, from, allowed);
  }
  const name =
    volume ??
    (from === undefined || server === undefined ? undefined : archiveVolumeName(from, server));
  if (name === undefined || (name === present?.volume && path === present.path)) return [];
  const { ownClusters, sources } = allowed;
  const owner = /^pgswarm\.([^.]+)\..+\.archive$/.exec(name)?.[1];
  const isOwnerAllowed =
    owner !== undefined &&
    (ownClusters.includes(owner) || checkSource(at, `cluster:${owner}`, sources).length === 0);
  return isOwnerAllowed ? [] : checkSource(at, name, sources);
}

/** A name with a prefix, such as `driver:local`, matches only the patterns with the same prefix. */
function checkSource(
  at: string,
  name: string | undefined,
  sources: SpecAllowlists['sources'],
): ValidationFinding[] {
  const prefix = /^\w+:/.exec(name ?? '')?.[0] ?? '';
  const patterns = sources.filter((pattern) => pattern.startsWith(prefix));
  return checkAllowlist(at, name, { patterns, option: '--allow-sources', suggested: sources });
}

/** Shared storage can mount any directory or device. A cluster may keep the storage that it has. */
function checkSharedStorage(
  storage: SpecDraft['sharedStorage'],
  allowed: SpecAllowlists['sources'],
  own: ExistingCluster | undefined,
): ValidationFinding[] {
  if (storage === undefined) return [];
  if (own?.sharedStorage !== undefined && identify(own.sharedStorage) === identify(storage)) {
    return [];
  }
  const { path, driver = 'local' } = storage;
  const kind = path === undefined ? 'driver' : 'path';
  const at = `spec.sharedStorage.${kind}`;
  if (path?.split('/').includes('..') === true) {
    return [
      createFieldError(at, 'the path must not contain ".."', 'specify the directory directly'),
    ];
  }
  return checkSource(at, `${kind}:${path ?? driver}`, allowed);
}

const identify = ({
  path,
  driver = 'local',
  options = {},
}: NonNullable<SpecDraft['sharedStorage']>): string =>
  JSON.stringify(path ?? [driver, Object.entries(options).toSorted()]);

/**
 * Checks volume drivers against the allowlist. A driver can mount any device on the node, so it
 * must match an explicit `driver:` pattern. A `path` needs no pattern, because it only gives access
 * to a directory that was created for this server.
 */
function checkDrivers(
  servers: SpecDraft['servers'],
  sources: SpecAllowlists['sources'],
): ValidationFinding[] {
  return listDeclaredVolumes(servers).flatMap(({ at, location: { driver } }) =>
    driver === undefined ? [] : checkSource(`${at}.driver`, `driver:${driver}`, sources),
  );
}

/**
 * Matches pgswarm's own secrets. Cluster files must not reference them, because the root key gives
 * access to every cluster.
 */
const OWN_SECRET = /^pgswarm\b/;

function checkSecret(
  { path: at, name }: SecretReference,
  patterns: readonly string[],
): ValidationFinding[] {
  if (OWN_SECRET.test(name)) {
    return [
      createFieldError(
        at,
        `the secret name ${quoteForMessage(name)} is reserved by pgswarm`,
        'create your own secret with a different name',
      ),
    ];
  }
  return checkAllowlist(at, name, { patterns, option: '--allow-secrets' });
}

interface Limit {
  readonly patterns: readonly string[];
  /** The `pgswarm install` option that configures this allowlist. */
  readonly option: string;
  /** The patterns that the option must repeat, if they differ from `patterns`. */
  readonly suggested?: readonly string[];
}

function checkAllowlist(
  at: string,
  name: string | undefined,
  { patterns, option, suggested = patterns }: Limit,
): ValidationFinding[] {
  if (name === undefined) return [];
  if (patterns.some((pattern) => matchesPattern(name, pattern))) return [];
  const message = `${quoteForMessage(name)} is not allowed in cluster files from a Git repository or watched directory`;
  // An administrator copies this command, so the file's author must not be able to extend it.
  const added = /^[\w.:/@-]{1,255}$/.test(name) ? name : 'PATTERN';
  const hint = `allow it with: pgswarm install ${option} '${[...suggested, added].join(',')}'`;
  return [createFieldError(at, message, hint)];
}

/** Wildcard matching without backtracking, so that no pattern can cause excessive run time. */
function matchesPattern(name: string, pattern: string): boolean {
  const [first = '', ...rest] = pattern.split('*');
  const last = rest.pop();
  if (last === undefined) return name === pattern;
  if (!name.startsWith(first)) return false;
  let from = first.length;
  for (const part of rest) {
    const at = name.indexOf(part, from);
    if (at === -1) return false;
    from = at + part.length;
  }
  return name.length - last.length >= from && name.endsWith(last);
}
