/**
 * Preserves changes made with `docker service update`, such as limits, labels, variables and
 * mounts. Fields that the spec sets, or previously set, are overwritten or removed.
 */
import { IMPORT_SECRET_FILE } from '../../base/names';
import { isFixedSecretFile, isPasswordSecretFile } from '../../model/spec/secret-references';
import { type DesiredServiceSpec } from '../../model/steps';

/**
 * The label that lists which service settings came from the spec, so that they can be removed from
 * the service once the spec no longer defines them.
 */
export const MANAGED_SETTINGS_LABEL = 'dev.pgswarm.from-spec';

/**
 * Whether a service setting belongs exclusively to pgswarm, and must therefore be removed when it
 * is no longer wanted. `item` is a path as used by `diffServiceSpec`. The node ID constraint is
 * such a setting, because a server must run on the node that holds its data. So is PostgreSQL's
 * port, because another server may need it.
 */
export const isReservedServiceSetting = (item: string): boolean =>
  /^(container )?label dev\.pgswarm\.|^mount \/var\/lib\/pgswarm\/|^secret next$|^env PGSWARM_((DATA|ARCHIVE)_DISK|PROXY_CLIENTS)$|^constraint node\.id ?==|^port 5432$/.test(
    item,
  ) || isSecret(item, isFixedSecretFile);

/**
 * Whether a service update removes this setting once it is no longer wanted. This includes unused
 * password secrets for roles and publishers, which are not reported as drift because they do not
 * justify a restart.
 */
const isRemovedOnUpdate = (item: string): boolean =>
  isReservedServiceSetting(item) || isSecret(item, isPasswordSecretFile);

const isSecret = (item: string, hasFile: (file: string) => boolean): boolean =>
  item.startsWith('secret ') && hasFile(item.slice('secret '.length));

type Fields = Readonly<Record<string, unknown>>;

/**
 * Lists that are merged by key. Each entry gives a display name for the items and a function that
 * returns an item's key.
 */
const ITEMS: Readonly<Record<string, readonly [noun: string, keyOf: (item: unknown) => string]>> = {
  Env: ['env', (item) => String(item).split('=', 1)[0] ?? ''],
  Constraints: ['constraint', String],
  Mounts: ['mount', field('Target')],
  Ports: ['port', field('TargetPort')],
  Secrets: ['secret', (item) => field('Name')((item as Fields)['File'])],
  Networks: ['network', field('Target')],
  Ulimits: ['ulimit', field('Name')],
};

/** Fields that are replaced as a whole instead of merged. */
const REPLACED_FIELDS: ReadonlySet<string> = new Set(['Mode', 'LogDriver']);

/**
 * Merges the desired service into the existing one. Both must refer to networks and secrets by ID.
 * An import's network is detached together with its secret, so that users can attach it again.
 */
export function mergeUserSettings(
  ours: DesiredServiceSpec,
  actual: unknown,
  formerImportNetworkId?: string,
): DesiredServiceSpec {
  const existing = actual as DesiredServiceSpec;
  const { TaskTemplate: template } = existing;
  const theirs =
    formerImportNetworkId !== undefined && mountsSecret(existing, IMPORT_SECRET_FILE)
      ? {
          ...existing,
          TaskTemplate: {
            ...template,
            Networks: template.Networks.filter(({ Target }) => Target !== formerImportNetworkId),
          },
        }
      : existing;
  return mergeField('', ours, withoutPreviousSpecSettings(theirs)) as DesiredServiceSpec;
}

function mountsSecret(serviceSpec: unknown, file: string): boolean {
  type Secrets = readonly { readonly File?: { readonly Name?: string } }[];
  const spec = serviceSpec as
    | { readonly TaskTemplate?: { readonly ContainerSpec?: { readonly Secrets?: Secrets } } }
    | undefined;
  return (
    spec?.TaskTemplate?.ContainerSpec?.Secrets?.some(({ File }) => File?.Name === file) === true
  );
}

function mergeField(name: string, ours: unknown, theirs: unknown): unknown {
  if (theirs === undefined || theirs === null || REPLACED_FIELDS.has(name)) return ours;
  const items = ITEMS[name];
  if (items !== undefined) return withItems(items, ours as unknown[], theirs as unknown[]);
  if (!isFields(ours) || !isFields(theirs)) return ours;
  const kept = Object.entries(theirs).filter(
    ([each]) =>
      !Object.hasOwn(ours, each) &&
      each !== 'Platforms' &&
      !isReservedServiceSetting(`label ${each}`),
  );
  const own = Object.entries(ours).map(([each, value]) => [
    each,
    mergeField(each, value, theirs[each]),
  ]);
  return { ...Object.fromEntries(own), ...Object.fromEntries(kept) } as Fields;
}

function withItems(
  [noun, keyOf]: readonly [noun: string, keyOf: (item: unknown) => string],
  ours: readonly unknown[],
  theirs: readonly unknown[],
): readonly unknown[] {
  const own = new Set(ours.map(keyOf));
  const kept = theirs.filter(
    (item) => !own.has(keyOf(item)) && !isRemovedOnUpdate(`${noun} ${keyOf(item)}`),
  );
  return [...ours, ...kept];
}

/**
 * Removes the settings that came from the previous spec. The merge restores those that are still
 * declared.
 */
function withoutPreviousSpecSettings(actual: DesiredServiceSpec): Fields {
  const former = (actual.Labels[MANAGED_SETTINGS_LABEL] ?? '').split(' ');
  const { TaskTemplate: template } = actual;
  const { Resources, LogDriver, ...task } = template as Fields;
  const { Ulimits, ...container } = template.ContainerSpec;
  const limits = ((Ulimits ?? []) as readonly Fields[]).filter(
    ({ Name }) => !former.includes(`ulimits.${String(Name)}`),
  );
  return {
    ...actual,
    TaskTemplate: {
      ...task,
      ...(Resources === undefined || former.includes('resources') ? {} : { Resources }),
      ...(LogDriver === undefined || former.includes('logging') ? {} : { LogDriver }),
      ContainerSpec: { ...container, ...(limits.length === 0 ? {} : { Ulimits: limits }) },
    },
  };
}

export type LoggedService = Readonly<Record<'TaskTemplate', Fields>>;

/**
 * Enables log rotation unless a log driver is configured. By default, Docker's logs grow without
 * limit on the same disk as the volumes. Apply this only to a service that is being created or
 * updated anyway.
 */
export function withLogRotation<T extends LoggedService>(spec: T): T {
  const { TaskTemplate: template } = spec;
  if (template['LogDriver'] !== undefined) return spec;
  return { ...spec, TaskTemplate: { ...template, LogDriver: DEFAULT_LOG_CONFIG } };
}

/** Limits each container's logs to 100 MB. */
export const LOG_ROTATION_OPTIONS = { 'max-size': '20m', 'max-file': '5' } as const;
export const ROTATING_LOG_DRIVER = 'json-file';
const DEFAULT_LOG_CONFIG = { Name: ROTATING_LOG_DRIVER, Options: LOG_ROTATION_OPTIONS };

const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function field(name: string): (item: unknown) => string {
  return (item) => String((item as Fields | undefined)?.[name]);
}
