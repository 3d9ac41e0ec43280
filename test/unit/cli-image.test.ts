import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { locateInstalledPackage } from '../../src/adapters/package/context';
import { Docker } from '../../src/adapters/swarm/docker';
import { ImageClient } from '../../src/adapters/swarm/images';
import { PACKAGE_DIRECTORY, version } from '../../src/adapters/version';
import * as Image from '../../src/cli/commands/image';
import { runCli } from '../../src/cli/main';
import { type CliOutput } from '../../src/cli/text/output';
import { type CliPorts, type SwarmConnection } from '../../src/cli/ports';
import { portsOf, recordingOutput, world, type World } from '../support/cli-ports';
import { DockerImages, image } from '../support/docker-images';
import { failureOf } from '../support/failure';

const BUILT = `pgswarm:${version()}-pg17`;

describe('pgswarm image', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-image-'));
  const config = process.env['DOCKER_CONFIG'];
  let docker: DockerImages;
  let others: Record<string, DockerImages>;

  beforeEach(async () => {
    process.env['DOCKER_CONFIG'] = folder;
    docker = await new DockerImages().start();
    others = { n2: await new DockerImages().start(), n3: await new DockerImages().start() };
    docker.nodes = ['n1', 'n2', 'n3'];
  });
  afterEach(() => {
    for (const each of [docker, ...Object.values(others)]) each.stop();
    if (config === undefined) delete process.env['DOCKER_CONFIG'];
    else process.env['DOCKER_CONFIG'] = config;
  });
  after(() => rmSync(folder, { recursive: true }));

  const portsAt = (output: CliOutput, place: World): CliPorts => {
    const ports = portsOf(place, output);
    const at = (address?: string): string => {
      const name = /\w+$/.exec(address ?? '')?.[0] ?? '';
      return address === undefined ? docker.address : (others[name]?.address ?? 'tcp://[::1]:1');
    };
    const images: SwarmConnection['images'] = (signal, address) =>
      new ImageClient(new Docker({ address: at(address), certificates: null }), signal);
    return { ...ports, connect: () => ({ ...ports.connect(), images }) };
  };
  /** Runs a command and returns its exit code, a colon and its output. */
  const pgswarm = async (line: string): Promise<string> => {
    const output = recordingOutput();
    const code = await runCli(line.split(' '), portsAt(output, await world(null)));
    return `${code}: ${output.text()}`;
  };
  const calls = (): readonly string[] => docker.requests.map(({ call }) => call);

  describe('build', () => {
    /** Mimics an npm installation that contains both a dependency and an unrelated package. */
    const modules = join(folder, 'lib/node_modules');
    const program = join(modules, 'pgswarm');
    const files = {
      'package.json': '{"dependencies":{"pg":"8"},"devDependencies":{"typescript":"6"}}',
      'dist/main.js': 'the program',
      'dist/main.js.map': 'source map',
      'crds/schema.json': '{}',
      'src/page/index.html': 'the page',
      'docs/runbooks/Ready.md': 'what to do',
      '../pg/package.json': '{"dependencies":{},"optionalDependencies":{"pg-native":"3"}}',
      [`../pg/lib/${'long/'.repeat(25)}index.js`]: 'pg',
      '../pg/build/pg.node': 'for this machine alone',
      '../pg/node_modules/left/package.json': '{}',
      '../typescript/package.json': '{}',
    };

    before(() => {
      for (const [path, text] of Object.entries(files)) {
        mkdirSync(dirname(join(program, path)), { recursive: true });
        writeFileSync(join(program, path), text);
      }
      const own = join(PACKAGE_DIRECTORY, 'manifests/image');
      cpSync(own, join(program, 'manifests/image'), { recursive: true });
    });

    const build = async (options: Image.ImageOptions): Promise<string> => {
      const output = recordingOutput();
      await Image.runImageBuild(portsAt(output, await world(null)), undefined, options, () =>
        locateInstalledPackage(program),
      );
      return output.text();
    };

    it('sends only the required files as the build context', async () => {
      expect(await build({})).to.match(/step 1 of 2[^]*PostgreSQL 17/);
      expect(docker.images).to.have.property(BUILT);
      expect(Object.keys(docker.context)).to.have.members([
        ...['Dockerfile', 'entrypoint.sh', 'wal-command.sh', 'package.json', 'dist/main.js'],
        ...[
          'crds/schema.json',
          'src/page/index.html',
          'docs/runbooks/Ready.md',
          'node_modules/pg/package.json',
        ],
        `node_modules/pg/lib/${'long/'.repeat(25)}index.js`,
      ]);
      expect(docker.context['dist/main.js']).to.equal('the program');
    });

    it('pulls a custom base image before building', async () => {
      docker.registry['postgis/postgis:16-3.4'] = image('gis', 'PG_MAJOR=16');
      expect(await build({ from: 'postgis/postgis:16-3.4' })).to.include('5 of 9 MB');
      expect(docker.images).to.have.property(`pgswarm:${version()}-pg16-postgis-3.4`);
      expect(calls().at(-1)).to.include('"BASE":"postgis/postgis:16-3.4"');
      expect(docker.context['Dockerfile']).to.include('AS node');
    });

    it('pulls only the latest tag of a base image that has no tag', async () => {
      docker.registry['postgres:latest'] = image('official', 'PG_MAJOR=18');
      await build({ from: 'postgres' });
      expect(docker.images).to.have.keys('postgres:latest', `pgswarm:${version()}-pg18-postgres`);
    });

    it('reports the failed build step with a hint', async () => {
      docker.says = [
        { stream: 'Step 2/2 : RUN apt-get update\n' },
        { stream: "E: Temporary failure resolving 'mirror.example.com'\n" },
        { error: "The command '/bin/sh -c apt-get update' returned a non-zero code: 100" },
      ];
      const error = await failureOf(build({ tag: 'registry.example.com/pgswarm:1' }));
      expect(error.message).to.match(
        /step 2 of 2: RUN apt-get update failed with exit code 100\. .*--network/,
      );
    });
  });

  it('rejects invalid options before building', async () => {
    docker.images = { 'postgres:16': image('a', 'PG_MAJOR=16'), 'debian:13': image('b') };
    for (const [options, says] of [
      ['--from postgres:16 --postgres 17', 'contains PostgreSQL 16, not 17'],
      ['--from debian:13', 'Could not detect the PostgreSQL version'],
      ['--from nowhere/postgres', 'pull access denied'],
      ['--postgres 12', 'PostgreSQL 12 is not supported'],
      ['pgswarm:1', '--tag pgswarm:1'],
    ] as const) {
      expect(await pgswarm(`image build ${options}`))
        .to.match(/^1: /)
        .and.include(says);
    }
    expect(calls().filter((call) => call.startsWith('POST /build'))).to.deep.equal([]);
  });

  it('pushes with the credentials of docker login', async () => {
    const auth = Buffer.from('ada:secret').toString('base64');
    const auths = { 'registry.example.com:5000': { auth } };
    writeFileSync(join(folder, 'config.json'), JSON.stringify({ auths }));
    const name = 'registry.example.com:5000/team/pgswarm:1.2-pg17';
    docker.images = { [name]: image('a'), 'other.example.com/pgswarm:1': image('b') };
    expect(await pgswarm(`image push ${name}`)).to.match(/^0: /);
    expect(calls()).to.deep.equal([
      'POST /images/registry.example.com:5000/team/pgswarm/push?tag=1.2-pg17',
    ]);
    expect(docker.requests[0]!.auth).to.include({ username: 'ada', password: 'secret' });
    await pgswarm('image push other.example.com/pgswarm:1');
    expect(docker.requests[1]!.auth).to.deep.equal({ serveraddress: '' });
  });

  it('explains why an image cannot be pushed', async () => {
    expect(await pgswarm('image push')).to.match(/^1: .*docker tag pgswarm:.* registry\.example/);
    const name = 'registry.example.com/pgswarm:1';
    expect(await pgswarm(`image push ${name}`)).to.include(`image build --tag ${name}`);
    docker.images = { [name]: image('a') };
    docker.says = [{ error: 'denied: requested access to the resource is denied' }];
    expect(await pgswarm(`image push ${name}`)).to.match(
      /^1: [^]*Could not push \S+: denied: requested[^]* Run `docker login` first/,
    );
  });

  it('loads the image on every node that lacks it', async () => {
    docker.images = { [BUILT]: image('new') };
    others['n2']!.images = { [BUILT]: image('new') };
    others['n3']!.images = { [BUILT]: image('old') };
    const text = await pgswarm('image load');
    expect(text).to.match(/^0: /).and.include(`n2: already has ${BUILT}`);
    expect(text).to.include(`n3: loaded ${BUILT}`);
    expect(others['n3']!.images).to.deep.equal(docker.images);
    expect(others['n2']!.requests).to.deep.equal([]);
  });

  it('continues past an unreachable node and prints a hint', async () => {
    docker.images = { 'pgswarm:dev': image('new') };
    const text = await pgswarm('image load pgswarm:dev --to ada@gone,n3');
    expect(text).to.match(/^1: /).and.include('n3: loaded pgswarm:dev');
    expect(text).to.include('docker save pgswarm:dev | ssh ada@gone docker load');
  });
});
