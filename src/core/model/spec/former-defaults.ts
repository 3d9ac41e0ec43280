/**
 * A cluster that was created before version 0.6.0 keeps the defaults of that time, because the
 * current ones would disconnect its clients or delete its backups. Such defaults are written into a
 * copy of the cluster file, so that nothing else needs to know about them.
 */
import { readSpecDraft } from './draft';
import { DEFAULTS, type PostgresCluster } from './generated';
import { choosePublishedPorts } from './published-ports';
import { type FormerDefault, type Spec, type SpecRecord } from './spec';

/** Whether a spec from before version 0.6.0 has each former default. */
const IS_IN_USE: Readonly<Record<FormerDefault, (spec: Spec) => boolean>> = {
  ports: ({ network }) => network.publishPorts === undefined,
  tls: ({ tls }) => tls.mode !== 'required',
  endpoint: ({ endpoint }) => endpoint === undefined,
  pooling: ({ endpoint }) => endpoint?.pooling === 'session',
  schedules: ({ backup }) => backup.schedules.length === 0,
  // Removing a policy has always meant that nothing is deleted.
  retention: () => true,
};

/**
 * Reads the list from a spec record, or from the identity of a deleted or lost cluster. The list
 * never changes, so that reverting an edit restores the previous settings.
 */
export const listFormerDefaults = ({
  formerDefaults,
  spec,
}: Partial<Pick<SpecRecord, 'formerDefaults' | 'spec'>>): readonly FormerDefault[] =>
  formerDefaults ??
  (Object.keys(IS_IN_USE) as FormerDefault[]).filter(
    (name) => spec === undefined || IS_IN_USE[name](spec),
  );

/** Returns the cluster file with the listed defaults in place of the settings that it omits. */
export function withFormerDefaults(
  document: PostgresCluster,
  names: readonly FormerDefault[],
): PostgresCluster {
  if (names.length === 0) return document;
  const spec = { ...document.spec };
  const has = (name: FormerDefault): boolean => names.includes(name);
  if (has('ports')) spec.network = { publishPorts: true, ...spec.network };
  if (has('tls')) spec.tls = { mode: 'offered', ...spec.tls };
  if (has('endpoint')) spec.endpoint ??= false;
  if (has('pooling') && spec.endpoint !== false) {
    spec.endpoint = { pooling: 'session', ...(spec.endpoint === true ? {} : spec.endpoint) };
  }
  if (has('schedules')) spec.backup = { schedules: [], ...spec.backup };
  if (has('retention')) spec.backup = { retention: {}, ...spec.backup };
  return { ...document, spec };
}

/** Returns a file that gives the same settings to a new cluster, for use in a recovery. */
export const readClusterFile = (record: SpecRecord): PostgresCluster =>
  withFormerDefaults(record.document as PostgresCluster, listFormerDefaults(record));

/** Lists the lines that would give an existing cluster the settings of a new one. */
export function listCurrentDefaultLines(record: SpecRecord): readonly string[] {
  const former = listFormerDefaults(record);
  if (former.length === 0) return [];
  const { spec } = record.document as PostgresCluster;
  const draft = readSpecDraft(spec);
  const declared: Record<FormerDefault, unknown> = {
    ports: draft.network?.publishPorts,
    tls: draft.tls?.mode,
    endpoint: spec.endpoint,
    pooling: draft.endpoint === undefined ? false : draft.endpoint.pooling,
    schedules: draft.backup?.schedules,
    retention: draft.backup?.retention,
  };
  const keeps = (name: FormerDefault): boolean =>
    former.includes(name) && declared[name] === undefined;
  const isPrivate = choosePublishedPorts(draft).publishPorts === false;
  const { keep, maxAge } = DEFAULTS.backup.retention;
  const { name, schedule } = DEFAULT_SCHEDULE;
  const backup = [
    ...(keeps('schedules') ? [`schedules: [{ name: ${name}, schedule: '${schedule}' }]`] : []),
    ...(keeps('retention') ? [`retention: { keep: ${keep}, maxAge: ${maxAge} }`] : []),
  ];
  return [
    ...(keeps('ports') && isPrivate ? ['network: { publishPorts: false }'] : []),
    ...(keeps('tls') && !isPrivate ? ['tls: { mode: required }'] : []),
    ...(keeps('endpoint') || keeps('pooling') ? ['endpoint: { pooling: none }'] : []),
    ...(backup.length === 0 ? [] : [`backup: { ${backup.join(', ')} }`]),
  ];
}

export const DEFAULT_SCHEDULE = { name: 'nightly', schedule: '0 2 * * *' } as const;
