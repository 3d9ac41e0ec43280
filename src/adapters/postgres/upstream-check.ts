/** Checks an upstream before this server streams from it or clones it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, type ClientConfig } from 'pg';
import pRetry from 'p-retry';
import { OperatingError } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { REPLICATION_ROLE } from '../../core/base/names';
import { CLONE_APPLICATION_NAME, SWITCH_WAL_SQL, type WalSwitchRow } from './sql';
import {
  timelineHistoryFileName,
  parseTimelineHistory,
  type TimelineHistory,
} from '../../core/postgres/timelines';
import { type Upstream } from '../../core/postgres/replication-types';
import { retryEvery } from '../retry';
import { disconnect, connectClient, connectWithFallback } from './session';
import {
  CHECKPOINT_TIMELINE_SQL,
  HAS_WAL_SEGMENT_SQL,
  READ_WAL_SQL,
  TABLESPACE_LOCATIONS_SQL,
  UPSTREAM_APPLICATION_NAME,
  UPSTREAM_SIZE_SQL,
} from './upstream-sql';

const TIMEOUT_MS = 5000;
const SLOW_TIMEOUT_MS = 60_000;
/**
 * For the size query, which can take long and reports no progress. TCP keepalives detect a failed
 * upstream in the meantime.
 */
const LONG_QUERY_OPTIONS = {
  query_timeout: 15 * 60_000,
  keepAlive: true,
  keepAliveInitialDelayMillis: 5000,
};
/**
 * How long to wait for the first checkpoint after a promotion, which can take up to
 * `checkpoint_timeout` (5 minutes).
 */
const CHECKPOINT_MAX_MS = 6 * 60_000;
/** The checkpoint before a rewind only saves time, so it is not worth a long wait. */
const OPTIONAL_CHECKPOINT_MAX_MS = 2 * 60_000;
const PROMOTED_MAX_MS = 3000;
const PROMOTED_POLL_MS = 20;
const CHECKPOINT_POLL_MS = 200;
const DUPLICATE_OBJECT = '42710';
const INVALID_PASSWORD = '28P01';
/**
 * How long to keep retrying after an authentication failure. A new primary may not have set up its
 * roles yet.
 */
const ROLES_MAX_MS = 5000;
const ROLES_POLL_MS = 100;

export interface UpstreamTimelineInfo extends TimelineHistory {
  /** The upstream's WAL flush LSN. */
  readonly lsn: Lsn;
}

export interface UpstreamDiskUsage {
  readonly dataBytes: number;
  readonly walBytes: number;
}

/**
 * Verifies the upstream's system identifier. If this server uses a replication slot, also creates
 * the slot on the upstream, so that WAL is retained from the start of the clone (manual: "Streaming
 * Replication Protocol").
 */
export async function verifyUpstreamAndCreateSlot(
  upstream: Upstream,
  password: string,
): Promise<void> {
  const config = replicationConfig(upstream, password);
  await pRetry(() => withConnection(config, (client) => reserveSlot(client, upstream)), {
    ...retryEvery(ROLES_POLL_MS, ROLES_MAX_MS),
    shouldRetry: ({ error }) => (error as { code?: string }).code === INVALID_PASSWORD,
  });
}

async function reserveSlot(client: Client, upstream: Upstream): Promise<void> {
  await identify(client, upstream);
  if (upstream.slot === null) return;
  await client
    .query(`CREATE_REPLICATION_SLOT ${upstream.slot} PHYSICAL RESERVE_WAL`)
    .catch((error: unknown) => {
      if ((error as { code?: string }).code !== DUPLICATE_OBJECT) throw error;
    });
}

/**
 * Returns the upstream's timeline history and LSN, which takes a few milliseconds. Throws if the
 * upstream is still a standby, because its timeline switch point is unknown until it is promoted.
 */
export async function inspectUpstream(
  upstream: Upstream,
  password: string,
): Promise<UpstreamTimelineInfo> {
  return await withConnection(replicationConfig(upstream, password), async (client) => {
    const { timeline, lsn } = await identify(client, upstream);
    if (await isStandby(client)) throw notPrimaryError(upstream);
    if (timeline === 1) return { timeline, lsn, history: [] };
    const { rows } = await client.query<{ content: string }>(`TIMELINE_HISTORY ${timeline}`);
    return { timeline, lsn, history: parseTimelineHistory(rows[0]?.content ?? '') };
  });
}

/**
 * Returns the primary's timeline history file, or null on timeline 1. If the upstream is still a
 * standby, waits briefly for its promotion to finish.
 */
