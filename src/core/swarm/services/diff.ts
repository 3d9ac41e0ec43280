/**
 * Compares a desired service with the one that Docker reports. Every field that pgswarm sets is
 * compared. Docker's defaults (`Isolation`, `Runtime`, `FailureAction`)
 * and user additions are ignored. Both specs are first flattened into `path → value` pairs, called
 * facts.
 */
import { isReservedServiceSetting, MANAGED_SETTINGS_LABEL } from './user-settings';
import { type DesiredServiceSpec } from '../../model/steps';

/** Known network IDs by name. Docker reports a service's networks by ID. */
export type NetworkIds = Readonly<Record<string, string>>;

/**
 * Returns sorted descriptions such as `image a → b` or `env PGSWARM_SERVER missing`. Empty if the
 * services match.
 */
export function diffServiceSpec(
  desired: DesiredServiceSpec,
  actual: unknown,
  networkIds: NetworkIds = {},
): readonly string[] {
  const factsOf = (spec: unknown): readonly Fact[] =>
    flattenToFacts(spec, ROOT, networkIds).flatMap(expandManagedSettings);
  const wanted = factsOf(desired);
  const found = new Map(factsOf(actual).map((fact) => [fact.path, fact]));
  const wantedPaths = new Set(wanted.map(({ path }) => path));
  const changed = wanted
    // Report a missing mount as a single difference instead of listing each of its fields.
    .filter(({ within }) => within === null || found.has(within))
    .filter((fact) => !isSame(fact, found.get(fact.path)))
    .map((fact) => describeDifference(fact, found.get(fact.path)));
  const others = [...found.values()]
    .filter(({ path, isItem }) => isItem && !wantedPaths.has(path) && isUnwanted(path, wantedPaths))
    .map(({ path }) => describeUnexpected(path));
  return [...changed, ...others].toSorted();
}

/** Replaces the label that lists the optional fields of the spec with one fact for each field. */
const expandManagedSettings = (fact: Fact): readonly Fact[] =>
  fact.path === `label ${MANAGED_SETTINGS_LABEL}`
    ? fact.value.split(' ').map((name) => ({ ...fact, path: `setting ${name}`, value: '' }))
    : [fact];

/**
 * Whether a setting should be removed from the service. Extra log driver options are removed only
 * if the spec sets the log driver.
 */
const isUnwanted = (path: string, wantedPaths: ReadonlySet<string>): boolean =>
  isReservedServiceSetting(path) ||
  path.startsWith('setting ') ||
  (path.startsWith(`${LOG_DRIVER} `) && wantedPaths.has(LOG_DRIVER));

const LOG_DRIVER = 'log driver';

/** The description that `diffServiceSpec` returns for an unwanted setting. */
export const describeUnexpected = (path: string): string => `${path} not in the spec`;

interface Fact {
  readonly path: string;
  readonly value: string;
  /** Whether the path refers to an entry in a list or map. */
  readonly isItem: boolean;
  /** The path of the enclosing collection entry. */
  readonly within: string | null;
}

interface Place {
  /** The field name in the Docker API. */
  readonly field: string;
  /** The display names of the path segments that lead to this field. */
  readonly labels: readonly string[];
  readonly within: string | null;
}

const ROOT: Place = { field: '', labels: [], within: null };

type Fields = Readonly<Record<string, unknown>>;
type Entry = readonly [key: string, value: unknown];

/**
 * A list or map compared by key, because Docker may reorder entries and users may add their own.
 */
interface Collection {
  /** The noun used for an entry when describing a difference. */
  readonly noun: string;
  readonly entries: (value: unknown, networkIds: NetworkIds) => readonly Entry[];
}

const COLLECTIONS: Readonly<Record<string, Collection>> = {
  Labels: { noun: 'label', entries: (value) => Object.entries(value as Fields) },
  Env: { noun: 'env', entries: (value) => (value as readonly string[]).map(assignment) },
  Constraints: {
    noun: 'constraint',
    entries: (value) => (value as readonly string[]).map((each): Entry => [each, undefined]),
  },
  Mounts: { noun: 'mount', entries: keyedBy('Target') },
  Ports: { noun: 'port', entries: keyedBy('TargetPort') },
  Secrets: {
    noun: 'secret',
    entries: (value) => keyedBy('File.Name')((value as readonly Fields[]).map(withoutId)),
  },
  Ulimits: { noun: 'ulimit', entries: keyedBy('Name') },
  Options: { noun: 'option', entries: (value) => Object.entries(value as Fields) },
  Networks: {
    noun: 'network',
    entries: (value, networkIds) =>
      keyedBy('Target')(value).map(([id, rest]): Entry => [networkNameOf(id, networkIds), rest]),
  },
};

/**
 * Display names, keyed by `Field` or `Parent.Field`. Unlisted fields keep their Docker names. An
 * empty name hides a field that would add no information to the displayed path.
 */
