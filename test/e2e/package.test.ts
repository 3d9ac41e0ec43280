/**
 * Installs the CLI as described in docs/manual/install.md, with the `npm` on the PATH, and uses it
 * outside the checkout. The tests selected by `-g installation` need no Swarm.
 */
import { expect } from 'chai';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { version } from '../../src/adapters/version';
import { attempt, run } from '../lab/shell';
import { DockerImages } from '../support/docker-images';
import { Deployment, ROOT } from './deployment';

const CLUSTER = 'orders';
const SOURCES = ['a tarball', 'a Git URL'] as const;
type Source = (typeof SOURCES)[number];
/** The optional add-on that manifests/package/prepare.sh omits, and its dependency. */
const NOT_BUNDLED = ['node_modules/cpu-features', 'node_modules/buildcheck'];

/** A user's PATH does not contain the checkout's tools, which `npm test` adds. */
const ENV = {
  ...process.env,
  PATH: (process.env['PATH'] ?? '')
    .split(delimiter)
    .filter((each) => !each.endsWith('node_modules/.bin'))
    .join(delimiter),
  npm_config_prefer_offline: 'true',
  npm_config_loglevel: 'error',
  // Simulate a machine that cannot compile add-ons.
  NODE_GYP_FORCE_PYTHON: 'false',
};

describe('the npm package', function () {
  this.timeout(300_000);
  let folder: string;
  let url: string;

  const prefix = (source: Source): string => join(folder, source.replaceAll(' ', '-'));
  const installed = (source: Source): string => join(prefix(source), 'lib/node_modules/pgswarm');

  /** Runs an installed CLI in a directory outside the checkout. */
  const pgswarm = (source: Source, host: string, ...args: readonly string[]): Promise<string> =>
    run([join(prefix(source), 'bin/pgswarm'), ...args], {
      cwd: folder,
      env: { ...ENV, DOCKER_HOST: host, DOCKER_CONFIG: folder },
    });

  async function packAndInstall(source: Source, cwd: string, ...what: string[]): Promise<void> {
    await run(['npm', 'pack', ...what], { cwd, env: ENV });
    // The installation must also succeed if the user omits this option.
    const options = source === 'a tarball' ? [] : ['--ignore-scripts'];
    const install = ['install', '-g', ...options, `./pgswarm-${version()}.tgz`];
    await run(['npm', ...install, '--prefix', prefix(source)], { cwd, env: ENV });
  }

  before(async function () {
    this.timeout(900_000);
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-package-'));
    // Packing rewrites dist and node_modules, which other tests are using, so it needs a clone.
    const [repository, clone] = [join(folder, 'repository'), join(folder, 'clone')];
    await commitWorkingTree(repository);
    url = `git+file://${repository}`;
    await run(['git', 'clone', '-q', repository, clone]);
    writeFiles(clone, {
      // An outdated installation must not end up in the package.
      'node_modules/pg/package.json': '{ "name": "pg", "version": "8.0.0" }',
      'node_modules/.bin/tsc': '',
    });
    const results = await Promise.allSettled([
      packAndInstall('a tarball', clone),
      packAndInstall('a Git URL', folder, '--allow-git=all', url),
    ]);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    rmSync(clone, { recursive: true });
  });

  after(() => rmSync(folder, { recursive: true, force: true }));

  for (const source of SOURCES) {
    describe(`installation from ${source}`, () => {
      it('has exactly the dependency versions of the lock file', () => {
        expect(installedVersions(installed(source))).to.deep.equal(lockedVersions());
      });

      it('contains no add-on that was compiled for the packing machine', () => {
        const files = readdirSync(installed(source), { recursive: true, encoding: 'utf8' });
        expect(files.filter((file) => file.endsWith('.node'))).to.deep.equal([]);
      });

      it('sends a working program to Docker for `image build`', async () => {
        const docker = await new DockerImages().start();
        try {
          await pgswarm(source, docker.address, 'image', 'build');
        } finally {
          docker.stop();
        }
        expect(docker.context).to.include.keys('Dockerfile', 'src/page/index.html');
        const cwd = join(prefix(source), 'context');
        writeFiles(cwd, docker.context);
        expect(releases(lockedVersions())).to.include.members(releases(installedVersions(cwd)));
        const loadAll = `for (const name in require('./package.json').dependencies) require(name)`;
        await run([process.execPath, '-e', loadAll], { cwd });
        const printed = await run([process.execPath, 'dist/main.js', '--version'], { cwd });
        expect(printed).to.include(version());
      });
    });
  }

  it('refuses a direct installation from a Git URL that would leave a broken link', async () => {
    const direct = ['npm', 'install', '-g', '--prefix', join(folder, 'direct'), url];
    const { code, stderr } = await attempt(direct, { cwd: folder, env: ENV });
    expect(code).to.not.equal(0);
    // npm 12 refuses Git URLs by default.
    expect(stderr).to.match(/npm pack --allow-git=all URL|EALLOWGIT/);
  });

  describe('on a real Swarm', () => {
    let deployment: Deployment;

    before(async function () {
      this.timeout(900_000);
      deployment = await Deployment.open();
    });

    /** Applies the example from the package with this primary. */
    async function declare(source: Source, primary: string): Promise<void> {
      const example = readFileSync(join(installed(source), 'examples/pair.yaml'), 'utf8');
      writeFiles(folder, { 'pair.yaml': example.replace(/^( {2}primary: ).*$/m, `$1${primary}`) });
      await pgswarm(source, await deployment.manager(), 'apply', '-f', 'pair.yaml', '--wait=120');
      await deployment.ready(CLUSTER, primary);
    }

    const sql = async (source: Source, query: string): Promise<string> =>
      pgswarm(source, await deployment.manager(), 'psql', CLUSTER, '--', '-qAt', '-c', query);

    it('creates a pair, and switches over with each CLI without losing a row', async function () {
      this.timeout(600_000);
      await declare('a tarball', 'pg1');
      await sql('a tarball', 'create table marks (id int primary key)');
      const written: number[] = [];
      for (const [source, primary] of [
        ['a tarball', 'pg2'],
        ['a Git URL', 'pg1'],
      ] as const) {
        const ids = Array.from({ length: 100 }, (_, index) => written.length + index);
        await sql(source, `insert into marks values (${ids.join('), (')})`);
        written.push(...ids);
        await declare(source, primary);
        const rows = await sql(source, 'select id from marks order by id');
        expect(rows.split('\n').map(Number)).to.deep.equal(written);
        const isStandby = 'select pg_is_in_recovery()';
        expect(await deployment.asSuperuser(CLUSTER, primary, isStandby)).to.equal('f');
      }
    });
  });
});

