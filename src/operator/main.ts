/** Operator entry point: wires up Docker, the store, leader election, the API and spec sources. */
import { randomUUID } from 'node:crypto';
import { type Server } from 'node:http';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { elapsedMs } from '../adapters/clock';
import { openLocalServer, type LocalPorts } from '../adapters/control/local-server';
import { type Route } from '../adapters/control/routes';
import { createControlServer, OPERATORS } from '../adapters/control/server';
import { createLog, type Log } from '../adapters/log';
import { serveMetrics } from '../adapters/metrics/metrics-server';
import { mountedLogins, type RegistryAuth } from '../adapters/registry-secrets';
import { openDocker, requireManager, type Docker } from '../adapters/swarm/docker';
import { finishMove, moveLead } from '../adapters/swarm/lead';
import { type SecretValue } from '../adapters/swarm/apply';
import {
  ensureNextRootKey,
  mountRootKey,
  settleRootKey,
  type Mounted,
} from '../adapters/swarm/root-key';
import { createStore } from '../adapters/swarm/store';
import { createSwarm } from '../adapters/swarm/swarm';
import { messageOf } from '../core/errors';
import { type Parsed as GitSource } from '../core/git/settings';
import { OPERATOR_PORT, OPERATOR_SOCKET } from '../core/names';
import { operatorCall, OPERATOR_USAGE } from './arguments';
import { cliRoutes, nextKeyRoute, pushRoute } from './cli-routes';
import { parseEnvironment, type OperatorEnvironment } from './environment';
import { followGit } from './git/source';
import { serveWebhook } from './git/webhook';
import { FileJournal } from './journal';
import { Keyring } from './keyring';
import { Leadership } from './leadership';
import { measuredStore } from './measured';
import { Operator } from './operator';
import { OperatorMetrics } from './operator-metrics';
import { SwarmLead } from './swarm-lead';
import { pageAccess, servePage, type PageAccess } from './page';
import { type Clock, type Swarm } from '../core/ports';
import { instanceImage, ownAddress, untilItWorks } from './surroundings';
import { watchFolder } from './folder/watched-folder';
import { keepMounted } from './root-key-mount';

const clock: Clock = { monotonicMs: () => elapsedMs(), now: () => new Date() };

/** Retry interval for mounting the root key and for cleaning up after its rotation. */
const SETTLE_EVERY_MS = 5_000;

/** `pgswarm operator`: runs until SIGTERM. */
export async function runOperator(
  args: readonly string[],
  surroundings: NodeJS.ProcessEnv,
): Promise<number> {
  const call = operatorCall(args, surroundings);
  if (call.kind === 'usage') {
    process.stdout.write(OPERATOR_USAGE);
    return 0;
  }
  const environment = parseEnvironment(call.environment);
  const log = createLog({ component: 'operator', node: environment.node });
  const docker = openDocker();
  await untilItWorks(log, () => requireManager(docker));
  const address = await untilItWorks(log, ownAddress);
  const image = await untilItWorks(log, () => instanceImage(docker, environment.image));
  const parts = assemble(docker, log, { address, image, environment });
  const close = await serve(parts, { address, metricsAt: environment.metricsPort });
  parts.leadership.start();
  log.info('Operator started', { address, image });

  await terminated();
  log.info('Shutting down; another operator will take over');
  for (const source of parts.sources) source.stop();
  parts.operator.lose();
  await parts.leadership.release();
  close();
  return 0;
}

interface Parts {
  readonly operator: Operator;
  readonly leadership: Leadership;
  readonly keyring: Keyring;
  readonly swarm: Swarm;
  /** The spec sources, which run only on the leading operator. */
  readonly sources: readonly Source[];
  readonly git: GitSource;
  readonly routes: readonly Route[];
  readonly page: PageAccess | null;
  readonly metrics: OperatorMetrics;
  readonly log: Log;
}

interface Source {
  start(): void;
  stop(): void;
}

interface Settings {
  readonly address: string;
  readonly image: string;
  readonly environment: OperatorEnvironment;
}