const DISPLAY_NAMES: Readonly<Record<string, string>> = {
  TaskTemplate: '',
  ContainerSpec: '',
  Placement: '',
  Mode: '',
  Replicated: '',
  EndpointSpec: '',
  Env: '',
  Constraints: '',
  Mounts: '',
  Ports: '',
  Secrets: '',
  Networks: '',
  Labels: '',
  'ContainerSpec.Labels': 'container',
  Ulimits: '',
  Resources: '',
  Limits: 'limit of',
  Reservations: 'reservation of',
  MemoryBytes: 'memory',
  LogDriver: LOG_DRIVER,
  'LogDriver.Name': '',
  'LogDriver.Options': '',
  Image: 'image',
  Args: 'arguments',
  Hostname: 'host name',
  StopGracePeriod: 'stop grace period',
  CapabilityDrop: 'dropped capabilities',
  Replicas: 'replicas',
};

/** Lists of scalars whose order is insignificant. */
const UNORDERED: ReadonlySet<string> = new Set(['Aliases', 'CapabilityDrop']);

function flattenToFacts(value: unknown, place: Place, networkIds: NetworkIds): readonly Fact[] {
  if (value === null || value === undefined) return [];
  const collection = COLLECTIONS[place.field];
  if (collection !== undefined) return itemFacts(collection, value, place, networkIds);
  if (Array.isArray(value)) {
    const texts = value.map(String);
    const ordered = UNORDERED.has(place.field) ? texts.toSorted() : texts;
    return ordered.length === 0 ? [] : [factAt(place, ordered.join(' '))];
  }
  if (typeof value === 'string') return [factAt(place, value)];
  if (typeof value !== 'object') return [factAt(place, JSON.stringify(value))];
  return Object.entries(value).flatMap(([field, each]) =>
    flattenToFacts(
      each,
      { ...place, field, labels: [...place.labels, displayNameFor(place, field)] },
      networkIds,
    ),
  );
}

function itemFacts(
  collection: Collection,
  list: unknown,
  place: Place,
  networkIds: NetworkIds,
): readonly Fact[] {
  return collection.entries(list, networkIds).flatMap(([key, each]) => {
    const labels = [...place.labels, collection.noun, key];
    const path = pathOf(labels);
    const value = typeof each === 'string' ? each : '';
    const item = { path, value, isItem: true, within: place.within };
    if (typeof each !== 'object') return [item];
    return [item, ...flattenToFacts(each, { field: '', labels, within: path }, networkIds)];
  });
}

const displayNameFor = (parent: Place, field: string): string =>
  DISPLAY_NAMES[`${parent.field}.${field}`] ?? DISPLAY_NAMES[field] ?? field;

const pathOf = (words: readonly string[]): string => words.filter((word) => word !== '').join(' ');

function factAt({ labels, within }: Place, value: string): Fact {
  return { path: pathOf(labels), value, isItem: false, within };
}

/** Splits an environment entry of the form `NAME=value`. */
function assignment(text: string): Entry {
  const at = text.indexOf('=');
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

/** Removes the ID from a secret reference, because the desired spec identifies secrets by name. */
function withoutId(reference: Fields): Fields {
  return Object.fromEntries(Object.entries(reference).filter(([field]) => field !== 'SecretID'));
}

/** Keys a list of objects by a field. Use `Outer.Inner` for a nested field. */
function keyedBy(field: string): (value: unknown) => readonly Entry[] {
  const [outer = '', inner] = field.split('.');
  return (value) =>
    (value as readonly Fields[]).map((item) => {
      const { [outer]: key, ...rest } = item;
      if (inner === undefined) return [String(key), rest];
      const { [inner]: innerKey, ...innerRest } = key as Fields;
      return [String(innerKey), { ...rest, [outer]: innerRest }];
    });
}

function networkNameOf(target: string, networkIds: NetworkIds): string {
  return Object.entries(networkIds).find(([, id]) => id === target)?.[0] ?? target;
}

/** The zero values that Docker omits from its responses. */
const ZEROS: ReadonlySet<string> = new Set(['', '0', 'false']);

function isSame(wanted: Fact, found: Fact | undefined): boolean {
  if (found === undefined) return !wanted.isItem && ZEROS.has(wanted.value);
  if (wanted.value === found.value) return true;
  // An image that was pinned to a digest (`name:tag@sha256:…`) still matches the desired
  // `name:tag`.
  return (
    wanted.path === DISPLAY_NAMES['Image'] && found.value.startsWith(`${wanted.value}@sha256:`)
  );
}

function describeDifference(wanted: Fact, found: Fact | undefined): string {
  if (found !== undefined) return `${wanted.path} ${found.value} → ${wanted.value}`;
  return wanted.isItem ? `${wanted.path} missing` : `${wanted.path} missing → ${wanted.value}`;
}
