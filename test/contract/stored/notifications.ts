/** The notification queue and the times of the conditions, as a release stored them. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { createLogger } from 'winston';
import { type Notification } from '../../../src/core/reporting/notifications/types';
import { parseReceivers } from '../../../src/core/reporting/notifications/receivers';
import { type Store } from '../../../src/core/model/ports';
import { type ClusterStatus } from '../../../src/core/reporting/status';
import { Notifier, type NotifierPorts } from '../../../src/operator/notifications/notifier';
import { recordFolder } from '../recorded';
import { type Configs } from './records';

export interface StoredNotifications {
  readonly configs: Configs;
  /** The status of `orders`, whose last backup has failed. Only `/fast` has been told. */
  readonly status: ClusterStatus;
}

export const FAILED_AT = '2026-01-01T01:00:00.000Z';

/** The queue identifies a receiver by its URL, so the address is fixed. */
const RECEIVER = { host: '127.79.0.1', port: 32_763 };

export const notificationsFile = (version: string): string =>
  join(recordFolder(version), 'notifications.json');

export const storedNotifications = (version: string): StoredNotifications =>
  JSON.parse(readFileSync(notificationsFile(version), 'utf8')) as StoredNotifications;

/** The ports of an operator leader that sees this status some minutes after the failure. */
export const leaderPorts = (
  store: Store,
  status: ClusterStatus,
  minutes: number,
): NotifierPorts => ({
  store,
  clock: { monotonicMs: () => 0, now: () => new Date(Date.parse(FAILED_AT) + minutes * 60_000) },
  log: createLogger({ silent: true }),
  statuses: () => new Map([['orders', status]]),
});

/** Runs a new notifier until it has stored its deliveries, and returns them as `PATH summary`. */
export async function notify(ports: NotifierPorts, failingPath?: string): Promise<string[]> {
  const delivered: string[] = [];
  const server = createServer((request, response) => {
    if (request.url === failingPath) return void response.writeHead(503).end();
    void json(request).then((body) => {
      const { notifications } = body as { notifications: Notification[] };
      delivered.push(...notifications.map(({ summary }) => `${request.url!} ${summary}`));
      response.end();
    });
  });
  await once(server.listen(RECEIVER), 'listening');
  try {
    const origin = `http://${RECEIVER.host}:${RECEIVER.port}`;
    const notifier = new Notifier(
      parseReceivers(`json ${origin}/fast\njson ${origin}/slow`),
      ports,
    );
    for (let round = 0; round < 2; round += 1) await (await notifier.check()).sent;
    return delivered.toSorted();
  } finally {
    server.closeAllConnections();
    await once(server.close(), 'close');
  }
}
