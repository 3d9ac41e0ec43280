/** Tests with real Git servers that a pushed cluster file is either applied or rejected. */
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createHmac } from 'node:crypto';
import { createServer, type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { expect } from 'chai';
import { createLogger, transports } from 'winston';
import { jsonResponse } from '../../src/adapters/control/json-http';
import { createWebhookServer } from '../../src/adapters/git/webhook';
import { type GitSettings } from '../../src/core/swarm/installation/git-settings';
import { specRecordName, stateRecordName } from '../../src/core/base/names';
import { type ObservedSwarm } from '../../src/core/model/observation';
import { parseAllowlists } from '../../src/core/reconcile/cluster-file/allowlists';
import { type SpecRecord } from '../../src/core/model/spec/spec';
import { type ClusterState, createInitialClusterState } from '../../src/core/model/state';
import { type GitSourceProblem } from '../../src/core/reporting/status';
import { acceptSpec } from '../../src/operator/accept-spec';
import { type GitPoller } from '../../src/operator/git/poller';
import { createGitPoller } from '../../src/operator/git/source';
import { MemoryStore } from '../support/memory-store';
import {
  Colleague,
  git,
  makeRepository,
  startDaemon,
  startHttp,
  type GitServer,
} from './support/git-server';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer as createTlsServer } from 'node:https';
import { json } from 'node:stream/consumers';
import { load } from 'js-yaml';
import { validateDocument } from '../../src/adapters/files/documents';

const file = (primary: string, more = ''): string => `# Notify the team before changing this file.
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.200.0/24 }
  primary: ${primary}   # moved by hand on Mondays
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5432 }
    - { name: pg2, node: { hostname: n2 }, port: 5432 }
${more}`;

/** Returns a file for another cluster with its own subnet and ports. */
const other = (name: string, number: number, primary = 'pg1', more = ''): string =>
  file(primary, more)
    .replace('orders', name)
    .replace('.200.', `.20${number}.`)
    .replaceAll('5432', `543${number + 2}`);

const EMPTY_SWARM: ObservedSwarm = {
  seenAtMs: 0,
  ...{ nodes: [], services: [], networks: [], secrets: [], tasks: [] },
};

const ADOPT = '  failover: { mode: automatic, failback: adopt }\n';
const DELETABLE = file('pg1', '  deletionPolicy: delete\n');

