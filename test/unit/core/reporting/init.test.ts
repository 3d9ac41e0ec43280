import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { parseDocument, validateDocument } from '../../../../src/adapters/files/documents';
import { runCli } from '../../../../src/cli/main';
import { type NodeDiagnostics } from '../../../../src/core/reporting/doctor/diagnostics';
import { renderClusterFile } from '../../../../src/core/reporting/init/cluster-file';
import {
  assertValidClusterName,
  planNewCluster,
  type NewClusterPlan,
  type SwarmInventory,
} from '../../../../src/core/reporting/init/plan';
import { applySpecDefaults } from '../../../../src/core/reconcile/cluster-file/defaults';
import { type PostgresCluster } from '../../../../src/core/model/spec/generated';
import { portsOf, recordingOutput, running, world } from '../../../support/cli-ports';
import { node, spec } from '../../../support/swarm-objects';

const GB = 1024 ** 3;
const nodeId = (index: number): string => String(index).padStart(25, '0');

const host = (index: number, changes: Partial<NodeDiagnostics> = {}): NodeDiagnostics => ({
  ...node({ id: nodeId(index), hostname: `n${index}` }),
  reachability: 'reachable',
  engineVersion: '27.3.1',
  platform: 'linux/x86_64',
  memoryBytes: 8 * GB,
  ...changes,
});

/** Plans a cluster and asserts that its file validates without errors or warnings. */
function plan(changes: Partial<SwarmInventory> = {}, name = 'payments'): NewClusterPlan {
  const swarm: SwarmInventory = {
    nodes: [host(1), host(2), host(3)],
    publishedPorts: [],
    clusters: [],
    image: { name: 'pgswarm:dev', environment: ['PG_MAJOR=17'] },
    ...changes,
  };
  const result = planNewCluster(name, swarm);
  const parsed = parseDocument(renderClusterFile(result, 'schema.json'), 'init');
  const others = swarm.clusters.map((each) => ({ ...each, subnet: each.network.subnet }));
  const validated = validateDocument(parsed.document, others, { nodes: swarm.nodes, networks: [] });
  expect([...parsed.findings, ...validated.findings]).to.deep.equal([]);
  expect(validated.spec?.cluster).to.equal(name);
  expect(validated.spec?.servers.map((server) => server.node)).to.deep.equal(result.nodes);
  return result;
}

const chosenNodes = (...nodes: NodeDiagnostics[]): readonly string[] =>
  plan({ nodes }).nodes.map((each) => ('id' in each ? each.id : each.hostname));

