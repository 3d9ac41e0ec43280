/** The cluster under test in the fault matrix. */
import { archiveVolumeName, dataVolumeName } from '../../src/core/base/names';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { Option } from 'commander';
import { type Client } from 'pg';
import { pause } from '../lab/shell';
import { type Deployment } from '../e2e/deployment';
import { parseLibpqUri } from '../support/libpq-uri';
import { raceForSession } from '../support/race';
import { CREATE_SAMPLE_TABLE } from './rows';

const SYNC_MODES = {
  default: { title: 'default replication', setting: null },
  none: { title: 'asynchronous', setting: 'false' },
  preferred: { title: 'synchronous, preferred', setting: '{ number: 1, durability: preferred }' },
  required: { title: 'synchronous, required', setting: '{ number: 1, durability: required }' },
} as const;

/** `default` omits `replication.synchronous`. Only `none` may lose acknowledged commits. */
export type SyncMode = keyof typeof SYNC_MODES;

export const syncOption = (): Option =>
  new Option('--sync <mode>', 'the replication mode; none is asynchronous')
    .choices(Object.keys(SYNC_MODES))
    .default('default');

/** The cluster configuration for a cell. */
export interface Shape {
  readonly servers: 2 | 3;
  readonly sync: SyncMode;
  /** The size limit for the first server's data volume. */
  readonly smallVolumeMb?: number;
  /** Whether every volume has its own disk, which can hang, fail or lose power. */
  readonly hasLoopDisks?: true;
}

/** The clusters of three and two servers, or only that of the given size. */
export const shapesOf = ({ servers, sync }: { servers?: string; sync: SyncMode }): Shape[] =>
  ([3, 2] as const)
    .filter((count) => count === Number(servers ?? count))
    .map((count) => ({ servers: count, sync }));

export const shapeName = ({ servers, sync, smallVolumeMb, hasLoopDisks }: Shape): string =>
  [
    `${servers} servers`,
    SYNC_MODES[sync].title,
    ...(smallVolumeMb === undefined ? [] : [`${smallVolumeMb} MB for pg1`]),
    ...(hasLoopDisks === true ? ['loop disks'] : []),
  ].join(', ');

export const CLUSTER = 'matrix';
export const SUBNET = '10.0.220.0/24';
const port = 5450;
const settledMaxMs = 180_000;
const pollMs = 50;
const incarnationMaxMs = 10_000;
/** Connecting is slow on a busy machine, and a shorter timeout would add load through retries. */
const askMaxMs = 3000;

/** A declared server; its node is known before anything runs. */
export interface Place {
  readonly server: string;
  readonly node: string;
}

export class MatrixCluster {
  readonly deployment: Deployment;
  readonly shape: Shape;
  /** A connection URI that always selects the current primary. */
  readonly uri: string;

  private constructor(deployment: Deployment, shape: Shape, uri: string) {
    this.deployment = deployment;
    this.shape = shape;
    this.uri = uri;
  }

  /** Creates a cluster with this configuration and waits until all servers are running. */
  static async create(deployment: Deployment, shape: Shape): Promise<MatrixCluster> {
    await MatrixCluster.remove(deployment);
    if (shape.smallVolumeMb !== undefined) await limitVolumes(deployment, shape.smallVolumeMb);
    if (shape.hasLoopDisks === true) await addDisks(deployment, shape);
    const file = deployment.directFile(`${CLUSTER}.yaml`, specOf(shape));
    await deployment.mustPgswarm('apply', '-f', file);
    // Do not wait for Ready, because small volumes always cause a disk space warning.
    await deployment.until(
      CLUSTER,
      'a complete cluster with pg1 as primary',
      (status) => status.primary === 'pg1' && isSettled(status),
    );
    // The client needs this role to read `pg_stat_replication`.
    await deployment.asSuperuser(CLUSTER, 'pg1', 'grant pg_monitor to app');
    if (shape.hasLoopDisks === true) await deployment.sql(CLUSTER, CREATE_SAMPLE_TABLE);
    const uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
    return new MatrixCluster(deployment, shape, uri);
  }

  /** Removes the cluster with its data, if there is one. */
  static async remove(deployment: Deployment): Promise<void> {
    await deployment.lab.disks.thaw();
    if ((await deployment.clusters()).includes(CLUSTER)) {
      await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
    }
    await releaseVolumes(deployment);
  }

  /** The declared servers: pg1 on n1, and so on. */
  get places(): readonly Place[] {
    return placesOf(this.shape);
  }

  /** Waits until there is a primary, every standby streams, and no change of role is under way. */
  async settled(): Promise<ClusterStatus> {
    return this.#until('a settled cluster', isSettled);
  }