export async function fetchUpstreamHistoryFile(
  upstream: Upstream,
  password: string,
): Promise<{ readonly file: string; readonly text: string } | null> {
  return await withConnection(replicationConfig(upstream, password), async (client) => {
    for (const giveUpAtMs = performance.now() + PROMOTED_MAX_MS; await isStandby(client);) {
      if (performance.now() > giveUpAtMs) throw notPrimaryError(upstream);
      await sleep(PROMOTED_POLL_MS);
    }
    const { timeline } = await identify(client, upstream);
    if (timeline === 1) return null;
    const { rows } = await client.query<{ content: string }>(`TIMELINE_HISTORY ${timeline}`);
    return { file: timelineHistoryFileName(timeline), text: rows[0]?.content ?? '' };
  });
}

/** Returns the upstream database that the replication role can use, for example for pg_rewind. */
export async function findConnectableDatabase(
  upstream: Upstream,
  password: string,
): Promise<string> {
  const config = databaseConfig(upstream, password);
  return await withConnection(config, (client) => Promise.resolve(client.database ?? ''));
}

/** Returns the size in bytes of the upstream's databases and of its WAL. */
export async function queryUpstreamSize(
  upstream: Upstream,
  password: string,
): Promise<UpstreamDiskUsage> {
  const config = { ...databaseConfig(upstream, password), ...LONG_QUERY_OPTIONS };
  const [row] = await query<{ data_bytes: string; wal_bytes: string }>(config, UPSTREAM_SIZE_SQL);
  return { dataBytes: Number(row?.data_bytes), walBytes: Number(row?.wal_bytes) };
}

/** Returns the upstream's tablespace locations. */
export async function listUpstreamTablespaces(
  upstream: Upstream,
  password: string,
): Promise<readonly string[]> {
  const config = databaseConfig(upstream, password);
  const rows = await query<{ location: string }>(config, TABLESPACE_LOCATIONS_SQL);
  return rows.map(({ location }) => location);
}

/** Whether the upstream has the WAL segment, on the given timeline or a later one. */
export async function upstreamHasSegment(
  upstream: Upstream,
  password: string,
  segment: string,
): Promise<boolean> {
  const config = databaseConfig(upstream, password);
  const [row] = await query<{ found: boolean }>(config, HAS_WAL_SEGMENT_SQL, [segment]);
  return row?.found === true;
}

/** Part of a WAL segment read from the upstream. */
export interface UpstreamWalChunk {
  /**
   * The name of the segment that was read. If the upstream has the same segment on a later
   * timeline, that version is read instead of the requested version.
   */
  readonly segment: string;
  readonly bytes: Buffer;
  /**
   * The upstream's flush LSN before the segment was read. WAL before this LSN can no longer change.
   */
  readonly endLsn: Lsn;
}

/**
 * Reads part of a WAL segment from the upstream, or returns null if the segment is missing. Throws
 * if the upstream is not a primary.
 */
export async function readUpstreamWal(
  upstream: Upstream,
  password: string,
  { segment, offset, length }: Record<'offset' | 'length', number> & { readonly segment: string },
): Promise<UpstreamWalChunk | null> {
  const config = { ...databaseConfig(upstream, password), query_timeout: TIMEOUT_MS };
  type Row = Record<'segment' | 'bytes', string | null> & { endLsn: Lsn };
  const [row] = await query<Row>(config, READ_WAL_SQL, [segment, offset, length]);
  if (row === undefined || row.segment === null || row.bytes === null) return null;
  return { segment: row.segment, endLsn: row.endLsn, bytes: Buffer.from(row.bytes, 'base64') };
}

/** Makes the upstream switch to a new WAL segment. */
export async function switchUpstreamWal(
  upstream: Upstream,
  password: string,
): Promise<WalSwitchRow | null> {
  return (await query<WalSwitchRow>(databaseConfig(upstream, password), SWITCH_WAL_SQL))[0] ?? null;
}

/** Makes an idle upstream begin a new WAL segment. A switch alone does nothing if the current one is empty. */
export async function advanceUpstreamWal(upstream: Upstream, password: string): Promise<void> {
  await withConnection(databaseConfig(upstream, password), async (client) => {
    await client.query('checkpoint');
    await client.query(SWITCH_WAL_SQL);
  });
}

