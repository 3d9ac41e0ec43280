/** Warns about the users' services that following pgswarm's advice could harm. */
import { errorMessage } from '../core/base/errors';
import { type Workloads } from '../core/reporting/doctor/other-services';
import { type CliPorts } from './ports';

export async function warnOfOtherServices(
  { connect, output }: CliPorts,
  describe: (workloads: Workloads) => string | null,
): Promise<void> {
  const warning = await connect()
    .workloads()
    .then(
      describe,
      (error: unknown) => `Could not check the other services: ${errorMessage(error)}`,
    );
  if (warning !== null) output.note(`${output.paint('warn', 'warning:')} ${warning}`);
}
