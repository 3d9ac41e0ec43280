/**
 * Restrictions on cluster files from a Git repository or watched directory. Unlike users of
 * `pgswarm apply`, the authors of these files are not necessarily trusted with Docker access. The
 * restrictions are therefore configured at installation time, and no cluster file can override
 * them.
 */
import { type SpecDraft } from './draft';
import { type ExistingCluster } from './existing-clusters';
import { createFieldError, quoteForMessage, type ValidationFinding } from './findings';
import { listSecretReferences, type SecretReference } from './secret-references';
import { archiveVolumeName } from '../names';
import { listDeclaredVolumes } from '../storage/checks';
import { listSuperuserFields } from '../postgres/declared-checks';

/** Allowlists of patterns, with `*` as a wildcard. Null allows everything. */
export interface SpecAllowlists {
  readonly images: readonly string[] | null;
  /** Volumes that may be used as a bootstrap source or off-site destination. */
  readonly sources: readonly string[] | null;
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

/** Matches the archive volumes of any cluster. */
const ARCHIVES = archiveVolumeName('*', '*');

/** Parses the `PGSWARM_ALLOW_…` variables, which are comma-separated names or patterns. */
export function parseAllowlists(
  {
    images,
    sources,
    secrets,
    networks,
    superuser,
  }: Readonly<
    Partial<Record<'images' | 'sources' | 'secrets' | 'networks' | 'superuser', string | undefined>>
  >,
  ports: readonly number[],
): SpecAllowlists {
  const listIn = (text = ''): readonly string[] | null => {
    const names = text.split(',').flatMap((each) => each.trim() || []);
    return names.length === 0 ? null : names;
  };
  return {
    images: listIn(images),
    sources: listIn(sources) ?? [ARCHIVES],
    secrets: listIn(secrets) ?? [],
    networks: listIn(networks) ?? [],
    superuser: listIn(superuser) ?? [],
    ports,
  };
}

export function checkAllowlists(
  spec: SpecDraft,
  { images, sources, secrets, ports }: SpecAllowlists,
  own?: ExistingCluster,
): ValidationFinding[] {
  const { image, bootstrap, servers = [], endpoint, archive, sharedStorage } = spec;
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
    ...checkAllowlist('spec.image', image, { patterns: images, option: '--allow-images' }),
    ...checkRestoreSource(bootstrap, sources),
    ...checkSharedStorage(sharedStorage, sources, own),
    ...checkAllowlist('spec.archive.remote.volume', archive?.remote?.volume, {
      patterns: sources,
      option: '--allow-sources',
    }),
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
  { networks, superuser }: SpecAllowlists,
): ValidationFinding[] {
  const source = spec.bootstrap?.import;
  const isTrusted = superuser.some((pattern) => matchesPattern(cluster, pattern));
  return [
    ...(spec.endpoint?.networks ?? []).flatMap((network, index) =>
      checkAllowlist(`spec.endpoint.networks[${index}].name`, network?.name, {
        patterns: networks,
        option: '--allow-networks',
      }),
    ),
    ...checkAllowlist('spec.bootstrap.import.network', source?.network, {
      patterns: networks,
      option: '--allow-networks',
    }),
    ...(isTrusted ? [] : listSuperuserFields(spec)).map((at) =>
      createFieldError(
        at,
        'superuser access is not allowed in cluster files from a Git repository or watched directory',
        `allow it for this cluster with: pgswarm install --allow-superuser ${cluster}`,
      ),
    ),
  ];
}

function checkRestoreSource(
  bootstrap: SpecDraft['bootstrap'],
  patterns: SpecAllowlists['sources'],
): ValidationFinding[] {
  const { volume, from, server } = bootstrap?.restore ?? {};
  const archive =
    from === undefined || server === undefined ? undefined : archiveVolumeName(from, server);
  const limit = { patterns, option: '--allow-sources' };
  return [
    ...checkAllowlist('spec.bootstrap.restore.volume', volume, limit),
    ...checkAllowlist('spec.bootstrap.restore.from', archive, limit),
  ];
}

/** Shared storage can mount any directory or device. A cluster may keep the storage that it has. */
function checkSharedStorage(
  storage: SpecDraft['sharedStorage'],
  allowed: SpecAllowlists['sources'],
  own: ExistingCluster | undefined,
): ValidationFinding[] {
  if (storage === undefined || allowed === null) return [];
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
  const patterns = allowed.filter((pattern) => pattern.startsWith(`${kind}:`));
  return checkAllowlist(at, `${kind}:${path ?? driver}`, { patterns, option: '--allow-sources' });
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
  const patterns = sources?.filter((pattern) => pattern.startsWith('driver:')) ?? null;
  return listDeclaredVolumes(servers).flatMap(({ at, location: { driver } }) =>
    driver === undefined
      ? []
      : checkAllowlist(`${at}.driver`, `driver:${driver}`, { patterns, option: '--allow-sources' }),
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
  readonly patterns: readonly string[] | null;
  /** The `pgswarm install` option that configures this allowlist. */
  readonly option: string;
}

function checkAllowlist(
  at: string,
  name: string | undefined,
  { patterns, option }: Limit,
): ValidationFinding[] {
  if (name === undefined || patterns === null) return [];
  if (patterns.some((pattern) => matchesPattern(name, pattern))) return [];
  const message = `${quoteForMessage(name)} is not allowed in cluster files from a Git repository or watched directory`;
  const like = patterns.length === 0 ? '' : `use a name that matches ${patterns.join(' or ')}, or `;
  const hint = `${like}allow this name with: pgswarm install ${option}`;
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
