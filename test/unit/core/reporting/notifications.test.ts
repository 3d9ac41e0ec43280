import { execFileSync } from 'node:child_process';
import { createServer as createSecureServer } from 'node:https';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo } from 'node:net';
import { text as readText } from 'node:stream/consumers';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { decide } from '../../../../src/core/reconcile/decide';
import { buildInitialOperatorService } from '../../../../src/core/swarm/installation/initial-service';
import {
  applyInstallationOptions,
  listOperatorSecrets,
  readInstallationOptions,
} from '../../../../src/core/swarm/installation/options';
import { NOTIFICATIONS_RECORD_NAME } from '../../../../src/core/base/names';
import { type Notification } from '../../../../src/core/reporting/notifications/types';
import {
  buildPayload,
  MAX_GROUP_SIZE,
} from '../../../../src/core/reporting/notifications/payloads';
import { parseReceivers } from '../../../../src/core/reporting/notifications/receivers';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import {
  buildClusterStatus,
  type ClusterStatus,
  type Condition,
} from '../../../../src/core/reporting/status';
import { Notifier } from '../../../../src/operator/notifications/notifier';
import { healthy } from '../../../support/healthy';
import { MemoryStore } from '../../../support/memory-store';
import { EMPTY_LEDGER, recordPresence } from '../../../../src/core/reporting/notifications/ledger';

const SITUATION = healthy();
const WELL = buildClusterStatus(buildClusterView(SITUATION, SITUATION.state!), decide(SITUATION));
const AT = '2026-01-01T00:00:00.000Z';
const FAILED_OVER = {
  ...WELL,
  primary: 'pg2',
  lastChange: {
    ...WELL.lastChange!,
    kind: 'failover',
    from: 'pg1',
    to: 'pg2',
    at: AT,
    reason: 'its lease expired',
  },
  losses: [{ term: 1, server: 'pg1', at: AT, estimatedBytes: null, measured: null }],
} as const;

const withCondition = (type: string, changes: Partial<Condition>): ClusterStatus => ({
  ...WELL,
  conditions: WELL.conditions.map((each) => (each.type === type ? { ...each, ...changes } : each)),
});
const BACKUP_FAILED = withCondition('BackupRecent', { status: 'False', reason: 'BackupFailed' });

