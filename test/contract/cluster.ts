/** Captures the stored records and status of a running two-server cluster. */
import { join } from 'node:path';
import { validateClusterFile } from '../../src/cli/documents';
import { decide } from '../../src/core/reconcile/decide';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import { buildClusterView } from '../../src/core/reconcile/build-view';
import { buildClusterStatus, type ClusterStatus } from '../../src/core/reporting/status';
import { running } from '../support/cli-ports';
import { encodeSnapshot } from './stored/records';

export interface KeptCluster {
  /** In the form in which it is sent; see `decodeSnapshot`. */
  readonly situation: ClusterSnapshot;
  readonly status: ClusterStatus;
}

export function clusterKept(): KeptCluster {
  const { spec } = validateClusterFile(join(__dirname, '../../examples/pair.yaml'), []);
  const situation = running(spec!);
  return {
    situation: encodeSnapshot(situation) as ClusterSnapshot,
    status: buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation)),
  };
}
