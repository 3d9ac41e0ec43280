/** A pgswarm pair in the lab, for the cases that need real servers. */
import { dump } from 'js-yaml';
import { type ClusterStatus } from '../../../src/core/reporting/status';
import { Deployment } from '../../e2e/deployment';
import { docker } from '../../lab/docker';
import { resourceName } from '../../lab/nodes';
import { productImage } from '../../lab/images';
import { waitFor } from '../../lab/shell';
import { type Place } from '../load';

const NAME = 'big';
const PATIENCE_MS = 60 * 60_000;
export const SERVERS = ['pg1', 'pg2'] as const;
export const LARGE_MEMORY = { shared_buffers: '2GB', max_wal_size: '4GB' };

export class BenchCluster {
  readonly deployment: Deployment;
  readonly #spec: Readonly<Record<string, unknown>>;
  uri = '';

  private constructor(deployment: Deployment, spec: Readonly<Record<string, unknown>>) {
    this.deployment = deployment;
    this.#spec = spec;
  }

  /** Replaces all clusters in the lab with a new pair. */
  static async create(
    lab: string,
    spec: Readonly<Record<string, unknown>> = {},
  ): Promise<BenchCluster> {
    const cluster = new BenchCluster(await Deployment.open(lab), spec);
    await cluster.#declare('pg1');
    await cluster.whole();
    cluster.uri = (await cluster.pgswarm('connect', '--with-password')).trim();
    return cluster;
  }

  get place(): Place {
    const { lab } = this.deployment;
    return { daemon: lab.hostDocker, network: resourceName(lab.name), image: productImage };
  }

  async pgswarm(command: string, ...options: readonly string[]): Promise<string> {
    return await this.deployment.mustPgswarm(command, NAME, ...options);
  }

  async until(what: string, isReached: (status: ClusterStatus) => boolean): Promise<ClusterStatus> {
    return await this.deployment.until(NAME, what, isReached, PATIENCE_MS);
  }

  /** Waits until a primary newer than `afterTerm` has a streaming standby. */
  async whole(afterTerm = 0): Promise<ClusterStatus> {
    return await this.until(
      'a primary with a streaming standby',
      ({ phase, term, servers }) =>
        ['Ready', 'Degraded'].includes(phase) &&
        term > afterTerm &&
        servers.every(({ role, streaming }) => role === 'primary' || streaming),
    );
  }

  /** Waits until the standby has replayed all WAL that the primary has written so far. */
  async caughtUp(): Promise<void> {
    const { primary } = await this.whole();
    const lsn = await this.sql(primary ?? '', 'select pg_current_wal_flush_lsn()');
    await waitFor('the standby to catch up', PATIENCE_MS, async () => {
      const isThere = await this.sql(
        otherThan(primary),
        `select pg_last_wal_replay_lsn() >= '${lsn}'`,
      );
      return isThere === 't' ? true : undefined;
    });
  }

  async switchOver(): Promise<void> {
    const { primary, term } = await this.whole();
    await this.#declare(otherThan(primary));
    await this.whole(term);
  }

  /** Kills the primary's container while it has WAL that the standby lacks, and waits for it to rejoin. */
  async crashPrimary(): Promise<void> {
    const { primary, term } = await this.whole();
    const freezeSender = `for each in /proc/[0-9]*; do
      if grep -qa 'postgres:.*[w]alsender' $each/cmdline; then kill -STOP \${each#/proc/}; fi
    done; sleep 0.2`;
    await this.inside(primary ?? '', ['sh', '-c', freezeSender]);
    await this.deployment.killContainer(serviceOf(primary ?? ''));
    await this.#declare((await this.whole(term)).primary ?? '');
  }

  async sql(server: string, text: string, database = 'postgres'): Promise<string> {
    return await this.inside(server, [
      'psql',
      '-h',
      '/run/pgswarm',
      '-U',
      'postgres',
      '-d',
      database,
      '-qAt',
      '-c',
      text,
    ]);
  }

  async inside(server: string, command: readonly string[]): Promise<string> {
    return await this.deployment.inside(serviceOf(server), command);
  }

  /** Reads a metric from a container of each server. */
  async metric(name: string): Promise<readonly number[]> {
    const script =
      'exec 3<>/dev/tcp/127.0.0.1/7701; printf "GET /metrics HTTP/1.0\\r\\n\\r\\n" >&3; cat <&3';
    const texts = await Promise.all(
      SERVERS.map(async (each) => await this.inside(each, ['bash', '-c', script])),
    );
    return texts.map((text) => Number(new RegExp(`^${name}\\S* (\\S+)$`, 'm').exec(text)?.[1]));
  }

  async recordBytes(): Promise<number> {
    return JSON.stringify(await this.deployment.record(`pgswarm.${NAME}.state`)).length;
  }

  async logs(server: string): Promise<string> {
    return await this.deployment.logs(serviceOf(server));
  }

  /** Runs pgbench outside the nodes and returns its output. */
  async pgbench(...options: readonly string[]): Promise<string> {
    const { daemon, network, image } = this.place;
    return await docker(daemon, [
      'run',
      '--rm',
      '--network',
      network,
      '--entrypoint',
      'pgbench',
      image,
      ...options,
    ]);
  }

  async remove(): Promise<void> {
    await this.deployment.keepLogs(NAME, 'bench-size');
    await this.deployment.clear();
  }

  async #declare(primary: string): Promise<void> {
    const servers = SERVERS.map((name, index) => ({ name, node: { hostname: `n${index + 1}` } }));
    const spec = {
      postgres: { version: 17 },
      network: { subnet: '10.66.1.0/24' },
      primary,
      servers,
      // `crashPrimary` needs the promotion of a standby that lacks WAL.
      replication: { synchronous: false },
      ...this.#spec,
    };
    const document = {
      apiVersion: 'pgswarm.dev/v1',
      kind: 'PostgresCluster',
      metadata: { name: NAME },
      spec,
    };
    await this.deployment.mustPgswarm(
      'apply',
      '-f',
      this.deployment.directFile('big.yaml', dump(document)),
    );
  }
}

const serviceOf = (server: string): string => `pgswarm-${NAME}-${server}`;
const otherThan = (server: string | null): string => (server === 'pg1' ? 'pg2' : 'pg1');
