/** Validates `servers[].storage` and the location of the source archive in `bootstrap.restore`. */
import { type ObservedNode } from '../../model/observation';
import { type ServerDraft, type SpecDraft } from '../../model/spec/draft';
import { type ExistingCluster } from '../../model/spec/existing-clusters';
import {
  createFieldError,
  quoteForMessage,
  type ValidationFinding,
} from '../../model/spec/findings';
import { type NodeSelector } from '../../model/spec/spec';
import { resolveNode } from '../../model/node-selection';
import { volumeSource } from '../../model/storage-location';
import { VOLUME_KINDS, type VolumeKind } from '../../model/types/storage';

type LocationDraft = NonNullable<NonNullable<ServerDraft['storage']>['data']>;

interface DeclaredVolume {
  readonly at: string;
  readonly kind: VolumeKind;
  readonly server: ServerDraft;
  readonly location: LocationDraft;
}

export const listDeclaredVolumes = (
  servers: SpecDraft['servers'] = [],
): readonly DeclaredVolume[] =>
  servers.flatMap((server = {}, index) =>
    VOLUME_KINDS.flatMap((kind) => {
      const location = server.storage?.[kind];
      const at = `spec.servers[${index}].storage.${kind}`;
      return location === undefined ? [] : [{ at, kind, server, location }];
    }),
  );

export function checkStorage(
  spec: SpecDraft,
  cluster: string | undefined,
  existing: readonly ExistingCluster[],
  nodes: readonly ObservedNode[],
): ValidationFinding[] {
  const volumes = listDeclaredVolumes(spec.servers);
  const hasData = existing.some(
    (each) => each.cluster === cluster && each.dataVersion !== undefined,
  );
  return [
    ...volumes.flatMap((volume) => checkLocation(volume, spec)),
    ...checkDeviceConflicts(volumes, cluster, existing, nodes),
    ...checkRestorePath(spec),
    ...(hasData ? [] : checkRestoreSource(spec, existing)),
  ];
}

function checkLocation(
  { at, kind, location }: DeclaredVolume,
  spec: SpecDraft,
): ValidationFinding[] {
  if (kind === 'data' && spec.sharedStorage !== undefined) {
    return [
      createFieldError(
        at,
        '`sharedStorage` already sets the location of the data',
        'remove this field',
      ),
    ];
  }
  // Invalid values have been replaced with undefined, so only the presence of the keys is checked.
  const isValid =
    'path' in location ? !('driver' in location || 'options' in location) : 'driver' in location;
  if (!isValid) {
    return [
      createFieldError(
        at,
        'exactly one storage location is required',
        'specify either `path`, or `driver` with its `options`',
      ),
    ];
  }
  return [
    ...checkPath(`${at}.path`, location.path),
    ...checkOptions(`${at}.options`, location),
    ...(location.driver === 'local' ? checkLocalDriver(`${at}.options`, location) : []),
  ];
}

/**
 * Matches unsupported path syntax. Templates are rejected because Swarm expands `{{…}}` in mounts.
 * Quotes, backslashes and control characters are rejected because the entrypoint writes the path to
 * a JSON log without escaping it.
 */