describe('syncing with a Git repository', () => {
  let folder: string;
  let bare: string;
  let server: GitServer;
  let jane: Colleague;
  let world: World;

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-git-'));
    bare = join(folder, 'served/fleet.git');
    makeRepository(bare);
    server = await startDaemon(join(folder, 'served'));
    jane = new Colleague(bare, join(folder, 'jane'));
    world = new World(folder, `${server.url}/fleet.git`);
  });

  afterEach(async () => {
    world.close();
    await server.stop();
    rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
  });

  it('applies a pushed file and records the commit, author and time', async () => {
    jane.write('clusters/orders.yaml', file('pg1')).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    // Git records whole seconds.
    const beforeMs = Date.now() - 2000;
    const id = jane.write('clusters/orders.yaml', file('pg2')).push('Move the primary');
    await world.until(async () => (await world.spec())?.spec.primary === 'pg2');
    const { source, followed } = (await world.spec())!;
    expect(source).to.deep.include({ kind: 'git', path: 'clusters/orders.yaml' });
    expect(followed?.commit).to.include({ id, author: 'Jane Doe', subject: 'Move the primary' });
    expect(Date.parse(followed!.commit.at)).to.be.within(beforeMs, Date.now());
    await world.untilNoted(
      'git-commit',
      new RegExp(`generation 2: commit ${id.slice(0, 7)} by Jane Doe`),
    );
  });

  it('syncs immediately after a valid webhook and rejects an invalid webhook', async () => {
    jane.write('orders.yaml', file('pg1')).push('Begin');
    world.follow({ pollMs: 600_000 });
    await world.until(async () => (await world.spec())?.generation === 1);
    const hook = createWebhookServer({
      secret: () => Promise.resolve('a long secret'),
      pushed: () => {
        world.look();
        return Promise.resolve(jsonResponse({}));
      },
      refused: () => undefined,
      log: createLogger({ silent: true }),
    });
    await new Promise<void>((resolve) => hook.listen(0, '127.0.0.1', resolve));
    const post = async (secret: string): Promise<number> => {
      const body = JSON.stringify({ ref: 'refs/heads/main' });
      const signature = createHmac('sha256', secret).update(body).digest('hex');
      const url = `http://127.0.0.1:${(hook.address() as AddressInfo).port}/webhook`;
      const headers = { 'x-hub-signature-256': `sha256=${signature}` };
      return (await fetch(url, { method: 'POST', headers, body })).status;
    };
    try {
      jane.write('orders.yaml', file('pg2')).push('Move');
      expect(await post('another secret')).to.equal(401);
      expect(await post('a long secret')).to.equal(202);
      await world.until(async () => (await world.spec())?.generation === 2);
    } finally {
      hook.closeAllConnections();
      await new Promise((resolve) => hook.close(resolve));
    }
  });

  it('rejects an invalid commit with all findings and keeps the last valid generation', async () => {
    jane.write('orders.yaml', file('pg1')).write('other.yaml', other('sales', 1)).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec('sales'))?.generation === 1);
    const id = jane
      .write('orders.yaml', file('pg7', '  imag: x\n'))
      .write('other.yaml', other('sales', 1, 'pg2'))
      .push('Oops');
    await world.until(async () => (await world.spec('sales'))?.spec.primary === 'pg2');
    await world.untilRefused(/spec\.imag.*spec\.primary.*pg7/s);
    expect(world.refusals.get('orders')).to.include(id.slice(0, 7)).and.include('orders.yaml');
    expect((await world.spec())?.generation).to.equal(1);
    await world.untilNoted('git-refused', /pg7/);
    jane.write('orders.yaml', file('pg2')).push('Better');
    await world.until(async () => (await world.spec())?.generation === 2);
    await world.until(() => world.refusals.get('orders') === null);
  });

  it('follows rewritten history and records an event', async () => {
    jane.write('orders.yaml', file('pg1')).push('Begin');
    jane.write('orders.yaml', file('pg2')).push('Move');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    git(jane.folder, 'reset', '-q', '--hard', 'HEAD~1');
    await nextSecond();
    jane.write('orders.yaml', file('pg1', '  image: pgswarm:1\n')).push('Instead', '--force');
    await world.until(async () => (await world.spec())?.spec.image === 'pgswarm:1');
    await world.untilNoted('git-rewritten', /was rewritten/);
  });

  it('applies nothing from a rewound branch or an outdated mirror', async () => {
    jane.write('orders.yaml', file('pg1')).push('Begin');
    git(folder, 'clone', '-q', '--bare', bare, 'served/copy.git');
    await nextSecond();
    jane.write('orders.yaml', file('pg2')).push('Move');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    git(jane.folder, 'push', '-q', '--force', 'origin', 'HEAD~1:main');
    await world.untilTroubled('RepositoryOlder');
    expect((await world.spec())?.spec.primary).to.equal('pg2');
    // Simulate a new leader on a manager with an outdated mirror.
    world.follow({ repository: join(folder, 'served/copy.git') });
    await world.untilTroubled('RepositoryOlder', /git revert/);
    expect((await world.spec())?.spec.primary).to.equal('pg2');
  });

  it('catches up after a Git server outage', async () => {
    jane.write('orders.yaml', file('pg1')).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    const port = Number(new URL(server.url).port);
    await server.stop();
    await world.untilTroubled('GitUnreachable', /refused/);
    jane.write('orders.yaml', file('pg2')).push('Move');
    server = await startDaemon(join(folder, 'served'), { port });
    await world.until(async () => (await world.spec())?.generation === 2);
    await world.until(() => world.troubles.get('orders') === null);
  });

  it('adds .git to a URL that the server redirects, as GitLab does', async () => {
    const paths: string[] = [];
    const gitLab = createServer(({ url = '' }, response) => {
      paths.push(url.replace(/\/info.*/, ''));
      response.writeHead(url.includes('.git/') ? 403 : 301, { location: '/elsewhere' }).end();
    });
    await new Promise<void>((resolve) => gitLab.listen(0, '127.0.0.1', resolve).unref());
    jane.write('orders.yaml', file('pg1')).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    world.follow({
      repository: `http://127.0.0.1:${(gitLab.address() as AddressInfo).port}/fleet`,
    });
    await world.untilTroubled('GitDenied', /403/);
    gitLab.close();
    expect(paths.slice(0, 2)).to.deep.equal(['/fleet', '/fleet.git']);
  });

  it('reports a moved repository or a missing branch', async () => {
    jane.write('orders.yaml', file('pg1')).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    world.follow({ branch: 'production' });
    await world.untilTroubled('GitBranchMissing', /PGSWARM_GIT_BRANCH/);
    world.follow({ repository: `${server.url}/elsewhere.git` });
    await world.untilTroubled(/^Git(Denied|RepositoryMissing)$/, /elsewhere/);
    world.follow({ repository: join(folder, 'served/elsewhere.git') });
    await world.untilTroubled('GitRepositoryMissing', /PGSWARM_GIT_REPOSITORY/);
  });

  it('keeps a cluster whose file was removed, unless its deletion policy is delete', async () => {
    jane
      .write('orders.yaml', file('pg1'))
      .write('sales.yaml', other('sales', 1, 'pg1', '  deletionPolicy: delete\n'))
      .write('third.yaml', other('third', 2))
      .push('Begin');
    world.follow();
    await world.until(async () => (await world.spec('third'))?.generation === 1);
    jane.remove('orders.yaml').remove('sales.yaml').push('Tidy up');
    await world.untilTroubled('Orphaned', /pgswarm delete orders/);
    expect((await world.spec())?.deletion).to.equal(null);
    await world.until(async () => (await world.spec('sales'))?.deletion?.removeVolumes === false);
    jane.write('orders.yaml', file('pg1')).push('Bring it back');
    await world.until(() => world.troubles.get('orders') === null);
  });

  for (const [name, change] of [
    ['has an invalid name', () => jane.write('orders.yaml', DELETABLE.replace('orders', 'Orders'))],
    [
      'has a mistyped apiVersion',
      () => jane.write('orders.yaml', DELETABLE.replace('pgswarm.dev', 'pg.dev')),
    ],
    ['has a different extension', () => jane.remove('orders.yaml').write('orders.bak', DELETABLE)],
    [
      'was renamed and is refused',
      () => jane.remove('orders.yaml').write('new.yaml', DELETABLE.replace('orders', 'order')),
    ],
    [
      'is a symbolic link',
      () => symlinkSync('sales.yaml', join(jane.remove('orders.yaml').folder, 'orders.yaml')),
    ],
  ] as const) {
    it(`keeps a deletable cluster whose file ${name}`, async () => {
      jane.write('orders.yaml', DELETABLE).write('sales.yaml', other('sales', 1)).push('Begin');
      world.follow();
      await world.until(async () => (await world.spec('sales')) !== undefined);
      change();
      await world.untilPolled(jane.push('Oops'));
      expect((await world.spec())?.deletion).to.equal(null);
      expect(world.troubles.get('orders') ?? world.refusals.get('orders')).to.not.equal(null);
    });
  }

  it("ignores other tools' files", async () => {
    const crunchy = file('pg1').replace(
      'pgswarm.dev/v1',
      'postgres-operator.crunchydata.com/v1beta1',
    );
    const id = jane
      .write('orders.yaml', file('pg1'))
      .write('compose.yaml', '# Uses the PostgresCluster orders.\nservices: {}\n')
      .write('crunchy.yaml', crunchy)
      .write('chart.yaml', 'kind: PostgresCluster\n{{- if .Values.on }}\n')
      .push('Begin');
    world.follow();
    expect(await world.untilPolled(id)).to.deep.equal(['orders.yaml']);
  });

  it('keeps a manually applied spec if an unchanged file is renamed or its commit is amended', async () => {
    const id = jane.write('orders.yaml', file('pg1')).push('Begin');
    world.follow();
    await world.untilPolled(id);
    await world.applyByHand({ primary: 'pg2' });
    await world.untilPolled(
      jane.remove('orders.yaml').write('db/orders.yaml', file('pg1')).push('Move'),
    );
    expect((await world.spec())?.followed?.path).to.equal('db/orders.yaml');
    const later = `GIT_COMMITTER_DATE=${new Date(Date.now() + 60_000).toISOString()}`;
    execFileSync(
      'env',
      [
        later,
        'git',
        '-c',
        'user.name=Jane',
        '-c',
        'user.email=jane@example.com',
        'commit',
        '-q',
        '--amend',
        '-m',
        'Amended',
      ],
      { cwd: jane.folder },
    );
    git(jane.folder, 'push', '-q', '--force', 'origin', 'HEAD:main');
    await world.untilNoted('git-rewritten', /was rewritten/);
    expect((await world.spec())?.spec.primary).to.equal('pg2');
  });

  it('adopts a primary after a manually applied file has moved to Git', async () => {
    const { spec, document } = validateDocument(load(file('pg1', ADOPT)));
    const source = { kind: 'apply', by: 'jane' } as const;
    await acceptSpec(world.store, { spec: spec!, document, source, digest: null, now: '' });
    await world.failOver('pg1', 'pg2');
    jane.write('orders.yaml', file('pg1', ADOPT)).push('Begin');
    world.follow();
    await world.untilRefused(/does not belong.*--allow-sources 'cluster:orders'/s);
    expect((await world.spec())?.source).to.deep.equal(source);
    world.close();
    world.allowedSources = 'cluster:orders';
    world.follow();
    await world.until(async () => (await world.spec())?.spec.primary === 'pg2');
  });

  it("reports a refused push once, with the server's reason", async () => {
    jane.write('orders.yaml', file('pg1', ADOPT)).push('Begin');
    const hook = '#!/bin/sh\necho >> attempts; echo "main requires a review"; exit 1\n';
    mkdirSync(join(bare, 'hooks'), { recursive: true });
    writeFileSync(join(bare, 'hooks/pre-receive'), hook, { mode: 0o755 });
    await world.failOver('pg1', 'pg2');
    world.follow();
    await world.untilTroubled(
      'GitDenied',
      /main requires a review.*Change `primary: pg1` to `primary: pg2`/,
    );
    // The polls are half a second apart, and commits in different seconds have different IDs.
    await world.until(() => statSync(join(bare, 'attempts')).size >= 4);
    expect((await world.state()).events.filter(({ rule }) => rule === 'git-adopt')).to.have.length(
      1,
    );
  });

  it('repeats a failed status request, and trusts a private CA for it', async () => {
    const [key, cert] = [join(folder, 'key'), join(folder, 'cert')];
    const request =
      'req -x509 -newkey ed25519 -nodes -subj /CN=git -addext subjectAltName=IP:127.0.0.1';
    execFileSync('openssl', [...request.split(' '), '-keyout', key, '-out', cert], {
      stdio: 'ignore',
    });
    const states: unknown[] = [];
    const listener = createTlsServer(
      { key: readFileSync(key), cert: readFileSync(cert) },
      (message, response) => {
        void json(message).then((body) => {
          states.push((body as { state: string }).state);
          response.writeHead(states.length === 1 ? 503 : 201).end();
        });
      },
    );
    await once(listener.listen(0, '127.0.0.1'), 'listening');
    try {
      const { port } = listener.address() as AddressInfo;
      jane.write('orders.yaml', file('pg7')).push('Begin');
      world.follow({
        statusUrl: `https://127.0.0.1:${port}/api/v4/projects/1/statuses/{commit}`,
        caFile: cert,
      });
      await world.until(() => states.length === 2);
      // GitLab's name for the state.
      expect(states).to.deep.equal(['failed', 'failed']);
    } finally {
      listener.close().closeAllConnections();
    }
  });

  it('deletes nothing if the configured path is empty', async () => {
    jane.write('orders.yaml', file('pg1', '  deletionPolicy: delete\n')).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    jane.remove('orders.yaml').push('Move everything elsewhere');
    await world.untilTroubled('PathEmpty');
    expect((await world.spec())?.deletion).to.equal(null);
  });

  it('refuses a UTF-16 file, and keeps its cluster even if the file was renamed', async () => {
    jane
      .write('orders.yaml', `\ufeff${DELETABLE}`)
      .write('shop.yaml', other('shop', 1))
      .push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    jane.remove('orders.yaml');
    for (const mark of ['\ufeff', '']) {
      const id = jane
        .write('renamed.yaml', Buffer.from(mark + DELETABLE, 'utf16le'))
        .push('Save as UTF-16');
      expect(await world.untilPolled(id)).to.include('renamed.yaml');
      expect((await world.spec())?.deletion).to.equal(null);
    }
  });

  it('reports binary files and duplicate declarations', async () => {
    jane
      .write('orders.yaml', file('pg1'))
      .write('photo.yaml', Buffer.from([0, 255, 254, 1]))
      .push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    jane.write('orders.yaml', Buffer.from([0, 255, 254, 1])).push('Oops');
    await world.untilRefused(/not valid UTF-8 text/);
    jane.write('orders.yaml', file('pg2')).write('copy.yml', file('pg1')).push('Twice');
    await world.untilRefused(/copy\.yml and orders\.yaml/);
    expect((await world.spec())?.generation).to.equal(1);
    jane.remove('copy.yml').push('Once');
    await world.until(async () => (await world.spec())?.spec.primary === 'pg2');
  });

  it('finds one cluster among 10,000 files and searches only the configured path', async () => {
    for (let index = 0; index < 10_000; index += 1) {
      jane.write(
        `apps/${index % 100}/${index}.yaml`,
        `kind: Deployment\nmetadata: { name: app${index} }\n`,
      );
    }
    jane
      .write('db/orders.yaml', file('pg1'))
      .write('elsewhere/sales.yaml', file('pg1').replace('orders', 'sales'))
      .push('Many');
    world.follow({ path: 'db' });
    await world.until(async () => (await world.spec())?.generation === 1);
    expect(await world.spec('sales')).to.equal(undefined);
    world.follow({ path: '' });
    // The two clusters use the same subnet, so only one is accepted.
    await world.until(async () => (await world.spec())?.followed?.path === 'db/orders.yaml');
    await world.until(() => world.troubles.get('')?.message.includes('sales.yaml') === true);
    expect(world.troubles.get('orders') ?? null).to.equal(null);
  });

  it('keeps a manually applied spec until the file changes', async () => {
    jane.write('orders.yaml', file('pg1')).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    await world.applyByHand({ primary: 'pg2' });
    jane.write('sales.yaml', other('sales', 1)).push('Another one');
    await world.until(async () => (await world.spec('sales')) !== undefined);
    expect((await world.spec())?.spec.primary).to.equal('pg2');
    jane.write('orders.yaml', file('pg1', '  image: pgswarm:1\n')).push('Change');
    await world.until(async () => (await world.spec())?.spec.image === 'pgswarm:1');
  });

  it('commits the new primary as a one-line change on top of concurrent pushes', async () => {
    jane.write('orders.yaml', file('pg1', ADOPT)).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    jane.write('notes.txt', 'A push at the same time').push('Note');
    await world.failOver('pg1', 'pg2');
    await world.until(async () => (await world.spec())?.spec.primary === 'pg2');
    jane.pull();
    expect(git(jane.folder, 'show', '--format=%an%n%s', '--unified=0', 'HEAD')).to.match(
      /^pgswarm\norders: set primary to pg2\n[^]*\n- {2}primary: pg1 {3}# moved by hand on Mondays\n\+ {2}primary: pg2 {3}# moved by hand on Mondays$/,
    );
    expect(git(jane.folder, 'show', '--format=%b', '-s', 'HEAD')).to.match(/its lease was over/);
    expect(git(jane.folder, 'log', '--format=%s')).to.equal(
      'orders: set primary to pg2\nNote\nBegin',
    );
    await world.untilNoted('git-adopt', /by pgswarm declares pg2 as the primary in orders\.yaml/);
  });

  it('does not edit the primary if the edit would be ambiguous', async () => {
    const text = file('&p pg1', ADOPT).replace('{ name: pg1', '{ name: *p');
    jane.write('orders.yaml', text).push('Begin');
    world.follow();
    await world.until(async () => (await world.spec())?.generation === 1);
    await world.failOver('pg1', 'pg2');
    await world.untilTroubled('AdoptionRefused', /in the file yourself/);
    expect(git(bare, 'show', 'main:orders.yaml')).to.equal(text.trim());
  });

  it('authenticates over HTTP with a token and reports an invalid token', async () => {
    const http = await startHttp(join(folder, 'served'), 'hunter2');
    try {
      jane.write('orders.yaml', file('pg1', ADOPT)).push('Begin');
      const repository = `${http.url}/fleet.git`;
      world.follow({ repository, tokenFile: world.secret('token', 'hunter2\n') });
      await world.until(async () => (await world.spec())?.generation === 1);
      await world.failOver('pg1', 'pg2');
      await world.until(async () => (await world.spec())?.spec.primary === 'pg2');
      world.follow({ repository, tokenFile: world.secret('wrong', 'hunter3') });
      await world.untilTroubled('GitDenied', /token/);
      expect(world.troubles.get('orders')?.message).to.not.include('hunter');
    } finally {
      await http.stop();
    }
  });

  it('uses only the configured key and known hosts over SSH', async () => {
    jane.write('orders.yaml', file('pg1')).push('Begin');
    // A fake ssh records its arguments and runs the remote command locally.
    const bin = join(folder, 'bin');
    mkdirSync(bin);
    const script = `#!/bin/sh\nprintf '%s\\n' "$@" > ${folder}/called\nfor last; do :; done\nexec sh -c "$last"\n`;
    writeFileSync(join(bin, 'ssh'), script, { mode: 0o755 });
    const path = process.env['PATH'] ?? '';
    process.env['PATH'] = `${bin}:${path}`;
    try {
      world.follow({
        repository: `ssh://git@git.example.com${bare}`,
        sshKeyFile: world.secret('key', 'a key without an end of line'),
        knownHostsFile: world.secret('hosts', '\ufeffgit.example.com ssh-ed25519 AAAA\r\n'),
      });
      await world.until(async () => (await world.spec())?.generation === 1);
      const called = readFileSync(join(folder, 'called'), 'utf8').split('\n');
      expect(called).to.include.members(['git@git.example.com', 'StrictHostKeyChecking=yes']);
      expect(called).to.include('none');
      const [, hosts] = called.find((each) => each.startsWith('UserKnownHostsFile='))!.split('=');
      expect(readFileSync(hosts!, 'utf8')).to.equal('git.example.com ssh-ed25519 AAAA\n');
      const key = called[called.indexOf('-i') + 1]!;
      expect(statSync(key).mode & 0o777).to.equal(0o600);
      expect(readFileSync(key, 'utf8')).to.equal('a key without an end of line\n');
    } finally {
      process.env['PATH'] = path;
    }
  });

  it('posts the commit status to an external service', async () => {
    const posted: { url: string; authorization: string | undefined; body: unknown }[] = [];
    const listener = await listen((url, authorization, body) =>
      posted.push({ url, authorization, body: JSON.parse(body) }),
    );
    try {
      const id = jane.write('orders.yaml', file('pg1')).push('Begin');
      const { port } = listener.address() as AddressInfo;
      world.follow({
        statusUrl: `http://127.0.0.1:${port}/statuses/{commit}`,
        statusHeaderFile: world.secret('header', 'Authorization: Bearer abc\n'),
      });
      await world.until(() => posted.length === 1);
      expect(posted[0]).to.include({ url: `/statuses/${id}`, authorization: 'Bearer abc' });
      expect(posted[0]?.body).to.include({ state: 'success', description: 'applied: orders' });
      jane.write('orders.yaml', file('pg7')).push('Oops');
      await world.until(() => posted.length === 2);
      expect(posted[1]?.body).to.include({ state: 'failure', description: 'refused: orders.yaml' });
    } finally {
      await new Promise((resolve) => listener.close(resolve));
    }
  });
});

