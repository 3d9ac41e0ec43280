import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { locateInstalledPackage } from '../../../src/adapters/package/context';
import { Docker } from '../../../src/adapters/swarm/docker';
import { ImageClient } from '../../../src/adapters/swarm/images';
import { PACKAGE_DIRECTORY, version } from '../../../src/adapters/version';
import { runImageBuild, type ImageBuildOptions } from '../../../src/cli/commands/image-build';
import { NODE_IMAGE } from '../../../src/core/swarm/images/build-config';
import { runCli } from '../../../src/cli/main';
import { type CliOutput } from '../../../src/cli/text/output';
import { type CliPorts, type SwarmConnection } from '../../../src/cli/ports';
import { portsOf, recordingOutput, world, type World } from '../../support/cli-ports';
import { DockerImages, image } from '../../support/docker-images';
import { failureOf } from '../../support/failure';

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

  const lastBuild = (): string => calls().findLast((call) => call.startsWith('POST /build'))!;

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

    const build = async (options: ImageBuildOptions): Promise<string> => {
      const output = recordingOutput();
      await runImageBuild(portsAt(output, await world(null)), undefined, options, () =>
        locateInstalledPackage(program),
      );
      return output.text();
    };

    it('sends only the required files as the build context', async () => {
      expect(await build({})).to.match(/step 1 of 2[^]*PostgreSQL 17/);
      expect(docker.images).to.have.property(BUILT);
      expect(docker.context).to.have.property('manifests/image/program.Dockerfile');
      expect(
        Object.keys(docker.context).filter((path) => !path.startsWith('manifests/')),
      ).to.have.members([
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
      expect(lastBuild()).to.include('"BASE":"postgis/postgis:16-3.4"');
      expect(docker.context['Dockerfile']).to.include('AS node');
    });

    it('pulls only the latest tag of a base image that has no tag', async () => {
      docker.registry['postgres:latest'] = image('official', 'PG_MAJOR=18');
      await build({ from: 'postgres' });
      expect(calls()[0]).to.equal('POST /images/create?fromImage=postgres:latest');
      expect(docker.images).to.have.property(`pgswarm:${version()}-pg18-postgres`);
    });

    it('prefers the base image with a maintained Node.js, and warns without it', async () => {
      expect(await build({})).to.include("using debian:trixie-slim and Debian's older Node.js");
      expect(lastBuild()).to.include('"BASE":"debian:trixie-slim"');
      docker.registry['node:24-trixie-slim'] = image('node');
      expect(await build({})).not.to.include('warning');
      expect(lastBuild()).to.include('"BASE":"node:24-trixie-slim"');
    });

    it('fetches the base image and the packages again on every build', async () => {
      await build({});
      docker.registry['debian:trixie-slim'] = image('patched');
      await build({});
      expect(docker.images['debian:trixie-slim']!.RootFS.Layers).to.eql(['patched']);
      expect(lastBuild()).to.include('nocache=true');
    });

    it('reuses the base image and the packages with --cache', async () => {
      await build({});
      docker.registry['debian:trixie-slim'] = image('patched');
      await build({ cache: true });
      expect(docker.images['debian:trixie-slim']!.RootFS.Layers).to.eql(['debian']);
      expect(lastBuild()).to.include('nocache=false');
    });

    it('warns and uses the local base image if the pull fails', async () => {
      await build({});
      docker.registry = {};
      expect(await build({})).to.match(/local copy of debian:trixie-slim[^]*Built pgswarm/);
    });

    it('does not replace a locally built base image with a public one', async () => {
      docker.images['team/postgres:17'] = image('private', 'PG_MAJOR=17');
      docker.registry['team/postgres:17'] = image('public', 'PG_MAJOR=17');
      await build({ from: 'team/postgres:17' });
      expect(docker.images['team/postgres:17'].RootFS.Layers).to.eql(['private']);
    });

    it('recognizes a local build that has a digest, as in the containerd store', async () => {
      const RepoDigests = ['team/postgres@sha256:local'];
      docker.images['team/postgres:17'] = { ...image('private', 'PG_MAJOR=17'), RepoDigests };
      docker.registry['team/postgres:17'] = image('public', 'PG_MAJOR=17');
      await build({ from: 'team/postgres:17' });
      expect(docker.images['team/postgres:17'].RootFS.Layers).to.eql(['private']);
    });

    it('refreshes Node.js in a build from another image', async () => {
      docker.registry['postgres:17'] = image('official', 'PG_MAJOR=17');
      await build({ from: 'postgres:17' });
      docker.registry[NODE_IMAGE] = image('patched');
      await build({ from: 'postgres:17' });
      expect(docker.images[NODE_IMAGE]!.RootFS.Layers).to.eql(['patched']);
      expect(docker.context['Dockerfile']).to.include(`FROM ${NODE_IMAGE} AS node`);
    });

    it('shows the warning about outdated extensions', async () => {
      docker.says = [{ stream: 'Reading package lists...\nwarning: PGDG is unavailable.\n' }];
      expect(await build({ extensions: ['pgvector'] })).to.include('warning: PGDG is unavailable.');
    });

    it('keeps the name that a cluster uses, and distributes a rebuild under its own', async () => {
      const layersOf = (name: string): readonly unknown[] =>
        [docker, ...Object.values(others)].map(({ images }) => images[name]?.RootFS.Layers[0]);
      docker.builtLayer = '17.5';
      await build({});
      await pgswarm('image load');
      docker.used = [BUILT];
      docker.builtLayer = '17.6';
      const unique = /unique name: (\S+)/.exec(await build({}))![1]!;
      expect(await pgswarm('image load')).to.match(/^0: /);
      expect(layersOf(BUILT)).to.eql(['17.5', '17.5', '17.5']);
      expect(layersOf(unique)).to.eql(['17.6', '17.6', '17.6']);
    });

    it('gives different contents different names, and keeps the usual name', async () => {
      const buildWith = async (layer: string): Promise<string> => {
        docker.builtLayer = layer;
        return /unique name: (\S+)/.exec(await build({}))![1]!;
      };
      const [first, second] = [await buildWith('17.5'), await buildWith('17.6')];
      const layers = [first, second, BUILT].map((name) => docker.images[name]!.RootFS.Layers[0]);
      expect(layers).to.eql(['17.5', '17.6', '17.6']);
      expect(await buildWith('17.5')).to.equal(first);
    });

    it("installs extensions from the distribution's packages", async () => {
      await build({ postgres: 18, extensions: ['PostGIS', 'pgvector', ' pg_cron', 'pgvector'] });
      expect(docker.images).to.have.property(`pgswarm:${version()}-pg18-pg_cron-pgvector-postgis`);
      const packages = ['cron', 'pgvector', 'postgis-3', 'postgis-3-scripts'];
      expect(lastBuild().replaceAll('+', ' ')).to.include(
        `"EXTENSION_PACKAGES":"${packages.map((name) => `postgresql-18-${name}`).join(' ')}"`,
      );
      expect(docker.context['Dockerfile']).to.match(/\$\{EXTENSION_PACKAGES}[^]*USER postgres/);
    });

    it('installs an earlier version and its extensions for an upgrade', async () => {
      await build({ postgres: 18, upgradeFrom: 17, extensions: ['pgvector'] });
      expect(docker.images).to.have.property(`pgswarm:${version()}-pg18-from17-pgvector`);
      expect(lastBuild().replaceAll('+', ' ')).to.include(
        '"PG_PREVIOUS_MAJOR":"17","PREVIOUS_PACKAGES":"postgresql-17 postgresql-17-pgvector"',
      );
      expect(docker.context['Dockerfile']).to.match(
        /\$\{PREVIOUS_PACKAGES}[^]*PG_PREVIOUS_MAJOR[^]*-pgvector[^]*USER postgres/,
      );
    });

    it('explains that an extension has no package', async () => {
      docker.says = [
        { stream: 'E: Unable to locate package postgresql-17-vectr\n' },
        {
          errorDetail: {
            message: "The command '/bin/sh -c apt-get' returned a non-zero code: 100",
          },
        },
      ];
      const error = await failureOf(build({ extensions: ['vectr'] }));
      expect(error.message).to.include('no package for this extension');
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
      ['--from postgres:16 --upgrade-from 17', '--upgrade-from must be lower'],
      ['--from nowhere/postgres', 'pull access denied'],
      ['--postgres 12', 'PostgreSQL 12 is not supported'],
      ['--extensions cron;id', 'Invalid extension name "cron;id"'],
      ['--extensions cron-', 'Invalid extension name'],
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
    const digest = createHash('sha256').update('new').digest('hex').slice(0, 8);
    for (const node of Object.values(others)) {
      expect(node.images).to.eql({ [BUILT]: image('new'), [`${BUILT}-b${digest}`]: image('new') });
    }
    expect(others['n2']!.requests.filter(({ call }) => call.includes('/load'))).to.eql([]);
  });

  for (const isManager of [true, false]) {
    it(`does not replace the image of a cluster on a ${isManager ? 'manager' : 'worker'}`, async () => {
      docker.images = { [BUILT]: image('new') };
      Object.assign(others['n2']!, { images: { [BUILT]: image('old') }, used: [BUILT], isManager });
      expect(await pgswarm('image load --to n2')).to.match(/^0: /);
      const unique = `${BUILT}-b${createHash('sha256').update('new').digest('hex').slice(0, 8)}`;
      expect(others['n2']!.images).to.eql({
        [BUILT]: image('old'),
        [unique]: image('new'),
        [`${BUILT}-next`]: image('new'),
      });
    });
  }

  it('does not load an image on a node with a different CPU architecture', async () => {
    docker.images = { [BUILT]: image('new') };
    others['n2']!.architecture = 'arm64';
    const text = await pgswarm('image load');
    expect(text).to.match(/^1: /).and.include('n2: the image is for amd64, but the node is arm64');
    expect(others['n2']!.images).to.eql({});
    expect(others['n3']!.images).to.have.property(BUILT);
  });

  it('continues past an unreachable node and prints a hint', async () => {
    docker.images = { 'pgswarm:dev': image('new') };
    const text = await pgswarm('image load pgswarm:dev --to ada@gone,n3');
    expect(text).to.match(/^1: /).and.include('n3: loaded pgswarm:dev');
    expect(text).to.include('docker save pgswarm:dev | ssh ada@gone docker load');
  });
});
