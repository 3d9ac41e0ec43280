/**
 * Lists the differences between two specs, using the field names of the cluster file. The schema
 * supplies the names and units. Every value is compared, so the tables in this file affect only how
 * a change is shown.
 */
import { isDeepStrictEqual } from 'node:util';
import { clusterSchema, type FieldSchema } from '../../adapters/files/definitions';
import { type SpecDifference } from '../../core/model/spec/compare';
import { describeParameterEffect } from '../../core/databases/parameter-changes';
import { formatDuration, formatSize } from '../../core/base/quantities';
import { describeBootstrapRestore } from '../../core/backups/restore/bootstrap';
import { type BootstrapRestoreConfig } from '../../core/model/types/restore';
import { type NodeSelector, type RoleSpec, type Spec } from '../../core/model/spec/spec';

export interface SpecChange extends SpecDifference {
  /** How the change takes effect. Set only for PostgreSQL parameters. */
  readonly effect?: string;
}

/** Returns the added and changed fields, followed by the removed fields. */
export function listSpecChanges(before: Spec, after: Spec): readonly SpecChange[] {
  const root = { path: 'spec', pattern: 'spec', schema: clusterSchema().properties?.['spec'] };
  return compareMembers(root, toFileLayout(before), toFileLayout(after))
    .toSorted((a, b) => Number(a.to === null) - Number(b.to === null) || rankOf(a) - rankOf(b))
    .map((change) => ({ ...change, path: change.path.replace(SUPERUSER_ROLE, SUPERUSER_FIELD) }))
    .map((change) => withEffect(change, before, after));
}

/** The sections that are shown first. The others follow in the order of the schema. */
const FIRST_SECTIONS = ['primary', 'servers', 'bootstrap', 'image', 'network', 'postgres'];

function rankOf({ path }: SpecDifference): number {
  const rank = FIRST_SECTIONS.indexOf(path.split('.')[1] ?? '');
  return rank === -1 ? FIRST_SECTIONS.length : rank;
}

const PARAMETER = 'spec.postgres.parameters.';

function withEffect(change: SpecChange, before: Spec, after: Spec): SpecChange {
  if (!change.path.startsWith(PARAMETER)) return change;
  const name = change.path.slice(PARAMETER.length);
  const effect = describeParameterEffect(name, before.postgres, after.postgres);
  return { ...change, effect };
}

// ── differences between `Spec` and the cluster file ──────────────────────────────────────────

/** The keys in `Spec` of renamed fields. Any other duration has the suffix `Ms`. */
const SPEC_KEYS = new Map([
  ['maxLag', 'lagBytesMax'],
  ['maxRate', 'bytesPerSecondMax'],
  ['maxClients', 'clientsMax'],
  ['memory', 'memoryBytes'],
  ['duration', 'forMs'],
]);

const specKeyOf = (name: string, schema: FieldSchema): string =>
  SPEC_KEYS.get(name) ?? (schema['x-form'] === 'duration' ? `${name}Ms` : name);

const SUPERUSER_ROLE = 'spec.roles.postgres.';
const SUPERUSER_FIELD = 'spec.postgres.networkSuperuser.';

/** The key of a text that is shown under the path of its parent. */
const SUMMARY = '';

const toFileLayout = ({ servers, roles, bootstrap, replication, ...others }: Spec): object => ({
  ...others,
  replication: {
    synchronous: replication.isAsynchronous === true ? false : replication.synchronous,
  },
  servers: servers.map(({ delayed, ...server }) => ({ ...server, ...delayed })),
  roles: roles?.map(withoutSuperuserDefaults),
  bootstrap:
    bootstrap?.restore === undefined
      ? bootstrap
      : { ...bootstrap, restore: summarizeRestore(bootstrap.restore) },
});

/** Omits the role's fields that `postgres.networkSuperuser` cannot set. */
const withoutSuperuserDefaults = (role: RoleSpec): object =>
  role.name === 'postgres' ? omit(role, ['password', 'connectionLimit']) : role;

const omit = <T extends object>(fields: T, keys: readonly (keyof T)[]): object =>
  Object.fromEntries(Object.entries(fields).filter(([key]) => !keys.includes(key as keyof T)));

/** Replaces the source and the target with one sentence, and keeps whatever the sentence omits. */
function summarizeRestore(restore: BootstrapRestoreConfig): object {
  const { point, timeline } = restore.target;
  const summary = describeBootstrapRestore(restore);
  const isShortened = point.kind === 'name' && !summary.includes(JSON.stringify(point.name));
  return {
    ...omit(restore, ['volume', 'path', 'remoteOf', 'backup']),
    [SUMMARY]: summary,
    target: {
      name: isShortened ? point.name : undefined,
      timeline: timeline === 'current' ? timeline : undefined,
    },
  };
}

// ── values ───────────────────────────────────────────────────────────────────────────────────

/** Returns the text of a value, or null to show the field as absent. */
type Formatter = (value: never) => string | null;

const formatCpus = (cpus = 0): string | null => (cpus === 0 ? null : String(cpus));
const formatMemory = (bytes = 0): string | null => (bytes === 0 ? null : formatSize(bytes));

