import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, get, type IncomingMessage, type Server } from 'node:http';
import { type Duplex } from 'node:stream';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { DockerExec } from '../../../src/cli/operator/docker-exec';
import { Docker } from '../../../src/adapters/swarm/docker';
import { buildSshArguments, SshHttpAgent } from '../../../src/adapters/swarm/ssh';
import { PACKAGE_DIRECTORY } from '../../../src/adapters/version';
import { failureOf } from '../../support/failure';

describe('Docker over SSH', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-ssh-'));
  const socket = join(folder, 'docker.sock');
  const log = join(folder, 'log');
  const path = process.env['PATH'];
  let server: Server;

  /** Installs a fake `ssh` program that runs `script`. */
  const ssh = (script: string): void => {
    writeFileSync(join(folder, 'ssh'), `#!${process.execPath}\n${script}`);
    chmodSync(join(folder, 'ssh'), 0o755);
  };
  /** Emulates a remote `docker system dial-stdio` and logs the arguments of each call. */
  const through = (address: string): void =>
    ssh(`
      require('fs').appendFileSync(${JSON.stringify(log)}, process.argv.slice(2).join(' ') + '\\n');
      const peer = require('net').connect(${JSON.stringify(address)});
      process.stdin.pipe(peer).pipe(process.stdout);
      peer.on('close', () => process.stdin.destroy());
    `);
  const failing = (words: string, code = 255): void =>
    ssh(`
      require('fs').appendFileSync(${JSON.stringify(log)}, 'asked\\n');
      process.stderr.write(${JSON.stringify(words)}, () => process.exit(${code}));
    `);

  before(async () => {
    process.env['PATH'] = `${folder}${delimiter}${path ?? ''}`;
    server = createServer((request, response) => {
      let body = '';
      request.on('data', (chunk: Buffer) => (body += chunk.toString()));
      request.on('end', () => {
        if (request.url?.startsWith('/version') === true) response.end('{"MinAPIVersion":"1.24"}');
        else response.end(JSON.stringify({ url: request.url, body, long: 'x'.repeat(300_000) }));
      });
    }).listen(socket);
    await once(server, 'listening');
  });
  after(() => {
    process.env['PATH'] = path;
    server.close();
    rmSync(folder, { recursive: true });
  });

  it('transfers large requests and responses through ssh', async () => {
    through(socket);
    const docker = new Docker({ address: 'ssh://ada@manager:2222', certificates: null });
    const sent = 'y'.repeat(300_000);
    const answer = (await docker.post('/configs/create', { body: { sent } })) as {
      [name: string]: string;
    };
    expect(answer['url']).to.match(/^\/v1\.41\/configs\/create/);
    expect(answer['body']).to.equal(JSON.stringify({ sent }));
    expect(answer['long']).to.have.length(300_000);
    await docker.get('/info');
    expect(readFileSync(log, 'utf8').trim().split('\n')).to.deep.equal([
      '-o ConnectTimeout=30 -T -l ada -p 2222 -- manager docker system dial-stdio',
    ]);
  });

  it('opens a new connection after the daemon has closed an idle one', async () => {
    through(socket);
    const agent = new SshHttpAgent('ssh://manager');
    const ask = async (): Promise<string> => {
      const [response] = (await once(get('http://docker/version', { agent }), 'response')) as [
        IncomingMessage,
      ];
      return await text(response);
    };
    const [, [idle]] = (await Promise.all([ask(), once(agent, 'free')])) as [string, [Duplex]];
    server.closeAllConnections();
    await once(idle, 'close');
    expect(await ask()).to.include('MinAPIVersion');
    agent.destroy();
  });

  it('lets the process exit while a connection is idle', async () => {
    through(socket);
    const script = `
      const { Docker } = require('./src/adapters/swarm/docker');
      const docker = new Docker({ address: 'ssh://manager', certificates: null });
      docker.get('/info').then(() => docker.get('/nodes')).then(({ url }) => console.log(url));`;
    const options = ['-r', './test/support/typescript.cjs', '-e', script];
    const { stdout } = await promisify(execFile)(process.execPath, options, {
      cwd: PACKAGE_DIRECTORY,
    });
    expect(stdout).to.match(/^\/v1\.41\/nodes/);
  });

  it('supports the hijacked connections of docker exec', async () => {
    const docker = createServer(({ url = '' }, response) => {
      if (url.includes('/version')) response.end('{}');
      else if (url.includes('/containers/json')) response.end('[{"Id":"c"}]');
      else response.writeHead(201).end('{"Id":"e"}');
    });
    docker.on('upgrade', (_, peer) => {
      peer.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
      // Echo the input in a Docker stream frame.
      peer.on('data', (said: Buffer) => {
        peer.write(Buffer.from([1, 0, 0, 0, 0, 0, 0, said.length]));
        peer.end(said);
      });
    });
    const other = join(folder, 'other.sock');
    await once(docker.listen(other), 'listening');
    through(other);
    const exec = new DockerExec({ address: 'ssh://manager', certificates: null });
    const tunnel = await exec.tunnel(['cat']);
    tunnel.write('hello');
    expect(await text(tunnel)).to.equal('hello');
    docker.close();
  });

  const rows = [
    ['Host key verification failed.', 'refused', /`ssh ada@manager`, verify the host key/],
    ['ada@manager: Permission denied (publickey).', 'refused', /ssh-add -l/],
    ['bash: line 1: docker: command not found', 'refused', /Docker 18\.09/],
    [
      'permission denied while trying to connect to the Docker daemon socket',
      'refused',
      /`docker` group/,
    ],
    [
      'ssh: connect to host manager port 22: Connection refused',
      'transient',
      /Check that `ssh ada@/,
    ],
  ] as const;
  for (const [words, kind, remedy] of rows) {
    it(`gives a hint for "${words}"`, async () => {
      writeFileSync(log, '');
      failing(words);
      const docker = new Docker({ address: 'ssh://ada@manager', certificates: null });
      const error = await failureOf(docker.get('/info'));
      expect(error.message).to.include(`over SSH: ${words}`).and.match(remedy);
      expect(error.kind).to.equal(kind);
      expect(readFileSync(log, 'utf8')).to.equal('asked\n');
    });
  }

  it('reports a missing ssh program', async () => {
    process.env['PATH'] = join(folder, 'nowhere');
    const docker = new Docker({ address: 'ssh://manager', certificates: null });
    const error = await failureOf(docker.get('/info'));
    process.env['PATH'] = `${folder}${delimiter}${path ?? ''}`;
    expect(error.message).to.match(/Install the OpenSSH client/);
  });

  it('parses addresses like the docker CLI', () => {
    const [plain, other] = ['ssh://manager', 'ssh://[fd00::1]/run/it’s/docker.sock'].map((each) =>
      buildSshArguments(each).slice(3),
    );
    expect(plain).to.deep.equal(['--', 'manager', 'docker', 'system', 'dial-stdio']);
    expect(other?.slice(0, 4)).to.deep.equal(['--', 'fd00::1', 'docker', '--host']);
    expect(() => buildSshArguments('ssh://ada:secret@manager')).to.throw(
      /cannot contain a password/,
    );
  });
});
