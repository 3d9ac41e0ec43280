/** What `pgswarm install` derives from the checks of `pgswarm doctor`. */
import { type DiagnosticResults } from './diagnostics';
import { type DoctorFinding } from '../../model/doctor-finding';
import { CONTROL_NETWORK } from '../../base/names';
import { findDemotionObstacle } from './other-services';
import { DEFAULT_MTU } from '../../swarm/installation/initial-service';
import { type Reason } from '../../base/reasons';

/** The installation itself resolves these findings. */
const RESOLVED: readonly Reason[] = ['NotDeployed', 'OperatorsDiffer', 'OtherVersion'];
/** Leadership is moved only while this many managers are up. */
const MIN_MANAGERS_FOR_MOVE = 3;

type SwarmFacts = Pick<DiagnosticResults, 'machine' | 'networks' | 'nodes'>;

/** The MTU that a new operator network needs. Null if it exists, or if Docker's default fits. */
export function findRequiredMtu({ machine, networks }: SwarmFacts): number | null {
  const mtu = 'value' in machine ? machine.value?.link?.mtu : undefined;
  const isNew = 'value' in networks && networks.value.every(({ name }) => name !== CONTROL_NETWORK);
  return isNew && mtu !== undefined && mtu < DEFAULT_MTU ? mtu : null;
}

export const selectInstallationProblems = (
  findings: readonly DoctorFinding[],
  hasMtu: boolean,
): readonly DoctorFinding[] =>
  findings.filter(
    ({ severity, code }) =>
      severity !== 'note' && !RESOLVED.includes(code) && !(hasMtu && code === 'LinkNarrow'),
  );

export const canMoveSwarmLead = ({ nodes, services, tasks }: DiagnosticResults): boolean =>
  'value' in services &&
  'value' in tasks &&
  findDemotionObstacle({ services: services.value, tasks: tasks.value }, null) === null &&
  'value' in nodes &&
  nodes.value.filter(({ isManager }) => isManager).length >= MIN_MANAGERS_FOR_MOVE;

/** The address of a manager that is up, or null if none is known. */
export const findManagerAddress = ({ nodes }: SwarmFacts): string | null =>
  ('value' in nodes ? nodes.value : []).find(
    ({ isManager, state }) => isManager && state === 'ready',
  )?.address ?? null;
