/**
 * A client that stays pinned to one server to detect split-brain. It shares the network namespace
 * of the server's node, so it can reach the server even during a partition.
 */
import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type Readable, type Writable } from 'node:stream';
import { ModuleKind, ScriptTarget, transpileModule } from 'typescript';
import { dockerEnv, tryDocker, type Docker } from '../lab/docker';
import { waitFor } from '../lab/shell';
import { type LibpqUri } from './libpq-uri';
import { serverOf } from './race';
import { type Line } from './stubborn-agent';
import { type Attempt } from './writes';

export interface PinnedClientOptions {
  readonly daemon: Docker;
  /** The container whose network namespace the client shares. */
  readonly beside: string;
  readonly image: string;
  /** A URI that lists only the pinned server. */
  readonly uri: LibpqUri;
  /** The table must already exist. */
  readonly table: string;
}

const startMaxMs = 20_000;
/** Converts from the host's monotonic clock to the time since this process started. */
const clockOffsetMs = Number(process.hrtime.bigint()) / 1e6 - performance.now();
let started = 0;

export class PinnedClient {
  readonly #options: PinnedClientOptions;
  readonly #server: string;
  /** Distinguishes this client's rows from those of other clients. */
  readonly run: string;
  readonly #container: string;
  readonly #child: ChildProcessByStdio<Writable, Readable, null>;
  readonly #attempts: Attempt[] = [];

  private constructor(options: PinnedClientOptions, program: string) {
    this.#options = options;
    const [host] = options.uri.hosts;
    if (host === undefined) throw new Error('the pinned client requires a server');
    this.#server = serverOf(host);
    started += 1;
    this.run = `stubborn-${process.pid}-${started}`;
    this.#container = `pgswarm-${this.run}`;
    this.#child = spawn('docker', [...this.#command(host.port), program], {
      env: dockerEnv(options.daemon),
      stdio: ['pipe', 'pipe', 'ignore'],
    });
    this.#child.stdin.on('error', () => undefined); // A failure shows up as missing output.
    createInterface({ input: this.#child.stdout }).on('line', (line) => {
      this.#record(line);
    });
  }

  /** Starts the client and resolves after its first write attempt. */
  static async start(options: PinnedClientOptions): Promise<PinnedClient> {
    const source = await readFile(join(__dirname, 'stubborn-agent.ts'), 'utf8');
    const compilerOptions = { module: ModuleKind.CommonJS, target: ScriptTarget.ES2022 };
    const client = new PinnedClient(
      options,
      transpileModule(source, { compilerOptions }).outputText,
    );
    try {
      await waitFor('the pinned client to write', startMaxMs, () =>
        Promise.resolve(client.#attempts.length > 0 ? true : undefined),
      );
      return client;
    } catch (error) {
      await client.stop();
      throw error;
    }
  }

  /** All completed attempts, in order. */
  get attempts(): readonly Attempt[] {
    return this.#attempts;
  }

  async stop(): Promise<void> {
    await tryDocker(this.#options.daemon, ['rm', '--force', this.#container]);
    if (this.#child.exitCode === null) await once(this.#child, 'exit');
  }

  #record(line: string): void {
    const { sentAtMs, endedAtMs, ...rest } = JSON.parse(line) as Line;
    this.#attempts.push({
      ...rest,
      server: this.#server,
      sentAtMs: sentAtMs - clockOffsetMs,
      endedAtMs: endedAtMs - clockOffsetMs,
    });
  }

  #command(port: number): string[] {
    const { user, password, database } = this.#options.uri;
    const credentials = [user, password].map((each) => encodeURIComponent(each ?? '')).join(':');
    // Use loopback, because a disconnected node has no address on the lab's network.
    const uri = `postgresql://${credentials}@127.0.0.1:${port}/${database ?? ''}`;
    const { beside, table, image } = this.#options;
    const environment = { STUBBORN_URI: uri, STUBBORN_TABLE: table, STUBBORN_RUN: this.run };
    return [
      ...['run', '--rm', '--interactive', '--name', this.#container],
      ...['--network', `container:${beside}`, '--entrypoint', 'tini'],
      ...Object.entries(environment).flatMap(([name, value]) => ['--env', `${name}=${value}`]),
      ...[image, '--', 'node', '-e'],
    ];
  }
}
