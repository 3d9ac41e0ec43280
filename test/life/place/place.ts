/** The environment of one local cluster, which tests access through the CLI and SQL. */
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client, DatabaseError } from 'pg';
import { type ImageClient } from '../../../src/adapters/swarm/images';
import { version } from '../../../src/adapters/version';
import { lazyCommands } from '../../../src/cli/lazy';
import { runCli } from '../../../src/cli/main';
import { type CliPorts } from '../../../src/cli/ports';
import { errorMessage } from '../../../src/core/base/errors';
import { type Store, type StoredRecord } from '../../../src/core/model/ports';
import { LEADER_RECORD_NAME, specRecordName, stateRecordName } from '../../../src/core/base/names';
import { type Report } from '../../../src/core/model/protocol';
import { type ClusterStatus } from '../../../src/core/reporting/status';
import { recordingOutput } from '../../support/cli-ports';
import { eventually } from '../../support/eventually';
import { Bucket, type Objects } from './bucket';
import { relayDumpLocally } from './dump-relay';
import { executeLocally, LOCAL_SUPERUSER } from './execute';
import { Network } from './network';
import { IMAGE, startOperator, type LocalOperator } from './operator';
import { OUTSIDE, Outside } from './outside';
import { takePorts, type PortBlock } from './ports';
import { createRoot } from './root';
import { RootKeys } from './root-keys';
import { Sessions } from './sessions';
import { LocalSwarm, type SwarmObjects } from './swarm';
import { type ClusterState } from '../../../src/core/model/state';
import { withDirectAccess } from '../../support/documents';

export const CLUSTER = 'life';
/** All servers that a run may use. Their ports are reserved in advance. */
export const SERVERS = ['pg1', 'pg2', 'pg3', 'pg4'];
/** The factor by which the CLI's polling is accelerated. */
const HASTE = 2;

/** Short enough for a step to wait until expired objects are noticed. */
export const LIST_BUCKET_EVERY_MS = 10_000;
const STATUS_POLL_MS = 10;
const STATUS_TIMEOUT_MS = 240_000;
const BUCKET_FILE = 'volumes/bucket';
const INVALID_PASSWORD = '28P01';

/** Lists a container's processes and their kernel wait channels. */
const PROCESSES =
  'for p in /proc/[0-9]*; do echo "$p $(cat $p/wchan) $(tr "\\0" " " < $p/cmdline)"; done 2>&1';

export interface Typed {
  readonly code: number;
  readonly text: string;
}

/** A snapshot of a stopped cluster. */
export interface Template {
  /** The directory that contains all volumes. It must be named `volumes`. */
  readonly volumes: string;
  /** The first port that the cluster used when it was saved. */
  readonly port: number;
  readonly records: readonly StoredRecord<unknown>[];
  readonly objects: SwarmObjects;
}

export interface PlaceOptions {
  /** The saved cluster to continue with. */
  readonly template?: Template;
  /** Any cluster other than the default is a restore target, and has no publisher. */
  readonly cluster?: string;
  /** False saves the time to start a publisher that no step uses. */
  readonly hasPublisher?: boolean;
  /** The initial contents of the bucket. */
  readonly objects?: Objects;
  /** Existing volumes: their directories, by name. */
  readonly volumes?: Readonly<Record<string, string>>;
}

interface Rest {
  readonly build: string;
  readonly bucket: Bucket;
  readonly outside: Outside | null;
  readonly local: LocalOperator;
  readonly network: Network;
  readonly block: PortBlock;
  /** The operator's port. The servers use the subsequent ports. */
  readonly port: number;
  readonly ports: Ports;
}

type Ports = Readonly<Record<string, ServerPorts>>;

interface ServerPorts {
  readonly postgres: number;
  readonly http: number;
  readonly peers: number;
  readonly preview: number;
}

export class Place {
  readonly root: string;
  readonly swarm: LocalSwarm;
  readonly sessions: Sessions;
  /** Sessions for background checks, which steps do not close. */
  readonly probes: Sessions;
  /** The program that the instances run. */
  readonly build: string;
  readonly bucket: Bucket;
  readonly outside: Outside | null;
  readonly #local: LocalOperator;
  readonly #network: Network;
  readonly #block: PortBlock;
  readonly #ports: Ports;
  readonly #port: number;
  #files = 0;