/** Simulates an operator leader with a store, and captures the problems that it reports. */
class World {
  allowedSources = '';
  readonly store = new MemoryStore();
  readonly troubles = new Map<string, GitSourceProblem | null>();
  readonly refusals = new Map<string, string | null>();
  readonly #said: unknown[] = [];
  readonly log = createLogger({
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- winston types its transports in two ways
    transports: new transports.Stream({
      stream: new Writable({
        objectMode: true,
        write: (line, _, done) => {
          this.#said.push(line);
          done();
        },
      }),
    }),
  });
  readonly #folder: string;
  readonly #url: string;
  #follower: GitPoller | null = null;
  #count = 0;

  constructor(folder: string, url: string) {
    this.#folder = folder;
    this.#url = url;
  }

  /** Starts a new leader that shares only the store with its predecessor. */
  follow(changes: Partial<GitSettings> = {}): void {
    this.#follower?.stop();
    this.troubles.clear();
    this.refusals.clear();
    this.#count += 1;
    const settings: GitSettings = {
      repository: this.#url,
      branch: 'main',
      path: '',
      pollMs: 100,
      tokenFile: null,
      sshKeyFile: null,
      knownHostsFile: null,
      webhook: null,
      statusUrl: null,
      statusHeaderFile: null,
      ...changes,
    };
    const own = join(this.#folder, `operator-${this.#count}`);
    this.#follower = createGitPoller(
      { kind: 'settings', settings },
      {
        store: this.store,
        swarm: { observe: () => Promise.resolve(EMPTY_SWARM) },
        images: { find: () => Promise.resolve(null) },
        operator: {
          clusters: () => this.#clusters,
          informedView: () => Promise.resolve(null),
          specRecord: (cluster) => this.#specs.get(cluster) ?? null,
          refuseSpec: (cluster, message) => void this.refusals.set(cluster ?? '', message),
          setSourceProblem: (cluster, trouble) => void this.troubles.set(cluster, trouble),
          setSourceWarning: (warning) => void this.troubles.set('', warning),
          written: () => undefined,
        },
        log: this.log,
        clock: { now: () => new Date() },
        allowed: parseAllowlists({ sources: this.allowedSources }, []),
        operatorImage: 'pgswarm:dev',
        folders: { cache: join(own, 'cache'), run: join(own, 'run') },
      },
    );
    this.#follower?.start();
  }

