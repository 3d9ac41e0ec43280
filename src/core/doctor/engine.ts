/** Checks the Swarm membership and configuration of the connected Docker daemon. */
import { type EngineSeen, type OperatorExamined } from './examined';
import { listed, type DoctorFinding } from './finding';

/** The first release that supports Docker API 1.41. */
export const ENGINE_VERSION_MIN = '20.10';

/** The only finding if the initial request to Docker fails. */
export const silence = (because: string): DoctorFinding => ({
  severity: 'error',
  code: 'DockerSilent',
  what: 'Docker cannot be asked, so nothing is known of the Swarm.',
  why: because,
  // Docker returns this error if it does not support the requested API version.
  remedy: /client version \S+ is too new/.test(because)
    ? `Update Docker: pgswarm needs ${ENGINE_VERSION_MIN} or later.`
    : null,
});

/** Returns why the Swarm cannot be queried, or null if it can. */
export function swarmTrouble(engine: EngineSeen): DoctorFinding | null {
  const { hostname, swarmState, isManager, swarmError, managers } = engine;
  const trouble = (code: string, what: string, why: string, remedy: string): DoctorFinding => ({
    severity: 'error',
    code,
    what,
    why,
    remedy,
  });
  if (swarmState === 'locked') {
    return trouble(
      'SwarmLocked',
      `The Swarm is locked on ${hostname}.`,
      'A manager with autolock takes no part in anything after a restart until it is given the key.',
      'Run `docker swarm unlock`; `docker swarm unlock-key` on another manager shows the key.',
    );
  }
  if (swarmState === 'pending' || swarmState === 'error') {
    return trouble(
      'SwarmNotJoined',
      `${hostname} is not a working part of its Swarm: its state is ${swarmState}${swarmError === null ? '' : ` (${swarmError})`}.`,
      'pgswarm keeps all its records in the store of the Swarm.',
      'Look at the log of the Docker daemon there, or use another manager.',
    );
  }
  if (swarmState !== 'active') {
    return trouble(
      'SwarmInactive',
      `${hostname} is not in a Swarm.`,
      'pgswarm runs as services of a Swarm and keeps all its records in its store.',
      'Run `docker swarm init` on the first machine, and what it prints on the others.',
    );
  }
  if (!isManager) {
    const known = managers.length === 0 ? '' : ` (${listed(managers)})`;
    return trouble(
      'NotManager',
      `${hostname} is a worker of its Swarm.`,
      'Only managers answer for the Swarm, and operators run only there.',
      `Name a manager${known} in DOCKER_HOST, or run \`docker node promote ${hostname}\` on one.`,
    );
  }
  if (swarmError !== null) {
    return trouble(
      'SwarmWithoutLeader',
      `${hostname} cannot read the store of the Swarm: ${swarmError}`,
      'More than half of the managers must be up. Until then nothing is changed, and no standby takes over.',
      'Start the managers that are down. If they are gone for good: `docker swarm init --force-new-cluster` on one that is left.',
    );
  }
  return null;
}

/** Clock skew below this threshold is ignored. */
const CLOCKS_DIFFER_MS = 5_000;

export function findClock({ engine }: { readonly engine: EngineSeen }): DoctorFinding[] {
  const { hostname, clockAheadMs } = engine;
  if (clockAheadMs === null || Math.abs(clockAheadMs) < CLOCKS_DIFFER_MS) return [];
  const seconds = Math.round(Math.abs(clockAheadMs) / 1000);
  return [
    {
      severity: 'warning',
      code: 'ClocksDiffer',
      what: `The clock of ${hostname} is ${seconds} s ${clockAheadMs > 0 ? 'ahead of' : 'behind'} this machine’s.`,
      why: 'Leases do not depend on clocks, but schedules, logs and the time that a restore goes back to do.',
      remedy: 'Let every machine follow NTP: `timedatectl set-ntp true`.',
    },
  ];
}

// ── container confinement ────────────────────────────────────────────────────────────────────

interface Confined {
  readonly engine: EngineSeen;
  readonly operator: OperatorExamined;
}

const SOCKET = '/var/run/docker.sock';

/**
 * A responding operator on this node proves that the Docker socket is accessible despite any
 * confinement.
 */
export function findConfinement({ engine, operator }: Confined): DoctorFinding[] {
  const { hostname } = engine;
  const options = new Set(engine.securityOptions.flatMap((option) => option.split(',')));
  const has = (name: string): boolean => options.has(`name=${name}`) || options.has(name);
  const works = operator.kind === 'answers';
  if (has('rootless')) {
    return [
      {
        severity: 'error',
        code: 'Rootless',
        what: `Docker on ${hostname} runs without root.`,
        why: `Rootless Docker has no overlay networks, over which servers and operators talk.`,
        remedy:
          'Use the Docker that runs as root: `sudo systemctl enable --now docker`, `docker context use default`, and make or join the Swarm with it.',
      },
    ];
  }
  return [
    ...(has('userns') && !works ? [remapped(hostname)] : []),
    ...(has('selinux') && !works ? [labelled(hostname)] : []),
  ];
}

const remapped = (hostname: string): DoctorFinding => ({
  severity: 'error',
  code: 'UsersRemapped',
  what: `Docker on ${hostname} gives containers other users than the machine has (userns-remap).`,
  why: `The operator’s root is then an ordinary user there, who may not use ${SOCKET}, and a service cannot be exempted.`,
  remedy:
    'Take `userns-remap` out of /etc/docker/daemon.json on the managers and restart Docker, before there is anything to lose: what Docker has made with one setting it does not find with the other.',
});

const labelled = (hostname: string): DoctorFinding => ({
  severity: 'note',
  code: 'SocketLabelled',
  what: `SELinux on ${hostname} may keep the operators from Docker’s socket.`,
  why: `They need ${SOCKET}, and a stack file cannot exempt them: Swarm does not look at \`security_opt\`.`,
  remedy: 'If they log “permission denied”, allow it in the policy of every manager.',
});
