/**
 * Queries the lab's Swarm and operators in-process. Spawning `pgswarm` or `docker` for every poll
 * would use more CPU than the clusters under test.
 */
import { connectToSwarm } from '../../src/cli/operator/swarm-access';
import { loadCluster } from '../../src/cli/cluster';
import { type SwarmConnection } from '../../src/cli/ports';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { Docker } from '../../src/adapters/swarm/docker';
import { type Lab } from '../lab/lab';
import { attempt, type Result } from '../lab/shell';
import { watchPage } from './page-visitor';

export interface Container {
  readonly node: string;
  readonly id: string;
}

interface Manager {
  readonly address: string;
  readonly docker: Docker;
  readonly swarm: SwarmConnection;
}

/** A healthy node responds in milliseconds, and its page sends several updates a second. */
const NODE_TIMEOUT_MS = 3_000;
const at = (address: string) => ({ address, certificates: null });

export class LabObserver {
  readonly #lab: Lab;
  /** The manager that responded most recently. */
  #manager: Manager | null = null;

  constructor(lab: Lab) {
    this.#lab = lab;
  }

  /** Returns the address of a reachable manager, or null if there is none. */
  async manager(): Promise<string | null> {
    if (this.#manager !== null) {
      const { docker, address } = this.#manager;
      const isThere = docker.get('/nodes', { timeoutMs: NODE_TIMEOUT_MS }).then(
        () => true,
        () => false,
      );
      if (await isThere) return address;
    }
    const address = await this.#lab.manager();
    this.#manager =
      address === null
        ? null
        : { address, docker: new Docker(at(address)), swarm: connectToSwarm(at(address)) };
    return address;
  }

  /** Returns the cluster status, or null if it is currently unavailable. */
  async status(cluster: string): Promise<ClusterStatus | null> {
    if (this.#manager === null && (await this.manager()) === null) return null;
    const { swarm } = this.#manager!;
    const ports = { connect: () => swarm, now: () => new Date() };
    const known = await loadCluster(ports, cluster).catch(() => null);
    // Select a manager again for the next query.
    if (known === null || known.operatorError !== null) this.#manager = null;
    return known?.status ?? null;
  }

  /**
   * Yields status updates from the web UI's event stream, which is cheaper than polling. Ends
   * when the stream stops, for example because the operator exits.
   */
  async *changes(cluster: string, signal: AbortSignal): AsyncGenerator<ClusterStatus, void> {
    const nowMs = Date.now();
    const silence = new AbortController();
    let timer = setTimeout(() => silence.abort(), 2 * NODE_TIMEOUT_MS);
    try {
      if ((await this.manager()) === null) return;
      const { address, swarm } = this.#manager!;
      const { port, token } = await swarm.operator.page();
      const origin = `http://${new URL(address).hostname}:${port}`;
      const end = AbortSignal.any([signal, silence.signal]);
      for await (const { at, cluster: seen } of watchPage({ origin, token }, cluster, end)) {
        clearTimeout(timer);
        timer = setTimeout(() => silence.abort(), NODE_TIMEOUT_MS);
        if (seen !== null && Date.parse(at) >= nowMs) yield seen;
      }
    } catch {
      // The caller falls back to polling and then subscribes again.
      this.#manager = null;
    } finally {
      clearTimeout(timer);
      silence.abort();
    }
  }

  /** Reads a record from the store. */
  async record<T>(name: string): Promise<T> {
    if ((await this.manager()) === null) throw new Error('no manager in the lab is reachable');
    const record = await this.#manager!.swarm.store.read<T>(name);
    if (record === null) throw new Error(`there is no record ${name}`);
    return record.value;
  }

  /** The running containers of a service, with the node each is on. */
  async containers(service: string): Promise<readonly Container[]> {
    const found = await Promise.all(
      this.#lab.nodes().map(async (node) => {
        const ids = await this.#idsOn(node, service);
        return ids.map((id) => ({ node, id }));
      }),
    );
    return found.flat();
  }

  /** Falls back to running `docker ps` on the node if its daemon is unreachable. */
  async #idsOn(node: string, service: string): Promise<readonly string[]> {
    const label = `com.docker.swarm.service.name=${service}`;
    try {
      const docker = new Docker(at(this.#lab.docker(node)));
      const query = { filters: { label: [label], status: ['running'] } };
      const found = await docker.get('/containers/json', { query, timeoutMs: NODE_TIMEOUT_MS });
      return (found as { readonly Id: string }[]).map(({ Id }) => Id);
    } catch {
      const ps = ['docker', 'ps', '-q', '--no-trunc', '--filter', `label=${label}`];
      const { code, stdout } = await this.#lab.exec(node, ps);
      return code === 0 ? stdout.split('\n').filter((line) => line !== '') : [];
    }
  }

  /** Runs a command in a container, from within the node if its daemon is unreachable. */
  async inside({ node, id }: Container, argv: readonly string[]): Promise<Result> {
    const command = ['docker', 'exec', id, ...argv];
    const result = await attempt(['docker', '-H', this.#lab.docker(node), ...command.slice(1)]);
    const isUnreachable = /Cannot connect to the Docker daemon/i.test(result.stderr);
    return isUnreachable ? await this.#lab.exec(node, command) : result;
  }
}
