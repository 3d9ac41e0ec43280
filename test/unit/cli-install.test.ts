import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Docker } from '../../src/adapters/swarm/docker';
import { Images } from '../../src/adapters/swarm/images';
import { Installation } from '../../src/adapters/swarm/installation';
import { runCli } from '../../src/cli/main';
import { type SwarmAccess } from '../../src/cli/ports';
import { version } from '../../src/adapters/version';
import { builtImage } from '../../src/core/swarm/image-name';
import { type ServiceSpec } from '../../src/core/installation/service-spec';
import { portsOf, recordingOutput, world } from '../support/cli-ports';
import { DockerService } from '../support/docker-service';

const REGISTRY = 'registry.example.com/pgswarm';
const ROOT_KEY = 'pgswarm.root-key';

const imageOf = (spec: ServiceSpec | null): string | undefined =>
  spec?.TaskTemplate.ContainerSpec.Image;

describe('pgswarm install and upgrade', () => {
  let docker: DockerService;
  const config = process.env['DOCKER_CONFIG'];

  beforeEach(async () => {
    process.env['DOCKER_CONFIG'] = '/nowhere';
    docker = new DockerService();
    docker.images = { [builtImage(version())]: 'running' };
    await docker.start();
  });
  afterEach(() => {
    docker.stop();
    if (config === undefined) delete process.env['DOCKER_CONFIG'];
    else process.env['DOCKER_CONFIG'] = config;
  });

  /** Runs a command and returns its exit code, a colon and its output. */
  const pgswarm = async (line: string, isPrivate = true): Promise<string> => {
    const output = recordingOutput();
    const ports = portsOf(await world(null), output);
    const connection = new Docker({ address: docker.address, certificates: null });
    const installation = new Installation(connection, isPrivate);
    const connect = (): SwarmAccess => ({
      ...ports.connect(),
      installation: () => installation,
      images: (signal) => new Images(connection, signal),
    });
    const code = await runCli(line.split(' '), { ...ports, connect });
    return `${code}: ${output.text()}`;
  };

  const calls = (): readonly string[] => docker.requests.map(({ call }) => call);

  it('makes the network, the root key and the service', async () => {
    expect(await pgswarm('install --page')).to.match(/^0: .*\n[^]*web page +port 7780/);
    expect(calls()).to.deep.equal([
      ...['POST /networks/create', 'POST /secrets/create', 'POST /services/create'],
    ]);
    const { Secrets: secrets } = docker.spec!.TaskTemplate.ContainerSpec;
    expect(secrets?.map((each) => each.SecretName)).to.deep.equal([ROOT_KEY]);
  });

  it('leaves the root key to the operators where others could read it on its way', async () => {
    expect(await pgswarm('install --wait 20', false)).to.include(
      'the leading one makes the root key',
    );
    expect(calls()).to.deep.equal(['POST /networks/create', 'POST /services/create']);
  });

  it('changes nothing when it is repeated', async () => {
    await pgswarm('install --page 8080 --log-level debug');
    docker.requests.length = 0;
    expect(await pgswarm('install')).to.match(/^0: .*nothing is changed[^]*port 8080[^]*debug/);
    expect(calls()).to.deep.equal([]);
  });

  it('works it out anew when somebody else is faster', async () => {
    await pgswarm('install');
    docker.rivals = 2;
    expect(await pgswarm('install --page')).to.include('web page   off → port 7780');
    expect(calls().filter((call) => call.endsWith('/update'))).to.have.length(3);
  });

  it('upgrades to the version of this program, with what the registry has', async () => {
    docker.digests = {
      [`${REGISTRY}:0.0.1`]: 'sha256:1',
      [`${REGISTRY}:${version()}`]: 'sha256:2',
    };
    await pgswarm(`install --image ${REGISTRY}:0.0.1 --page`);
    const text = await pgswarm('upgrade');
    expect(text).to.match(/^0: /).and.include(`from ${REGISTRY}:0.0.1 to ${REGISTRY}:${version()}`);
    expect(imageOf(docker.spec)).to.equal(`${REGISTRY}:${version()}@sha256:2`);
    expect(docker.spec!.EndpointSpec?.Ports).to.have.length(1);
    expect(await pgswarm('upgrade')).to.include('nothing is changed');
  });

  it('takes the image that was built, and says how to build it where there is none', async () => {
    await pgswarm('install');
    expect(imageOf(docker.spec)).to.equal(`pgswarm:${version()}-pg17`);
    docker.spec = null;
    docker.images = {};
    expect(await pgswarm('install')).to.match(/^1: .*no image pgswarm:.*pgswarm image build/);
    expect(docker.spec).to.equal(null);
  });

  it('upgrades to the built image of its own version, when there is one', async () => {
    await pgswarm('install --image pgswarm:0.0.1-pg16');
    expect(await pgswarm('upgrade')).to.match(/^1: .*pgswarm image build/);
    docker.images = { [builtImage(version(), 16)]: 'new' };
    expect(await pgswarm('upgrade')).to.match(/^0: /);
    expect(imageOf(docker.spec)).to.equal(`pgswarm:${version()}-pg16`);
  });

  it('upgrades to an image that was loaded anew under the same name', async () => {
    await pgswarm('install --image pgswarm:dev');
    docker.images = { 'pgswarm:dev': 'running' };
    expect(await pgswarm('upgrade')).to.include('nothing is changed');
    docker.images = { 'pgswarm:dev': 'new' };
    expect(await pgswarm('upgrade')).to.match(/^0: .*restarted with pgswarm:dev/);
    expect(docker.spec!.TaskTemplate.ForceUpdate).to.equal(1);
  });

  it('says what Swarm says when it has gone back, and what to do', async () => {
    await pgswarm('install');
    const error = 'No such image: pgswarm:9';
    docker.fate = (spec) =>
      imageOf(spec) === 'pgswarm:9'
        ? { tasks: [{ node: 'n2', state: 'rejected', error }], update: 'rollback_completed' }
        : { tasks: [{ node: 'n2', state: 'running' }] };
    const text = await pgswarm('upgrade --image pgswarm:9');
    expect(text).to.match(/^1: /).and.include(`gone back to those from before (n2: ${error})`);
    expect(text).to.include('pgswarm image load pgswarm:9');
  });

  it('does not wait for ever for what cannot start', async () => {
    const error = 'no suitable node (host-mode port already in use on 1 node)';
    docker.fate = () => ({ tasks: [{ node: 'n3', state: 'pending', error }] });
    const text = await pgswarm('install --page');
    expect(text).to.match(/^1: /).and.include(`n3: ${error}`).and.include('Choose a port');
  });

  it('waits where each node in turn has to let go of the port first', async () => {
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
    expect(await pgswarm('install --log-level debug')).to.match(/^0: /);
    expect(asked).to.be.greaterThan(84);
  });

  it('refuses to upgrade what is not there', async () => {
    expect(await pgswarm('upgrade')).to.match(/^1: .*First: pgswarm install/);
  });

  it('says what is wrong with a choice, and changes nothing', async () => {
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

    it('keeps the logins that operators and servers need, and no others', async () => {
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
      expect(await pgswarm('install')).to.include('nothing is changed');
      expect(calls()).to.deep.equal([]);
    });

    it('replaces a login that has changed, and leaves those that only others have', async () => {
      logIn({ 'registry.example.com': 'ada:1', 'ghcr.io': 'ada:2' });
      await pgswarm(`install --image ${REGISTRY}:1`);
      const first = Object.keys(docker.secrets);
      logIn({ 'registry.example.com': 'bob:4' });
      expect(await pgswarm('install')).to.match(/^0: .*restarted/);
      expect(mounted()).to.deep.equal({
        'pgswarm.registry.registry.example.com': login('registry.example.com', 'bob:4'),
        'pgswarm.registry.ghcr.io': login('ghcr.io', 'ada:2'),
      });
      // The old secret is kept because a rollback would need it.
      expect(docker.secrets).to.include.keys(first);
      await pgswarm('install --log-level debug');
      expect(Object.keys(docker.secrets)).to.have.length(3).and.to.include(ROOT_KEY);
    });

    it('takes a login away with the last image of its registry', async () => {
      logIn({ 'ghcr.io': 'ada:2' });
      await pgswarm('install');
      docker.serverImages = [];
      expect(await pgswarm('install')).to.match(/logins +ghcr\.io → none/);
      expect(mounted()).to.deep.equal({});
    });
  });
});
