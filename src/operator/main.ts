/** Operator entry point: wires up Docker, the store, leader election, the API and spec sources. */
import { randomUUID } from 'node:crypto';
import { type Server } from 'node:http';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { elapsedMs } from '../adapters/clock';
import { startLocalApiServer, type LocalServerPorts } from '../adapters/control/local-server';
import { type ApiRoute } from '../adapters/control/routes';
import { createControlServer, OPERATOR_IDENTITY } from '../adapters/control/server';
import { createLog, type Log } from '../adapters/log';
import { serveMetrics } from '../adapters/metrics/metrics-server';
import { loadMountedRegistryAuth, type RegistryAuthLookup } from '../adapters/registry-secrets';
import { createDockerClient, requireSwarmManager, type Docker } from '../adapters/swarm/docker';
import {
  finishLeadershipTransfer,
  transferSwarmLeadership,
} from '../adapters/swarm/leadership-transfer';
import { type SecretValueProvider } from '../adapters/swarm/apply';
import {
  ensureNextRootKey,
  mountRootKey,
  finishRootKeyRotation,
  type RootKeyMountResult,
} from '../adapters/swarm/root-key';
import { createSwarmStore } from '../adapters/swarm/store';
import { createSwarmAdapter } from '../adapters/swarm/swarm';
import { errorMessage } from '../core/base/errors';
import { type GitSettingsResult as GitSource } from '../core/swarm/installation/git-settings';
import { OPERATOR_PORT, OPERATOR_SOCKET } from '../core/base/names';
import { parseOperatorArguments, OPERATOR_USAGE } from './arguments';
import {
  createCliRoutes,
  createNextRootKeyRoute,
  createGitRoutes,
  createNotificationTestRoute,
  createOverlayRoute,
} from './cli-routes';
import { parseOperatorEnvironment, type OperatorEnvironment } from './environment';
import { createGitPoller } from './git/source';
import { serveWebhook } from './git/webhook';
import { FileEventJournal } from './journal';
import { SharedJournal } from './shared-journal';
import { hasBypassableRules } from '../core/swarm/endpoint/private-network';
import { PrivateNetworkMonitor } from './private-network-monitor';
import { listAttachedServices } from '../adapters/swarm/attached-services';
import { Keyring } from './keyring';
import { LeaderElection } from './leadership';
import { instrumentStore } from './instrumentation';
import { Operator } from './operator';
import { OperatorMetrics } from './operator-metrics';
import { SwarmLeadershipBalancer } from './swarm-leadership-balancer';
import { createWebUiAccess, serveWebUi, type WebUiAccess } from './page';
import { type Clock, type Swarm } from '../core/model/ports';
import { resolveInstanceImage, retryUntilSuccess, waitForControlNetworkAddress } from './startup';
import { watchSpecDirectory } from './folder/watched-folder';
import { keepRootKeyMounted } from './root-key-mount';
import { mayRestartOperators } from './restart-gate';
import { ImageClient } from '../adapters/swarm/images';
import { Notifier, readReceivers } from './notifications/notifier';
import { readMtuOf } from '../adapters/machine';
import { listOverlayWarnings } from '../core/reporting/doctor/overlay-faults';
import { openOverlay, type Overlay } from './overlay';
import { listDeployedClusters, protectRecords } from '../adapters/swarm/record-guard';
import { listWorkloads } from '../adapters/swarm/diagnostics';
import { peerRunsCommands, RUNNING_COMMANDS_ROUTE, runsCommands } from './running-commands';
import { RecordGuard } from './record-guard';
import { TransitionKeeper } from './transition-keeper';

const clock: Clock = { monotonicMs: () => elapsedMs(), now: () => new Date() };

/** Retry interval for mounting the root key and for cleaning up after its rotation. */
const SETTLE_EVERY_MS = 5_000;

