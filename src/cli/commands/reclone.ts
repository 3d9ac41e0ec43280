/** `pgswarm reclone`: clones a standby again from the primary. */
import { randomUUID } from 'node:crypto';
import { whyUnable } from '../../core/replication/reclone';
import { type Spec } from '../../core/spec/spec';
import { type ClusterState } from '../../core/state';
import { recloneEnded, recloneRequested } from '../../core/transitions/maintenance';
import { volumeForgotten } from '../../core/transitions/roles';
import { loadCluster, readSpec, readState, type Known } from '../cluster';
import { confirm } from '../confirm';
import { DONE, refusal, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { fileWish, type Wish } from '../record';
import { serverNamed, whyCommitsWait } from '../servers';

export interface RecloneOptions {
  readonly yes?: boolean;
  /** Clone even if the standby has data, and replace that data. */
  readonly replaceData?: boolean;
  readonly cancel?: boolean;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  server: string,
  options: RecloneOptions,
): Promise<ExitCode> {
  const { store } = ports.connect();
  const { spec } = (await readSpec(store, cluster)).value;
  serverNamed(spec, server);
  if (spec.sharedStorage !== undefined) {
    const text = `Cannot reclone ${server}: all servers of ${cluster} use the same data directory on shared storage.`;
    throw refusal('SharedStorage', text);
  }
  if (options.cancel === true) return await cancel(ports, cluster, server);
  const state = (await readState(store, cluster))?.value ?? null;
  refuseUnfit(state, server);
  const isReplacing = options.replaceData === true;
  if (isReplacing) refuseUnable(await loadCluster(ports, cluster), server);
  else refuseUnknown(state, server);
  const warning = isReplacing
    ? `PostgreSQL on ${server} will be stopped and its data replaced with a fresh copy from the primary. Any data that exists only on ${server} will be lost.${waitingFor(state, spec, server)}`
    : `${server} will be recloned from the primary. Any data that exists only on its old volume will be lost.`;
  if (options.yes !== true) await confirm(ports, { warning, word: server });
  await fileWish(ports, cluster, isReplacing ? replacing(ports, server) : filling(server));
  ports.output.print(
    isReplacing
      ? `Recloning ${server}. Check progress with: pgswarm status ${cluster}`
      : `${server} will be recloned as soon as it reports an empty data volume.`,
  );
  if (!isReplacing) {
    const command = `pgswarm reclone ${cluster} ${server} --replace-data`;
    ports.output.note(`To replace existing data on the volume, run: ${command}`);
  }
  return DONE;
}

function filling(server: string): Wish {
  return {
    verb: 'reclone',
    message: `a user confirmed that the data of ${server} is lost and allowed a reclone`,
    grant: (state) => {
      refuseUnfit(state, server);
      refuseUnknown(state, server);
      return volumeForgotten(state, server);
    },
  };
}

function replacing({ now, user }: CliPorts, server: string): Wish {
  const id = `${now().toISOString()} ${randomUUID().slice(0, 8)}`;
  return {
    verb: 'reclone',
    message: `${user} requested a reclone of ${server}, replacing its data`,
    grant: (state) => {
      refuseUnfit(state, server);
      return recloneRequested(volumeForgotten(state, server), server, { id, by: user });
    },
  };
}

async function cancel(ports: CliPorts, cluster: string, server: string): Promise<ExitCode> {
  const { before, after } = await fileWish(ports, cluster, {
    verb: 'reclone',
    message: `${ports.user} cancelled the reclone of ${server}`,
    grant: (state) => recloneEnded(state, server),
  });
  ports.output.print(
    before === after
      ? `No reclone of ${server} is pending.`
      : `Reclone cancelled. ${server} keeps its data unless the new copy has already replaced it.`,
  );
  return DONE;
}

function waitingFor(state: ClusterState | null, spec: Spec, server: string): string {
  const why = state === null ? null : whyCommitsWait(state, spec, server);
  return why === null ? '' : ` ${why} until ${server} is streaming again.`;
}

function refuseUnable({ view }: Known, name: string): void {
  const server = view.servers.find((each) => each.name === name);
  const because = server === undefined ? null : whyUnable(server, view);
  if (because !== null) throw refusal('VersionTooOld', `${because}.`);
}

function refuseUnfit(state: ClusterState | null, server: string): void {
  if (state?.primary === server) {
    const sentence = `Cannot reclone ${server} because it is the primary. Switch over to another server first.`;
    throw refusal('IsPrimary', sentence);
  }
  if (state?.change?.to === server) {
    throw refusal('SwitchoverUnderWay', `Cannot reclone ${server} because it is being promoted.`);
  }
}

/** A server whose volume was never recorded, or already forgotten, is cloned automatically. */
function refuseUnknown(state: ClusterState | null, server: string): void {
  if (state?.volumes[server] === undefined) {
    throw refusal(
      'NothingKnown',
      `No data volume is recorded for ${server}, so it will be cloned automatically.`,
    );
  }
}
