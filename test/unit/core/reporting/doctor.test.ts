import { expect } from 'chai';
import { runDoctorChecks } from '../../../../src/core/reporting/doctor/diagnose';
import {
  type DiagnosticData,
  type ContainerDiagnostics,
  type EngineDiagnostics,
  type DiagnosticResults,
  type NetworkDiagnostics,
  type NodeDiagnostics,
  type ServiceDiagnostics,
  type TaskDiagnostics,
} from '../../../../src/core/reporting/doctor/diagnostics';
import { spec } from '../../../support/swarm-objects';

const engine: EngineDiagnostics = {
  nodeId: 'id-n1',
  hostname: 'n1',
  swarmState: 'active',
  isManager: true,
  swarmError: null,
  managers: ['192.0.2.1:2377', '192.0.2.2:2377'],
  securityOptions: ['name=seccomp,profile=builtin', 'name=cgroupns'],
  loggingDriver: 'local',
  clockAheadMs: 0,
};

const node = (number: number, changes: Partial<NodeDiagnostics> = {}): NodeDiagnostics => ({
  id: `id-n${number}`,
  hostname: `n${number}`,
  labels: {},
  state: 'ready',
  availability: 'active',
  isManager: true,
  address: `192.0.2.${number}`,
  reachability: 'reachable',
  engineVersion: '27.3.1',
  platform: 'linux/x86_64',
  ...changes,
});
const worker: Partial<NodeDiagnostics> = { isManager: false, reachability: null };

const network = (name: string, subnet: string, isLocal = false): NetworkDiagnostics => ({
  ...{ id: `id-${name}`, name, cluster: null, driver: 'overlay', subnets: [subnet] },
  ...{ isLocal, mtu: null },
});

const service = (name: string, changes: Partial<ServiceDiagnostics> = {}): ServiceDiagnostics => ({
  ...{ id: `id-${name}`, name, cluster: null, image: 'pgswarm:1', isOperator: false, ports: [] },
  ...{ isUpdating: false, hasRootKey: true },
  ...changes,
});

const task = (
  name: string,
  nodeId: string,
  changes: Partial<TaskDiagnostics> = {},
): TaskDiagnostics => ({
  ...{ serviceId: `id-${name}`, nodeId, state: 'running', desiredState: 'running' },
  ...{ image: 'pgswarm:1', error: null, createdAt: '2026-01-01T00:00:00Z' },
  ...changes,
});

const container = (changes: Partial<ContainerDiagnostics>): ContainerDiagnostics => ({
  ...{ name: 'c1', service: null, ports: [], log: null },
  ...changes,
});

const OPERATOR = 'pgswarm_operator';
const operators = ['id-n1', 'id-n2', 'id-n3'].map((id) => task(OPERATOR, id));
const networks = [
  network('pgswarm_control', '10.0.1.0/24'),
  network('docker_gwbridge', '172.18.0.0/16', true),
];
const mine = spec({
  servers: [
    { name: 'pg1', node: { hostname: 'n1' }, port: 5432 },
    { name: 'pg2', node: { hostname: 'n2' }, port: 5432 },
  ],
});

/** Diagnostic data of a healthy Swarm. */
const healthySwarm: DiagnosticData = {
  engine,
  nodes: [node(1), node(2), node(3)],
  networks,
  services: [service(OPERATOR, { isOperator: true })],
  tasks: operators,
  clusters: [],
  containers: [],
  operator: { kind: 'answers', version: '1.0.0', cliVersion: '1.0.0' },
  machine: { link: { name: 'eth0', mtu: 1500 }, disk: null },
};

const examined = (changes: Partial<DiagnosticData>): DiagnosticResults =>
  Object.fromEntries(
    Object.entries({ ...healthySwarm, ...changes }).map(([question, value]) => [
      question,
      { value },
    ]),
  ) as unknown as DiagnosticResults;

const GIGABYTE = 1024 ** 3;
const disk = (freeGigabytes: number): Partial<DiagnosticData> => {
  const sizeBytes = 100 * GIGABYTE;
  const folder = '/var/lib/docker';
  const freeBytes = freeGigabytes * GIGABYTE;
  return { machine: { link: null, disk: { folder, sizeBytes, freeBytes } } };
};

