/** A Gitea server with a private CA. It listens only on the lab's network and contacts only that. */
import { spawn, type ChildProcess } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Colleague, git } from '../integration/support/git-server';
import { run, waitFor } from '../lab/shell';
import { freePort } from '../support/free-port';
import { ROOT, type Deployment } from './deployment';

const PROGRAM = join(ROOT, '.build/gitea/bin/gitea');
const OWNER = 'jane';
const REPOSITORY = `${OWNER}/fleet`;
const WEBHOOK_PORT = 7703;

const settings = (folder: string, host: string, port: number): string => `
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
WORK_PATH = ${folder}
[server]
PROTOCOL = https
HTTP_ADDR = ${host}
HTTP_PORT = ${port}
ROOT_URL = https://${host}:${port}/
CERT_FILE = ${folder}/server.crt
KEY_FILE = ${folder}/server.key
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[webhook]
ALLOWED_HOST_LIST = ${host.replace(/\d+$/, '0/24')}
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
`;

export class Gitea {
  readonly #webhookSecret = randomBytes(16).toString('hex');
  readonly #folder = mkdtempSync(join(tmpdir(), 'pgswarm-gitea-'));
  readonly #deployment: Deployment;
  readonly #address: string;
  #token = '';
  #process: ChildProcess | null = null;

  private constructor(deployment: Deployment, address: string) {
    this.#deployment = deployment;
    this.#address = address;
  }

  /** Starts a server that has one private, empty repository. */
  static async create(deployment: Deployment): Promise<Gitea> {
    const [host, port] = [deployment.addressForNodes(), await freePort()];
    const gitea = new Gitea(deployment, `${host}:${port}`);
    await gitea.#createCertificates(host);
    writeFileSync(join(gitea.#folder, 'app.ini'), settings(gitea.#folder, host, port));
    await run(gitea.#command('migrate'));
    const user = `admin user create --username ${OWNER} --email jane@example.com --random-password --must-change-password=false`;
    await run(gitea.#command(user));
    const token = `admin user generate-access-token --username ${OWNER} --raw --scopes all`;
    gitea.#token = (await run(gitea.#command(token))).trim().split('\n').at(-1)!;
    await gitea.start();
    await gitea.#send('POST', 'user/repos', { name: 'fleet', private: true });
    return gitea;
  }

  async start(): Promise<void> {
    const [, ...args] = this.#command('web');
    this.#process = spawn(PROGRAM, args, { stdio: 'ignore' });
    await waitFor('Gitea to start', 60_000, () =>
      this.#send('GET', 'version').catch(() => undefined),
    );
  }

  async stop(): Promise<void> {
    const child = this.#process;
    this.#process = null;
    if (child?.kill('SIGKILL') === true) await once(child, 'exit');
  }

  /** Also stops the operators from tracking the repository. */
  async remove(): Promise<void> {
    await this.#deployment.pgswarm('install', '--no-git');
    await this.stop();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  createWorkingCopy(): Colleague {
    const url = `https://${OWNER}:${this.#token}@${this.#address}/${REPOSITORY}.git`;
    const colleague = new Colleague(url, join(this.#folder, OWNER));
    git(colleague.folder, 'config', 'http.sslCAInfo', join(this.#folder, 'ca.crt'));
    git(colleague.folder, 'config', 'http.proxy', '');
    return colleague;
  }

  /** Creates the secrets, and returns the options of `pgswarm install`, except for the CA. */
  async prepareInstallation(): Promise<readonly string[]> {
    const secrets = {
      'gitea-ca': readFileSync(join(this.#folder, 'ca.crt'), 'utf8'),
      'pgswarm-git-token': this.#token,
      'pgswarm-git-webhook': this.#webhookSecret,
      'pgswarm-git-status': `Authorization: token ${this.#token}`,
    };
    for (const [name, value] of Object.entries(secrets)) await this.#deployment.secret(name, value);
    return [
      ...['--git', `https://${this.#address}/${REPOSITORY}.git`, '--git-path', 'clusters'],
      ...['--git-status', `https://${this.#address}/api/v1/repos/${REPOSITORY}/statuses/{commit}`],
      // Only a webhook can then explain a prompt reaction.
      ...['--git-poll', '1h', '--git-webhook', String(WEBHOOK_PORT)],
    ];
  }

  async addWebhook(): Promise<void> {
    const config = { url: this.#webhookUrl, content_type: 'json', secret: this.#webhookSecret };
    await this.api('POST', 'hooks', { type: 'gitea', active: true, events: ['push'], config });
  }

  /** Sends the webhook that Gitea would send, at a known time. */
  async sendWebhook(): Promise<void> {
    const body = '{}';
    const signature = createHmac('sha256', this.#webhookSecret).update(body).digest('hex');
    const headers = { 'x-hub-signature-256': `sha256=${signature}` };
    const response = await fetch(this.#webhookUrl, { method: 'POST', body, headers });
    if (!response.ok) throw new Error(`the webhook was refused: ${await response.text()}`);
  }

  get #webhookUrl(): string {
    return `http://${this.#deployment.lab.address('n1')}:${WEBHOOK_PORT}/webhook`;
  }

  /** Waits for the status that the operator posts for a commit. */
  async untilStatus(commit: string): Promise<string> {
    return await waitFor(`a status for ${commit}`, 60_000, async () => {
      const { state } = (await this.api('GET', `commits/${commit}/status`)) as { state: string };
      return state === '' || state === 'pending' ? undefined : state;
    });
  }

  /** `path` is relative to the repository. */
  async api(method: string, path: string, body?: object): Promise<unknown> {
    return await this.#send(method, `repos/${REPOSITORY}/${path}`, body);
  }

  async #send(method: string, path: string, body?: object): Promise<unknown> {
    const sent = request(`https://${this.#address}/api/v1/${path}`, {
      method,
      ca: readFileSync(join(this.#folder, 'ca.crt')),
      headers: { authorization: `token ${this.#token}`, 'content-type': 'application/json' },
      agent: false,
    });
    sent.end(JSON.stringify(body));
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const answer = await text(response);
    if ((response.statusCode ?? 0) >= 300) throw new Error(`${method} ${path}: ${answer}`);
    return JSON.parse(answer === '' ? 'null' : answer);
  }

  #command(words: string): readonly string[] {
    return [PROGRAM, '--config', join(this.#folder, 'app.ini'), ...words.split(' ')];
  }

  async #createCertificates(host: string): Promise<void> {
    const create = (name: string, more: string): Promise<string> =>
      run(
        `openssl req -x509 -nodes -subj /CN=${name} -keyout ${name}.key -out ${name}.crt ${more}`.split(
          ' ',
        ),
        { cwd: this.#folder },
      );
    await create('ca', '-days 2');
    await create(
      'server',
      `-CA ca.crt -CAkey ca.key -addext subjectAltName=IP:${host} -addext basicConstraints=CA:FALSE`,
    );
  }
}