describe('the notifier', () => {
  let server: Server;
  let store: MemoryStore;
  let nowMs: number;
  let requests: { readonly path: string; readonly notifications: readonly Notification[] }[];
  let respond: (path: string, response: ServerResponse) => unknown;
  let status: ClusterStatus | null;

  async function receive(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = JSON.parse((await readText(request)) || '{"notifications":[]}') as {
      notifications: Notification[];
    };
    requests.push({ path: request.url!, notifications: body.notifications });
    respond(request.url!, response);
  }

  beforeEach(async () => {
    [store, nowMs, requests, status] = [new MemoryStore(), 0, [], WELL];
    respond = (_, response) => response.end();
    server = createServer((request, response) => void receive(request, response));
    await once(server.listen(0, '127.0.0.1'), 'listening');
  });

  afterEach(() => {
    server.closeAllConnections();
    server.close();
  });

  /** Each call stands for a new operator leader. */
  function createNotifier(secret = 'json /token'): Notifier {
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return new Notifier(parseReceivers(secret.replaceAll(' /', ` ${origin}/`)), {
      store,
      clock: { monotonicMs: () => nowMs, now: () => new Date(nowMs) },
      log: createLogger({ silent: true }),
      statuses: () => new Map([['orders', status]]),
    });
  }

  /** Shows each status to the notifier at the given second. */
  async function show(
    notifier: Notifier,
    ...history: (readonly [number, ClusterStatus | null])[]
  ): Promise<void> {
    for (const [second, next] of history) {
      [nowMs, status] = [second * 1000, next];
      await (
        await notifier.check()
      ).sent;
    }
  }

  const received = (path = '/token'): readonly (readonly string[])[] =>
    requests.flatMap((each) =>
      each.path === path ? [each.notifications.map(({ summary }) => summary)] : [],
    );

  it('ignores a brief problem, and announces a lasting one and its recovery once', async () => {
    const notifier = createNotifier();
    await show(
      notifier,
      [0, BACKUP_FAILED],
      [119, BACKUP_FAILED],
      [120, WELL],
      [125, BACKUP_FAILED],
    );
    expect(received()).to.deep.equal([]);
    await show(notifier, [245, BACKUP_FAILED], [250, BACKUP_FAILED], [255, WELL], [260, WELL]);
    expect(received()).to.deep.equal([['last backup failed'], ['BackupRecent has recovered']]);
    expect(requests[0]!.notifications[0]).to.include({
      cluster: 'orders',
      runbook: 'docs/runbooks/BackupRecent.md',
    });
    expect((await store.read(NOTIFICATIONS_RECORD_NAME))?.value).to.deep.include({ queue: [] });
  });

  it("names a failover's node, and closes the alarm once under a later leader", async () => {
    const back = {
      ...FAILED_OVER,
      primary: 'pg2',
      losses: [],
      lastChange: { ...FAILED_OVER.lastChange, loss: 'none' },
      servers: WELL.servers.map((each) => ({ ...each, streaming: true })),
    } as const;
    const away = { ...back, servers: WELL.servers };
    await show(createNotifier(), [0, WELL], [5, away], [10, away]);
    expect(received()).to.have.length(1);
    await show(createNotifier(), [15, back], [20, back]);
    expect(
      requests.flatMap(({ notifications }) => notifications.map(({ message }) => message)),
    ).to.deep.equal([
      'No data was lost. pg1 on node n1 was replaced: its lease expired. For details, run: pgswarm events orders',
      'pg1 has rejoined as a standby',
    ]);
  });

  it('reports an outage of the operators, but not a change of leader', () => {
    const { queue } = [0, 19, 60, 65, 210, 215]
      .map((second) => new Date(second * 1000).toISOString())
      .reduce(recordPresence, EMPTY_LEDGER);
    expect(queue).to.have.length(1);
    expect(queue[0]!.notification.message).to.match(/00:01:00.* and .*00:03:30/);
  });

  it('uses the proxy, except for a direct receiver', async () => {
    await createNotifier('json http://chat.invalid/hook\r\njson /own direct\r\nproxy = /').test();
    expect(requests.map(({ path }) => path)).to.have.members(['http://chat.invalid/hook', '/own']);
  });

  it("passes on a receiver's explanation, unless it repeats the URL", async () => {
    respond = (path, response) =>
      response.writeHead(404).end(path === '/first' ? 'no_service' : `no ${path}`);
    const results = await createNotifier('json /first\njson /second').test();
    expect(results.map(({ error }) => error)).to.deep.equal([
      'the server returned HTTP 404: no_service',
      'the server returned HTTP 404',
    ]);
  });

  it('trusts the certificates in the secret', async () => {
    const command =
      'req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=chat -addext subjectAltName=IP:127.0.0.1';
    const pem = execFileSync('openssl', command.split(' '), { encoding: 'utf8', stdio: 'pipe' });
    const secure = createSecureServer({ key: pem, cert: pem }, (_, response) => response.end());
    await once(secure.listen(0, '127.0.0.1').unref(), 'listening');
    const line = `ntfy https://127.0.0.1:${(secure.address() as AddressInfo).port}/a\n`;
    const [untrusted] = await createNotifier(line).test();
    const [trusted] = await createNotifier(line + pem.slice(pem.indexOf('-----BEGIN CERT'))).test();
    secure.close();
    expect(untrusted?.error).to.include('self-signed');
    expect(trusted?.error).to.equal(null);
  });

  it('does not take missing evidence for a problem or for a recovery', async () => {
    const silent = withCondition('BackupRecent', { status: 'False', reason: 'ServerUnavailable' });
    const awaiting = withCondition('BackupRecent', { reason: 'AwaitingEvidence' });
    const notifier = createNotifier();
    await show(notifier, [0, silent], [200, silent], [205, BACKUP_FAILED], [325, BACKUP_FAILED]);
    await show(notifier, [330, awaiting], [335, silent], [340, null], [345, BACKUP_FAILED]);
    expect(received()).to.deep.equal([['last backup failed']]);
  });

  it('announces a cluster that stays without a status, and its return, but not its past', async () => {
    const notifier = createNotifier();
    await show(notifier, [0, null], [59, null]);
    expect(received()).to.deep.equal([]);
    await show(notifier, [60, null], [65, null], [70, FAILED_OVER]);
    expect(received()).to.deep.equal([
      ['the cluster is not managed'],
      ['the cluster is managed again'],
    ]);
  });

  it('announces that failover has been unavailable for ten minutes', async () => {
    const exposed = {
      ...WELL,
      warnings: [{ reason: 'FailoverUnavailable', message: 'pg2 lags' }],
    } as const;
    const notifier = createNotifier();
    await show(notifier, [0, exposed], [599, exposed]);
    expect(received()).to.deep.equal([]);
    await show(notifier, [600, exposed], [605, WELL]);
    expect(received()).to.deep.equal([
      ['automatic failover is unavailable'],
      ['automatic failover is no longer blocked'],
    ]);
  });

  it('counts the delay across changes of the leader', async () => {
    for (const second of [0, 60, 120]) await show(createNotifier(), [second, BACKUP_FAILED]);
    expect(received()).to.deep.equal([['last backup failed']]);
  });

  it('groups a failover with its loss, and a new leader repeats them with the same IDs', async () => {
    await show(createNotifier(), [0, WELL], [5, FAILED_OVER]);
    await show(createNotifier(), [10, FAILED_OVER], [15, FAILED_OVER]);
    await show(createNotifier(), [20, FAILED_OVER]);
    const group = ['failover from pg1 to pg2', 'a failover may have lost data'];
    expect(received()).to.deep.equal([group, group]);
    expect(requests[1]).to.deep.equal(requests[0]);
    expect(requests[0]?.notifications[0]?.message).to.include('replaced: its lease expired.');
  });

  it('announces closed logins once, and keeps calling the heartbeat', async () => {
    const closed = {
      ...WELL,
      warnings: [{ reason: 'DatabaseClosed', message: 'app is closed' }],
    } as const;
    await show(
      createNotifier(),
      [0, closed],
      [60, closed],
      [65, closed],
      [120, closed],
      [125, WELL],
    );
    expect(received()).to.deep.equal([['logins are refused'], ['logins are allowed again']]);
    await show(createNotifier('heartbeat /beat'), [200, closed], [260, closed], [320, closed]);
    expect(received('/beat')).to.have.length(3);
  });

  it('names a failing overlay network before the remedy for a condition', async () => {
    const warnings = [{ reason: 'OverlayFailing', message: 'n1 cannot reach n2.' }] as const;
    await show(createNotifier(), [0, BACKUP_FAILED], [120, { ...BACKUP_FAILED, warnings }]);
    expect(requests[0]!.notifications[0]!.message).to.match(/^n1 cannot reach n2\. Repair/);
  });

  it('withdraws a suspected loss that has been disproved', async () => {
    const lastChange = { ...FAILED_OVER.lastChange, loss: 'none' } as const;
    const disproved = { ...FAILED_OVER, lastChange, losses: [] };
    await show(createNotifier(), [0, WELL], [5, FAILED_OVER], [10, disproved], [15, disproved]);
    expect(received().slice(1)).to.deep.equal([['the failover lost no data']]);
  });

  it('does not announce what happened before it was enabled', async () => {
    await show(createNotifier(), [0, FAILED_OVER], [5, FAILED_OVER]);
    expect(received()).to.deep.equal([]);
  });

  it('backs off from a failing receiver, and reports it without its URL', async () => {
    const notifier = createNotifier('json /token\njson /other\nheartbeat /beat');
    respond = (path, response) => response.writeHead(path === '/token' ? 500 : 200).end();
    await show(
      notifier,
      [0, WELL],
      [5, FAILED_OVER],
      [10, FAILED_OVER],
      [15, FAILED_OVER],
      [30, FAILED_OVER],
    );
    expect(received()).to.have.length(2);
    expect(notifier.warnings()[0]?.message).to.match(
      /^Could not notify json at [\d.:]+ \(line 1\): .* HTTP 500\.$/,
    );
    await show(notifier, [100, FAILED_OVER]);
    expect(received('/beat')).to.have.length(1);
    expect(JSON.stringify(await store.list())).not.to.include('token');
    respond = (_, response) => response.end();
    await show(notifier, [200, FAILED_OVER], [205, FAILED_OVER]);
    expect(['/token', '/other', '/beat'].map((path) => received(path).length)).to.deep.equal([
      4, 1, 2,
    ]);
    expect(notifier.warnings()).to.deep.equal([]);
  });

  it('is not delayed by a receiver that does not respond', async () => {
    const notifier = createNotifier('json /slow\njson /token');
    await show(notifier, [0, WELL]);
    const hasArrived = new Promise((resolve) => {
      respond = (path, response) => path === '/token' && resolve(response.end());
    });
    status = FAILED_OVER;
    await notifier.check();
    await hasArrived;
    await notifier.check();
    expect(received()).to.have.length(1);
  });

  it('calls the heartbeat every minute, but not during a problem or without a status', async () => {
    const notifier = createNotifier('heartbeat /beat');
    await show(notifier, [0, BACKUP_FAILED], [59, BACKUP_FAILED], [60, BACKUP_FAILED]);
    await show(notifier, [120, BACKUP_FAILED], [180, BACKUP_FAILED]);
    expect(received('/beat')).to.have.length(2);
    await show(notifier, [185, WELL], [300, null]);
    expect(received('/beat')).to.have.length(3);
  });

  it('sends a test to the webhooks only, and reports an invalid secret', async () => {
    const results = await createNotifier('json /token\nheartbeat /beat').test();
    expect(results.map(({ error }) => error)).to.deep.equal([null]);
    expect(requests.map(({ path }) => path)).to.deep.equal(['/token']);
    expect(createNotifier('mail /token').warnings()[0]?.message).to.include(
      'line 1 must begin with',
    );
  });
});

