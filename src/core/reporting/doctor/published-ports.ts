/** Lists the ports that pgswarm's services publish. */
import { pluralize } from '../../base/plural';
import { methodOf, parseHbaLine, sourceOf } from '../../databases/access/hba-line';
import { type DiagnosticData, type ServiceDiagnostics } from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';

const WHY = 'Swarm publishes a port on every interface, and Docker bypasses ufw and firewalld.';

export function checkPublishedPorts({
  services,
  clusters,
}: Pick<DiagnosticData, 'services' | 'clusters'>): readonly DoctorFinding[] {
  const findings = clusters.flatMap(({ cluster, postgres }): DoctorFinding[] => {
    const ports = describePorts(services.filter((service) => service.cluster === cluster));
    if (ports === null) return [];
    const what = `Cluster ${cluster} publishes ${ports}`;
    if (!admitsAnyAddress(postgres.hba)) {
      return [
        { severity: 'note', code: 'PortsPublished', what: `${what}.`, why: WHY, remedy: null },
      ];
    }
    return [
      {
        severity: 'warning',
        code: 'PortsOpen',
        what: `${what}, and admits logins from any address.`,
        why: WHY,
        remedy:
          'Set `network.publishPorts: false` if all clients run in the Swarm, or restrict the addresses in `postgres.hba`.',
      },
    ];
  });
  const ports = describePorts(services.filter(({ isOperator }) => isOperator));
  if (ports === null) return findings;
  return [
    ...findings,
    {
      severity: 'warning',
      code: 'PortsOpen',
      what: `The operators publish ${ports} for the web UI or the Git webhook, and admit unencrypted connections from any address.`,
      why: WHY,
      remedy:
        'If a manager has a public address, restrict access in the DOCKER-USER chain or in an external firewall.',
    },
  ];
}

function describePorts(services: readonly ServiceDiagnostics[]): string | null {
  const all = new Set(services.flatMap(({ ports }) => ports.map(({ port }) => port)));
  const numbers = [...all].toSorted((a, b) => a - b).map(String);
  return all.size === 0 ? null : `${pluralize(all.size, 'port', 'ports')} ${joinWithAnd(numbers)}`;
}

function admitsAnyAddress(hba: readonly string[]): boolean {
  for (const line of hba.map(parseHbaLine)) {
    const { type, address, databases, users } = line;
    if (!/^all$|\/0$| [0.:]+$/.test(address ?? '')) continue;
    if (methodOf(line) !== 'reject') return true;
    if ([type, sourceOf(databases), sourceOf(users), address].join() === 'host,all,all,all') break;
  }
  return false;
}