const UNSUPPORTED_IN_PATH = /\/\/|\/\.\.?(\/|$)|\{\{|["\\\p{Cc}]/u;

function checkPath(at: string, path: string | undefined): ValidationFinding[] {
  if (path === undefined || !UNSUPPORTED_IN_PATH.test(path)) return [];
  const hint =
    'use a path without `.` or `..` components, `//`, `{{`, double quotes, backslashes or control characters';
  return [createFieldError(at, `invalid path ${quoteForMessage(path)}`, hint)];
}

/** Matches an option such as `password=…`, or a URL that contains a password. */
const CREDENTIAL =
  /(\bpass|[_-]pass|password2?|passwd|passphrase|secret|token|(secret|access|account|api)[_-]?key)=|:\/\/[^/@:]*:[^/@]+@/i;

function checkOptions(at: string, { options = {} }: LocationDraft): ValidationFinding[] {
  return Object.entries(options).flatMap(([name, value = '']) => {
    const option = `the option ${quoteForMessage(name)}`;
    if (CREDENTIAL.test(`${name}=${value}`)) {
      const hint =
        'configure the credential in the volume plugin, or mount the storage on the node and use `path`';
      return [
        createFieldError(
          at,
          `${option} contains a credential, which would be stored and displayed in plain text`,
          hint,
        ),
      ];
    }
    return value.includes('{{')
      ? [createFieldError(at, `${option} contains a Swarm template`, 'use a literal value')]
      : [];
  });
}

function checkLocalDriver(at: string, { options = {} }: LocationDraft): ValidationFinding[] {
  const { o = '', type = '' } = options;
  if (/(^|,)r?bind(,|$)/.test(o)) {
    return [
      createFieldError(
        at,
        'a bind mount through the local driver would be initialized even if the disk is not mounted',
        'use `path` instead',
      ),
    ];
  }
  if (['tmpfs', 'ramfs'].includes(type)) {
    return [
      createFieldError(
        at,
        `a ${type} volume loses its contents when the container stops`,
        'use persistent storage',
      ),
    ];
  }
  return 'type' in options && 'device' in options
    ? []
    : [
        createFieldError(
          at,
          'the local driver requires the options `type` and `device`',
          'add both options, or remove the location to use an ordinary Docker volume',
        ),
      ];
}

/**
 * Rejects volumes whose devices overlap. With the local driver, such volumes would share files even
 * if they have different names.
 */
function checkDeviceConflicts(
  volumes: readonly DeclaredVolume[],
  cluster: string | undefined,
  existing: readonly ExistingCluster[],
  nodes: readonly ObservedNode[],
): ValidationFinding[] {
  const ownerOf = ({ kind, server }: DeclaredVolume, name = ''): string =>
    `the ${kind} volume of server ${server.name ?? ''} in cluster ${name}`;
  const taken = existing.flatMap(({ cluster: name, servers = [], activeServers = [] }) =>
    listDeclaredVolumes([...(name === cluster ? [] : servers), ...activeServers]).map((volume) => ({
      owner: ownerOf(volume, name),
      key: deviceKey(volume, nodes),
    })),
  );
  return volumes.flatMap((volume) => {
    const [owner, key] = [ownerOf(volume, cluster), deviceKey(volume, nodes)];
    if (key === null) return [];
    const other = taken.find(
      (each) =>
        each.owner !== owner &&
        each.key !== null &&
        (each.key.startsWith(key) || key.startsWith(each.key)),
    );
    taken.push({ owner, key });
    if (other === undefined) return [];
    const hint =
      'use a separate device or export for each volume, or mount the disk on the node and use `path`';
    return [createFieldError(`${volume.at}.options`, `the device overlaps ${other.owner}`, hint)];
  });
}

/**
 * Returns a key that identifies the volume's device. If one NFS export is nested inside another,
 * the outer export's key is a prefix of the inner export's key.
 */
function deviceKey(
  { server: { node = {} }, location }: DeclaredVolume,
  nodes: readonly ObservedNode[],
): string | null {
  const { device, o = '' } = location.options ?? {};
  if (location.driver !== 'local' || device === undefined) return null;
  const address = /(?:^|,)addr=([^,]*)/.exec(o)?.[1] ?? '';
  const host = device.startsWith('/dev/') ? nodeKey(node, nodes) : address;
  return `${host} ${device}/`.replaceAll(/\/+/g, '/');
}

function nodeKey(node: NonNullable<ServerDraft['node']>, nodes: readonly ObservedNode[]): string {
  const values = Object.values(node);
  if (values.length !== 1 || values[0] === undefined) return JSON.stringify(node);
  const resolved = resolveNode(node as NodeSelector, nodes);
  return 'problem' in resolved ? JSON.stringify(node) : resolved.nodeId;
}

const RESTORE = 'spec.bootstrap.restore';

function checkRestorePath({ bootstrap }: SpecDraft): ValidationFinding[] {
  const { path, remote } = bootstrap?.restore ?? {};
  return path !== undefined && remote === true
    ? [
        createFieldError(
          `${RESTORE}.path`,
          '`path` cannot be combined with `remote: true`',
          'remove one of them',
        ),
      ]
    : checkPath(`${RESTORE}.path`, path);
}

/**
 * Rejects a restore from the default archive volume if the source archive is stored elsewhere. The
 * default volume may still exist after the archive has been moved, but that volume lacks the recent
 * WAL.
 */
function checkRestoreSource(
  { bootstrap }: SpecDraft,
  existing: readonly ExistingCluster[],
): ValidationFinding[] {
  const { from = '', server, path } = bootstrap?.restore ?? {};
  const { activeServers = [] } = existing.find(({ cluster }) => cluster === from) ?? {};
  const source = activeServers.find(({ name }) => name === server);
  if (source?.storage?.archive === undefined || path !== undefined) return [];
  const { archive } = source.storage;
  const name = volumeSource(from, source, 'archive');
  const hint =
    'path' in archive
      ? `add \`path: ${archive.path}\``
      : `replace \`from\` and \`server\` with \`volume: ${name}\``;
  return [createFieldError(RESTORE, `the source archive is stored in ${name}`, hint)];
}