/** `pgswarm operator`: runs until SIGTERM. */
export async function runOperator(
  args: readonly string[],
  surroundings: NodeJS.ProcessEnv,
): Promise<number> {
  const call = parseOperatorArguments(args, surroundings);
  if (call.kind === 'usage') {
    process.stdout.write(OPERATOR_USAGE);
    return 0;
  }
  const environment = parseOperatorEnvironment(call.environment);
  const log = createLog({ component: 'operator', node: environment.node });
  const docker = createDockerClient();
  await retryUntilSuccess(log, () => requireSwarmManager(docker));
  const address = await waitForControlNetworkAddress(log);
  const image = await retryUntilSuccess(log, () => resolveInstanceImage(docker, environment.image));
  const mtu = await readMtuOf(hostOf(address));
  const parts = assemble(docker, log, { address, mtu, image, environment });
  const close = await serve(parts, { address, metricsAt: environment.metricsPort });
  parts.overlay.monitor.start();
  parts.leadership.start();
  log.info('Operator started', { address, image });

  await waitForTermination();
  log.info('Shutting down; another operator will take over');
  for (const source of parts.sources) source.stop();
  parts.operator.stopLeading();
  await parts.leadership.release();
  parts.overlay.close();
  close();
  return 0;
}

interface Components {
  readonly operator: Operator;
  readonly leadership: LeaderElection;
  readonly overlay: Overlay;
  readonly keyring: Keyring;
  readonly swarm: Swarm;
  /** The spec sources and the other tasks that run only on the operator leader. */
  readonly sources: readonly Source[];
  readonly git: GitSource;
  readonly routes: readonly ApiRoute[];
  readonly page: WebUiAccess | null;
  readonly metrics: OperatorMetrics;
  readonly log: Log;
}

interface Source {
  start(): void;
  stop(): void;
}

const hostOf = (address: string): string => address.split(':')[0] ?? '';

interface Settings {
  readonly address: string;
  /** The MTU of the control network, or null if it is unknown. */
  readonly mtu: number | null;
  readonly image: string;
  readonly environment: OperatorEnvironment;
}

