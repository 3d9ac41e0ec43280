/**
 * Streams changes to one browser as server-sent events (HTML standard, section 9.2). Changes are
 * detected by polling the operator leader for as long as the browser is connected.
 */
import { type ServerResponse } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { diffDashboardData, type DashboardData } from '../../core/reporting/overview';
import { type ApiRequestHandler } from './request-coalescing';
import { ignoreAbortError } from '../abort';

export interface DashboardStreamOptions {
  readonly sendRequest: ApiRequestHandler;
  /**
   * The name of the cluster to show. If the name is empty and only one cluster exists, that cluster
   * is shown.
   */
  readonly cluster: string;
  readonly signal: AbortSignal;
}

const POLL_INTERVAL_MS = 400;

/** Streams overview updates to the browser until `signal` is aborted. */
export async function streamDashboardUpdates(
  response: ServerResponse,
  { sendRequest, cluster, signal }: DashboardStreamOptions,
): Promise<void> {
  const path = `/v1/overview/${encodeURIComponent(cluster)}`;
  let sent: DashboardData | null = null;
  while (!signal.aborted) {
    const { status, body } = await sendRequest({ method: 'GET', path, body: null });
    // Skip this update if the client is reading too slowly. The next update will include the
    // skipped changes.
    if (!response.writableNeedDrain) {
      const overview = status === 200 ? (JSON.parse(body) as DashboardData) : null;
      response.write(
        overview === null
          ? `event: trouble\ndata: ${body}\n\n`
          : `data: ${JSON.stringify(diffDashboardData(sent, overview))}\n\n`,
      );
      sent = overview;
    }
    await pause(POLL_INTERVAL_MS, undefined, { signal }).catch(ignoreAbortError);
  }
}