/** Creates a repository whose only commit is the working tree, including uncommitted changes. */
async function commitWorkingTree(repository: string): Promise<void> {
  await run(['git', 'init', '-q', repository]);
  const git = ['git', `--git-dir=${join(repository, '.git')}`, `--work-tree=${ROOT}`];
  const author = ['-c', 'user.name=Test', '-c', 'user.email=test@example.com'];
  await run([...git, 'add', '--all'], { cwd: ROOT });
  await run([...git, ...author, 'commit', '-q', '--no-gpg-sign', '--no-verify', '-m', 'Snapshot']);
}

function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
}

interface Package {
  readonly version: string;
  readonly dev?: boolean;
}

/** Returns the versions of the production dependencies in the lock file, by path. */
function lockedVersions(): Record<string, string> {
  const text = readFileSync(join(ROOT, 'package-lock.json'), 'utf8');
  const { packages } = JSON.parse(text) as { packages: Record<string, Package> };
  const production = Object.entries(packages).filter(
    ([path, { dev }]) => path !== '' && !dev && !NOT_BUNDLED.includes(path),
  );
  return Object.fromEntries(production.map(([path, each]) => [path, each.version]));
}

/** Returns the versions of all packages below `folder`, by path. */
function installedVersions(folder: string): Record<string, string> {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => basename(file) === 'package.json')
    .map(dirname)
    .filter((path) => /(^|\/)node_modules\/(@[^/]+\/)?[^/]+$/.test(path));
  const versionAt = (path: string): string =>
    (JSON.parse(readFileSync(join(folder, path, 'package.json'), 'utf8')) as Package).version;
  return Object.fromEntries(paths.map((path) => [path, versionAt(path)]));
}

/** Lists packages as `name@version`, because the image arranges them differently. */
function releases(versions: Readonly<Record<string, string>>): string[] {
  return Object.entries(versions).map(
    ([path, version]) => `${path.replace(/.*node_modules\//, '')}@${version}`,
  );
}