function assemble(docker: Docker, log: Log, settings: Settings): Components {
  const { address, mtu, image, environment } = settings;
  const { node, history, git, notifyFile } = environment;
  const metrics = new OperatorMetrics();
  const store = instrumentStore(createSwarmStore(docker), metrics);
  const keyring = new Keyring({ store, clock });
  const valueOf: SecretValueProvider = ({ cluster, purpose }) => {
    const uid = operator.uidOf(cluster);
    return uid === null ? null : keyring.valueOf(cluster, uid, purpose);
  };
  const swarm = createSwarmAdapter(docker, clock, valueOf, registryLogins(log));
  const overlay = openOverlay({
    docker,
    mtu,
    clock,
    log,
    self: { node, address: hostOf(address) },
    keys: () => keyring.operatorKeys,
    onView: (view, isConfirmed) => operator.noticeOverlay(view, isConfirmed),
  });
  const journal =
    history === null
      ? null
      : new SharedJournal({
          own: new FileEventJournal(history, log),
          peers: () => overlay.monitor.peers().map((host) => `${host}:${OPERATOR_PORT}`),
          keys: () => keyring.operatorKeys,
          log,
        });
  const leadership: LeaderElection = new LeaderElection({
    store,
    clock,
    log,
    isImpaired: () => keyring.rootKey === null || overlay.monitor.isCutOff(),
    // Use a new ID at each start, so a restarted operator is not mistaken for its predecessor.
    self: { holder: `${node}-${randomUUID()}`, address, node },
    onElected: (epoch, haveLeasesExpired) => void lead(epoch, haveLeasesExpired),
    onLeadershipLost: () => {
      for (const source of sources) source.stop();
      operator.stopLeading();
      journal?.forget();
    },
  });
  const deployedClusters = (): ReturnType<typeof listDeployedClusters> =>
    listDeployedClusters(docker);
  const guard = new RecordGuard({
    store,
    log,
    deployedClusters,
    protect: (records) => protectRecords(docker, records),
  });
  const swarmLead = createSwarmLeaderMover({ docker, log, keyring, overlay }, environment);
  const operator: Operator = new Operator({
    store: guard.store,
    deployedClusters,
    unrecordedClusters: () => guard.unrecorded,
    swarm,
    clock,
    log,
    image,
    node,
    leadership,
    newUid: randomUUID,
    meter: metrics,
    swarmLead,
    swarmLeadAdvice: () => swarmLead.advice,
    ...(journal === null ? {} : { journal }),
    fingerprints: (cluster, uid) => keyring.fingerprints(cluster, uid),
    backdate: (cluster, condition) => transitions.backdate(cluster, condition),
    onRecords: (record, state) => repository?.noticeRecords(record, state),
    warnings: (cluster) => [
      ...networks.warnings(cluster),
      ...guard.warnings(),
      ...swarmLead.warnings(),
      ...listOverlayWarnings(overlay.monitor.faults()),
      ...(notifier?.warnings() ?? []),
    ],
  });
  const statuses = (): ReturnType<Operator['statuses']> => operator.statuses();
  const notifier: Notifier | null =
    notifyFile === null
      ? null
      : new Notifier(readReceivers(notifyFile), { store, clock, log, statuses });
  const transitions: TransitionKeeper = new TransitionKeeper({ store, clock, log, statuses });
  const networks: PrivateNetworkMonitor = new PrivateNetworkMonitor({
    specs: () =>
      operator.clusters().flatMap((name) => {
        const { view } = operator.controller(name);
        return view !== null && hasBypassableRules(view) ? [view.spec] : [];
      }),
    attachedTo: (network) => listAttachedServices(docker, network),
    log,
  });
  const { allowed } = environment;
  const images = new ImageClient(docker, new AbortController().signal);
  const surroundings = {
    store,
    swarm,
    images,
    operator,
    log,
    clock,
    allowed,
    operatorImage: image,
  };
  const directoryWatcher = watchSpecDirectory(environment.watch, surroundings);
  const run = join(dirname(OPERATOR_SOCKET), 'git');
  const folders = { cache: environment.gitCache, run };
  const repository = createGitPoller(git, { ...surroundings, folders });
  const sources = [guard, directoryWatcher, repository, notifier, transitions, networks].filter(
    (source) => source !== null,
  );
  const page = createWebUiAccess(environment.page, keyring);
  const routes = [
    ...createCliRoutes(operator, keyring, page),
    createNextRootKeyRoute(async () => await ensureNextRootKey(docker)),
    ...createGitRoutes(repository),
    createNotificationTestRoute(notifier),
    createOverlayRoute(overlay.monitor),
    RUNNING_COMMANDS_ROUTE,
    ...(journal === null ? [] : [journal.route]),
  ];
  let latestEpoch = 0;
  const lead = async (epoch: number, haveLeasesExpired: boolean): Promise<void> => {
    latestEpoch = epoch;
    if (keyring.rootKey === null) {
      const mount = async (): Promise<RootKeyMountResult> => await mountRootKey(docker);
      const isLeading = (): boolean => leadership.isLeading() && latestEpoch === epoch;
      const resign = (): void =>
        leadership.resign({
          successor: null,
          because: 'This operator does not have the root key.',
        });
      await keepRootKeyMounted({ mount, isLeading, resign, log, intervalMs: SETTLE_EVERY_MS });
      return;
    }
    await operator.startLeading(epoch, haveLeasesExpired);
    if (!leadership.isLeading()) return;
    for (const source of sources) source.start();
    void finishKeyRotation(keyring.rootKey);
  };
  const finishKeyRotation = async (rootKey: Buffer): Promise<void> => {
    const attempt = async (): Promise<boolean> =>
      (await mayRestartOperators(store)) && (await finishRootKeyRotation(docker, rootKey));
    while (leadership.isLeading()) {
      const isDone = await attempt().catch((error: unknown) => {
        log.warn('Could not check or clean up the root key secrets; retrying', {
          error: errorMessage(error),
        });
        return false;
      });
      if (isDone) return;
      await sleep(SETTLE_EVERY_MS);
    }
  };
  metrics.show({
    leadingLeftMs: () => leadership.leftMs(),
    clusters: () => operator.clusters(),
    statusOf: (cluster) => operator.informedStatus(cluster),
  });
  return {
    operator,
    leadership,
    overlay,
    keyring,
    swarm,
    sources,
    git,
    routes,
    page,
    metrics,
    log,
  };
}

