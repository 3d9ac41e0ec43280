/** Reads and validates cluster files, and prints any errors and warnings. */
import { type ExistingCluster } from '../core/model/spec/existing-clusters';
import { type ValidationContext } from '../core/reconcile/cluster-file/free-subnet';
import { formatFindings, type ValidationFinding } from '../core/model/spec/findings';
import { type Spec } from '../core/model/spec/spec';
import { readDocument, readStandardInput, validateDocument } from '../adapters/files/documents';
import { type CliOutput } from './text/output';
import { listExistingClusters, readFormerDefaults } from '../operator/accept-spec';
import { NO_CLUSTER_LABEL_VALUE } from '../core/base/names';
import { type CliPorts } from './ports';
import { type ObservedSwarm } from '../core/model/observation';

export interface FileValidationResult {
  /** The path as given on the command line. */
  readonly file: string;
  /** The parsed spec, or null if validation failed. */
  readonly spec: Spec | null;
  readonly document: unknown;
  readonly findings: readonly ValidationFinding[];
}

/** Reads the existing clusters and the Swarm objects that a cluster file is checked against. */
export async function readValidationInputs({ connect }: CliPorts): Promise<{
  readonly others: readonly ExistingCluster[];
  readonly context: ObservedSwarm & Required<Pick<ValidationContext, 'formerDefaults'>>;
}> {
  const access = connect();
  const [others, swarm, formerDefaults] = await Promise.all([
    listExistingClusters(access.store),
    access.observe(NO_CLUSTER_LABEL_VALUE),
    readFormerDefaults(access.store),
  ]);
  return { others, context: { ...swarm, formerDefaults } };
}

/** Reads and validates a cluster file. If the path is `-`, reads from standard input. */
export function validateClusterFile(
  file: string,
  others: readonly ExistingCluster[],
  context?: ValidationContext,
): FileValidationResult {
  const { document, findings } = file === '-' ? readStandardInput() : readDocument(file);
  if (document === undefined) return { file, spec: null, document, findings };
  return { file, ...validateDocument(document, others, context) };
}

export function printFindings(output: CliOutput, { file, findings }: FileValidationResult): void {
  if (findings.length === 0) return;
  output.note(`${file}:`);
  output.note(paintFindings(output, findings));
}

function paintFindings({ paint }: CliOutput, findings: readonly ValidationFinding[]): string {
  return formatFindings(findings)
    .split('\n')
    .map((line) => {
      if (line.startsWith('  →')) return paint('dim', line);
      const [word = ''] = line.split(':', 1);
      return paint(word === 'error' ? 'bad' : 'warn', word) + line.slice(word.length);
    })
    .join('\n');
}
