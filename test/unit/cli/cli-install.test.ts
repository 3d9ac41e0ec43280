import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Docker } from '../../../src/adapters/swarm/docker';
import { ImageClient } from '../../../src/adapters/swarm/images';
import { InstallationClient } from '../../../src/adapters/swarm/installation';
import { runCli } from '../../../src/cli/main';
import { type SwarmConnection } from '../../../src/cli/ports';
import { version } from '../../../src/adapters/version';
import { formatLocalImageName } from '../../../src/core/swarm/services/image-name';
import {
  getEnvVariable,
  type ServiceSpec,
} from '../../../src/core/swarm/installation/service-spec';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { DockerService, emptySwarm } from '../../support/docker-service';
import { running, withReport, withState } from '../../support/world';
import { type GitPollStatus } from '../../../src/core/reconcile/git/poll';

const REGISTRY = 'registry.example.com/pgswarm';
const ROOT_KEY = 'pgswarm.root-key';

const imageOf = (spec: ServiceSpec | null): string | undefined =>
  spec?.TaskTemplate.ContainerSpec.Image;

describe('pgswarm install and upgrade', () => {
  let docker: DockerService;
  let git: GitPollStatus | null;
  const config = process.env['DOCKER_CONFIG'];

  beforeEach(async () => {
    git = null;
    process.env['DOCKER_CONFIG'] = '/nowhere';
    docker = new DockerService();
    docker.images = { [formatLocalImageName(version())]: 'running' };
    await docker.start();
  });
  afterEach(() => {
    docker.stop();
    if (config === undefined) delete process.env['DOCKER_CONFIG'];
    else process.env['DOCKER_CONFIG'] = config;
  });

  /** Runs a command and returns its exit code, a colon and its output. */
  const pgswarm = async (
    line: string,
    isPrivate = true,
    cluster: ClusterSnapshot | null = null,
  ): Promise<string> => {
    const output = recordingOutput();
    const ports = portsOf({ ...(await world(cluster)), docker: emptySwarm() }, output);
    const connection = new Docker({ address: docker.address, certificates: null });
    const installation = new InstallationClient(connection, isPrivate);
    const connect = (): SwarmConnection => ({
      ...ports.connect(),
      operator: { ...ports.connect().operator, git: () => Promise.resolve(git) },
      installation: () => installation,
      images: (signal) => new ImageClient(connection, signal),
    });
    const code = await runCli(line.split(' '), { ...ports, connect });
    return `${code}: ${output.text()}`;
  };

  const calls = (): readonly string[] => docker.requests.map(({ call }) => call);

  it("limits the operators' logs if Docker's default driver has no limit", async () => {
    await pgswarm('install');
    expect(docker.spec?.TaskTemplate['LogDriver']).to.equal(undefined);
    docker.logDriver = 'json-file';
    await pgswarm('install --log-level debug');
    expect(docker.spec?.TaskTemplate['LogDriver']).to.deep.equal({
      Name: 'json-file',
      Options: { 'max-size': '20m', 'max-file': '5' },
    });
    expect(await pgswarm('install')).to.include('No changes were made');
  });

  it('does not replace the operators while a server is older than 0.5.0', async () => {
    await pgswarm('install');
    const old = withReport(running(), 'pg2', { protocol: 18 });
    const before = docker.requests.length;
    for (const command of ['upgrade', 'install']) {
      const text = await pgswarm(`${command} --image ${REGISTRY}:0.6.1`, true, old);
      expect(text).to.match(/^[1-9]: [^]*older than 0\.5\.0: pgswarm-orders-pg2/);
    }
    expect(
      calls()
        .slice(before)
        .filter((call) => call.includes('/services/')),
    ).to.deep.equal([]);
  });

  it('creates the network, the root key and the service', async () => {
    expect(await pgswarm('install --page')).to.match(/^0: .*\n[^]*web UI +through a tunnel/);
    expect(calls()).to.deep.equal([
      ...['POST /networks/create', 'POST /secrets/create', 'POST /services/create'],
    ]);
    const { Secrets: secrets } = docker.spec!.TaskTemplate.ContainerSpec;
    expect(secrets?.map((each) => each.SecretName)).to.deep.equal([ROOT_KEY]);
  });

  it('refuses a root key rotation while servers still have the key from the last one', async () => {
    await pgswarm('install');
    const before = calls();
    expect(await pgswarm('root-key --rotate', true, withState(running(), { key: 'c2' }))).to.match(
      /^1: .*some servers of orders still have the previous key/,
    );
    expect(calls()).to.deep.equal(before);
  });

  it('lets the operators create the root key if the Docker connection is insecure', async () => {
    expect(await pgswarm('install --wait 20', false)).to.include(
      'waiting for the operators to create the root key',
    );
    expect(calls()).to.deep.equal(['POST /networks/create', 'POST /services/create']);
  });

  it('is idempotent', async () => {
    await pgswarm('install --page 8080 --log-level debug');
    docker.requests.length = 0;
    expect(await pgswarm('install')).to.match(/^0: .*No changes were made[^]*port 8080[^]*debug/);
    expect(calls()).to.deep.equal([]);
  });

  it('changes the salt of the web UI only on request', async () => {
    const salts = [];
    for (const option of ['--page', '--revoke-page-links', '--page', '--revoke-page-links']) {
      await pgswarm(`install ${option}`);
      salts.push(getEnvVariable(docker.spec!, 'PGSWARM_PAGE_SALT'));
    }
    expect(salts.map((salt, _, all) => all.indexOf(salt))).to.deep.equal([0, 1, 1, 3]);
  });

  it('retries after a concurrent service update', async () => {
    await pgswarm('install');
    docker.rivals = 2;
    expect(await pgswarm('install --page')).to.include('web UI           off → through a tunnel');
    expect(calls().filter((call) => call.endsWith('/update'))).to.have.length(3);
  });

  it('upgrades to the CLI version and pins the registry digest', async () => {
    docker.digests = {
      [`${REGISTRY}:0.0.1`]: 'sha256:1',
      [`${REGISTRY}:${version()}`]: 'sha256:2',
    };
    await pgswarm(`install --image ${REGISTRY}:0.0.1 --page 7780`);
    const text = await pgswarm('upgrade');
    expect(text).to.match(/^0: /).and.include(`from ${REGISTRY}:0.0.1 to ${REGISTRY}:${version()}`);
    expect(imageOf(docker.spec)).to.equal(`${REGISTRY}:${version()}@sha256:2`);
    expect(docker.spec!.EndpointSpec?.Ports).to.have.length(1);
    expect(await pgswarm('upgrade')).to.include('No changes were made');
  });

  it('defaults to the locally built image and explains how to build it', async () => {
    await pgswarm('install');
    expect(imageOf(docker.spec)).to.equal(`pgswarm:${version()}-pg17`);
    docker.spec = null;
    docker.images = {};
    expect(await pgswarm('install')).to.match(
      /^1: .*Image pgswarm:\S+ was not found.*pgswarm image build/,
    );
    expect(docker.spec).to.equal(null);
  });

  it('upgrades to the local image of the CLI version if it exists', async () => {
    await pgswarm('install --image pgswarm:0.0.1-pg16');
    expect(await pgswarm('upgrade')).to.match(/^1: .*pgswarm image build/);
    docker.images = { [formatLocalImageName(version(), 16)]: 'new' };
    expect(await pgswarm('upgrade')).to.match(/^0: /);
    expect(imageOf(docker.spec)).to.equal(`pgswarm:${version()}-pg16`);
  });

  it('upgrades to an image that was reloaded under the same name', async () => {
    await pgswarm('install --image pgswarm:dev');
    docker.images = { 'pgswarm:dev': 'running' };
    expect(await pgswarm('upgrade')).to.include('No changes were made');
    docker.images = { 'pgswarm:dev': 'new' };
    expect(await pgswarm('upgrade')).to.match(/^0: .*Restarting the operators with pgswarm:dev/);
    expect(docker.spec!.TaskTemplate.ForceUpdate).to.equal(1);
  });

  it('reports the cause of a rollback with a hint', async () => {
    await pgswarm('install');
    const error = 'No such image: pgswarm:9';
    docker.fate = (spec) =>
      imageOf(spec) === 'pgswarm:9'
        ? { tasks: [{ node: 'n2', state: 'rejected', error }], update: 'rollback_completed' }
        : { tasks: [{ node: 'n2', state: 'running' }] };
    const text = await pgswarm('upgrade --image pgswarm:9');
    expect(text).to.match(/^1: /).and.include(`(n2: ${error}). Swarm rolled back the update`);
    expect(text).to.include('pgswarm image load pgswarm:9');
  });

  it('fails if an operator cannot start', async () => {
    const error = 'no suitable node (host-mode port already in use on 1 node)';
    docker.fate = () => ({ tasks: [{ node: 'n3', state: 'pending', error }] });
    const text = await pgswarm('install --page');
    expect(text).to.match(/^1: /).and.include(`n3: ${error}`).and.include('Choose a port');
  });

  it('waits for each node to release the port during a rolling update', async () => {
    await pgswarm('install --page');
    const error = 'host-mode port already in use on 1 node';
    const nodes = ['n1', 'n2', 'n3'];
    // The mock is queried about four times a second, so each node is blocked for 7 s.
    let asked = 0;
    docker.fate = () => {
      asked += 1;
      const late = nodes[Math.floor(asked / 28)];
      return {
        tasks: nodes.map((node) =>
          node === late ? { node, state: 'pending', error } : { node, state: 'running' },
        ),
      };
    };
    const text = await pgswarm('install --log-level debug');
    expect(text).to.match(/^0: /).and.include('n2: waiting for a port to be released');
    expect(text).not.to.include(error);
    expect(asked).to.be.greaterThan(84);
  });

  it('refuses to upgrade if pgswarm is not installed', async () => {
    expect(await pgswarm('upgrade')).to.match(/^1: .*Run: pgswarm install/);
  });

  it('shows the last poll of a Git repository, even if no cluster exists', async () => {
    const at = '2026-01-01T00:00:00.000Z';
    git = { last: { at, problem: { reason: 'GitBranchMissing', message: 'no such branch' } } };
    const failure = 'Could not read the Git repository: no such branch';
    expect(await pgswarm('install --git https://git.example.com/fleet.git')).to.include(failure);
    expect(await pgswarm('status')).to.include(failure);
    const commit = { id: 'a'.repeat(40), author: 'Jane', at, subject: 'Begin' };
    git = { last: { at, commit, files: [] } };
    expect(await pgswarm('install --git-branch prod')).to.include('no cluster files were found');
    const files = [
      { path: 'db/orders.yaml', cluster: 'orders', outcome: 'applied', message: null },
    ];
    git = { last: { at, commit, files } };
    expect(await pgswarm('install --git-path db')).to.include(
      'by Jane:\n  db/orders.yaml: applied',
    );
  });

  it('rejects invalid options without making changes', async () => {
    expect(await pgswarm('install --git-webhook')).to.match(/^1: .*pgswarm-git-webhook/);
    expect(await pgswarm('install --page 99999')).to.match(/^2: /);
    expect(calls()).to.deep.equal([]);
  });

  describe('with private registries', () => {
    const SERVERS = 'ghcr.io/team/postgis:17';
    let folder: string;

    beforeEach(() => {
      folder = mkdtempSync(join(tmpdir(), 'pgswarm-'));
      process.env['DOCKER_CONFIG'] = folder;
      docker.serverImages = [SERVERS, 'pgswarm:dev'];
    });
    afterEach(() => rmSync(folder, { recursive: true, force: true }));

    const logIn = (logins: Readonly<Record<string, string>>): void => {
      const auths = Object.fromEntries(
        Object.entries(logins).map(([host, login]) => [
          host,
          { auth: Buffer.from(login).toString('base64') },
        ]),
      );
      writeFileSync(join(folder, 'config.json'), JSON.stringify({ auths }));
    };
    /** Returns the registry credentials mounted in the operator containers, by file name. */
    const mounted = (): Record<string, unknown> =>
      Object.fromEntries(
        docker.spec!.TaskTemplate.ContainerSpec.Secrets!.flatMap(({ SecretName, File: at }) => {
          const made = docker.requests.find(
            ({ body }) => (body as { Name?: string }).Name === SecretName,
          );
          if (SecretName === ROOT_KEY) return [];
          const { Data: data } = made!.body as { Data: string };
          return [[at!.Name, JSON.parse(Buffer.from(data, 'base64').toString()) as unknown]];
        }),
      );
    const login = (host: string, text: string): unknown => ({
      auths: { [host]: { auth: Buffer.from(text).toString('base64') } },
    });

    it('stores only the logins that operators and servers need', async () => {
      logIn({ 'registry.example.com': 'ada:1', 'ghcr.io': 'ada:2', 'other.example.com': 'ada:3' });
      const text = await pgswarm(`install --image ${REGISTRY}:1`);
      expect(text)
        .to.match(/^0: /)
        .and.match(/logins +registry\.example\.com, ghcr\.io\n/);
      expect(mounted()).to.deep.equal({
        'pgswarm.registry.registry.example.com': login('registry.example.com', 'ada:1'),
        'pgswarm.registry.ghcr.io': login('ghcr.io', 'ada:2'),
      });
      docker.requests.length = 0;
      expect(await pgswarm('install')).to.include('No changes were made');
      expect(calls()).to.deep.equal([]);
    });

    it('replaces a changed login and keeps those added by other users', async () => {
      logIn({ 'registry.example.com': 'ada:1', 'ghcr.io': 'ada:2' });
      await pgswarm(`install --image ${REGISTRY}:1`);
      const first = Object.keys(docker.secrets);
      logIn({ 'registry.example.com': 'bob:4' });
      expect(await pgswarm('install')).to.match(/^0: .*Restarting/);
      expect(mounted()).to.deep.equal({
        'pgswarm.registry.registry.example.com': login('registry.example.com', 'bob:4'),
        'pgswarm.registry.ghcr.io': login('ghcr.io', 'ada:2'),
      });
      // The old secret is kept because a rollback would need it.
      expect(docker.secrets).to.include.keys(first);
      await pgswarm('install --log-level debug');
      expect(Object.keys(docker.secrets)).to.have.length(3).and.to.include(ROOT_KEY);
    });

    it('removes a login when no image uses its registry', async () => {
      logIn({ 'ghcr.io': 'ada:2' });
      await pgswarm('install');
      docker.serverImages = [];
      expect(await pgswarm('install')).to.match(/logins +ghcr\.io → none/);
      expect(mounted()).to.deep.equal({});
    });
  });
});
