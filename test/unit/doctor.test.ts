import { expect } from 'chai';
import { diagnose } from '../../src/core/doctor/diagnose';
import {
  type Answers,
  type ContainerExamined,
  type EngineSeen,
  type Examined,
  type NetworkExamined,
  type NodeExamined,
  type ServiceExamined,
  type TaskExamined,
} from '../../src/core/doctor/examined';
import { spec } from '../support/swarm-objects';

const engine: EngineSeen = {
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

const node = (number: number, changes: Partial<NodeExamined> = {}): NodeExamined => ({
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
const worker: Partial<NodeExamined> = { isManager: false, reachability: null };

const network = (name: string, subnet: string, isLocal = false): NetworkExamined => ({
  ...{ id: `id-${name}`, name, cluster: null, driver: 'overlay', subnets: [subnet] },
  ...{ isLocal, mtu: null },
});

const service = (name: string, changes: Partial<ServiceExamined> = {}): ServiceExamined => ({
  ...{ id: `id-${name}`, name, cluster: null, image: 'pgswarm:1', isOperator: false, ports: [] },
  ...{ isUpdating: false, hasRootKey: true },
  ...changes,
});

const task = (name: string, nodeId: string, changes: Partial<TaskExamined> = {}): TaskExamined => ({
  ...{ serviceId: `id-${name}`, nodeId, state: 'running', desiredState: 'running' },
  ...{ image: 'pgswarm:1', error: null, createdAt: '2026-01-01T00:00:00Z' },
  ...changes,
});

const container = (changes: Partial<ContainerExamined>): ContainerExamined => ({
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
const well: Answers = {
  engine,
  nodes: [node(1), node(2), node(3)],
  networks,
  services: [service(OPERATOR, { isOperator: true })],
  tasks: operators,
  clusters: [],
  containers: [],
  operator: { kind: 'answers', version: '1.0.0', versionHere: '1.0.0' },
  machine: { link: { name: 'eth0', mtu: 1500 }, disk: null },
};

const examined = (changes: Partial<Answers>): Examined =>
  Object.fromEntries(
    Object.entries({ ...well, ...changes }).map(([question, value]) => [question, { value }]),
  ) as unknown as Examined;

const GIGABYTE = 1024 ** 3;
const disk = (freeGigabytes: number): Partial<Answers> => {
  const sizeBytes = 100 * GIGABYTE;
  const folder = '/var/lib/docker';
  const freeBytes = freeGigabytes * GIGABYTE;
  return { machine: { link: null, disk: { folder, sizeBytes, freeBytes } } };
};

interface Row {
  readonly that: string;
  readonly seen: Partial<Answers>;
  /** The expected prefix of each finding, including its severity. */
  readonly says: readonly string[];
  /** A substring of the first finding's remedy. */
  readonly remedy?: string;
}

const only = (rows: readonly Row[]): void => {
  for (const { that, seen, says, remedy } of rows) {
    it(that, () => {
      const findings = diagnose(examined(seen));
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
  it('has nothing to say of a Swarm that lacks nothing', () => {
    expect(diagnose(examined({}))).to.deep.equal([]);
    expect(diagnose(examined({ clusters: [mine] }))).to.deep.equal([]);
  });

  describe('this Docker', () => {
    only([
      {
        that: 'is in no Swarm',
        seen: { engine: { ...engine, swarmState: 'inactive', isManager: false } },
        says: ['error: n1 is not in a Swarm.'],
        remedy: 'docker swarm init',
      },
      {
        that: 'is a worker',
        seen: { engine: { ...engine, isManager: false } },
        says: ['error: n1 is a worker of its Swarm.'],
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
        says: ['error: n1 cannot read the store of the Swarm: The swarm does not have a leader.'],
        remedy: 'Start the managers that are down',
      },
      {
        that: 'is rootless',
        seen: { engine: { ...engine, securityOptions: ['name=rootless'] } },
        says: ['error: Docker on n1 runs without root.'],
      },
      {
        that: 'remaps users, and no operator has answered',
        seen: {
          engine: { ...engine, securityOptions: ['name=userns'] },
          operator: { kind: 'absent' },
        },
        says: ['error: Docker on n1 gives containers other users'],
        remedy: 'userns-remap',
      },
      {
        that: 'has SELinux, and no operator has answered',
        seen: {
          engine: { ...engine, securityOptions: ['name=selinux'] },
          operator: { kind: 'absent' },
        },
        says: ['note: SELinux on n1 may keep the operators from Docker’s socket.'],
      },
      {
        that: 'has SELinux, which lets the operator work',
        seen: { engine: { ...engine, securityOptions: ['name=selinux'] } },
        says: [],
      },
      {
        that: 'has another time',
        seen: { engine: { ...engine, clockAheadMs: -90_000 } },
        says: ['warning: The clock of n1 is 90 s behind this machine’s.'],
      },
      {
        that: 'may log without end, before there is an operator',
        seen: { engine: { ...engine, loggingDriver: 'json-file' } },
        says: ['note: Docker on n1 may keep logs without a limit.'],
      },
      {
        that: 'logs without end',
        seen: {
          containers: [
            container({ service: OPERATOR, log: { driver: 'json-file', sizeMax: null } }),
            container({ service: 'pgswarm-a-pg1', log: { driver: 'json-file', sizeMax: '10m' } }),
          ],
        },
        says: ['warning: On n1 nothing limits the size of the logs of pgswarm_operator.'],
        remedy: '"log-driver": "local"',
      },
      { that: 'has room', seen: disk(50), says: [] },
      {
        that: 'has little room',
        seen: disk(7),
        says: ['warning: The disk of /var/lib/docker on n1 gets full: 7GB of 100GB are free.'],
      },
      {
        that: 'has no room',
        seen: disk(0.5),
        says: ['error: The disk of /var/lib/docker on n1 gets full: 512MB of 100GB are free.'],
      },
      {
        that: 'has a link for smaller packets',
        seen: { machine: { link: { name: 'eth0', mtu: 1450 }, disk: null } },
        says: ['warning: Packets between n1 and the other nodes have 1450 bytes at most (eth0)'],
        remedy: '`pgswarm install --mtu 1450`, for a cluster’s `network: { mtu: 1450 }`',
      },
    ]);
  });

  describe('the nodes', () => {
    only([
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
        says: ['warning: The Swarm has two managers, n1 and n2: it stops when either is lost.'],
      },
      {
        that: 'have four managers',
        seen: {
          nodes: [1, 2, 3, 4].map((number) => node(number)),
          tasks: [...operators, task(OPERATOR, 'id-n4')],
        },
        says: ['note: The Swarm has 4 managers, and survives the loss of 1, as it does with 3.'],
      },
      {
        that: 'have a manager that is away',
        seen: {
          nodes: [node(1), node(2), node(3, { state: 'down', reachability: 'unreachable' })],
        },
        says: ['warning: The manager n3 cannot be reached by the others.'],
      },
      {
        that: 'have drained managers alone',
        seen: {
          nodes: [1, 2, 3].map((number) => node(number, { availability: 'drain' })),
          tasks: [],
          operator: { kind: 'absent' },
        },
        says: ['error: No operator can be started: no manager is active.'],
        remedy: 'docker node update --availability active n1',
      },
      {
        that: 'have one manager that is not drained',
        seen: {
          nodes: [node(1), ...[2, 3].map((number) => node(number, { availability: 'drain' }))],
          tasks: [task(OPERATOR, 'id-n1')],
        },
        says: ['warning: No operator is started on the managers n2 (drained) and n3 (drained).'],
      },
      {
        that: 'have a worker that is down',
        seen: { nodes: [node(1), node(2), node(3), node(4, { ...worker, state: 'down' })] },
        says: ['warning: n4 is down.'],
      },
      {
        that: 'have one name twice',
        seen: { nodes: [node(1), node(2), node(3), node(4, { ...worker, hostname: 'n3' })] },
        says: ['warning: 2 nodes are called n3: id-n3 and id-n4.'],
      },
      {
        that: 'have an entry from before',
        seen: {
          nodes: [node(1), node(2), node(3), node(4, { ...worker, hostname: 'n3', state: 'down' })],
        },
        says: ['note: n3 has 2 entries in the Swarm, of which one is ready.'],
        remedy: 'docker node rm id-n4',
      },
      {
        that: 'have a Docker that is too old, and far from the others',
        seen: { nodes: [node(1), node(2), node(3, { engineVersion: '19.03.15' })] },
        says: [
          'warning: Docker is too old on n3 (19.03.15).',
          'note: The versions of Docker differ: 19.03.15 on n3, 27.3.1 on n1 and n2.',
        ],
      },
      {
        that: 'differ by a patch',
        seen: { nodes: [node(1), node(2), node(3, { engineVersion: '27.5.0' })] },
        says: [],
      },
      {
        that: 'lack that of a server',
        seen: {
          nodes: [node(1), node(3), node(4)],
          clusters: [mine],
          tasks: [...operators, task(OPERATOR, 'id-n4')],
        },
        says: ['error: Server pg2 of orders has no node.'],
      },
    ]);
  });

  describe('subnets', () => {
    only([
      {
        that: 'of a cluster overlaps another network of the Swarm',
        seen: { clusters: [mine], networks: [...networks, network('web', '10.0.0.0/16')] },
        says: [
          'error: The network pgswarm_control: 10.0.1.0/24 overlaps 10.0.0.0/16, the subnet of Docker’s network web.',
          'error: The network pgswarm-orders: 10.0.200.0/24 overlaps 10.0.0.0/16, the subnet of Docker’s network web.',
        ],
      },
      {
        that: 'of a cluster overlaps one of this machine alone',
        seen: { clusters: [mine], networks: [...networks, network('web', '10.0.200.0/24', true)] },
        says: [
          'error: The network pgswarm-orders: 10.0.200.0/24 overlaps 10.0.200.0/24, the subnet of Docker’s network web.',
        ],
        remedy: 'such as 10.0.201.0/24',
      },
      {
        that: 'of the operators overlaps the gateway of all services',
        seen: { networks: [networks[0]!, network('docker_gwbridge', '10.0.0.0/16', true)] },
        says: ['error: The network pgswarm_control: 10.0.1.0/24 overlaps 10.0.0.0/16'],
      },
      {
        that: 'of a cluster and the operators overlap, which is told once',
        seen: {
          clusters: [mine],
          networks: [...networks, network('pgswarm-orders', '10.0.1.0/24')],
        },
        says: [
          'error: The network pgswarm-orders: 10.0.1.0/24 overlaps 10.0.1.0/24, the subnet of Docker’s network pgswarm_control.',
        ],
      },
      {
        that: 'of two clusters overlap, which is told once',
        seen: {
          clusters: [mine, { ...mine, cluster: 'ledger', servers: [] }],
          networks: [...networks, network('pgswarm-orders', '10.0.200.0/24')],
        },
        says: [
          'error: The network pgswarm-ledger: 10.0.200.0/24 overlaps 10.0.200.0/24, the subnet of cluster orders.',
        ],
        remedy: 'Give ledger another subnet in its file, such as 10.0.201.0/24',
      },
      {
        that: 'has nodes in it',
        seen: { nodes: [node(1, { address: '10.0.1.5' }), node(2), node(3)] },
        says: [
          'error: The network pgswarm_control (10.0.1.0/24) has the addresses of n1 (10.0.1.5)',
        ],
        remedy: '--subnet 10.1.0.0/24 pgswarm_control',
      },
    ]);
  });

  describe('ports', () => {
    const port = (mode: string): Partial<ServiceExamined> => ({ ports: [{ port: 5432, mode }] });
    const { services } = well;
    only([
      {
        that: 'of a server is published by the ingress mesh',
        seen: {
          clusters: [{ ...mine, servers: [mine.servers[0]!] }],
          services: [...services, service('old', port('ingress'))],
        },
        says: [
          'error: Server pg1 of orders wants port 5432 of n1, which the service old publishes, too.',
        ],
      },
      {
        that: 'is published on another node',
        seen: {
          clusters: [mine],
          services: [...services, service('old', port('host'))],
          tasks: [...operators, task('old', 'id-n3')],
        },
        says: [],
      },
      {
        that: 'is the server’s own',
        seen: {
          clusters: [mine],
          services: [...services, service('pgswarm-orders-pg1', port('host'))],
          tasks: [...operators, task('pgswarm-orders-pg1', 'id-n1')],
        },
        says: [],
      },
      {
        that: 'is taken by a container on this node',
        seen: { clusters: [mine], containers: [container({ name: 'old', ports: [5432] })] },
        says: [
          'error: Server pg1 of orders wants port 5432 of n1, which the container old publishes, too.',
        ],
      },
      {
        that: 'is taken before there is a cluster',
        seen: { containers: [container({ name: 'old', ports: [5432] })] },
        says: ['note: Port 5432 is published by the container old.'],
      },
    ]);
  });

  describe('pgswarm', () => {
    const absent = { kind: 'absent' } as const;
    const none = { services: [], tasks: [], operator: absent };
    only([
      {
        that: 'is not there yet',
        seen: none,
        says: ['note: pgswarm is not installed in this Swarm'],
        remedy: 'pgswarm install',
      },
      {
        that: 'is gone, and clusters are left',
        seen: { ...none, clusters: [mine] },
        says: ['error: pgswarm is not installed in this Swarm'],
      },
      {
        that: 'has another name',
        seen: { ...none, services: [service('pg_operator', { isOperator: true })] },
        says: ['error: The operators run as the service pg_operator.'],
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
        says: ['warning: No operator runs on n3.'],
        remedy: 'pgswarm image load pgswarm:1',
      },
      {
        that: 'runs nowhere',
        seen: { tasks: [], operator: absent },
        says: ['error: No operator runs on n1, n2 and n3.'],
      },
      {
        that: 'runs from two images',
        seen: {
          tasks: [...operators.slice(0, 2), task(OPERATOR, 'id-n3', { image: 'pgswarm:2' })],
        },
        says: [
          'warning: Operators run from different images: pgswarm:1 on n1 and n2, pgswarm:2 on n3.',
        ],
      },
      {
        that: 'does not answer',
        seen: { operator: { kind: 'silent', because: 'No operator leads.' } },
        says: ['error: The operator on n1 runs, but does not answer.'],
      },
      {
        that: 'does not answer while it gets its root key',
        seen: {
          services: [service(OPERATOR, { isOperator: true, hasRootKey: false })],
          operator: { kind: 'silent', because: 'answered 401' },
        },
        says: ['warning: The operators are being started: the one on n1 does not answer yet.'],
      },
      {
        that: 'does not answer while it is replaced',
        seen: {
          services: [service(OPERATOR, { isOperator: true, isUpdating: true })],
          operator: { kind: 'silent', because: 'answered 401' },
        },
        says: ['warning: The operators are being started'],
      },
      {
        that: 'lacks an image of a registry',
        seen: {
          services: [service(OPERATOR, { isOperator: true, image: 'r.example.com/pg:1' })],
          tasks: [
            ...operators.slice(0, 2),
            task(OPERATOR, 'id-n3', { state: 'rejected', error: 'No such image: r…' }),
          ],
        },
        says: ['warning: No operator runs on n3.'],
        remedy: '`docker login r.example.com`, then `pgswarm install`',
      },
      {
        that: 'has another version than this command',
        seen: { operator: { kind: 'answers', version: '0.9.0', versionHere: '1.0.0' } },
        says: ['warning: The leading operator is pgswarm 0.9.0, this command is pgswarm 1.0.0.'],
      },
      {
        that: 'cannot start a server',
        seen: {
          services: [...well.services, service('pgswarm-orders-pg1', { cluster: 'orders' })],
          tasks: [
            ...operators,
            task('pgswarm-orders-pg1', 'id-n1', { state: 'pending', error: 'no suitable node' }),
          ],
        },
        says: ['warning: The container of pgswarm-orders-pg1 does not run on n1: pending, no suit'],
      },
    ]);
  });

  it('says once what keeps many things from being known', () => {
    const because = 'Docker’s GET /nodes: forbidden';
    const findings = diagnose({ ...examined({}), nodes: { unknown: because } });
    expect(findings).to.have.length(1);
    expect(findings[0]).to.include({ severity: 'error', why: because });
    expect(findings[0]?.what).to.include('the number of managers, whether all managers are up');
  });

  it('does not ask a Swarm that cannot answer', () => {
    const off = { unknown: null };
    const findings = diagnose({
      ...examined({ engine: { ...engine, swarmState: 'inactive', isManager: false } }),
      ...{ nodes: off, networks: off, services: off, tasks: off, clusters: off },
    });
    expect(findings.map(({ code }) => code)).to.deep.equal(['SwarmInactive']);
  });
});