interface Row {
  readonly that: string;
  readonly seen: Partial<DiagnosticData>;
  /** The expected prefix of each finding, including its severity. */
  readonly says: readonly string[];
  /** A substring of the first finding's remedy. */
  readonly remedy?: string;
}

const testFindings = (rows: readonly Row[]): void => {
  for (const { that, seen, says, remedy } of rows) {
    it(that, () => {
      const findings = runDoctorChecks(examined(seen));
      const said = findings.map(({ severity, what }) => `${severity}: ${what}`);
      expect(said).to.have.length(says.length, said.join('\n'));
      for (const [index, start] of says.entries()) {
        expect(said[index]?.slice(0, start.length)).to.equal(start);
      }
      if (remedy !== undefined) expect(findings[0]?.remedy).to.include(remedy);
      // A note must fit on two terminal lines.
      for (const note of findings.filter(({ severity }) => severity === 'note')) {
        expect(`note: ${note.what}`).to.have.length.below(81);
        expect(`  → ${note.remedy ?? ''}`).to.have.length.below(81);
      }
    });
  }
};

describe('doctor', () => {
  it('has no findings for a healthy Swarm', () => {
    expect(runDoctorChecks(examined({}))).to.deep.equal([]);
    expect(runDoctorChecks(examined({ clusters: [mine] }))).to.deep.equal([]);
  });

  describe('the connected Docker daemon', () => {
    testFindings([
      {
        that: 'is not in a Swarm',
        seen: { engine: { ...engine, swarmState: 'inactive', isManager: false } },
        says: ['error: n1 is not in a Swarm.'],
        remedy: 'docker swarm init',
      },
      {
        that: 'is a worker',
        seen: { engine: { ...engine, isManager: false } },
        says: ['error: n1 is a Swarm worker, not a manager.'],
        remedy: '192.0.2.1:2377 and 192.0.2.2:2377',
      },
      {
        that: 'is locked',
        seen: { engine: { ...engine, swarmState: 'locked', isManager: false } },
        says: ['error: The Swarm is locked on n1.'],
        remedy: 'docker swarm unlock',
      },
      {
        that: 'has no Raft leader',
        seen: { engine: { ...engine, swarmError: 'The swarm does not have a leader.' } },
        says: ['error: Could not read the Swarm state on n1: The swarm does not have a leader.'],
        remedy: 'Start the managers that are down',
      },
      {
        that: 'is rootless',
        seen: { engine: { ...engine, securityOptions: ['name=rootless'] } },
        says: ['error: Docker on n1 is running in rootless mode.'],
      },
      {
        that: 'remaps users, and no operator has answered',
        seen: {
          engine: { ...engine, securityOptions: ['name=userns'] },
          operator: { kind: 'absent' },
        },
        says: ['error: Docker on n1 has user namespace remapping enabled'],
        remedy: 'userns-remap',
      },
      {
        that: 'has SELinux, and no operator has answered',
        seen: {
          engine: { ...engine, securityOptions: ['name=selinux'] },
          operator: { kind: 'absent' },
        },
        says: ['note: SELinux on n1 may deny the operators access to the Docker socket.'],
      },
      {
        that: 'has SELinux, which lets the operator work',
        seen: { engine: { ...engine, securityOptions: ['name=selinux'] } },
        says: [],
      },
      {
        that: 'has clock skew',
        seen: { engine: { ...engine, clockAheadMs: -90_000 } },
        says: ['warning: The clock on n1 is 90 s behind the local clock.'],
      },
      {
        that: 'may have unlimited logs before installation',
        seen: { engine: { ...engine, loggingDriver: 'json-file' } },
        says: ['note: Container logs on n1 may have no size limit.'],
      },
      {
        that: 'has no log size limit',
        seen: {
          containers: [
            container({ service: OPERATOR, log: { driver: 'json-file', sizeMax: null } }),
            container({ service: 'pgswarm-a-pg1', log: { driver: 'json-file', sizeMax: '10m' } }),
          ],
        },
        says: ['warning: No log size limit is set for pgswarm_operator on n1.'],
        remedy: '"log-driver": "local"',
      },
      { that: 'has enough disk space', seen: disk(50), says: [] },
      {
        that: 'is low on disk space',
        seen: disk(7),
        says: [
          'warning: The disk that holds /var/lib/docker on n1 is filling up: 7GB of 100GB free.',
        ],
      },
      {
        that: 'is out of disk space',
        seen: disk(0.5),
        says: ['error: The disk that holds /var/lib/docker on n1 is full: 512MB of 100GB free.'],
      },
      {
        that: 'has a reduced MTU',
        seen: { machine: { link: { name: 'eth0', mtu: 1450 }, disk: null } },
        says: ['warning: Interface eth0 on n1 has an MTU of 1450'],
        remedy: '`pgswarm install --mtu 1450`; new clusters inherit that value',
      },
    ]);
  });

  describe('the nodes', () => {
    testFindings([
      {
        that: 'have one manager',
        seen: {
          nodes: [node(1), node(2, worker), node(3, worker)],
          tasks: [task(OPERATOR, 'id-n1')],
        },
        says: ['warning: The Swarm has one manager, n1.'],
        remedy: 'docker node promote n2 n3',
      },
      {
        that: 'have two managers',
        seen: { nodes: [node(1), node(2)] },
        says: [
          'warning: The Swarm has two managers, n1 and n2, and will lose quorum if either fails.',
        ],
      },
      {
        that: 'have four managers',
        seen: {
          nodes: [1, 2, 3, 4].map((number) => node(number)),
          tasks: [...operators, task(OPERATOR, 'id-n4')],
        },
        says: ['note: The Swarm has 4 managers, which provides no more fault tolerance than 3.'],
      },
      {
        that: 'include an unreachable manager',
        seen: {
          nodes: [node(1), node(2), node(3, { state: 'down', reachability: 'unreachable' })],
        },
        says: ['warning: Manager n3 cannot be reached by the other managers.'],
      },
      {
        that: 'have only drained managers',
        seen: {
          nodes: [1, 2, 3].map((number) => node(number, { availability: 'drain' })),
          tasks: [],
          operator: { kind: 'absent' },
        },
        says: ['error: No operator can start because no manager is active.'],
        remedy: 'docker node update --availability active n1',
      },
      {
        that: 'have one manager that is not drained',
        seen: {
          nodes: [node(1), ...[2, 3].map((number) => node(number, { availability: 'drain' }))],
          tasks: [task(OPERATOR, 'id-n1')],
        },
        says: ['warning: No operator can start on managers n2 (drained) and n3 (drained).'],
      },
      {
        that: 'have a worker that is down',
        seen: { nodes: [node(1), node(2), node(3), node(4, { ...worker, state: 'down' })] },
        says: ['warning: n4 is down.'],
      },
      {
        that: 'have duplicate host names',
        seen: { nodes: [node(1), node(2), node(3), node(4, { ...worker, hostname: 'n3' })] },
        says: ['warning: 2 nodes share the host name n3: id-n3 and id-n4.'],
      },
      {
        that: 'include a stale entry',
        seen: {
          nodes: [node(1), node(2), node(3), node(4, { ...worker, hostname: 'n3', state: 'down' })],
        },
        says: ['note: n3 appears 2 times in the node list, and only one entry is ready.'],
        remedy: 'docker node rm id-n4',
      },
      {
        that: 'include an unsupported Docker version',
        seen: { nodes: [node(1), node(2), node(3, { engineVersion: '19.03.15' })] },
        says: [
          'warning: Docker is too old on n3 (19.03.15).',
          'note: Docker versions differ: 19.03.15 on n3, 27.3.1 on n1 and n2.',
        ],
      },
      {
        that: 'differ only in their minor Docker version',
        seen: { nodes: [node(1), node(2), node(3, { engineVersion: '27.5.0' })] },
        says: [],
      },
      {
        that: "do not include a server's node",
        seen: {
          nodes: [node(1), node(3), node(4)],
          clusters: [mine],
          tasks: [...operators, task(OPERATOR, 'id-n4')],
        },
        says: ['error: Could not determine the node for server pg2 in cluster orders.'],
      },
    ]);
  });

  describe('subnets', () => {
    testFindings([
      {
        that: 'a cluster subnet overlaps another Swarm network',
        seen: { clusters: [mine], networks: [...networks, network('web', '10.0.0.0/16')] },
        says: [
          'error: Network pgswarm_control: 10.0.1.0/24 overlaps 10.0.0.0/16, the subnet used by Docker network web.',
          'error: Network pgswarm-orders: 10.0.200.0/24 overlaps 10.0.0.0/16, the subnet used by Docker network web.',
        ],
      },
      {
        that: 'a cluster subnet overlaps a local network',
        seen: { clusters: [mine], networks: [...networks, network('web', '10.0.200.0/24', true)] },
        says: [
          'error: Network pgswarm-orders: 10.0.200.0/24 overlaps 10.0.200.0/24, the subnet used by Docker network web.',
        ],
        remedy: 'such as 10.0.201.0/24',
      },
      {
        that: 'the operator subnet overlaps docker_gwbridge',
        seen: { networks: [networks[0]!, network('docker_gwbridge', '10.0.0.0/16', true)] },
        says: ['error: Network pgswarm_control: 10.0.1.0/24 overlaps 10.0.0.0/16'],
      },
      {
        that: 'an overlap between a cluster and the operators is reported once',
        seen: {
          clusters: [mine],
          networks: [...networks, network('pgswarm-orders', '10.0.1.0/24')],
        },
        says: [
          'error: Network pgswarm-orders: 10.0.1.0/24 overlaps 10.0.1.0/24, the subnet used by Docker network pgswarm_control.',
        ],
      },
      {
        that: 'an overlap between two clusters is reported once',
        seen: {
          clusters: [mine, { ...mine, cluster: 'ledger', servers: [] }],
          networks: [...networks, network('pgswarm-orders', '10.0.200.0/24')],
        },
        says: [
          'error: Network pgswarm-ledger: 10.0.200.0/24 overlaps 10.0.200.0/24, the subnet used by cluster orders.',
        ],
        remedy: 'Set a different subnet, such as 10.0.201.0/24, in the cluster file for ledger',
      },
      {
        that: 'a subnet contains node addresses',
        seen: { nodes: [node(1, { address: '10.0.1.5' }), node(2), node(3)] },
        says: [
          'error: The subnet of network pgswarm_control (10.0.1.0/24) contains the addresses of n1 (10.0.1.5)',
        ],
        remedy: '--subnet 10.1.0.0/24 pgswarm_control',
      },
    ]);
  });

  describe('ports', () => {
    const port = (mode: string): Partial<ServiceDiagnostics> => ({ ports: [{ port: 5432, mode }] });
    const { services } = healthySwarm;
    testFindings([
      {
        that: 'a server port is published by the ingress mesh',
        seen: {
          clusters: [{ ...mine, servers: [mine.servers[0]!] }],
          services: [...services, service('old', port('ingress'))],
        },
        says: [
          'error: Server pg1 in cluster orders needs port 5432 on n1, but that port is also published by the service old.',
        ],
      },
      {
        that: 'the same port is published on a different node',
        seen: {
          clusters: [mine],
          services: [...services, service('old', port('host'))],
          tasks: [...operators, task('old', 'id-n3')],
        },
        says: [],
      },
      {
        that: 'the port is published by the server itself',
        seen: {
          clusters: [mine],
          services: [...services, service('pgswarm-orders-pg1', port('host'))],
          tasks: [...operators, task('pgswarm-orders-pg1', 'id-n1')],
        },
        says: [],
      },
      {
        that: 'the port is used by a local container',
        seen: { clusters: [mine], containers: [container({ name: 'old', ports: [5432] })] },
        says: [
          'error: Server pg1 in cluster orders needs port 5432 on n1, but that port is also published by the container old.',
        ],
      },
      {
        that: 'the default port is in use before any cluster exists',
        seen: { containers: [container({ name: 'old', ports: [5432] })] },
        says: ['note: Port 5432 is published by the container old.'],
      },
    ]);
  });

  describe('pgswarm', () => {
    const absent = { kind: 'absent' } as const;
    const none = { services: [], tasks: [], operator: absent };
    testFindings([
      {
        that: 'is not installed yet',
        seen: none,
        says: ['note: pgswarm is not installed in this Swarm'],
        remedy: 'pgswarm install',
      },
      {
        that: 'was removed while clusters still exist',
        seen: { ...none, clusters: [mine] },
        says: ['error: pgswarm is not installed in this Swarm'],
      },
      {
        that: 'has the wrong stack name',
        seen: { ...none, services: [service('pg_operator', { isOperator: true })] },
        says: ['error: The operator service has the unexpected name pg_operator.'],
        remedy: 'docker stack rm pg',
      },
      {
        that: 'lacks its image on a manager',
        seen: {
          tasks: [
            ...operators.slice(0, 2),
            task(OPERATOR, 'id-n3', { state: 'rejected', error: 'No such image: pgswarm:1' }),
          ],
        },
        says: ['warning: No operator is running on n3.'],
        remedy: 'pgswarm image load pgswarm:1',
      },
      {
        that: 'has no running operator',
        seen: { tasks: [], operator: absent },
        says: ['error: No operator is running on n1, n2 and n3.'],
      },
      {
        that: 'runs from two images',
        seen: {
          tasks: [...operators.slice(0, 2), task(OPERATOR, 'id-n3', { image: 'pgswarm:2' })],
        },
        says: [
          'warning: The operators are running different images: pgswarm:1 on n1 and n2, pgswarm:2 on n3.',
        ],
      },
      {
        that: 'is not responding',
        seen: { operator: { kind: 'silent', because: 'No operator leads.' } },
        says: ['error: The operator on n1 is running but not responding.'],
      },
      {
        that: 'is not responding while it waits for the root key',
        seen: {
          services: [service(OPERATOR, { isOperator: true, hasRootKey: false })],
          operator: { kind: 'silent', because: 'answered 401' },
        },
        says: [
          'warning: The operator on n1 is not responding yet because the operator service is still starting.',
        ],
      },
      {
        that: 'is not responding during an update',
        seen: {
          services: [service(OPERATOR, { isOperator: true, isUpdating: true })],
          operator: { kind: 'silent', because: 'answered 401' },
        },
        says: [
          'warning: The operator on n1 is not responding yet because the operator service is still starting',
        ],
      },
      {
        that: 'cannot pull its image from a registry',
        seen: {
          services: [service(OPERATOR, { isOperator: true, image: 'r.example.com/pg:1' })],
          tasks: [
            ...operators.slice(0, 2),
            task(OPERATOR, 'id-n3', { state: 'rejected', error: 'No such image: r…' }),
          ],
        },
        says: ['warning: No operator is running on n3.'],
        remedy: '`docker login r.example.com`, then `pgswarm install`',
      },
      {
        that: 'runs a different version than the CLI',
        seen: { operator: { kind: 'answers', version: '0.9.0', cliVersion: '1.0.0' } },
        says: ['warning: The operator leader runs pgswarm 0.9.0, but this CLI is pgswarm 1.0.0.'],
      },
      {
        that: 'cannot start a server',
        seen: {
          services: [
            ...healthySwarm.services,
            service('pgswarm-orders-pg1', { cluster: 'orders' }),
          ],
          tasks: [
            ...operators,
            task('pgswarm-orders-pg1', 'id-n1', { state: 'pending', error: 'no suitable node' }),
          ],
        },
        says: [
          'error: The services of orders exist, but its records were removed',
          'warning: The container for pgswarm-orders-pg1 is not running on n1: pending, no suit',
        ],
      },
    ]);
  });

  it('reports a failed query once, even if it affects several checks', () => {
    const because = 'Docker’s GET /nodes: forbidden';
    const findings = runDoctorChecks({ ...examined({}), nodes: { unknown: because } });
    expect(findings).to.have.length(1);
    expect(findings[0]).to.include({ severity: 'error', why: because });
    expect(findings[0]?.what).to.include(
      'the number of managers, unpinned services, manager reachability',
    );
  });

  it('skips the Swarm checks if the node is not in a Swarm', () => {
    const off = { unknown: null };
    const findings = runDoctorChecks({
      ...examined({ engine: { ...engine, swarmState: 'inactive', isManager: false } }),
      ...{ nodes: off, networks: off, services: off, tasks: off, clusters: off },
    });
    expect(findings.map(({ code }) => code)).to.deep.equal(['SwarmInactive']);
  });
});