/** Runs a checkpoint on the upstream, unless it has completed one since its promotion. */
export async function requestUpstreamCheckpoint(
  upstream: Upstream,
  password: string,
  signal: AbortSignal,
): Promise<void> {
  const { timeline } = await inspectUpstream(upstream, password);
  const config = {
    ...databaseConfig(upstream, password),
    query_timeout: OPTIONAL_CHECKPOINT_MAX_MS,
  };
  await withConnection(config, async (client) => {
    if ((await checkpointTimeline(client)) >= timeline) return;
    signal.throwIfAborted();
    const onAbort = (): void => disconnect(client);
    signal.addEventListener('abort', onAbort, { once: true });
    await client.query('checkpoint').finally(() => signal.removeEventListener('abort', onAbort));
  });
}

/**
 * Waits until the upstream has completed a checkpoint on its current timeline. This can take
 * several minutes, because PostgreSQL performs a spread checkpoint after a promotion (see
 * `checkpoint_completion_target`).
 */
export async function waitForUpstreamCheckpoint(
  upstream: Upstream,
  password: string,
): Promise<void> {
  const { timeline } = await inspectUpstream(upstream, password);
  await withConnection(databaseConfig(upstream, password), async (client) => {
    const deadlineMs = performance.now() + CHECKPOINT_MAX_MS;
    while ((await checkpointTimeline(client)) < timeline) {
      if (performance.now() > deadlineMs) throw checkpointPendingError(upstream);
      await sleep(CHECKPOINT_POLL_MS);
    }
  });
}

async function checkpointTimeline(client: Client): Promise<number> {
  const { rows } = await client.query<{ timeline: number }>(CHECKPOINT_TIMELINE_SQL);
  return rows[0]?.timeline ?? 0;
}

/**
 * Returns the settings for a replication connection. It uses the same `application_name` as a
 * clone, so that the upstream does not count it as a standby.
 */
function replicationConfig(upstream: Upstream, password: string): ClientConfig {
  const replication = { replication: 'true' };
  return { ...connectionTo(upstream, password, CLONE_APPLICATION_NAME), ...replication };
}

function databaseConfig(upstream: Upstream, password: string): ClientConfig {
  const to = connectionTo(upstream, password, UPSTREAM_APPLICATION_NAME);
  return { ...to, query_timeout: SLOW_TIMEOUT_MS };
}

function connectionTo(upstream: Upstream, password: string, applicationName: string): ClientConfig {
  return {
    host: upstream.address ?? upstream.host,
    port: upstream.port,
    user: REPLICATION_ROLE,
    password,
    application_name: applicationName,
    connectionTimeoutMillis: TIMEOUT_MS,
    query_timeout: TIMEOUT_MS,
  };
}

const query = <Row extends object>(
  config: ClientConfig,
  text: string,
  values?: unknown[],
): Promise<Row[]> =>
  withConnection(config, async (client) => (await client.query<Row>(text, values)).rows);

async function withConnection<T>(
  config: ClientConfig,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const { client } = await connectWithFallback('replication', {
    open: async (target) => ({ client: await connectClient({ ...config, ...target }) }),
    close: (session) => disconnect(session.client),
  });
  try {
    return await work(client);
  } finally {
    disconnect(client);
  }
}

async function identify(
  client: Client,
  upstream: Upstream,
): Promise<{ timeline: number; lsn: Lsn }> {
  const { rows } = await client.query<{ systemid: string; timeline: number; xlogpos: Lsn }>(
    'IDENTIFY_SYSTEM',
  );
  const found = rows[0]?.systemid ?? 'unknown';
  if (rows[0] === undefined || found !== upstream.systemIdentifier) {
    const message =
      `${upstream.server} at ${upstream.host}:${upstream.port} belongs to a different database cluster: its ` +
      `system identifier is ${found}, expected ${upstream.systemIdentifier}. No data was copied`;
    throw new OperatingError('refused', 'UpstreamForeign', message);
  }
  return { timeline: rows[0].timeline, lsn: rows[0].xlogpos };
}

async function isStandby(client: Client): Promise<boolean> {
  const { rows } = await client.query<{ in_hot_standby: string }>('SHOW in_hot_standby');
  return rows[0]?.in_hot_standby === 'on';
}

function notPrimaryError({ server }: Upstream): OperatingError {
  const message = `${server} is still a standby; waiting for it to be promoted`;
  return new OperatingError('transient', 'UpstreamNotPrimary', message);
}

function checkpointPendingError({ server }: Upstream): OperatingError {
  const message = `waiting for ${server} to complete its first checkpoint after promotion`;
  return new OperatingError('transient', 'UpstreamNotCheckpointed', message);
}
