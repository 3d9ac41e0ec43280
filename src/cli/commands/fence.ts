/**
 * `pgswarm fence` stops PostgreSQL on a server and prevents it from restarting. `pgswarm unfence`
 * allows it to start again.
 */
import { type Spec } from '../../core/model/spec/spec';
import { type ClusterState } from '../../core/model/state';
import { markServerFenced, markServerUnfenced } from '../../core/reconcile/transitions/maintenance';
import { readActiveSpec, readState } from '../cluster';
import { requireConfirmation } from '../confirm';
import { type CliPorts } from '../ports';
import { submitRequest } from '../submit-request';
import { requireServer, explainBlockedCommits } from '../servers';

export interface FenceOptions {
  readonly yes?: boolean;
}

export async function runFence(
  ports: CliPorts,
  cluster: string,
  server: string,
  options: FenceOptions,
): Promise<void> {
  const { store } = ports.connect();
  const spec = await readActiveSpec(store, cluster);
  requireServer(spec, server);
  const state = (await readState(store, cluster))?.value ?? null;
  const warning = state === null ? null : fencingWarning(state, spec, server);
  if (warning !== null) await requireConfirmation(ports, warning, server, options.yes);
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'fence',
    message: `${ports.user} fenced ${server}`,
    operation: { kind: 'fence', server },
    grant: (record) => (record.fenced.includes(server) ? record : markServerFenced(record, server)),
  });
  const { output } = ports;
  output.print(
    before === after
      ? `${server} is already fenced.`
      : `${server} is fenced: PostgreSQL will be stopped and will not restart.`,
  );
  output.print(`Undo with: pgswarm unfence ${cluster} ${server}`);
}

export async function runUnfence(ports: CliPorts, cluster: string, server: string): Promise<void> {
  const { store } = ports.connect();
  const spec = await readActiveSpec(store, cluster);
  // Allow unfencing a server that has been removed from the spec, so that the server is not still
  // fenced if it is added back later.
  const fenced = (await readState(store, cluster))?.value.fenced ?? [];
  if (!fenced.includes(server)) requireServer(spec, server);
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'unfence',
    message: `${ports.user} unfenced ${server}`,
    grant: (state) => (state.fenced.includes(server) ? markServerUnfenced(state, server) : state),
  });
  ports.output.print(
    before === after
      ? `${server} is not fenced.`
      : `${server} is unfenced: PostgreSQL will start again. See: pgswarm status ${cluster}`,
  );
}

/**
 * Describes how fencing the server would affect writes. Returns null if writes would be unaffected.
 */
function fencingWarning(state: ClusterState, spec: Spec, server: string): string | null {
  if (state.fenced.includes(server)) return null;
  if (state.primary === server) {
    return `${server} is the primary. Fencing it does not trigger a failover, so all writes will stop until you unfence it or promote another server.`;
  }
  const why = explainBlockedCommits(state, spec, server);
  return why === null ? null : `${why} until ${server} is unfenced.`;
}
