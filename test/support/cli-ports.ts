/** Fake CLI dependencies, backed by an in-memory store and a simulated cluster. */
import { Readable } from 'node:stream';
import { collectSwarmDiagnostics, type DockerReader } from '../../src/adapters/swarm/diagnostics';
import { type ImageClient } from '../../src/adapters/swarm/images';
import { version } from '../../src/adapters/version';
import { OperatingError } from '../../src/core/base/errors';
import { type HistoryEntry } from '../../src/core/reconcile/history';
import { specRecordName, stateRecordName } from '../../src/core/base/names';
import { type ObservedNode, type ObservedSwarm } from '../../src/core/model/observation';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import { type Spec } from '../../src/core/model/spec/spec';
import { type ClusterState } from '../../src/core/model/state';
import { plainTextStyler, type CliOutput } from '../../src/cli/text/output';
import { type CliPorts, type OperatorClient, type SwarmConnection } from '../../src/cli/ports';
import { MemoryStore } from './memory-store';
import { node } from './swarm-objects';
import { empty, settle, withSwarm } from './world';
import { type Workloads } from '../../src/core/reporting/doctor/other-services';

/** The CLI's clock is two minutes later than the model's clock. */
const NOW = new Date('2026-01-01T00:12:00.000Z');

const NODES: readonly ObservedNode[] = [
  node({ id: 'id-n1', hostname: 'n1', address: '192.0.2.1', labels: { pgswarm: 'here' } }),
  node({ id: 'id-n2', hostname: 'n2', address: '192.0.2.2' }),
  node({ id: 'id-n3', hostname: 'n3', address: '192.0.2.3', labels: { rack: 'c' } }),
];

/** Simulates a cluster on these nodes until it matches its spec. */
export const running = (spec: Spec): ClusterSnapshot =>
  settle(withSwarm(empty(spec), { nodes: NODES })).situation;

/** Records stdout and stderr interleaved, as they would appear in a terminal. */
export function recordingOutput(answer: string | null = null): CliOutput & { text(): string } {
  const lines: string[] = [];
  return {
    isTerminal: false,
    print: (text) => void lines.push(text),
    note: (text) => void lines.push(text),
    redraw: (text) => void lines.push(text),
    prompt: () => Promise.resolve(answer),
    paint: plainTextStyler,
    text: () => lines.join('\n'),
  };
}

export interface World {
  readonly store: MemoryStore;
  /** Null simulates an unreachable operator. */
  readonly situation: ClusterSnapshot | null;
  /** The logs, keyed by service name. */
  readonly logs?: Readonly<Record<string, string>>;
  /** Returns the stored event history. If omitted, history requests fail. */
  readonly history?: (since: string | null) => Promise<readonly HistoryEntry[]>;
  readonly credentials?: OperatorClient['credentials'];
  readonly workloads?: Workloads;
  readonly readOutput?: SwarmConnection['readOutput'];
  /** The Docker secrets, keyed by name. */
  readonly secrets?: Map<string, string>;
  /** The Docker API for `doctor` and `init`. If omitted, their queries fail. */
  readonly docker?: DockerReader;
  /** The environment variables of each local image. */
  readonly images?: Readonly<Record<string, readonly string[]>>;
  /** Advances the simulation between two status requests. If omitted, the cluster never changes. */
  readonly acts?: (situation: ClusterSnapshot) => ClusterSnapshot;
}

/** Advances the simulation until no work remains. */
export const acts = (situation: ClusterSnapshot): ClusterSnapshot => settle(situation).situation;

/** Creates a clock whose pauses return immediately. */
function createInstantClock(): CliPorts['clock'] {
  let nowMs = 0;
  return {
    monotonicMs: () => nowMs,
    pause: (ms) => {
      nowMs += ms;
      return Promise.resolve(true);
    },
  };
}

const EMPTY_SWARM: ObservedSwarm = {
  seenAtMs: 0,
  nodes: NODES,
  services: [],
  networks: [],
  secrets: [],
  tasks: [],
};

/** Creates a Swarm that runs this cluster. Null creates an empty Swarm without an operator. */
export async function world(situation: ClusterSnapshot | null): Promise<World> {
  const store = new MemoryStore();
  if (situation !== null) {
    const { cluster } = situation.record.spec;
    await store.create(specRecordName(cluster), situation.record);
    await store.create(stateRecordName(cluster), situation.state);
  }
  return { store, situation };
}

