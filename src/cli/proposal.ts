/** Compares the spec in a file with the current spec to determine what `apply` would change. */
import { statSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { type PostgresCluster } from '../core/model/spec/generated';
import { describeSpecSource } from '../core/reconcile/history';
import { checkSourceArchive, findLatestSource } from '../core/backups/restore/outdated-source';
import { type ExistingCluster } from '../core/model/spec/existing-clusters';
import { isSameSpec } from '../core/model/spec/compare';
import { listSpecChangeImpacts } from '../core/reconcile/cluster-file/change-impacts';
import { hasErrors, type ValidationFinding } from '../core/model/spec/findings';
import { specRecordName } from '../core/base/names';
import { type Spec, type SpecRecord } from '../core/model/spec/spec';
import { withDataVersion } from '../operator/accept-spec';
import { loadCluster } from './cluster';
import { validateClusterFile, printFindings, readValidationInputs } from './documents';
import { retryDuringElection } from './election';
import { wrapText, type CliOutput } from './text/output';
import { type CliPorts } from './ports';
import { listSpecChanges, type SpecChange } from './text/spec-changes';
import { type ObservedNode } from '../core/model/observation';
import { assertImagePostgresVersion } from './image-version';
import { forecastLockouts } from './lockouts';

export interface SpecProposal {
  readonly outcome: 'created' | 'changed' | 'unchanged';
  /** The generation of the stored spec, or null for a new cluster. */
  readonly before: number | null;
  readonly changes: readonly SpecChange[];
  readonly consequences: readonly string[];
  /** The current spec, or null for a new cluster. */
  readonly present: Spec | null;
  /** The spec record as it would be stored. */
  readonly record: SpecRecord;
  readonly nodes: readonly ObservedNode[];
}

/**
 * Validates a file and compares it with the current spec. Prints any errors and warnings, and
 * returns null if validation fails.
 */
export async function buildSpecProposal(
  ports: CliPorts,
  file: string,
): Promise<SpecProposal | null> {
  const { store } = ports.connect();
  const { others, context } = await retryDuringElection(ports, () => readValidationInputs(ports));
  const checked = validateClusterFile(file, others, context);
  printFindings(ports.output, checked);
  const { spec, document, findings } = checked;
  if (spec === null || hasErrors(findings)) return null;
  const present = await retryDuringElection(ports, () =>
    store.read<SpecRecord>(specRecordName(spec.cluster)),
  );
  const { nodes, networks, formerDefaults } = context;
  const declared = {
    ...buildSpecRecord(spec, document, ports),
    formerDefaults: formerDefaults.get(spec.cluster) ?? [],
  };
  const isApplied = present !== null && isSameSpec(present.value.spec, spec);
  const refusal = isApplied ? null : await checkRestoreSource(ports, spec, others);
  if (refusal !== null) {
    printFindings(ports.output, { ...checked, findings: [refusal] });
    return null;
  }
  if (present === null) {
    const consequences = await describeRenamedCluster(ports, declared, others);
    return { ...compare(null, declared), consequences, nodes };
  }
  const record = present.value;
  const proposed = await retryDuringElection(ports, () => withDataVersion(store, declared, record));
  const proposal = { ...compare(record, proposed), nodes };
  if (proposal.outcome !== 'changed') return proposal;
  const lockouts = await forecastLockouts(ports, record.spec, proposed.spec, networks);
  const consequences = [...staleFileWarnings(file, record), ...proposal.consequences, ...lockouts];
  return { ...proposal, consequences };
}

/** Throws if the image or the operator cannot run the spec. `plan` and `apply` both check this. */
export async function assertProposalApplicable(
  ports: CliPorts,
  { outcome, record: { spec, dataVersion } }: SpecProposal,
): Promise<void> {
  if (outcome === 'unchanged') return;
  if (spec.image !== null) await assertImagePostgresVersion(ports, spec.image, spec, dataVersion);
}

/** Tolerated clock skew between machines. */
const CLOCK_SKEW_TOLERANCE_MS = 2000;

/**
 * Warns if the stored spec was applied after the local cluster file was last saved, because the
 * file may be out of date.
 */
function staleFileWarnings(file: string, { appliedAt, source }: SpecRecord): readonly string[] {
  const saved = file === '-' ? undefined : statSync(file, { throwIfNoEntry: false })?.mtime;
  if (saved === undefined || saved.getTime() + CLOCK_SKEW_TOLERANCE_MS >= Date.parse(appliedAt)) {
    return [];
  }
  const text = `${file} is older than the current spec, which came from ${describeSpecSource(source)} at ${appliedAt}. Applying the file may revert that change. Update your copy of the file, or use --if-generation to specify the generation to replace`;
  return [text];
}

/** Warns if the file of a new cluster differs from that of an existing one only in its name. */
async function describeRenamedCluster(
  ports: CliPorts,
  declared: SpecRecord,
  others: readonly ExistingCluster[],
): Promise<readonly string[]> {
  const sectionOf = (record?: SpecRecord): unknown =>
    (record?.document as Partial<PostgresCluster> | undefined)?.spec;
  for (const { cluster } of others) {
    const other = await retryDuringElection(ports, () =>
      ports.connect().store.read<SpecRecord>(specRecordName(cluster)),
    );
    if (isDeepStrictEqual(sectionOf(other?.value), sectionOf(declared))) {
      return [
        `cluster ${cluster} is not renamed to ${declared.spec.cluster}. It keeps running with its data, and the new cluster is separate`,
      ];
    }
  }
  return [];
}

async function checkRestoreSource(
  ports: CliPorts,
  spec: Spec,
  clusters: readonly ExistingCluster[],
): Promise<ValidationFinding | null> {
  const source = findLatestSource(spec, clusters);
  if (source === null) return null;
  const { view, operatorError } = await retryDuringElection(ports, () =>
    loadCluster(ports, source),
  );
  return checkSourceArchive(spec, operatorError === null ? view : null);
}

const buildSpecRecord = (spec: Spec, document: unknown, { now, user }: CliPorts): SpecRecord => ({
  generation: 1,
  spec,
  document,
  source: { kind: 'apply', by: user },
  appliedAt: now().toISOString(),
  appliedDigests: [],
  deletion: null,
});

function compare(present: SpecRecord | null, proposed: SpecRecord): Omit<SpecProposal, 'nodes'> {
  if (present === null) {
    const nothing = { changes: [], consequences: [] };
    return { outcome: 'created', before: null, present: null, ...nothing, record: proposed };
  }
  const { generation: before, deletion, spec } = present;
  const changes = listSpecChanges(spec, proposed.spec);
  if (isSameSpec(spec, proposed.spec)) {
    const record = { ...present, document: proposed.document };
    return { outcome: 'unchanged', before, present: spec, changes, consequences: [], record };
  }
  const record = { ...proposed, generation: before + 1, deletion };
  const consequences = listSpecChangeImpacts(spec, proposed.spec);
  return { outcome: 'changed', before, present: spec, changes, consequences, record };
}

/** A file can declare hundreds of roles and databases. Changes and removals are never omitted. */
const DECLARED_OBJECT = /^spec\.(roles|databases)\./;
const ADDITIONS_SHOWN_MAX = 30;

/** Prints one line per changed field, for example `~ spec.primary  pg1 → pg2`, and the consequences. */
export function printSpecChanges(
  { print, paint }: CliOutput,
  { changes, consequences }: SpecProposal,
): void {
  const additions = changes.filter(({ from, path }) => from === null && DECLARED_OBJECT.test(path));
  const omitted = new Set(additions.slice(ADDITIONS_SHOWN_MAX));
  const shown = changes.filter((change) => !omitted.has(change));
  const width = Math.max(0, ...shown.map(({ path }) => path.length));
  for (const { path, from, to, effect } of shown) {
    const name = path.padEnd(width);
    const how = effect === undefined ? '' : `  (${effect})`;
    if (from === null) print(`  ${paint('good', '+')} ${name}  ${to ?? ''}${how}`);
    else if (to === null) print(`  ${paint('bad', '-')} ${name}  ${from}${how}`);
    else print(`  ${paint('warn', '~')} ${name}  ${from} → ${to}${how}`);
  }
  if (omitted.size > 0) print(`  … and ${omitted.size} more additions to roles and databases`);
  if (consequences.length > 0) print('');
  for (const text of consequences) {
    print(`  ${wrapText(`${paint('warn', 'warning:')} ${text}`, 4).trimStart()}`);
  }
}
