/** The instance manager's composition root. */
import { randomUUID } from 'node:crypto';
import { type Server } from 'node:http';
import { ControlClient } from '../adapters/control/client';
import { withLocalConnection } from '../adapters/postgres/local-connection';
import { listClientSessions } from '../adapters/postgres/sessions';
import { resolveClients } from '../core/swarm/endpoint/clients';
import { createPeerServer } from '../adapters/control/peer-server';
import { startHealthServer } from './health-server';
import { Instance } from './instance';
import { isVolumeRejected, createVolumeCheckWorker } from './volume/startup';
import { openLedgerFile } from './outdated-state/ledger-file';
import { openBundle } from './major-upgrade/bundle';
import { createEarlierArchiveFinder } from './major-upgrade/earlier-archive-reader';
import { closeArchives, openArchives, type Dependencies } from './wiring/archives';
import { startUp, type BaseDependencies } from './wiring/dependencies';
import { assembleRuntime } from './wiring/runtime';
import { streamDump } from './backup/streamed-dump';
import { archiveAtShutdown } from './archive/last-wal';
import { serveArchive } from './archive/peer-service';

/** Runs until SIGTERM or SIGINT, waits for PostgreSQL to stop, and returns the exit code. */
export async function runInstance(variables: NodeJS.ProcessEnv): Promise<number> {
  const { base, volume, persisted } = await startUp(variables);
  const { environment, secrets, peers, metrics, ownAddress, supervisor, log } = base;
  const { cluster, server, operators, operatorPort } = environment;
  const dependencies = { ...base, ...(await openArchives(base)) };
  const instance: Instance = new Instance({
    identity: { cluster, server, bootId: randomUUID() },
    taskId: environment.taskId,
    volume,
    persisted,
    ledger: await openLedgerFile(environment.dataVolume, volume),
    stopGraceMs: environment.stopGraceMs,
    isStorageShared: environment.sharedFolder !== null,
    control: metrics.timed(
      new ControlClient({ cluster, key: secrets.controls, operators, operatorPort }),
    ),
    peers,
    log,
    ownAddress: (subnet) => ownAddress.getAddress(subnet),
    onInterruption: (reason) => metrics.interrupted(reason),
    assemble: (state, onChange) => {
      if (isVolumeRejected(volume)) {
        const exit = (): void => instance.terminate();
        supervisor.start(createVolumeCheckWorker(environment, log, state, exit));
      }
      return assembleRuntime({ ...dependencies, state, onChange });
    },
  });
  metrics.show(() => instance.health());
  const servers = [
    servePeers(dependencies, instance),
    await startHealthServer(environment.httpPort, () => instance.health(), metrics.exposition, log),
  ];
  await runUntilShutdown(instance, base);
  await archiveAtShutdown(dependencies.archive);
  for (const each of servers) {
    each.closeAllConnections();
    each.close();
  }
  supervisor.stop();
  await closeArchives(dependencies);
  peers.close();
  log.info('Instance manager stopped');
  return 0;
}

function servePeers(dependencies: Dependencies, instance: Instance): Server {
  const { environment, secrets, machine, archive, backups, endpoints, log } = dependencies;
  const { superusers, probes, scratchRestores } = dependencies;
  const { cluster, server, peerPort, volumeProblem, binDirectory } = environment;
  const awaitLatestCommits = (signal: AbortSignal) => backups.awaitLatestCommits(signal);
  const peerServer = createPeerServer({
    cluster,
    server,
    key: secrets.controls,
    onPromise: (request) => instance.promise(request),
    onSuperuser: (request) => superusers.open(request),
    onDump: (request) =>
      request.preview === null
        ? streamDump(request, { address: machine, binDirectory, awaitLatestCommits })
        : scratchRestores.requirePreview(request.preview).dump(request),
    onActivity: () => probes.inspectActivity(),
    onClients: async () => {
      const sessions = await withLocalConnection(machine, listClientSessions);
      return resolveClients(sessions, await endpoints.listClients(), environment);
    },
    findEarlierArchive: createEarlierArchiveFinder(
      environment.archiveVolume,
      () => archive.database?.systemIdentifier,
      log,
    ),
    openUpgradeBundle: (id) => openBundle(environment.dataVolume, id),
    archive: serveArchive(archive),
    backups,
    endpoints,
    log,
  });
  peerServer.on('error', ({ message }) => {
    log.error('Could not listen for requests from peers', { port: peerPort, error: message });
  });
  // Do not serve peers without the volume lock. Another container may be running as this server,
  // and it would not honor lease extensions granted by this process.
  return volumeProblem === null ? peerServer.listen(peerPort) : peerServer;
}

/**
 * Runs until a shutdown signal arrives or a rejected volume becomes usable. In the latter case, the
 * process must exit so that the entrypoint runs again.
 */
async function runUntilShutdown(instance: Instance, { log }: BaseDependencies): Promise<void> {
  const terminate = (signal: NodeJS.Signals): void => {
    log.info('Received a shutdown signal; stopping PostgreSQL', { signal });
    instance.terminate();
  };
  process.on('SIGTERM', terminate).on('SIGINT', terminate);
  await instance.run();
  process.off('SIGTERM', terminate).off('SIGINT', terminate);
}