  get #specs(): ReadonlyMap<string, SpecRecord> {
    return this.store.now<SpecRecord>(/^pgswarm\.(.+)\.spec$/);
  }

  get #clusters(): readonly string[] {
    return [...this.#specs.keys()];
  }

  look(): void {
    this.#follower?.requestPoll();
  }

  close(): void {
    this.#follower?.stop();
  }

  /** Writes a secret file and returns its path. */
  secret(name: string, text: string): string {
    const path = join(this.#folder, name);
    writeFileSync(path, text);
    return path;
  }

  async spec(cluster = 'orders'): Promise<SpecRecord | undefined> {
    return (await this.store.read<SpecRecord>(specRecordName(cluster)))?.value;
  }

  /** Returns the state record, creating it if necessary as the controller would. */
  async state(): Promise<ClusterState> {
    const name = stateRecordName('orders');
    const present = await this.store.read<ClusterState>(name);
    return (
      present ?? (await this.store.create(name, createInitialClusterState('orders', 'uid', 1)))
    ).value;
  }

  async failOver(from: string, to: string): Promise<void> {
    const state = await this.state();
    const record = (await this.store.read(stateRecordName('orders')))!;
    const override = {
      number: 1,
      declared: from,
      from,
      to,
      reason: 'its lease was over',
      at: '2026-01-01T00:00:00.000Z',
    };
    await this.store.update(record, { ...state, primary: to, override });
  }

  async applyByHand(changes: Partial<SpecRecord['spec']>): Promise<void> {
    const { spec, document } = (await this.spec())!;
    const source = { kind: 'apply', by: 'jane' } as const;
    const now = new Date().toISOString();
    await acceptSpec(this.store, {
      spec: { ...spec, ...changes },
      document,
      source,
      digest: null,
      now,
    });
  }

  async until(isReached: () => Promise<boolean> | boolean): Promise<void> {
    const deadlineMs = performance.now() + PATIENCE_MS;
    while (!(await isReached())) {
      if (performance.now() > deadlineMs) {
        throw new Error(`timed out; current state: ${this.#shown()}`);
      }
      await this.state();
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  /** Waits until a poll has read this commit, and returns the paths of the files that it found. */
  async untilPolled(id: string): Promise<readonly string[]> {
    const paths = (): readonly string[] | null => {
      const { last } = this.#follower?.status ?? {};
      const isOfCommit = last !== undefined && 'commit' in last && last.commit.id === id;
      return isOfCommit ? last.files.map(({ path }) => path) : null;
    };
    await this.until(() => paths() !== null);
    return paths() ?? [];
  }

  #shown(): string {
    const specs = [...this.#specs].map(([name, { generation }]) => [name, generation]);
    return JSON.stringify([specs, [...this.troubles], [...this.refusals], this.#said], null, 1);
  }

  untilTroubled(reason: string | RegExp, message = /./): Promise<void> {
    const isReason = (word: string): boolean =>
      typeof reason === 'string' ? word === reason : reason.test(word);
    return this.until(() => {
      const trouble = this.troubles.get('orders');
      return trouble != null && isReason(trouble.reason) && message.test(trouble.message);
    });
  }

  untilRefused(message: RegExp): Promise<void> {
    return this.until(() => message.test(this.refusals.get('orders') ?? ''));
  }

  untilNoted(rule: string, message: RegExp): Promise<void> {
    return this.until(async () =>
      (await this.state()).events.some((each) => each.rule === rule && message.test(each.message)),
    );
  }
}

/** The timeout is generous to allow for slow machines. */
const PATIENCE_MS = 60_000;

/** Waits for the next second, because Git timestamps have one-second resolution. */
async function nextSecond(): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 1_001 - (Date.now() % 1_000)));
}

async function listen(
  heard: (url: string, authorization: string | undefined, body: string) => void,
): Promise<Server> {
  const server = createServer((request, response) => {
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.on('end', () => {
      heard(request.url ?? '', request.headers.authorization, Buffer.concat(parts).toString());
      response.end('{}');
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return server;
}
