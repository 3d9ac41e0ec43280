/** Checks the Swarm membership and configuration of the connected Docker daemon. */
import { type EngineDiagnostics, type DiagnosticData } from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';

/** The first Docker Engine release that supports API version 1.41. */
export const MIN_DOCKER_VERSION = '20.10';

/** Reports that the initial request to Docker failed. In that case, nothing else is reported. */
export const createDockerUnreachableFinding = (because: string): DoctorFinding => ({
  severity: 'error',
  code: 'DockerSilent',
  what: 'Could not query Docker, so no checks were run.',
  why: because,
  // Docker returns this error if it does not support the requested API version.
  remedy: /client version \S+ is too new/.test(because)
    ? `Update Docker. pgswarm needs ${MIN_DOCKER_VERSION} or later.`
    : null,
});

/** Returns a finding if the Swarm cannot be queried through this daemon, and null otherwise. */
export function checkSwarmMembership(engine: EngineDiagnostics): DoctorFinding | null {
  const { hostname, swarmState, isManager, swarmError, managers } = engine;
  if (swarmState === 'locked') {
    return {
      severity: 'error',
      code: 'SwarmLocked',
      what: `The Swarm is locked on ${hostname}.`,
      why: 'With autolock enabled, a restarted manager cannot rejoin the Swarm until it is unlocked.',
      remedy:
        'Run `docker swarm unlock`. To get the key, run `docker swarm unlock-key` on another manager.',
    };
  }
  if (swarmState === 'pending' || swarmState === 'error') {
    return {
      severity: 'error',
      code: 'SwarmNotJoined',
      what: `${hostname} is not an active Swarm member: its state is ${swarmState}${swarmError === null ? '' : ` (${swarmError})`}.`,
      why: 'pgswarm stores all of its state in the Swarm.',
      remedy: 'Check the Docker daemon log on this node, or connect to a different manager.',
    };
  }
  if (swarmState !== 'active') {
    return {
      severity: 'error',
      code: 'SwarmInactive',
      what: `${hostname} is not in a Swarm.`,
      why: 'pgswarm runs as Swarm services and stores all of its state in the Swarm.',
      remedy:
        'Run `docker swarm init` on the first machine, then run the join command that it prints on the other machines.',
    };
  }
  if (!isManager) {
    const known = managers.length === 0 ? '' : ` (${joinWithAnd(managers)})`;
    return {
      severity: 'error',
      code: 'NotManager',
      what: `${hostname} is a Swarm worker, not a manager.`,
      why: 'Only managers serve the Swarm API and run operators.',
      remedy: `Set DOCKER_HOST to a manager${known}, or run \`docker node promote ${hostname}\` on a manager.`,
    };
  }
  if (swarmError !== null) {
    return {
      severity: 'error',
      code: 'SwarmWithoutLeader',
      what: `Could not read the Swarm state on ${hostname}: ${swarmError}`,
      why: 'Swarm requires a majority of its managers to be available. Without quorum, pgswarm cannot apply changes or perform a failover.',
      remedy:
        'Start the managers that are down. If they are permanently lost, run `docker swarm init --force-new-cluster` on a surviving manager, and then restart Docker on it.',
    };
  }
  return null;
}

/** Clock skew below this threshold is ignored. */
const CLOCK_SKEW_THRESHOLD_MS = 5_000;

export function checkClockSkew({ engine }: Pick<DiagnosticData, 'engine'>): DoctorFinding[] {
  const { hostname, clockAheadMs } = engine;
  if (clockAheadMs === null || Math.abs(clockAheadMs) < CLOCK_SKEW_THRESHOLD_MS) return [];
  const seconds = Math.round(Math.abs(clockAheadMs) / 1000);
  return [
    {
      severity: 'warning',
      code: 'ClocksDiffer',
      what: `The clock on ${hostname} is ${seconds} s ${clockAheadMs > 0 ? 'ahead of' : 'behind'} the local clock.`,
      why: 'Clock skew affects schedules, log timestamps and point-in-time recovery targets. It does not affect leases.',
      remedy: 'Enable NTP on every machine: `timedatectl set-ntp true`.',
    },
  ];
}

// ── container confinement ────────────────────────────────────────────────────────────────────

type SecurityCheckInputs = Pick<DiagnosticData, 'engine' | 'operator'>;

const SOCKET = '/var/run/docker.sock';

/**
 * Checks for Docker security options that prevent pgswarm from running. SELinux and user namespace
 * remapping are not reported if the operator on this node responds, because that shows it can
 * access the Docker socket.
 */
export function checkSecurityOptions({ engine, operator }: SecurityCheckInputs): DoctorFinding[] {
  const { hostname } = engine;
  const options = new Set(engine.securityOptions.flatMap((option) => option.split(',')));
  const has = (name: string): boolean => options.has(`name=${name}`) || options.has(name);
  const works = operator.kind === 'answers';
  if (has('rootless')) {
    return [
      {
        severity: 'error',
        code: 'Rootless',
        what: `Docker on ${hostname} is running in rootless mode.`,
        why: 'Rootless Docker does not support overlay networks, which are required for communication between servers and operators.',
        remedy:
          'Switch to the system Docker daemon (`sudo systemctl enable --now docker`, then `docker context use default`) and use it to create or join the Swarm.',
      },
    ];
  }
  return [
    ...(has('userns') && !works ? [usernsRemapFinding(hostname)] : []),
    ...(has('selinux') && !works ? [selinuxFinding(hostname)] : []),
  ];
}

const usernsRemapFinding = (hostname: string): DoctorFinding => ({
  severity: 'error',
  code: 'UsersRemapped',
  what: `Docker on ${hostname} has user namespace remapping enabled (userns-remap).`,
  why: `With remapping, the operator runs as an unprivileged host user that cannot access ${SOCKET}. Swarm services cannot opt out of remapping.`,
  remedy:
    'Remove `userns-remap` from /etc/docker/daemon.json on the managers and restart Docker. Do this before storing any data, because existing Docker objects become inaccessible when the setting changes.',
});

const selinuxFinding = (hostname: string): DoctorFinding => ({
  severity: 'note',
  code: 'SocketLabelled',
  what: `SELinux on ${hostname} may deny the operators access to the Docker socket.`,
  why: `The operators need access to ${SOCKET}. A stack file cannot exempt them from SELinux because Swarm ignores \`security_opt\`.`,
  remedy: 'If an operator logs "permission denied", adjust the SELinux policy.',
});
