import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { estimateClockSkewMs } from '../../../src/adapters/swarm/diagnostics';
import { Docker } from '../../../src/adapters/swarm/docker';
import { runCli } from '../../../src/cli/main';
import { type DoctorFinding } from '../../../src/core/model/doctor-finding';
import { portsOf, recordingOutput, running, world } from '../../support/cli-ports';
import { spec } from '../../support/world';

type Answers = Readonly<Record<string, unknown>>;

const INFO = {
  Name: 'n1',
  LoggingDriver: 'json-file',
  DockerRootDir: '/var/lib/docker',
  SecurityOptions: ['name=seccomp,profile=builtin'],
  Swarm: { NodeID: 'id-n1', NodeAddr: '192.0.2.1', LocalNodeState: 'active' },
};

/** Returns the relevant fields of a manager node as Docker 27 reports them. */
const manager = (number: number, availability = 'active'): unknown => ({
  ID: `id-n${number}`,
  Spec: { Role: 'manager', Availability: availability },
  Description: {
    Hostname: `n${number}`,
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Engine: { EngineVersion: '27.3.1' },
  },
  Status: { State: 'ready', Addr: `192.0.2.${number}` },
  ManagerStatus: { Reachability: 'reachable', Addr: `192.0.2.${number}:2377` },
});

const operatorTask = (number: number): unknown => ({
  ServiceID: 'id-operator',
  NodeID: `id-n${number}`,
  CreatedAt: '2026-01-01T00:00:00Z',
  DesiredState: 'running',
  Spec: { ContainerSpec: { Image: 'pgswarm:dev' } },
  Status: { State: 'running' },
});

const SWARM: Answers = {
  '/info': { ...INFO, Swarm: { ...INFO.Swarm, ControlAvailable: true } },
  '/nodes': [1, 2, 3].map((number) => manager(number)),
  '/networks': [
    {
      ...{ Id: 'id-control', Name: 'pgswarm_control', Driver: 'overlay', Scope: 'swarm' },
      IPAM: { Config: [{ Subnet: '10.0.1.0/24' }] },
    },
    { Id: 'id-host', Name: 'host', Driver: 'host', Scope: 'local', IPAM: { Config: null } },
  ],
  '/services': [
    {
      ID: 'id-operator',
      Spec: {
        Name: 'pgswarm_operator',
        TaskTemplate: {
          ContainerSpec: {
            ...{ Image: 'pgswarm:dev', Args: ['operator'], Env: ['PGSWARM_NODE=n1'] },
          },
        },
      },
      Endpoint: {},
    },
  ],
  '/tasks': [1, 2, 3].map(operatorTask),
  '/containers/json': [
    {
      Id: 'c1',
      Names: ['/pgswarm_operator.1'],
      Labels: { 'com.docker.swarm.service.name': 'pgswarm_operator' },
      Ports: [],
    },
    {
      Id: 'c2',
      Names: ['/old'],
      Labels: {},
      Ports: [
        { PublicPort: 5432, Type: 'tcp' },
        { PublicPort: 5432, Type: 'tcp' },
      ],
    },
  ],
  '/containers/c1/json': {
    HostConfig: { LogConfig: { Type: 'json-file', Config: { 'max-size': '10m' } } },
  },
};

describe('pgswarm doctor', () => {
  let server: Server | null = null;

  const ask = async (
    answers: Answers,
    ...options: string[]
  ): Promise<{ readonly code: number; readonly text: string }> => {
    server = createServer(({ url = '' }, response) => {
      const path = url.replace(/^\/v[\d.]+/, '').replace(/\?.*/, '');
      const answer = path === '/version' ? { MinAPIVersion: '1.24' } : answers[path];
      if (answer === undefined) response.writeHead(403).end('{"message":"not for you"}');
      else response.end(JSON.stringify(answer));
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const docker = new Docker({ address: `tcp://127.0.0.1:${port}`, certificates: null });
    const output = recordingOutput();
    const ports = portsOf({ ...(await world(running(spec()))), docker }, output);
    return { code: await runCli(['doctor', ...options], ports), text: output.text() };
  };

  afterEach(() => {
    server?.close();
    server?.closeAllConnections();
  });

  const without = (path: string): Answers => ({ ...SWARM, [path]: undefined });
  const free = { ...SWARM, '/containers/json': [] };

  it('finds no problems in a healthy Swarm', async () => {
    const { code, text } = await ask({
      ...free,
      '/info': { ...(SWARM['/info'] as object), LoggingDriver: 'local' },
    });
    expect(text).to.equal('No problems found.');
    expect(code).to.equal(0);
  });

  it('reports a port conflict and fails', async () => {
    const { code, text } = await ask(SWARM);
    expect(text).to.match(
      /^error: Server \w+ in cluster \w+ needs port 5432 on n1, but that port is also\s+published\s+by\s+the\s+container old/,
    );
    expect(text).to.include('\n  → Set a different `port` for server');
    expect(code).to.equal(1);
  });

  it('succeeds with only warnings and prints them as JSON', async () => {
    const nodes = [manager(1), manager(2), manager(3, 'drain')];
    const { code, text } = await ask({ ...free, '/nodes': nodes }, '-o', 'json');
    const findings = JSON.parse(text) as readonly DoctorFinding[];
    expect(findings.find(({ severity }) => severity === 'warning')?.code).to.equal('IdleManagers');
    expect(code).to.equal(0);
  });

  it('skips the Swarm queries on a worker node', async () => {
    const { code, text } = await ask({ '/info': INFO, '/containers/json': [] });
    expect(text).to.match(/^error: n1 is a Swarm worker, not a manager\./);
    expect(text).not.to.include('not for you');
    expect(code).to.equal(1);
  });

  it('continues after a failed query', async () => {
    const { code, text } = await ask(without('/networks'), '-o', 'json');
    const findings = JSON.parse(text) as readonly DoctorFinding[];
    expect(findings.map((finding) => finding.code)).to.include.members([
      'PortTaken',
      'NotAnswered',
    ]);
    const missing = findings.find((finding) => finding.code === 'NotAnswered');
    expect(missing?.what).to.include('these checks were skipped: subnet overlaps');
    expect(missing?.why).to.include('not for you');
    expect(code).to.equal(1);
  });

  it('reports that Docker is unavailable', async () => {
    const { code, text } = await ask({});
    expect(text).to.match(/^error: Could not query Docker/);
    expect(code).to.equal(1);
  });

  it('ignores clock skew within the request latency', () => {
    expect(estimateClockSkewMs(1500, 1000, 2000)).to.equal(0);
    expect(estimateClockSkewMs(9000, 1000, 2000)).to.equal(7000);
    expect(estimateClockSkewMs(400, 1000, 2000)).to.equal(-600);
    expect(estimateClockSkewMs(NaN, 1000, 2000)).to.equal(null);
  });
});