  /** Switches over to `server` and waits until the cluster is stable. */
  async moveTo(server: string): Promise<void> {
    if ((await this.settled()).primary === server) return;
    await this.deployment.mustPgswarm('promote', CLUSTER, server, '--yes', '--wait', '120');
    await this.#until(
      `${server} as primary`,
      (status) => isSettled(status) && status.primary === server,
    );
  }

  /** Starts a switchover that a fault will interrupt, and ignores its result. */
  promote(server: string): void {
    void this.deployment.pgswarm('promote', CLUSTER, server, '--yes').catch(() => undefined);
  }

  /** Returns an identifier that changes whenever the primary restarts or is replaced. */
  incarnation(): Promise<string> {
    return this.#ask(AbortSignal.timeout(incarnationMaxMs), incarnationOf);
  }

  /**
   * Waits until every standby streams from the current primary and has replayed its current LSN. A
   * primary whose incarnation equals `before` does not count. Uses SQL because polling the status
   * costs more CPU.
   */
  async redundant(timeoutMs: number, before: string | null = null): Promise<number> {
    const signal = AbortSignal.timeout(timeoutMs);
    for (;;) {
      const atMs = await this.#ask(signal, (client) =>
        this.#streamed(client, before, signal),
      ).catch(() => null);
      if (atMs !== null) return atMs;
      if (signal.aborted) {
        const status = JSON.stringify(await this.deployment.status(CLUSTER));
        throw new Error(`redundancy was not restored within ${timeoutMs / 1000} s: ${status}`);
      }
    }
  }

  /** Waits for a status, tolerating faults that make all managers unreachable. */
  async #until(
    what: string,
    isReached: (status: ClusterStatus) => boolean,
  ): Promise<ClusterStatus> {
    return await this.deployment.until(CLUSTER, what, isReached, settledMaxMs);
  }

  /** Polls over a single session, and fails if that session ends. */
  async #streamed(client: Client, before: string | null, signal: AbortSignal): Promise<number> {
    if ((await incarnationOf(client)) === before) {
      throw new Error('the primary has not restarted or changed yet');
    }
    const { rows } = await client.query<{ lsn: string }>('select pg_current_wal_flush_lsn() lsn');
    const question = `select from pg_stat_replication
      where state = 'streaming' and replay_lsn >= $1 and application_name like 'pg_'`;
    for (;;) {
      signal.throwIfAborted();
      const { rowCount } = await client.query(question, [rows[0]?.lsn]);
      if (rowCount === this.places.length - 1) return performance.now();
      await pause(pollMs);
    }
  }

  /** Runs a query on the server that currently accepts writes. */
  async #ask<T>(signal: AbortSignal, question: (client: Client) => Promise<T>): Promise<T> {
    const patience = { connectTimeoutMs: askMaxMs, answerTimeoutMs: askMaxMs, retryMs: pollMs };
    const session = await raceForSession(parseLibpqUri(this.uri), { ...patience, signal });
    try {
      return await question(session.client);
    } finally {
      session.close();
    }
  }
}

async function incarnationOf(client: Client): Promise<string> {
  const { rows } = await client.query<{ incarnation: string }>(
    `select pg_postmaster_start_time() || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)
       as incarnation`,
  );
  return rows[0]?.incarnation ?? '';
}

/**
 * Accepts the Degraded phase, because the primary differs from the declared one after a failover.
 */
export const isSettled = ({ phase, primary, servers }: ClusterStatus): boolean =>
  ['Ready', 'Degraded'].includes(phase) &&
  servers.every(({ name, role, state }) =>
    name === primary ? role === 'primary' : state === 'streaming',
  );

const placesOf = ({ servers }: Shape): Place[] =>
  Array.from({ length: servers }, (_, index) => ({
    server: `pg${index + 1}`,
    node: `n${index + 1}`,
  }));

function specOf(shape: Shape): string {
  const { setting } = SYNC_MODES[shape.sync];
  return `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17, parameters: { shared_buffers: 128MB } }
  network: { subnet: ${SUBNET} }
  primary: pg1
  servers:
${placesOf(shape)
  .map(
    ({ server, node }) => `    - { name: ${server}, node: { hostname: ${node} }, port: ${port} }`,
  )
  .join('\n')}
${setting === null ? '' : `  replication: { synchronous: ${setting} }\n`}  failover: { mode: automatic, ttl: 5s }
`;
}

/** The host paths of pg1's small volumes, used by the disk-full faults. */
export const smallVolume = '/var/lib/docker/small-data';
export const smallArchive = '/var/lib/docker/small-archive';
const smallArchiveMb = 16;

/** Puts pg1's volumes on separate file systems, so that filling them affects nothing else. */
async function limitVolumes({ lab }: Deployment, sizeMb: number): Promise<void> {
  const script = `
    limit() {
      mkdir -p $2
      mount -t tmpfs -o size=$3m,mode=0700,uid=999,gid=999 tmpfs $2
      docker volume create -o type=none -o o=bind -o device=$2 pgswarm.${CLUSTER}.pg1.$1
    }
    limit data ${smallVolume} ${sizeMb}
    limit archive ${smallArchive} ${smallArchiveMb}`;
  const { code, stderr } = await lab.exec('n1', ['sh', '-ec', script]);
  if (code !== 0) throw new Error(`could not create the small volumes on n1: ${stderr}`);
}

async function addDisks({ lab }: Deployment, shape: Shape): Promise<void> {
  for (const { server, node } of placesOf(shape)) {
    await lab.addDisk(node, dataVolumeName(CLUSTER, server));
    await lab.addDisk(node, archiveVolumeName(CLUSTER, server));
  }
}

/** Unmounts the small volumes and deletes the loop disks, if they exist. */
async function releaseVolumes({ lab }: Deployment): Promise<void> {
  await lab.exec('n1', ['umount', smallVolume, smallArchive]);
  for (const { volume } of await lab.disks.list()) {
    if (volume.startsWith(`pgswarm.${CLUSTER}.`)) await lab.disks.remove(volume);
  }
}
