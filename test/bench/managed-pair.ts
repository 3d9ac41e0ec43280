/** A pgswarm cluster that switches over by applying an edited cluster file, as a user would. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dump, load } from 'js-yaml';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { type Installation } from './installation';
import { withDirectAccess } from '../support/documents';

/** The switchover result that `pgswarm status` reports. */
export interface Reported {
  readonly writeGapMs: number | null;
}

export class ManagedPair {
  readonly cluster: string;
  readonly #installation: Installation;
  readonly #text: string;

  constructor(installation: Installation, file: string) {
    this.#installation = installation;
    this.#text = readFileSync(file, 'utf8');
    this.cluster = (load(this.#text) as { metadata: { name: string } }).metadata.name;
  }

  /** Applies the file, waits until all standbys are streaming and returns the elapsed time. */
  async create(): Promise<number> {
    const startedMs = performance.now();
    await this.#apply(this.#text);
    await this.#installation.until(this.cluster, 'complete', isWhole);
    return performance.now() - startedMs;
  }

  /** Returns a URI that always connects to the current primary. */
  uri(): Promise<string> {
    return this.#installation.pgswarm('connect', this.cluster, '--with-password');
  }

  /**
   * Switches over to the next server and waits until the others are streaming. Status polling
   * starts only after `isOver` resolves, so that it does not compete with the switchover for CPU
   * time.
   */
  async switchOver(isOver: Promise<unknown>): Promise<Reported> {
    const before = await this.#installation.until(this.cluster, 'complete', isWhole);
    const to = nextServer(before);
    await this.#apply(withPrimary(this.#text, to));
    await isOver;
    const after = await this.#installation.until(
      this.cluster,
      `complete with ${to} as its primary`,
      (status) => isWhole(status) && status.primary === to && status.term > before.term,
    );
    return { writeGapMs: after.lastChange?.writeGapMs ?? null };
  }

  /** Kills the primary's container, declares the new primary and waits for streaming to resume. */
  async killPrimary(isOver: Promise<unknown>): Promise<void> {
    const before = await this.#installation.until(this.cluster, 'complete', isWhole);
    await this.kill(before);
    await isOver;
    const after = await this.#installation.until(
      this.cluster,
      'running with a new primary',
      ({ term }) => term > before.term,
    );
    await this.#apply(withPrimary(this.#text, after.primary ?? ''));
    await this.#installation.until(this.cluster, 'complete again', isWhole);
  }

  /** Returns after the failover. The node is paused until then, so that the primary cannot restart. */
  async kill({ primary, servers, term }: ClusterStatus): Promise<void> {
    const node = servers.find(({ name }) => name === primary)?.node;
    if (node == null) throw new Error(`${this.cluster} has no primary on a node`);
    // The trailing dot excludes the endpoint container, whose name has the same prefix.
    const container = `$(docker ps -q -f 'name=pgswarm-${this.cluster}-${primary ?? ''}\\.')`;
    const setAvailability = `docker node update ${node} --availability`;
    const { lab } = this.#installation;
    await lab.exec(node, ['sh', '-c', `${setAvailability} pause && docker kill ${container}`]);
    await this.#installation.until(this.cluster, 'in a new term', (status) => status.term > term);
    await lab.exec(node, ['sh', '-c', `${setAvailability} active`]);
  }

  /** Removes the cluster with its data. */
  async remove(): Promise<void> {
    await this.#installation.pgswarm('delete', this.cluster, '--volumes', '--yes');
  }

  /** Reapplies the original cluster file. */
  async restore(): Promise<void> {
    await this.#apply(this.#text);
  }

  async #apply(text: string): Promise<void> {
    const folder = mkdtempSync(join(tmpdir(), 'pgswarm-bench-'));
    const file = join(folder, `${this.cluster}.yaml`);
    try {
      writeFileSync(file, dump(withDirectAccess(load(text))));
      await this.#installation.pgswarm('apply', '-f', file);
    } finally {
      rmSync(folder, { recursive: true });
    }
  }
}

/** Replaces the primary in a cluster file and preserves all other text. */
export function withPrimary(text: string, server: string): string {
  const line = /^( {2}primary: *)\S+/m;
  if (!line.test(text)) throw new Error('could not find a `primary:` line in the cluster file');
  return text.replace(line, `$1${server}`);
}

function nextServer({ servers, primary }: ClusterStatus): string {
  const index = servers.findIndex(({ name }) => name === primary);
  const next = servers[(index + 1) % servers.length];
  if (next === undefined) throw new Error('the cluster has no servers');
  return next.name;
}

/**
 * `Degraded` is accepted because the load can trigger a disk space forecast warning. A synchronous
 * cluster cannot fail over until it has its guarantee.
 */
const isWhole = ({
  phase,
  primary,
  declaredPrimary,
  servers,
  synchronous,
}: ClusterStatus): boolean =>
  (phase === 'Ready' || phase === 'Degraded') &&
  primary === declaredPrimary &&
  (synchronous === null || synchronous.guaranteed !== null) &&
  servers.every(({ role, streaming }) => role === 'primary' || streaming);
