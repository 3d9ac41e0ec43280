/**
 * Checks that a built image contains all runtime dependencies and that its name identifies its
 * contents.
 */
import { expect } from 'chai';
import { listBuildContext } from '../../../../src/adapters/package/context';
import { PACKAGE_DIRECTORY } from '../../../../src/adapters/version';
import { baseImageSuffix, postgresVersionFromEnv } from '../../../../src/core/swarm/images/base';
import { resolveDockerHost } from '../../../../src/core/swarm/images/hosts';
import { planNodeModulesLayout, type NpmPackage } from '../../../../src/core/swarm/images/modules';
import {
  formatTransferProgress,
  parseBuildStep,
  updateLayerProgress,
} from '../../../../src/core/swarm/images/progress';
import {
  getDockerBuildArguments,
  type ImageBuildConfig,
} from '../../../../src/core/swarm/images/build-config';
import { formatLocalImageName } from '../../../../src/core/swarm/services/image-name';

describe('the name of a built image', () => {
  for (const [from, postgres, name] of [
    ['postgres:16.4-bookworm', 16, 'pgswarm:1.2.3-pg16-postgres-16.4-bookworm'],
    ['postgis/postgis:17-3.5', 17, 'pgswarm:1.2.3-pg17-postgis-3.5'],
    ['pgvector/pgvector:0.8.0-pg17', 17, 'pgswarm:1.2.3-pg17-pgvector-0.8.0'],
    ['registry.example.com:5000/db', 15, 'pgswarm:1.2.3-pg15-db'],
    ['postgres:17@sha256:0123', 17, 'pgswarm:1.2.3-pg17-postgres'],
  ] as const) {
    it(`identifies the base image ${from}`, () => {
      expect(formatLocalImageName('1.2.3', postgres, baseImageSuffix(from, postgres))).to.equal(
        name,
      );
    });
  }

  it('includes the PostgreSQL version', () => {
    expect(formatLocalImageName('1.2.3')).to.equal('pgswarm:1.2.3-pg17');
    expect(formatLocalImageName('1.2.3', 16)).to.equal('pgswarm:1.2.3-pg16');
  });
});

describe('the PostgreSQL version of a base image', () => {
  for (const [who, environment, version] of [
    ['official image', ['GOSU_VERSION=1.19', 'PG_MAJOR=17', 'PG_VERSION=17.12-1'], 17],
    ['version only in PATH', ['PATH=/usr/lib/postgresql/16/bin:/usr/bin'], 16],
    ['no PostgreSQL', ['PATH=/usr/bin', 'NOT_PG_MAJOR=17'], null],
  ] as const) {
    it(`is detected from the environment: ${who}`, () => {
      expect(postgresVersionFromEnv(environment)).to.equal(version);
    });
  }
});