  private constructor(root: string, swarm: LocalSwarm, rest: Rest) {
    this.root = root;
    this.swarm = swarm;
    this.build = rest.build;
    this.bucket = rest.bucket;
    this.outside = rest.outside;
    this.#local = rest.local;
    this.#network = rest.network;
    this.#block = rest.block;
    this.#ports = rest.ports;
    this.#port = rest.port;
    const socketOf = (server: string): string =>
      join(swarm.runFolder(server), `.s.PGSQL.${portsOf(rest.ports, server).postgres}`);
    this.sessions = new Sessions(join(root, 'sessions'), socketOf);
    this.probes = new Sessions(join(root, 'probes'), socketOf);
  }

  /** `program` is the build that the instances run. */
  static async open(program: string, options: PlaceOptions = {}): Promise<Place> {
    const { template = null, cluster = CLUSTER, objects, volumes = {} } = options;
    // The CLI shares this process with the operator. Compiling a command on its first use would block
    // the operator for seconds, and all reports would become outdated.
    for (const load of Object.values(lazyCommands)) load();
    const block = await takePorts();
    const port = block.next();
    const ports = Object.fromEntries(SERVERS.map((server) => [server, ownPorts(block)] as const));
    const root = createRoot();
    mkdirSync(join(root, 'outside'));
    const network = new Network(root, SERVERS, port);
    const peers = JSON.stringify(mapValues(ports, (own) => own.peers));
    const swarm = new LocalSwarm({
      ...{ root, program, network, mounts: { [OUTSIDE]: join(root, 'outside') } },
      environmentOf: (server) => ({
        PGSWARM_OPERATOR: `127.0.0.1:${port}`,
        PGSWARM_PG_PORT: String(portsOf(ports, server).postgres),
        PGSWARM_HTTP_PORT: String(portsOf(ports, server).http),
        PGSWARM_PEER_PORT: String(portsOf(ports, server).peers),
        PGSWARM_PREVIEW_PORT: String(portsOf(ports, server).preview),
        PGSWARM_PG_ROOT: process.env['PGSWARM_PG_ROOT'] ?? '/usr/lib/postgresql',
        PGSWARM_LIFE_PEERS: peers,
        PGSWARM_LIFE_CLOCK: join(OUTSIDE, `${server}.clock`),
        PGSWARM_REMOTE_LIST_MS: String(LIST_BUCKET_EVERY_MS),
      }),
    });
    if (template !== null) {
      await promisify(execFile)('cp', ['-a', template.volumes, root]);
      movePorts(join(root, 'volumes'), port - template.port);
    }
    for (const [name, folder] of Object.entries(volumes)) symlinkSync(folder, swarm.volume(name));
    const address = network.externalAddress;
    const bucket = await Bucket.open(address, objects ?? Bucket.load(join(root, BUCKET_FILE)));
    const outside = needsPublisher(options)
      ? Outside.start(join(root, 'volumes/outside'), join(root, 'outside'), address)
      : null;
    if (template !== null) swarm.adopt(template.objects);
    const local = await startOperator({
      ...{ cluster, swarm, keys: new RootKeys(), port, records: template?.records ?? [] },
      portOf: (server) => portsOf(ports, server).postgres,
      log: join(root, 'logs', 'operator'),
    });
    const rest = { build: program, bucket, outside, local, network, block, port, ports };
    return new Place(root, swarm, rest);
  }

