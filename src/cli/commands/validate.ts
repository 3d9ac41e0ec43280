/** `pgswarm validate`: reports all problems in the given files in one run. */
import { expectationsOf } from '../../core/spec/expectations';
import { hasErrors } from '../../core/spec/findings';
import { type OtherCluster } from '../../core/spec/others';
import { NOTHING_AROUND, type Around } from '../../core/spec/free-subnet';
import { NO_CLUSTER } from '../../core/names';
import { otherClusters } from '../../operator/accept-spec';
import { checkFile, showFindings, type Checked } from '../documents';
import { DONE, FAILED, type ExitCode } from '../exit';
import { serialised, type Format } from '../text/output';
import { type CliPorts } from '../ports';
import { messageOf, OperatingError } from '../../core/errors';

export interface ValidateOptions {
  readonly file: readonly string[];
  readonly output?: Format;
}

export async function run(ports: CliPorts, options: ValidateOptions): Promise<ExitCode> {
  const { others, around } = await neighbours(ports);
  const checked = options.file.map((file) => checkFile(file, others, around));
  const { output: format } = options;
  if (format !== undefined) ports.output.print(serialised(checked.map(asJson), format));
  else for (const each of checked) show(ports, each);
  return checked.some(({ findings }) => hasErrors(findings)) ? FAILED : DONE;
}

interface Neighbours {
  readonly others: readonly OtherCluster[];
  readonly around: Around;
}

/**
 * Loads the existing clusters and Swarm objects. If Docker is unavailable, validation continues
 * without the checks that need them.
 */
async function neighbours(ports: CliPorts): Promise<Neighbours> {
  try {
    const access = ports.connect();
    const asked = [otherClusters(access.store), access.observe(NO_CLUSTER)] as const;
    const [others, around] = await Promise.all(asked);
    return { others, around };
  } catch (error) {
    if (!(error instanceof OperatingError) || error.code !== 'DockerUnreachable') {
      ports.output.note(
        `Could not check for conflicts with existing clusters: ${messageOf(error)}`,
      );
    }
    return { others: [], around: NOTHING_AROUND };
  }
}

function show({ output }: CliPorts, checked: Checked): void {
  showFindings(output, checked);
  const { file, spec } = checked;
  if (spec === null) return;
  const servers = `${spec.servers.length} ${spec.servers.length === 1 ? 'server' : 'servers'}`;
  const valid = output.paint('good', 'valid');
  output.print(`${file}: ${valid} (cluster ${spec.cluster}, ${servers}, primary ${spec.primary})`);
}

const asJson = ({ file, spec, findings }: Checked) => ({
  file,
  valid: spec !== null,
  cluster: spec?.cluster ?? null,
  findings,
  expectations: spec === null ? null : expectationsOf(spec),
});