/** Advances the simulation from the stored state, which includes changes made by CLI commands. */
async function actOn({ store, acts }: World, situation: ClusterSnapshot): Promise<ClusterSnapshot> {
  const record = await store.read<ClusterState>(stateRecordName(situation.record.spec.cluster));
  if (acts === undefined || record === null) return situation;
  const after = acts({ ...situation, state: record.value });
  await store.update(record, after.state);
  return after;
}

/** Adds the frame header of Docker's multiplexed log stream. */
function framed(text: string | undefined): Promise<NodeJS.ReadableStream> | undefined {
  if (text === undefined) return undefined;
  const header = Buffer.from([1, 0, 0, 0, 0, 0, 0, 0]);
  header.writeUInt32BE(Buffer.byteLength(text), 4);
  return Promise.resolve(Readable.from([Buffer.concat([header, Buffer.from(text)])]));
}

const FACTS = {
  version: () => Promise.resolve({ Version: '26.1.5' }),
  info: () => Promise.resolve({ HttpProxy: 'http://proxy:kupfer@192.0.2.9:3128', NCPU: 2 }),
};

export function portsOf(world: World, output: CliOutput): CliPorts {
  const { store, credentials, history, secrets } = world;
  let { situation } = world;
  const silent = (): Promise<never> =>
    Promise.reject(new OperatingError('refused', 'OperatorMissing', 'No operator is running.'));
  const unknown = (): Promise<never> =>
    Promise.reject(new OperatingError('refused', 'UnknownCluster', 'The cluster does not exist.'));
  const noSwarm = (): never => {
    throw new OperatingError('refused', 'NoSwarm', 'This node is not part of a Swarm.');
  };
  const find: ImageClient['find'] = (name) => {
    const environment = world.images?.[name];
    const seen = {
      createdAt: '',
      layers: [],
      architecture: 'amd64',
      digests: [],
      environment: environment ?? [],
    };
    return Promise.resolve(environment === undefined ? null : seen);
  };
  const access: SwarmConnection = {
    store,
    operator: {
      cluster: async (name) => {
        if (situation === null) return silent();
        if (situation.record.spec.cluster !== name) return unknown();
        const { observation, nowMs } = situation;
        situation = await actOn(world, situation);
        return { status: null, observation, nowMs };
      },
      history: (_, since) => history?.(since) ?? silent(),
      recordings: () => Promise.resolve([]),
      credentials: credentials ?? silent,
      superuser: credentials ?? silent,
      authority: silent,
      nextRootKey: silent,
      git: () => Promise.resolve(null),
      activity: () => Promise.resolve({ states: {}, transactionsPerSecond: null, sessions: [] }),
      clients: () => Promise.resolve({ groups: [], unread: [] }),
      overlayFaults: () => Promise.resolve([]),
      testNotifications: () => Promise.resolve([]),
      version: () => (situation === null ? silent() : Promise.resolve(version())),
      connectToPage: silent,
      page: () => Promise.resolve({ port: 7780, token: '0123456789abcdef0123456789abcdef' }),
    },
    createSecret: (name, value) => Promise.resolve(void secrets?.set(name, value)),
    attachedTo: () => Promise.resolve(null),
    deployedClusters: () =>
      Promise.resolve(
        new Map(situation?.state == null ? [] : [[situation.state.cluster, situation.state.uid]]),
      ),
    directReports: () => Promise.resolve([]),
    installation: noSwarm,
    images: () => ({ find }) as unknown as ImageClient,
    observe: (cluster) => {
      const seen = situation?.observation.swarm ?? EMPTY_SWARM;
      const isOwn = situation?.record.spec.cluster === cluster;
      const { nodes, networks } = seen;
      return Promise.resolve(isOwn ? seen : { ...EMPTY_SWARM, nodes, networks });
    },
    operatorImage: () => Promise.resolve('pgswarm:test'),
    serviceLog: (service) => framed(world.logs?.[service]) ?? silent(),
    facts: () => FACTS,
    collectDiagnostics: () => collectSwarmDiagnostics(world.docker ?? { get: silent }),
    workloads: () => Promise.resolve(world.workloads ?? { services: [], tasks: [] }),
    readOutput: world.readOutput ?? silent,
    execute: silent,
  };
  const { signal } = new AbortController();
  return {
    output,
    connect: () => access,
    signal,
    now: () => NOW,
    user: 'ada',
    clock: createInstantClock(),
  };
}
