/** Captures the stored records and status of a running two-server cluster. */
import { join } from 'node:path';
import { checkFile } from '../../src/cli/documents';
import { decide } from '../../src/core/decide';
import { viewOf, type Situation } from '../../src/core/situation';
import { statusOf, type Status } from '../../src/core/status';
import { running } from '../support/cli-ports';

export interface KeptCluster {
  readonly situation: Situation;
  readonly status: Status;
}

export function clusterKept(): KeptCluster {
  const { spec } = checkFile(join(__dirname, '../../examples/pair.yaml'), []);
  const situation = running(spec!);
  return { situation, status: statusOf(viewOf(situation, situation.state!), decide(situation)) };
}
