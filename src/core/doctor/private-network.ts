/** Finds applications on a cluster's private network, which PostgreSQL cannot tell from endpoints. */
import { clientHbaRules } from '../endpoint/settings';
import { applicationNetworkName, networkName } from '../names';
import { type Spec } from '../spec/spec';
import { type DoctorFinding } from './finding';

export const hasBypassableRules = ({ endpoint, postgres }: Spec): boolean =>
  endpoint !== undefined && clientHbaRules(postgres.hba) !== null;

/** `attached` names the users' services and containers on the private network. */
export function checkPrivateNetwork(
  { cluster }: Spec,
  attached: readonly string[],
): readonly DoctorFinding[] {
  if (attached.length === 0) return [];
  return [
    {
      code: 'PrivateNetworkShared',
      severity: 'warning',
      what: `Applications on ${networkName(cluster)} bypass postgres.hba: ${attached.join(', ')}.`,
      why: 'The servers admit every password login from that network, because the endpoints use it.',
      remedy: `Attach them to ${applicationNetworkName(cluster)} instead.`,
    },
  ];
}