/** The fields whose text does not follow from the schema. `*` stands for a list item. */
const FORMATTERS: Readonly<Record<string, Formatter>> = {
  'spec.image': (image: string | null) => image ?? "the operator's image",
  'spec.network.publishPorts': (ports?: false | string) =>
    typeof ports === 'string' ? `only for the ${ports}` : String(ports ?? true),
  'spec.postgres.hba': (lines: readonly string[]) => lines.join(' | '),
  'spec.servers.*.node': (node?: NodeSelector) => (node === undefined ? null : selectorText(node)),
  'spec.endpoint.nodes': (nodes?: readonly NodeSelector[]) =>
    nodes?.map(selectorText).join(', ') ?? null,
  'spec.endpoint.networks.*.aliases': (aliases?: readonly string[]) =>
    aliases === undefined ? null : aliases.join(', ') || 'none',
  'spec.resources.limits.cpus': formatCpus,
  'spec.resources.limits.memory': formatMemory,
  'spec.resources.reservations.cpus': formatCpus,
  'spec.resources.reservations.memory': formatMemory,
};

/** The lists of strings that are shown with one line per index. */
const INDEXED_LISTS = /^spec\.(tls|bootstrap\.import)\./;

function formatValue({ pattern, schema }: Field, value: unknown): string | null {
  const formatter = FORMATTERS[pattern];
  if (formatter !== undefined) return formatter(value as never);
  if (value === undefined || value === null) return null;
  if (Array.isArray(value)) return value.join(', ') || null;
  if (typeof value === 'string') return value;
  if (schema?.['x-form'] === 'duration') return formatDuration(Number(value));
  if (schema?.['x-form'] === 'size') return formatSize(Number(value));
  return JSON.stringify(value);
}

function selectorText(node: NodeSelector): string {
  if ('hostname' in node) return node.hostname;
  if ('id' in node) return `id ${node.id}`;
  return Object.entries(node.labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(', ');
}

// ── comparison ───────────────────────────────────────────────────────────────────────────────

interface Field {
  readonly path: string;
  /** The path with `*` in place of list items and map keys. */
  readonly pattern: string;
  readonly schema: FieldSchema | undefined;
}

function compareField(field: Field, before: unknown, after: unknown): readonly SpecDifference[] {
  if (hasMembers(field, before) || hasMembers(field, after)) {
    return compareMembers(field, before, after);
  }
  const [from, to] = [formatValue(field, before), formatValue(field, after)];
  return from === to ? [] : [{ path: field.path, from, to }];
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

const hasMembers = ({ pattern }: Field, value: unknown): boolean =>
  isObject(value) &&
  FORMATTERS[pattern] === undefined &&
  (!Array.isArray(value) || value.some(isObject) || INDEXED_LISTS.test(pattern));

/** Compares two objects or lists. One of them is absent if the field was added or removed. */
function compareMembers(field: Field, before: unknown, after: unknown): readonly SpecDifference[] {
  const [old, current] = [membersOf(before), membersOf(after)];
  const isKept = isObject(before) && isObject(after);
  const changes = [...listMemberFields(field, [...current.keys(), ...old.keys()])].flatMap(
    ([key, member]) => {
      const [from, to] = [old.get(key), current.get(key)];
      if (isDeepStrictEqual(from, to)) return [];
      const found = compareField(member, from, to);
      // Different values can have the same text, such as an absent section and an empty one.
      const isHidden = found.length === 0 && isKept;
      return isHidden ? [{ path: member.path, from: jsonOf(from), to: jsonOf(to) }] : found;
    },
  );
  return Array.isArray(after) ? [...compareOrder(field, old, current), ...changes] : changes;
}

const jsonOf = (value: unknown): string | null =>
  value === undefined ? null : JSON.stringify(value);

type Members = ReadonlyMap<string, unknown>;

/** List items are identified by their names if they have any, and otherwise by their indexes. */
function membersOf(value: unknown): Members {
  if (!Array.isArray(value)) return new Map(isObject(value) ? Object.entries(value) : []);
  const members = new Map<string, unknown>();
  for (const [index, item] of (value as readonly unknown[]).entries()) {
    if (isObject(item) && 'name' in item) {
      const { name, ...fields } = item;
      const key = String(name);
      // Publications in different databases can have the same name.
      members.set(members.has(key) ? `${key}[${index}]` : key, fields);
    } else {
      members.set(String(index), item);
    }
  }
  return members;
}

/** Maps the keys in `Spec` to fields: those that the schema declares, followed by any others. */
function listMemberFields(parent: Field, keys: readonly string[]): ReadonlyMap<string, Field> {
  const { path, pattern, schema } = parent;
  const fields = new Map<string, Field>(keys.includes(SUMMARY) ? [[SUMMARY, parent]] : []);
  for (const [name, each] of Object.entries(schema?.properties ?? {})) {
    const field = { path: `${path}.${name}`, pattern: `${pattern}.${name}`, schema: each };
    fields.set(specKeyOf(name, each), field);
  }
  for (const key of keys) {
    if (fields.has(key)) continue;
    fields.set(key, { path: `${path}.${key}`, pattern: `${pattern}.*`, schema: schema?.items });
  }
  return fields;
}

/** Reports a reordered list as one change. Adding or removing an item does not reorder a list. */
function compareOrder({ path }: Field, before: Members, after: Members): readonly SpecDifference[] {
  const [from, to] = [[...before.keys()], [...after.keys()]];
  const isKept = (name: string): boolean => before.has(name) && after.has(name);
  if (isDeepStrictEqual(from.filter(isKept), to.filter(isKept))) return [];
  return [{ path, from: from.join(', '), to: to.join(', ') }];
}
