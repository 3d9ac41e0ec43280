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
    const text = `${server} has no copy of its own: all servers of ${cluster} use the same data on the shared storage.`;
    throw refusal('SharedStorage', text);
  }
  if (options.cancel === true) return await cancel(ports, cluster, server);
  const state = (await readState(store, cluster))?.value ?? null;
  refuseUnfit(state, server);
  const isReplacing = options.replaceData === true;
  if (isReplacing) refuseUnable(await loadCluster(ports, cluster), server);
  else refuseUnknown(state, server);
  const warning = isReplacing
    ? `PostgreSQL on ${server} is stopped, and its data is replaced by a new copy of the primary’s. What only ${server} has is lost.${waitingFor(state, spec, server)}`
    : `${server} is cloned again from the primary. What only its old volume holds is given up.`;
  if (options.yes !== true) await confirm(ports, { warning, word: server });
  await fileWish(ports, cluster, isReplacing ? replacing(ports, server) : filling(server));
  ports.output.print(
    isReplacing
      ? `${server} is cloned again. See how far it is: pgswarm status ${cluster}`
      : `${server} is cloned again as soon as its volume is seen to be empty.`,
  );
  if (!isReplacing) {
    const command = `pgswarm reclone ${cluster} ${server} --replace-data`;
    ports.output.note(`If it has data that is to be replaced: ${command}`);
  }
  return DONE;
}

function filling(server: string): Wish {
  return {
    verb: 'reclone',
    message: `a person has said that the data of ${server} is gone; it may be cloned again`,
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
    message: `${user} wants the data of ${server} to be replaced by a new copy of the primary’s`,
    grant: (state) => {
      refuseUnfit(state, server);
      return recloneRequested(volumeForgotten(state, server), server, { id, by: user });
    },
  };
}

async function cancel(ports: CliPorts, cluster: string, server: string): Promise<ExitCode> {
  const { before, after } = await fileWish(ports, cluster, {
    verb: 'reclone',
    message: `${ports.user} does not want the data of ${server} to be replaced any more`,
    grant: (state) => recloneEnded(state, server),
  });
  ports.output.print(
    before === after
      ? `No data of ${server} is to be replaced: there is nothing to end.`
      : `${server} keeps its data, unless the new copy is in its place already.`,
  );
  return DONE;
}

function waitingFor(state: ClusterState | null, spec: Spec, server: string): string {
  const why = state === null ? null : whyCommitsWait(state, spec, server);
  return why === null ? '' : ` ${why} until it streams again.`;
}

function refuseUnable({ view }: Known, name: string): void {
  const server = view.servers.find((each) => each.name === name);
  const because = server === undefined ? null : whyUnable(server, view);
  if (because !== null) throw refusal('VersionTooOld', `${because}.`);
}

function refuseUnfit(state: ClusterState | null, server: string): void {
  if (state?.primary === server) {
    const sentence = `${server} is the primary: it is what the others are cloned from. Declare another primary first.`;
    throw refusal('IsPrimary', sentence);
  }
  if (state?.change?.to === server) {
    throw refusal('SwitchoverUnderWay', `${server} is about to become primary.`);
  }
}

/** A server whose volume was never recorded, or already forgotten, is cloned automatically. */
function refuseUnknown(state: ClusterState | null, server: string): void {
  if (state?.volumes[server] === undefined) {
    throw refusal('NothingKnown', `No data of ${server} is on record: it is cloned by itself.`);
  }
}