describe('pgswarm init', () => {
  it('generates the production example for three nodes', () => {
    const example = readFileSync(join(__dirname, '../../../../examples/production.yaml'), 'utf8');
    const result = plan();
    expect(renderClusterFile(result, '../crds/postgrescluster.schema.json')).to.equal(
      example.split('\n\n# To generate')[0],
    );
    expect(result.warnings).to.deep.equal([]);
  });

  it('writes the values that a file with only the required fields gets', () => {
    const text = renderClusterFile({ ...plan(), memoryLimitMb: null }, 'schema.json');
    const { spec: declared, ...head } = parseDocument(text, 'init').document as PostgresCluster;
    const { postgres, primary, servers } = declared;
    expect(applySpecDefaults({ ...head, spec: declared })).to.deep.equal(
      applySpecDefaults({ ...head, spec: { postgres, primary, servers } }),
    );
  });

  describe('nodes', () => {
    it('plans a single server for one node', () => {
      expect(plan({ nodes: [host(1)] })).to.deep.equal({
        cluster: 'payments',
        postgresVersion: 17,
        nodes: [{ hostname: 'n1' }],
        serverPort: 5432,
        endpointPort: 6432,
        memoryLimitMb: 4096,
        warnings: ['Only one node is usable, so the cluster has no standby to fail over to.'],
      });
    });

    it('warns about the limits of two nodes', () => {
      expect(plan({ nodes: [host(1), host(2)] })).to.deep.include({
        warnings: [
          'Only two nodes are usable, so commits have only one copy while either server is unavailable.',
          'The Swarm loses quorum if either of its two managers fails. If n1 fails, writes stop because no standby can be promoted to replace pg1. Add a third manager, which can be a small witness node that does not run PostgreSQL.',
        ],
      });
    });

    it('chooses three of many nodes by memory, then by name', () => {
      const nodes = [
        host(10),
        host(1, { memoryBytes: GB }),
        host(9),
        host(2),
        host(11, { memoryBytes: 12 * GB }),
      ];
      expect(chosenNodes(...nodes)).to.deep.equal(['n11', 'n2', 'n9']);
    });

    it('keeps the primary off the Swarm leader', () => {
      const leader = host(1, { isSwarmLeader: true, memoryBytes: 64 * GB });
      expect(chosenNodes(leader, host(2), host(3))).to.deep.equal(['n2', 'n3', 'n1']);
    });

    for (const [changes, reason] of [
      [{ availability: 'drain' }, 'its availability is "drain"'],
      [{ availability: 'pause' }, 'its availability is "pause"'],
      [{ state: 'down' }, 'its state is "down"'],
      [{ platform: 'windows/x86_64' }, 'it does not run Linux'],
      [{ platform: 'linux/aarch64' }, 'it has a different CPU architecture'],
    ] as const) {
      it(`skips a node if ${reason}`, () => {
        const { nodes, warnings } = plan({ nodes: [host(1, changes), host(2), host(3)] });
        expect(nodes).to.deep.equal([{ hostname: 'n2' }, { hostname: 'n3' }]);
        expect(warnings[0]).to.equal(`Node n1 was skipped because ${reason}.`);
      });
    }

    it('fails if no node is usable', () => {
      expect(() => chosenNodes(host(1, { state: 'down' }))).to.throw('no Linux node is ready');
    });

    it('selects a node by ID if its host name is duplicated or invalid', () => {
      const nodes = [host(1), host(2, { hostname: 'n1' }), host(3, { hostname: "o'hare 1" })];
      expect(chosenNodes(...nodes)).to.deep.equal([1, 2, 3].map(nodeId));
      expect(chosenNodes(host(1), host(2, { hostname: 'n1', state: 'down' }))).to.deep.equal([
        nodeId(1),
      ]);
    });
  });

  describe('names', () => {
    for (const name of ['123', 'no', 'null', 'true', '1e3', '0x1f', '2026-01-01']) {
      it(`quotes ${name} as a host name and as a cluster name`, () => {
        const text = renderClusterFile(plan({ nodes: [host(1, { hostname: name })] }, name), '');
        expect(text).to.include(`\n  name: '${name}'\n`).and.include(`{ hostname: '${name}' }`);
      });
    }

    it('accepts cluster names of 1 to 30 characters', () => {
      for (const name of ['a', 'a-1', 'a'.repeat(30)]) {
        assertValidClusterName(name);
        expect(plan({}, name).cluster).to.equal(name);
      }
    });

    it('rejects invalid cluster names', () => {
      for (const name of ['', 'Orders', 'a_b', '-a', 'a-', 'a\n', 'a'.repeat(31)]) {
        expect(() => assertValidClusterName(name), name).to.throw('invalid cluster name');
      }
    });
  });

  it('avoids the ports of clusters whose services do not exist yet', () => {
    const endpoint = {
      port: 6432,
      readOnlyPort: 6433,
      pooling: 'session',
      clientsMax: 9,
      networks: [],
    } as const;
    expect(plan({ clusters: [spec({ endpoint })] })).to.include({
      serverPort: 5434,
      endpointPort: 6434,
    });
  });

  describe('memory', () => {
    const planWithMemory = (memoryBytes: number): NewClusterPlan =>
      plan({ nodes: [host(1), host(2, { memoryBytes }), host(3)] });

    it('sizes the limit for the smallest node', () => {
      expect(planWithMemory(7.7 * GB)).to.deep.include({ memoryLimitMb: 3840, warnings: [] });
      expect(planWithMemory(GB)).to.deep.include({
        memoryLimitMb: 512,
        warnings: [
          'The memory settings are sized for node n2, which has the least memory available.',
        ],
      });
    });

    it('omits the settings below 1GB', () => {
      expect(planWithMemory(GB - 1)).to.deep.include({
        memoryLimitMb: null,
        warnings: [
          'Node n2 has less than 1GB of memory available, so the file contains no memory settings.',
        ],
      });
    });

    it('subtracts the limits of other clusters', () => {
      const limits = { cpus: 0, memoryBytes: 2 * GB };
      expect(
        plan({ clusters: [spec({ resources: { limits, reservations: limits } })] }),
      ).to.deep.include({
        memoryLimitMb: 3072,
        nodes: [{ hostname: 'n3' }, { hostname: 'n1' }, { hostname: 'n2' }],
      });
    });
  });

  describe('PostgreSQL version', () => {
    const detect = (name: string, ...environment: string[]): number =>
      plan({ image: { name, environment } }).postgresVersion;

    it('comes from the image, or from its tag if the image is missing', () => {
      expect(detect('pgswarm:0.3.0-pg17', 'PG_MAJOR=15')).to.equal(15);
      expect(detect('example.com:5000/a-pg16/pgswarm:0.3.0-pg18-postgis@sha256:ab')).to.equal(18);
    });

    it('is never guessed for an installed image', () => {
      expect(() => detect('pgswarm:dev')).to.throw(
        'could not determine the PostgreSQL version of the installed image pgswarm:dev',
      );
    });

    it('defaults to 17 with a warning if pgswarm is not installed', () => {
      expect(plan({ image: null })).to.deep.include({
        postgresVersion: 17,
        warnings: [
          'pgswarm is not installed, so the file assumes PostgreSQL 17. Run `pgswarm install` before you apply the file.',
        ],
      });
    });
  });

  describe('command', () => {
    const RESPONSES = {
      '/info': { Name: 'n1', Swarm: { LocalNodeState: 'active', ControlAvailable: true } },
      '/nodes': [
        {
          ID: nodeId(1),
          Spec: { Role: 'manager', Availability: 'active' },
          Status: { State: 'ready', Addr: '192.0.2.1' },
          Description: { Hostname: 'n1', Resources: { MemoryBytes: 4 * GB } },
        },
      ],
      '/services': [
        { Spec: { Name: 'web', TaskTemplate: {} }, Endpoint: { Ports: [{ PublishedPort: 6432 }] } },
      ],
      '/containers/json': [
        { Names: ['/db'], Labels: {}, Ports: [{ PublicPort: 5434, Type: 'tcp' }] },
      ],
    };

    async function init(name: string, changes: object = {}, ...options: readonly string[]) {
      const responses: Record<string, unknown> = { ...RESPONSES, ...changes };
      const get = (path: string): Promise<unknown> =>
        responses[path] === undefined
          ? Promise.reject(new Error('timed out'))
          : Promise.resolve(responses[path]);
      const images = { 'pgswarm:test': ['PG_MAJOR=16'] };
      const swarm = { ...(await world(running(spec()))), docker: { get }, images };
      const [stdout, stderr] = [recordingOutput(), recordingOutput()];
      const output = { ...stdout, note: (text: string) => stderr.note(text) };
      const code = await runCli(['init', name, ...options], portsOf(swarm, output));
      return { code, stdout: stdout.text(), stderr: stderr.text() };
    }

    it('prints the file to standard output and warnings to standard error', async () => {
      const { code, stdout, stderr } = await init('payments', {}, '--publish');
      expect(stderr).to.equal(
        'warning: Only one node is usable, so the cluster has no standby to fail over to.',
      );
      expect(code).to.equal(0);
      expect(validateDocument(parseDocument(stdout, 'init').document).spec).to.nested.include({
        'postgres.version': 16,
        'servers[0].port': 5435,
        'endpoint.port': 6433,
        'tls.mode': 'required',
        'resources.limits.memoryBytes': 2 * GB,
      });
      const schemaUrl = new URL(/\$schema=(.*)/.exec(stdout)![1]!);
      expect(readFileSync(schemaUrl, 'utf8')).to.include('PostgresCluster');
    });

    const hostKey =
      'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIP+/7kZq0Zr3m0tG9oTnq0o8m0x1c2V3b4N5m6L7k8J9';
    for (const [url, store] of [
      ['s3://backups', { s3: { bucket: 'backups', region: 'us-east-1' } }],
      [
        's3://007/a/b/?endpoint=https://minio:9000&region=eu',
        { s3: { bucket: '007', prefix: 'a/b', endpoint: 'https://minio:9000', region: 'eu' } },
      ],
      [
        'azure://shop/backups/eu',
        { azure: { account: 'shop', container: 'backups', prefix: 'eu' } },
      ],
      [
        `sftp://ada@vault:23/srv/pg?hostKey=${hostKey}`,
        { sftp: { host: 'vault', port: 23, user: 'ada', path: '/srv/pg', hostKey } },
      ],
      [
        `sftp://ada@vault/~/pg?hostKey=${hostKey}`,
        { sftp: { host: 'vault', port: 22, user: 'ada', path: '~/pg', hostKey } },
      ],
      ['volume://Backups', { volume: 'Backups' }],
    ] as const) {
      it(`adds required TLS and the store ${url.slice(0, 20)}`, async () => {
        const { stdout, stderr } = await init('payments', {}, '--require-tls', '--off-site', url);
        const { spec: generated } = validateDocument(parseDocument(stdout, 'init').document);
        expect(generated?.tls.mode).to.equal('required');
        expect(generated?.archive.remote).to.containSubset({
          secret: 'payments-off-site',
          ...store,
        });
        expect(stderr).to.include('docker secret create payments-off-site');
      });
    }

    for (const [url, cause] of [
      ['backups', 'use the form'],
      ['ftp://host/a', 'is unknown'],
      ['s3://key:hunter2@backups', 'credentials belong in a Docker secret'],
      ['s3://backups?regoin=eu', 'regoin'],
      ['s3://backups/100%', '%25'],
      ['sftp://ada@vault/srv', 'hostKey'],
      ['azure://shop', 'container'],
    ] as const) {
      it(`refuses the store ${url}`, async () => {
        const result = await init('payments', {}, '--off-site', url);
        expect(result).to.include({ code: 1, stdout: '' });
        expect(result.stderr).to.include(cause).and.not.include('hunter2');
      });
    }

    for (const [title, name, changes, cause] of [
      ['the cluster exists', 'orders', {}, 'cluster orders already exists.'],
      ['the name is invalid', 'A', { '/info': undefined }, 'invalid cluster name "A".'],
      ['a Docker query fails', 'payments', { '/services': undefined }, 'timed out'],
      ['Swarm mode is off', 'payments', { '/info': { Name: 'n1' } }, 'docker swarm init'],
    ] as const) {
      it(`fails without printing a file if ${title}`, async () => {
        const result = await init(name, changes);
        expect(result).to.include({ code: 1, stdout: '' });
        expect(result.stderr).to.include('could not generate a cluster file: ').and.include(cause);
      });
    }
  });
});