  /** Runs a CLI command and returns its exit code and output. */
  async type(...words: readonly string[]): Promise<Typed> {
    const output = recordingOutput();
    const code = await runCli(words, this.#cliPorts(output));
    return { code, text: output.text() };
  }

  async apply(document: unknown, ...options: readonly string[]): Promise<Typed> {
    this.#files += 1;
    const file = join(this.root, `spec-${this.#files}.yaml`);
    writeFileSync(file, JSON.stringify(withDirectAccess(document)));
    return await this.type('apply', '-f', file, ...options);
  }

  status(): ClusterStatus | null {
    try {
      return this.#local.operator.controller(CLUSTER).status();
    } catch {
      return null;
    }
  }

  /** Saves the state record, and returns a function that rolls the record back. */
  async snapshotRecord(): Promise<() => Promise<void>> {
    const { store, operator } = this.#local;
    const name = stateRecordName(CLUSTER);
    const { value } = (await store.read<ClusterState>(name))!;
    return async () => {
      operator.stopLeading();
      await store.update((await store.read(name))!, value);
      await operator.startLeading(value.leaderEpoch, false);
    };
  }

  /** Simulates a change of the operator leader, which forgets everything but the records. */
  async replaceLeader(meanwhile?: () => Promise<unknown>): Promise<void> {
    const { store, operator } = this.#local;
    const state = await store.read<ClusterState>(stateRecordName(CLUSTER));
    operator.stopLeading();
    await meanwhile?.();
    await operator.startLeading(state?.value.leaderEpoch ?? 1, false);
  }

  /** Polls often enough to see a phase that lasts for a fraction of a second. */
  async untilStatus(isReached: (status: ClusterStatus) => boolean): Promise<void> {
    for (const endMs = performance.now() + STATUS_TIMEOUT_MS; performance.now() < endMs;) {
      const status = this.status();
      if (status !== null && isReached(status)) return;
      await pause(STATUS_POLL_MS);
    }
    throw new Error(`timed out waiting for ${String(isReached)}`);
  }

  async untilDeleted(): Promise<void> {
    await eventually(async () => {
      const record = await this.#local.store.read(specRecordName(CLUSTER));
      if (record !== null) throw new Error('the cluster has not been deleted');
    });
  }

  shiftOperatorClock(byMs: number): void {
    this.#local.shiftClock(byMs);
  }

  /** See clock.cjs. */
  shiftServerClock(server: string, byMs: number): void {
    writeFileSync(join(this.root, 'outside', `${server}.clock`), String(byMs));
  }

  /** Triggers an immediate report from every connected server. */
  ask(): void {
    this.#local.ask();
  }

  /** Returns the latest report of each server that has reported since this monotonic time. */
  reportsSince(sinceMs: number): readonly Report[] {
    const { operator } = this.#local;
    if (!operator.clusters().includes(CLUSTER)) return [];
    const { reports } = operator.controller(CLUSTER).observation();
    return Object.values(reports).flatMap(({ report, seenAtMs }) =>
      seenAtMs > sinceMs ? [report] : [],
    );
  }

  /** Shuts the cluster down cleanly and saves it as a template. */
  async freeze(volumes: string): Promise<Template> {
    await this.sessions.close();
    const records = await this.#local.store.list();
    await this.#local.stop();
    await this.swarm.end('SIGTERM');
    await this.outside?.stop('SIGINT');
    this.bucket.save(join(this.root, BUCKET_FILE));
    // WAL segments are mostly zeros, and sparse files are much faster to copy.
    const options = ['-a', '--sparse=always'];
    await promisify(execFile)('cp', [...options, join(this.root, 'volumes'), volumes]);
    const { objects } = this.swarm;
    return { volumes, port: this.#port, records: records.filter(isOfCluster), objects };
  }

  /**
   * Runs a PostgreSQL client program as the superuser in a server's container, and returns its
   * output.
   */
  async program(server: string, name: string, ...options: readonly string[]): Promise<string> {
    const port = String(portsOf(this.#ports, server).postgres);
    const at = ['-h', '/run/pgswarm', '-p', port];
    return await this.swarm.container(server).run('timeout', '60', name, ...at, ...options);
  }

  get store(): Store {
    return this.#local.store;
  }

  get keys(): RootKeys {
    return this.#local.keys;
  }

  /** Connects over TCP, as an application does. */
  async acceptsLogin(server: string, user: string, password: string): Promise<boolean> {
    const port = portsOf(this.#ports, server).postgres;
    const client = new Client({
      host: '127.0.0.1',
      port,
      database: 'app',
      user,
      password,
      ssl: { rejectUnauthorized: false },
    });
    try {
      await client.connect();
      return true;
    } catch (error) {
      if (error instanceof DatabaseError && error.code === INVALID_PASSWORD) return false;
      throw error;
    } finally {
      await client.end();
    }
  }

  /** Returns the socket path of the server's preview, or null if there is none. */
  previewOn(server: string): string | null {
    const name = `.s.PGSQL.${portsOf(this.#ports, server).preview}`;
    const folder = this.swarm.runFolder(server);
    const found = readdirSync(folder, { recursive: true, encoding: 'utf8' });
    const path = found.find((each) => each.endsWith(name));
    return path === undefined ? null : join(folder, path);
  }

  /** Collects diagnostics: sessions, processes, the latest reports and the keys in the bucket. */
  async examine(): Promise<string> {
    const { operator } = this.#local;
    const seen = await Promise.resolve()
      .then(() => JSON.stringify(operator.getStatus(CLUSTER), null, 1))
      .catch(errorMessage);
    const answers = SERVERS.map(async (server) => {
      const answer = Promise.resolve().then(() =>
        this.program(server, 'psql', '-Atc', 'table pg_stat_activity'),
      );
      const running = Promise.resolve().then(() =>
        this.swarm.container(server).run('sh', '-c', PROCESSES),
      );
      const [activity, processes] = [answer.catch(errorMessage), running.catch(errorMessage)];
      return `${server}: ${await activity}\n${await processes}`;
    });
    return [...(await Promise.all(answers)), seen, [...this.bucket.objects.keys()].join('\n')].join(
      '\n\n',
    );
  }

  /** Stops and deletes the cluster. Saves its logs first if `logs` names a directory. */
  async close(logs: string | null): Promise<void> {
    await this.sessions.end();
    await this.probes.end();
    await this.swarm.end();
    await this.outside?.stop('SIGQUIT');
    this.bucket.close();
    await this.#local.stop();
    if (logs !== null) cpSync(join(this.root, 'logs'), logs, { recursive: true });
    rmSync(this.root, { recursive: true, force: true });
    this.#block.release();
  }

  #cliPorts(output: CliPorts['output']): CliPorts {
    const { store, operator } = this.#local;
    const noDocker = (): never => {
      throw new Error('Docker is not available in lifecycle tests');
    };
    const never = (): Promise<never> => Promise.resolve().then(noDocker);
    return {
      output,
      connect: () => ({
        store,
        operator: {
          cluster: (name) => Promise.resolve().then(() => operator.getStatus(name)),
          history: async (name, since) => await operator.controller(name).history(since ?? ''),
          recordings: never,
          credentials: never,
          superuser: () => Promise.resolve(LOCAL_SUPERUSER),
          authority: never,
          nextRootKey: never,
          git: () => Promise.resolve(null),
          version: () => Promise.resolve(version()),
          page: never,
          connectToPage: never,
          activity: never,
          clients: () => Promise.reject(new Error('sessions cannot be listed in this test')),
          overlayFaults: never,
          testNotifications: never,
        },
        installation: noDocker,
        images: () => ({ find: () => Promise.resolve(null) }) as unknown as ImageClient,
        observe: () => this.swarm.observe(),
        operatorImage: () => Promise.resolve(IMAGE),
        serviceLog: never,
        facts: () => ({}),
        collectDiagnostics: never,
        workloads: () => Promise.resolve({ services: [], tasks: [] }),
        readOutput: (command) =>
          relayDumpLocally(command, this.keys.controlKeys, (server) => ({
            host: this.#network.addressOf(server),
            port: portsOf(this.#ports, server).peers,
          })),
        createSecret: never,
        attachedTo: () => Promise.resolve(null),
        deployedClusters: () => Promise.resolve(new Map()),
        directReports: () => Promise.resolve([]),
        execute: (request) =>
          executeLocally(request, (server) => ({
            folder: this.swarm.runFolder(server),
            port: portsOf(this.#ports, server).postgres,
          })),
      }),
      signal: new AbortController().signal,
      now: () => new Date(),
      user: 'ann',
      clock: {
        monotonicMs: () => performance.now(),
        pause: async (ms) => {
          await pause(ms / HASTE);
          return true;
        },
      },
    };
  }
}

/**
 * Rewrites the ports in the saved configuration files, which servers use until their first
 * assignment.
 */
function movePorts(volumes: string, by: number): void {
  for (const volume of readdirSync(volumes)) {
    const data = join(volumes, volume, 'pgdata');
    const files = existsSync(data) ? readdirSync(data) : [];
    for (const file of files.filter((name) => name.endsWith('.conf'))) {
      const text = readFileSync(join(data, file), 'utf8');
      const moved = text.replace(/\bport( = '|=)(\d+)/g, (_, between: string, port: string) =>
        ['port', between, Number(port) + by].join(''),
      );
      // Overwrite the file in place to preserve its owner.
      writeFileSync(join(data, file), moved);
    }
  }
}

const needsPublisher = ({ cluster = CLUSTER, hasPublisher = true }: PlaceOptions): boolean =>
  hasPublisher && cluster === CLUSTER;

const isOfCluster = ({ name }: StoredRecord<unknown>): boolean => name !== LEADER_RECORD_NAME;

const ownPorts = (block: PortBlock): ServerPorts => ({
  ...{ postgres: block.next(), http: block.next(), peers: block.next(), preview: block.next() },
});

function portsOf(ports: Ports, server: string): ServerPorts {
  const own = ports[server];
  if (own === undefined) throw new Error(`${server} has no ports`);
  return own;
}

const mapValues = <T, R>(
  values: Readonly<Record<string, T>>,
  change: (value: T) => R,
): Readonly<Record<string, R>> =>
  Object.fromEntries(Object.entries(values).map(([name, value]) => [name, change(value)]));
