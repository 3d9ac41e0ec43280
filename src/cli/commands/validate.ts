/** `pgswarm validate`: reports all problems in the given files in one run. */
import { computeReliabilityEstimates } from '../../core/reporting/what-if/expectations';
import { hasErrors } from '../../core/model/spec/findings';
import { type ExistingCluster } from '../../core/model/spec/existing-clusters';
import {
  EMPTY_VALIDATION_CONTEXT,
  type ValidationContext,
} from '../../core/reconcile/cluster-file/free-subnet';
import {
  validateClusterFile,
  printFindings,
  type FileValidationResult,
  readValidationInputs,
} from '../documents';
import { EXIT_SUCCESS, EXIT_FAILURE, type ExitCode } from '../exit';
import { serializeOutput, type OutputOptions } from '../text/output';
import { type CliPorts } from '../ports';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type ObservedNode } from '../../core/model/observation';
import { plannedLayout } from '../../core/reporting/what-if/quorum-loss';
import { formatCount } from '../../core/base/plural';

export interface ValidateOptions extends OutputOptions {
  readonly file: readonly string[];
}

export async function run(ports: CliPorts, options: ValidateOptions): Promise<ExitCode> {
  const { others, context, nodes } = await loadValidationContext(ports);
  const checked = options.file.map((file) => validateClusterFile(file, others, context));
  const { output: format } = options;
  const toJson = (each: FileValidationResult) => asJson(each, nodes);
  if (format !== undefined) ports.output.print(serializeOutput(checked.map(toJson), format));
  else for (const each of checked) show(ports, each);
  return checked.some(({ findings }) => hasErrors(findings)) ? EXIT_FAILURE : EXIT_SUCCESS;
}

interface ValidationInputs {
  readonly others: readonly ExistingCluster[];
  readonly context: ValidationContext;
  /** The Swarm's nodes, or undefined if Docker is unavailable. */
  readonly nodes?: readonly ObservedNode[];
}

/**
 * Loads the existing clusters and Swarm objects. If Docker is unavailable, validation continues
 * without the checks that need them.
 */
async function loadValidationContext(ports: CliPorts): Promise<ValidationInputs> {
  try {
    const inputs = await readValidationInputs(ports);
    return { ...inputs, nodes: inputs.context.nodes };
  } catch (error) {
    if (!(error instanceof OperatingError) || error.code !== 'DockerUnreachable') {
      ports.output.note(
        `Could not check for conflicts with existing clusters: ${errorMessage(error)}`,
      );
    }
    return { others: [], context: EMPTY_VALIDATION_CONTEXT };
  }
}

function show({ output }: CliPorts, checked: FileValidationResult): void {
  printFindings(output, checked);
  const { file, spec } = checked;
  if (spec === null) return;
  const servers = formatCount(spec.servers.length, 'server');
  const valid = output.paint('good', 'valid');
  output.print(`${file}: ${valid} (cluster ${spec.cluster}, ${servers}, primary ${spec.primary})`);
}

const asJson = (
  { file, spec, findings }: FileValidationResult,
  nodes: ValidationInputs['nodes'],
) => ({
  file,
  valid: spec !== null,
  cluster: spec?.cluster ?? null,
  findings,
  expectations:
    spec === null
      ? null
      : computeReliabilityEstimates(
          spec,
          null,
          nodes === undefined ? null : plannedLayout(spec, nodes),
        ),
});