describe('the Dockerfile', () => {
  const program = { folder: PACKAGE_DIRECTORY, compiled: '/somewhere/dist', packages: [] };
  const recipes: readonly ImageBuildConfig[] = [
    { kind: 'packages', postgres: 16 },
    { kind: 'image', postgres: 17, from: 'postgis/postgis:17-3.5' },
  ];
  const parts = (recipe: ImageBuildConfig): ReturnType<typeof listBuildContext> =>
    listBuildContext(program, recipe);
  const textOf = (recipe: ImageBuildConfig): string => {
    const file = parts(recipe).find(({ path }) => path === 'Dockerfile')!;
    return 'text' in file ? file.text : '';
  };

  for (const recipe of recipes) {
    describe(`with PostgreSQL from ${recipe.kind}`, () => {
      const text = textOf(recipe);
      const instructions = text
        .replaceAll(/^#.*\n/gm, '')
        .replaceAll('\\\n', ' ')
        .split('\n')
        .filter((line) => line !== '');

      it('copies only files from the build context', () => {
        const copied = instructions
          .filter((line) => line.startsWith('COPY') && !line.includes('--from='))
          .map((line) => line.split(' ')[1]!);
        const given = [...parts(recipe).map(({ path }) => path), 'node_modules'];
        expect(given).to.include.members(copied);
        expect(copied).to.include.members([
          'dist',
          'crds',
          'src/page',
          'docs/runbooks',
          'package.json',
        ]);
      });

      it('does not require BuildKit', () => {
        const known = /^(ARG|FROM|ENV|RUN|COPY|USER|WORKDIR|ENTRYPOINT|STOPSIGNAL|HEALTHCHECK) /;
        expect(instructions.filter((line) => !known.test(line))).to.deep.equal([]);
        expect(text).not.to.match(/--mount|--chmod|--link|<<|^# syntax/m);
      });

      it('receives all required build arguments', () => {
        const asked = [...text.matchAll(/^ARG (\w+)$/gm)].map((match) => match[1]!);
        expect(Object.keys(getDockerBuildArguments(recipe))).to.include.members(asked);
      });

      it('runs as the volume owner with the locking entrypoint', () => {
        expect(text).to.match(/\b999\b/);
        expect(instructions.filter((line) => line.startsWith('USER')).at(-1)).to.equal(
          'USER postgres',
        );
        expect(instructions.at(-1)).to.match(/^ENTRYPOINT .*pgswarm-entrypoint/);
      });
    });
  }

  it('copies Node.js from a separate stage only for custom base images', () => {
    expect(textOf(recipes[0]!)).to.include('|| echo nodejs)').and.not.to.include('AS node');
    expect(textOf(recipes[1]!)).to.include('COPY --from=node /usr/local/bin/node');
  });
});

describe('runtime dependencies', () => {
  /** `installed` maps each directory to its dependencies, which are resolved as in Node.js. */
  const placed = (installed: Readonly<Record<string, string>>): Record<string, string> => {
    const packageIn = (folder: string): NpmPackage => ({
      folder,
      dependencies: installed[folder]!.split(' ').filter((name) => name !== ''),
    });
    const find = (name: string, from: string): NpmPackage => {
      for (let at = from; ; at = at.slice(0, at.lastIndexOf('/'))) {
        const folder = `${at}/node_modules/${name}`;
        if (folder in installed) return packageIn(folder);
        if (at === '') throw new Error(`${name} is not installed`);
      }
    };
    const places = planNodeModulesLayout(packageIn('/lib/node_modules/pgswarm'), find);
    return Object.fromEntries(places.map(({ path, folder }) => [path, folder]));
  };

  it('are found whether nested or hoisted', () => {
    const places = placed({
      '/lib/node_modules/pgswarm': 'a @s/b',
      '/lib/node_modules/pgswarm/node_modules/a': 'c',
      '/lib/node_modules/@s/b': 'c',
      '/lib/node_modules/c': 'a',
      '/lib/node_modules/a': '',
      '/lib/node_modules/other': '',
    });
    expect(places).to.deep.equal({
      'node_modules/a': '/lib/node_modules/pgswarm/node_modules/a',
      'node_modules/@s/b': '/lib/node_modules/@s/b',
      'node_modules/c': '/lib/node_modules/c',
      // Package c resolves to a different, hoisted version of a.
      'node_modules/c/node_modules/a': '/lib/node_modules/a',
    });
  });

  it('may be circular', () => {
    const places = placed({
      '/lib/node_modules/pgswarm': 'a',
      '/lib/node_modules/a': 'b',
      '/lib/node_modules/b': 'a',
    });
    expect(Object.keys(places)).to.deep.equal(['node_modules/a', 'node_modules/b']);
  });
});

describe('Docker progress messages', () => {
  it('are summarized per build step', () => {
    const stream = 'Step 3/17 : RUN export DEBIAN_FRONTEND=noninteractive  && apt-get update\n';
    expect(parseBuildStep({ stream })).to.equal(
      'step 3 of 17: RUN export DEBIAN_FRONTEND=noninteractive && apt-get update',
    );
    expect(parseBuildStep({ stream: ' ---> Using cache\n' })).to.equal(null);
  });

  it('are totaled across layers', () => {
    const messages = [
      { id: 'a', status: 'Downloading', progressDetail: { current: 1e6, total: 40e6 } },
      { id: 'a', status: 'Downloading', progressDetail: { current: 30e6, total: 40e6 } },
      { id: 'b', status: 'Downloading', progressDetail: { current: 2e6, total: 5e6 } },
      { id: 'b', status: 'Extracting', progressDetail: { current: 1, total: 2 } },
    ];
    expect(formatTransferProgress(messages.reduce(updateLayerProgress, new Map()))).to.equal(
      '32 of 45 MB',
    );
    expect(formatTransferProgress(new Map())).to.equal(null);
  });
});

describe('the Docker address of another node', () => {
  for (const [host, own, address] of [
    ['n2', 'unix:///var/run/docker.sock', 'ssh://n2'],
    ['n2', 'ssh://ada@n1:2222', 'ssh://ada@n2'],
    ['eve@n2', 'ssh://ada@n1', 'ssh://eve@n2'],
    ['tcp://n2:2376', 'ssh://ada@n1', 'tcp://n2:2376'],
  ] as const) {
    it(`resolves ${host} relative to ${own}`, () =>
      expect(resolveDockerHost(host, own)).to.equal(address));
  }
});