function assemble(docker: Docker, log: Log, settings: Settings): Parts {
  const { address, image, environment } = settings;
  const { node, history, git } = environment;
  const metrics = new OperatorMetrics();
  const store = measuredStore(createStore(docker), metrics);
  const keyring = new Keyring({ store, clock });
  const valueOf: SecretValue = ({ cluster, purpose }) => {
    const uid = operator.uidOf(cluster);
    return uid === null ? null : keyring.valueOf(cluster, uid, purpose);
  };
  const swarm = createSwarm(docker, clock, valueOf, registryLogins(log));
  const leadership: Leadership = new Leadership({
    store,
    clock,
    log,
    // Use a new ID at each start, so a restarted operator is not mistaken for its predecessor.
    self: { holder: `${node}-${randomUUID()}`, address, node },
    onLead: (epoch, areLeasesOver) => void lead(epoch, areLeasesOver),
    onLose: () => {
      for (const source of sources) source.stop();
      operator.lose();
    },
  });
  const operator: Operator = new Operator({
    store,
    swarm,
    clock,
    log,
    image,
    node,
    leadership,
    newUid: randomUUID,
    meter: metrics,
    swarmLead: swarmLeadOf(docker, log, environment.movesSwarmLead),
    ...(history === null ? {} : { journal: new FileJournal(history, log) }),
    fingerprints: (cluster, uid) => keyring.fingerprints(cluster, uid),
  });
  const { allowed } = environment;
  const surroundings = { store, swarm, operator, log, clock, allowed };
  const folder = watchFolder(environment.watch, surroundings);
  const run = join(dirname(OPERATOR_SOCKET), 'git');
  const folders = { cache: environment.gitCache, run };
  const repository = followGit(git, { ...surroundings, folders });
  const sources = [folder, repository].filter((source) => source !== null);
  const page = pageAccess(environment.page, keyring);
  const routes = [
    ...cliRoutes(operator, keyring, page),
    nextKeyRoute(async () => await ensureNextRootKey(docker)),
    pushRoute(() => repository?.look()),
  ];
  const lead = async (epoch: number, areLeasesOver: boolean): Promise<void> => {
    if (keyring.rootKey === null) {
      const mount = async (): Promise<Mounted> => await mountRootKey(docker);
      const isLeading = (): boolean => leadership.isLeading();
      await keepMounted({ mount, isLeading, log, everyMs: SETTLE_EVERY_MS });
      return;
    }
    await operator.lead(epoch, areLeasesOver);
    if (!leadership.isLeading()) return;
    for (const source of sources) source.start();
    void settleKeys(keyring.rootKey);
  };
  const settleKeys = async (rootKey: Buffer): Promise<void> => {
    while (leadership.isLeading()) {
      const isDone = await settleRootKey(docker, rootKey).catch((error: unknown) => {
        log.warn('Could not check or clean up the root key secrets; retrying', {
          error: messageOf(error),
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
    statusOf: (cluster) => operator.controller(cluster).status(),
  });
  return { operator, leadership, keyring, swarm, sources, git, routes, page, metrics, log };
}

const swarmLeadOf = (docker: Docker, log: Log, isWanted: boolean): SwarmLead =>
  new SwarmLead({
    isWanted,
    move: async (id) => await moveLead(docker, id),
    finish: async (id) => await finishMove(docker, id),
    log,
  });

/** Loads registry credentials for cluster services. An invalid secret only causes a warning. */
const registryLogins = (log: Log): RegistryAuth =>
  mountedLogins((file) =>
    log.warn('Ignoring a registry secret that is not a Docker config.json file with credentials', {
      file,
    }),
  );

interface Listening {
  readonly address: string;
  /** The metrics port, or null if metrics are disabled. */
  readonly metricsAt: number | null;
}

/**
 * Starts the listeners for instance managers, other operators, the CLI, metrics, the web page and
 * webhooks. Returns a function that closes them all.
 */
async function serve(parts: Parts, { address, metricsAt }: Listening): Promise<() => void> {
  const { operator, keyring, swarm, metrics, page, git, log } = parts;
  const local = localPorts(parts);
  const { routes, notLeader, operatorKey } = local;
  const control = createControlServer({
    keyOf: async (cluster) =>
      cluster === OPERATORS ? operatorKey() : keyring.controlKeys(cluster, operator.uidOf(cluster)),
    knownKeyOf: (cluster) =>
      cluster === OPERATORS
        ? operatorKey()
        : keyring.knownControlKeys(cluster, operator.uidOf(cluster)),
    onReport: (report) => operator.report(report),
    waitForChange: (cluster, request, signal) => operator.waitForChange(cluster, request, signal),
    notLeader,
    routes,
    log,
  });
  const host = address.split(':')[0] ?? '';
  control.listen(OPERATOR_PORT, host);
  const exposed = await expose(metrics, { port: metricsAt, host }, log);
  const socket = await openLocalServer(local);
  const closePage = servePage(page, local);
  const closeWebhook = serveWebhook(git, local);
  const stopWatching = swarm.watch((what) => operator.changed(what));
  return () => {
    stopWatching();
    closePage();
    closeWebhook();
    socket.close();
    control.close();
    control.closeAllConnections();
    exposed?.close();
    exposed?.closeAllConnections();
  };
}

/** Starts the metrics server. Failure is not fatal, because the clusters must still be managed. */
async function expose(
  { exposition }: OperatorMetrics,
  { port, host }: { readonly port: number | null; readonly host: string },
  log: Log,
): Promise<Server | null> {
  if (port === null) return null;
  try {
    return await serveMetrics({ port, host }, exposition, log);
  } catch (error) {
    log.error('Could not start the metrics server', { host, port, message: messageOf(error) });
    return null;
  }
}

const localPorts = ({ leadership, keyring, routes, log }: Parts): LocalPorts => ({
  routes,
  notLeader: () =>
    leadership.isLeading() ? null : { notLeader: true, leader: leadership.leaderAddress() },
  operatorKey: () => keyring.operatorKeys,
  log,
});

function terminated(): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve());
  });
}