const createSwarmLeaderMover = (
  {
    docker,
    log,
    keyring,
    overlay,
  }: Pick<Components, 'log' | 'keyring' | 'overlay'> & { readonly docker: Docker },
  { movesSwarmLead, node }: OperatorEnvironment,
): SwarmLeadershipBalancer =>
  new SwarmLeadershipBalancer({
    isEnabled: movesSwarmLead,
    move: async (id) => await transferSwarmLeadership(docker, id),
    finish: async (id) => await finishLeadershipTransfer(docker, id),
    workloads: () => listWorkloads(docker),
    runsCommands: (hostname) =>
      hostname === node
        ? runsCommands()
        : peerRunsCommands(keyring.operatorKeys, overlay.monitor.addressOn(hostname)),
    nowMs: elapsedMs,
    log,
  });

/** Loads registry credentials for cluster services. An invalid secret only causes a warning. */
const registryLogins = (log: Log): RegistryAuthLookup =>
  loadMountedRegistryAuth((file) =>
    log.warn(
      'Ignoring an invalid registry secret: expected a Docker config.json file containing credentials, saved as UTF-8',
      {
        file,
      },
    ),
  );

interface ListenOptions {
  readonly address: string;
  /** The metrics port, or null if metrics are disabled. */
  readonly metricsAt: number | null;
}

/**
 * Starts the listeners for instance managers, other operators, the CLI, metrics, the web UI and
 * webhooks. Returns a function that closes them all.
 */
async function serve(
  parts: Components,
  { address, metricsAt }: ListenOptions,
): Promise<() => void> {
  const { operator, keyring, swarm, metrics, page, git, log } = parts;
  const local = localPorts(parts);
  const { routes, notLeader, operatorKey } = local;
  const control = createControlServer({
    keyOf: async (cluster) =>
      cluster === OPERATOR_IDENTITY
        ? operatorKey()
        : keyring.controlKeys(cluster, operator.uidOf(cluster)),
    knownKeyOf: (cluster) =>
      cluster === OPERATOR_IDENTITY
        ? operatorKey()
        : keyring.knownControlKeys(cluster, operator.uidOf(cluster)),
    onReport: (report) => operator.report(report),
    waitForChange: (cluster, request, signal) => operator.waitForChange(cluster, request, signal),
    notLeader,
    routes,
    log,
  });
  const host = hostOf(address);
  control.listen(OPERATOR_PORT, host);
  const metricsServer = await startMetricsServer(metrics, { port: metricsAt, host }, log);
  const socket = await startLocalApiServer(local);
  const closePage = serveWebUi(page, local);
  const closeWebhook = serveWebhook(git, local);
  const stopWatching = swarm.watch((what) => operator.changed(what));
  return () => {
    stopWatching();
    closePage();
    closeWebhook();
    socket.close();
    control.close();
    control.closeAllConnections();
    metricsServer?.close();
    metricsServer?.closeAllConnections();
  };
}

/** Starts the metrics server. Failure is not fatal, because the clusters must still be managed. */
async function startMetricsServer(
  { exposition }: OperatorMetrics,
  { port, host }: { readonly port: number | null; readonly host: string },
  log: Log,
): Promise<Server | null> {
  if (port === null) return null;
  try {
    return await serveMetrics({ port, host }, exposition, log);
  } catch (error) {
    log.error('Could not start the metrics server', { host, port, message: errorMessage(error) });
    return null;
  }
}

const localPorts = ({
  leadership,
  overlay,
  keyring,
  routes,
  log,
}: Components): LocalServerPorts => ({
  routes,
  notLeader: () =>
    leadership.isLeading() ? null : { notLeader: true, leader: leadership.leaderAddress() },
  operatorKey: () => keyring.operatorKeys,
  networkProblems: () =>
    listOverlayWarnings(overlay.monitor.faults()).map(({ message }) => message),
  log,
});

function waitForTermination(): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve());
  });
}