describe('the list of receivers', () => {
  it('may have Windows line ends, comments and capitals', () => {
    const text = '# on call\r\n\r\n  Slack\thttps://example.test/a#b # team\r\n';
    expect(parseReceivers(text)).to.deep.equal([
      { kind: 'slack', url: 'https://example.test/a#b', name: 'slack at example.test (line 3)' },
    ]);
  });

  for (const text of [
    '',
    'https://example.test/token',
    'json ftp://example.test/token',
    'json http://a/token b',
  ]) {
    it(`is refused without repeating the URL: "${text}"`, () => {
      expect(parseReceivers(text)).to.be.a('string').and.not.to.include('token');
    });
  }
});

describe('the payload of a notification', () => {
  const withMessage = (message: string): Notification => ({
    ...{ id: 'id', kind: 'problem', cluster: 'c'.repeat(40), at: AT, message },
    ...{ summary: 's'.repeat(60), runbook: 'docs/runbooks/PrimaryAsDeclared.md' },
  });
  const marked = [withMessage('<!channel> @everyone ``` *a* &\nRunbook: x')];
  const parse = (kind: 'slack' | 'discord', of = marked): Record<string, unknown> =>
    JSON.parse(buildPayload(kind, of).body) as Record<string, unknown>;

  it('has no markup or mention for Slack', () => {
    expect(parse('slack')).to.include({ mrkdwn: false });
    expect(parse('slack')['text']).to.include(
      '&lt;!channel&gt; @everyone ``` *a* &amp; Runbook: x',
    );
  });

  it('has no markup or mention for Discord', () => {
    expect(parse('discord')).to.deep.include({ allowed_mentions: { parse: [] } });
    expect(parse('discord')['content']).to.match(/^```\n[^`]*\n```$/);
  });

  it('stays within the limits of Discord and ntfy', () => {
    const group = Array.from({ length: MAX_GROUP_SIZE }, () => withMessage('表'.repeat(5000)));
    expect(parse('discord', group)['content']).to.have.length.below(2000);
    expect(Buffer.byteLength(buildPayload('ntfy', group).body)).to.be.below(4096);
  });
});

describe('the secrets of the operator', () => {
  const secrets = { urls: 'id1', 'new-token': 'id2' };
  const initial = buildInitialOperatorService('pgswarm:1');

  it('are saved in a recovery file under the names that its options use', () => {
    const options = {
      notify: 'urls',
      git: 'https://example.test/fleet.git',
      gitToken: 'new-token',
    };
    const result = applyInstallationOptions(initial, options, secrets);
    if (result.kind === 'problem') throw new Error(result.message);
    expect(readInstallationOptions(result.spec)).to.include(options);
    expect(listOperatorSecrets(result.spec)).to.deep.equal([
      ['new-token', '/run/secrets/new-token'],
      ['urls', '/run/secrets/urls'],
    ]);
    const removed = applyInstallationOptions(result.spec, { notify: false }, secrets);
    expect(JSON.stringify(removed)).not.to.include('urls');
  });

  it('must exist', () => {
    expect(applyInstallationOptions(initial, { notify: 'absent' }, secrets))
      .to.have.property('message')
      .that.includes('docker secret create absent');
  });
});
