import { connect } from 'node:net';
import { expect } from 'chai';
import { openPageTunnel } from '../../src/cli/page-tunnel';
import { type Browser, type Page } from 'puppeteer-core';
import {
  buildClusterDetail,
  buildClusterSummary,
  type ClusterDetail,
  type DashboardData,
} from '../../src/core/reporting/overview';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import { buildClusterView } from '../../src/core/reconcile/build-view';
import { createFieldError, formatFindings } from '../../src/core/model/spec/findings';
import { buildClusterStatus } from '../../src/core/reporting/status';
import { type Reason } from '../../src/core/base/reasons';
import { empty, running, settle, withSpec } from '../support/world';
import {
  findChromium,
  openBrowser,
  serveWebUi,
  stopServing,
  TOKEN,
  type ServedPage,
} from './browser';
import { detail, eventsAt, overviewOf, server } from './sample';

const BYTES_MAX = 150_000;

/** Runs the model until it settles, and returns the cluster details at each decision. */
function simulateDetails(situation: ClusterSnapshot): readonly ClusterDetail[] {
  const seen: ClusterDetail[] = [];
  settle(situation, (now, decision) => {
    if (now.state === null) return;
    const status = buildClusterStatus(buildClusterView(now, now.state), decision);
    seen.push(buildClusterDetail(status, now.state, decision));
  });
  return seen;
}

const steady = (): DashboardData => overviewOf(detail(Date.now()), Date.now());
const changed = (changes: Parameters<typeof detail>[1]): DashboardData =>
  overviewOf(detail(Date.now(), changes), Date.now());

describe('the web UI in a browser', function () {
  this.timeout(60_000);
  let browser: Browser;
  let served: ServedPage;
  let page: Page;
  /** Uncaught exceptions and console errors, including content security policy violations. */
  let browserErrors: string[];
  let requests: string[];

  before(async function () {
    const chromium = findChromium();
    if (chromium === null) {
      console.log('    skipped: Chromium is not installed (apt-get install chromium)');
      this.skip();
    }
    browser = await openBrowser(chromium);
  });

  after(async () => {
    // The browser is undefined if the suite was skipped.
    await (browser as Browser | undefined)?.close();
  });

  beforeEach(async () => {
    served = await serveWebUi(steady);
    const context = await browser.createBrowserContext();
    page = await context.newPage();
    browserErrors = [];
    requests = [];
    page.on('pageerror', (error) => browserErrors.push(String(error)));
    page.on('console', (message) => {
      if (message.type() === 'error') browserErrors.push(message.text());
    });
    page.on('request', (request) => requests.push(request.url()));
  });

  afterEach(async () => {
    await page.browserContext().close();
    stopServing(served);
  });

  /** Logs in with the link that `pgswarm page` prints. */
  async function open(url = served.url): Promise<void> {
    await page.goto(`${url}#token=${TOKEN}`);
    await page.waitForSelector('#connection.live');
    await page.waitForSelector('#content > :not(.waiting)');
    browserErrors = [];
  }

  /** Evaluates code in the page. It is a string because the tests compile without DOM types. */
  const inPage = async (expression: string): Promise<unknown> => await page.evaluate(expression);
  const quoted = (value: string): string => JSON.stringify(value);

  const text = async (selector: string): Promise<string> =>
    (await inPage(`document.querySelector(${quoted(selector)}).textContent`)) as string;

  const texts = async (selector: string): Promise<readonly string[]> =>
    (await inPage(
      `[...document.querySelectorAll(${quoted(selector)})].map((each) => each.textContent)`,
    )) as readonly string[];

  const count = async (selector: string): Promise<number> => (await texts(selector)).length;

  async function shows(words: string): Promise<void> {
    const expression = `document.body.innerText.includes(${quoted(words)})`;
    await page.waitForFunction(expression, { timeout: 10_000, polling: 20 });
  }

  it('works through a tunnel', async () => {
    const errors: string[] = [];
    const dial = () => Promise.resolve(connect(served.port));
    const tunnel = await openPageTunnel(0, dial, (message) => void errors.push(message));
    try {
      await open(`http://${tunnel.address}/`);
      expect(await text('h1')).to.match(/^orders\s+Ready$/);
      expect(errors).to.deep.equal([]);
    } finally {
      tunnel.close();
    }
  });

  it('shows a cluster: phase, servers, lag, conditions, backups, events', async () => {
    await open();
    expect(await text('h1')).to.match(/^orders\s+Ready$/);
    expect(await text('.answer')).to.equal('Accepting writes: the primary is pg1 on n1');
    expect(await text('.decision')).to.include('the cluster matches its spec');
    expect(await text('.node.primary')).to.match(
      /n1.*pg1.*primary.*running.*lease.*4\.2 s of 5 s/s,
    );
    const standbys = await texts('.place:not(.first)');
    expect(standbys).to.have.length(2);
    expect(standbys[1]).to.match(/40 kB behind.*synchronous.*n3.*pg3.*standby.*streaming/s);
    expect(await text('.legend')).to.include('pg3 40 kB');
    expect(await count('.u-wrap canvas')).to.equal(1);
    expect(await count('.conditions.healthy li')).to.be.above(9);
    expect(await count('.window .span')).to.equal(3);
    expect(await count('tbody tr')).to.equal(6);
    expect(await text('.facts')).to.include('switchover pg2 → pg1, 136 ms write downtime, 9 h ago');
    expect(await text('.events')).to.include('pg1 is now the primary (previously pg2)');
    expect(browserErrors).to.deep.equal([]);
  });

  it('shows each change without a reload', async () => {
    await open();
    for (const seconds of [3, 2, 1]) {
      const because = `the lease of pg1 expires in ${seconds} s`;
      served.say = () =>
        changed({
          phase: 'Failover',
          decision: { rule: 'failover-wait', because },
          steps: ['record pg2 as the primary'],
        });
      await shows(because);
    }
    expect(await text('h1')).to.include('Failover');
    expect(await text('.steps')).to.include('record pg2 as the primary');
    expect(await page.title()).to.equal('orders · Failover · pgswarm');
  });

  it('warns that no backup exists, and shows unconfigured features in grey', async () => {
    await open();
    served.say = () => changed(simulateDetails(running())[0]);
    await page.waitForSelector('.warning');
    expect(await text('.warning')).to.include('No backup exists');
    expect(await text('.inactive[data-key=BackupRecent]')).to.include('no backup schedule');
    expect(await count('.inactive .icon-good')).to.equal(0);
  });

  it('shows a failed condition with its headline, cause and runbook', async () => {
    await open();
    const since = new Date(Date.now() - 3_600_000).toISOString();
    const [first, ...others] = detail(Date.now()).conditions;
    const problem = {
      status: 'False',
      reason: 'ArchiveFails' as Reason,
      message: 'the disk is full',
      since,
    };
    served.say = () =>
      changed({ conditions: [{ ...first!, ...problem, status: 'False' }, ...others] });
    await page.waitForSelector('.problem');
    expect(await text('.problem')).to.match(
      /^Primary is not accepting writes.*ArchiveFails.*for 1 h.*Runbook.*the disk is full$/,
    );
    expect(await text('.answer')).to.equal('Not accepting writes');
    expect(await text('body')).to.not.include('Idle:');
    expect(await page.title()).to.match(/^\(1\) orders/);
    const runbook = (await inPage("document.querySelector('.problem a').href")) as string;
    await page.goto(runbook);
    expect(await text('body')).to.match(/^# The cluster is not accepting writes/);
  });

  it('shows the endpoint addresses, or the server addresses if there is no endpoint', async () => {
    await open();
    expect(await texts('.addresses li')).to.deep.equal([
      '10.9.0.11:6432',
      '10.9.0.12:6432',
      '10.9.0.13:6432',
    ]);
    served.say = () => changed({ endpoints: [] });
    await shows('target_session_attrs=read-write');
    expect(await texts('.addresses li')).to.deep.equal([
      '10.9.0.11:5432',
      '10.9.0.12:5432',
      '10.9.0.13:5432',
    ]);
  });

  it('shows the load of each endpoint, and never shows an unknown load as zero', async () => {
    const load = { clients: 45, waiting: 3, connections: 42 };
    served.say = () =>
      changed({
        endpointStatuses: [
          { kind: 'rw', node: 'n1', servers: ['pg1'], load: { ...load, connectionsMax: 42 } },
          { kind: 'ro', node: 'n1', servers: ['pg2'], load },
          { kind: 'rw', node: 'n2', servers: [], problem: 'PgBouncer is not responding' },
        ],
      });
    await open();
    await shows('45 connected');
    expect(await texts('.endpoint-load')).to.deep.equal([
      'n1: 45 connected, 3 waiting, 42 of 42 server connections',
      'n1 (read-only): 45 connected, 3 waiting',
      'n2: the number of clients is unknown',
    ]);
  });

  it('collapses healthy conditions, and keeps them expanded once opened', async () => {
    await open();
    expect(await inPage('document.body.innerText')).not.to.include('WAL archived');
    await page.click('#conditions summary');
    served.say = () => changed(simulateDetails(running())[0]);
    await page.waitForSelector('.warning');
    expect(await inPage('document.body.innerText')).to.include('WAL archived');
  });

  it('shows each validation error on its own line', async () => {
    const errors = formatFindings([
      createFieldError('a', 'unknown field', 'remove it'),
      createFieldError('b', 'missing field', 'add it'),
    ]);
    const message = `orders.yaml: ${errors}`;
    served.say = () =>
      changed({
        conditions: [{ type: 'SpecValid', status: 'False', reason: 'SpecRefused', message }],
      });
    await open();
    expect(await inPage("document.querySelector('.problem p').innerText")).to.equal(
      'orders.yaml:\nerror: a: unknown field\n  → remove it\nerror: b: missing field\n  → add it',
    );
  });

  it('fills the left column at 1280 pixels, even without backups', async () => {
    await page.setViewport({ width: 1280, height: 800 });
    const servers = detail(Date.now()).servers.map((each) => ({ ...each, archive: null }));
    served.say = () => changed({ servers, backups: [], schedules: [] });
    await open();
    const bottom = (selector: string): Promise<unknown> =>
      inPage(`document.querySelector(${quoted(selector)}).getBoundingClientRect().bottom`);
    expect(await bottom('.connect')).to.equal(await bottom('.place:last-child'));
    expect(await bottom('[aria-labelledby=recovery-title]')).to.equal(await bottom('.event-panel'));
  });

  it('shows no alarm while a cluster is being created, and each alarm once if it is stuck', async () => {
    const stuck = simulateDetails(empty())[0]!;
    const { record, now } = empty();
    const creating = simulateDetails({ ...empty(), record: { ...record, appliedAt: now } })[0]!;
    await open();
    served.say = () => overviewOf(creating, Date.now());
    await page.waitForSelector('.progress');
    expect(await count('.problem')).to.equal(0);
    expect(await count('.answer.busy')).to.equal(1);
    expect(await page.title()).to.equal('orders · Creating · pgswarm');
    served.say = () => overviewOf(stuck, Date.now());
    await page.waitForSelector('.problem');
    const headlines = await texts('.problem strong');
    expect(headlines.filter((each) => each === 'Cluster is being created')).to.have.length(1);
    expect(await count('.answer.bad')).to.equal(1);
  });

  it('renders every state from cluster creation to the end of a switchover', async () => {
    const seen = [
      ...simulateDetails(empty()),
      ...simulateDetails(withSpec(running(), { primary: 'pg2' })),
    ];
    expect(seen.map(({ change }) => change?.phase)).to.include.members(['stopping', 'promoting']);
    await open();
    for (const [index, cluster] of seen.entries()) {
      const because = `${index}: ${cluster.decision.because}`;
      const told = { ...cluster, decision: { ...cluster.decision, because } };
      served.say = () => overviewOf(told, Date.now());
      await shows(because);
    }
    expect(await text('.node.primary')).to.match(/n2.*pg2/);
    expect(browserErrors).to.deep.equal([]);
  });

  it('renders HTML in labels and messages as plain text', async () => {
    const evil = '<script>window.hacked = 1</script><img src=x onerror="window.hacked = 1">';
    const nowMs = Date.now();
    served.say = () =>
      changed({
        servers: [server(nowMs, { name: 'pg1', role: 'primary', state: evil, node: evil })],
        decision: { rule: 'steady', because: evil },
        events: eventsAt(nowMs).map((event) => ({ ...event, message: evil })),
      });
    await open();
    for (const place of ['.decision', '.place-name', '.events']) {
      expect(await text(place)).to.include(evil);
    }
    expect(await inPage('window.hacked')).to.equal(undefined);
    expect(await page.$('#content img, #content script')).to.equal(null);
    expect(browserErrors).to.deep.equal([]);
  });

  it('rejects an invalid token and accepts the valid token', async () => {
    const answer = await page.goto(served.url);
    expect(answer?.status()).to.equal(401);
    expect(await inPage('document.activeElement.id')).to.equal('token');
    await page.keyboard.type('a guess');
    await Promise.all([page.waitForNavigation(), page.keyboard.press('Enter')]);
    expect(await text('[role=alert]')).to.include('Invalid token');
    await page.type('#token', TOKEN);
    await Promise.all([page.waitForNavigation(), page.keyboard.press('Enter')]);
    await shows('orders');
    expect(await inPage('document.cookie')).to.equal('');
  });

  it('recognizes a logged-in user who follows a link from another site', async () => {
    await open();
    // Browsers treat localhost and 127.0.0.1 as different sites.
    await page.goto(served.url.replace('127.0.0.1', 'localhost'));
    expect(await text('body')).to.include('pgswarm page');
    await inPage(`void (location.href = ${quoted(served.url)})`);
    await page.waitForSelector('.node.primary');
    expect(new URL(page.url()).hostname).to.equal('127.0.0.1');
  });

  it('makes no third-party requests and stays within its size budget', async () => {
    let bytes = 0;
    const session = await page.createCDPSession();
    await session.send('Network.enable');
    session.on('Network.loadingFinished', ({ encodedDataLength }) => (bytes += encodedDataLength));
    await open();
    expect(requests.length).to.be.above(10);
    expect(requests.filter((url) => !url.startsWith(served.url))).to.deep.equal([]);
    expect(bytes).to.be.within(30_000, BYTES_MAX);
  });

  it('follows the system theme until the user selects a theme', async () => {
    await open();
    const paper = (): Promise<unknown> => inPage('getComputedStyle(document.body).backgroundColor');
    const prefer = (value: string): Promise<void> =>
      page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value }]);
    await prefer('light');
    const light = await paper();
    await prefer('dark');
    const dark = await paper();
    expect(light).not.to.equal(dark);
    await page.click('#theme');
    expect([await paper(), await inPage('document.querySelector("#theme").title')]).to.deep.equal([
      light,
      'Theme: light',
    ]);
    await page.reload();
    await page.waitForSelector('.node.primary');
    expect(await paper()).to.equal(light);
    await page.click('#theme');
    await prefer('light');
    expect(await paper()).to.equal(dark);
  });

  for (const width of [360, 768, 1280]) {
    it(`fits ${width} pixels`, async () => {
      await page.setViewport({ width, height: 800 });
      await open();
      const reaches = await inPage('document.documentElement.scrollWidth');
      expect(reaches).to.equal(width);
    });
  }

  it('supports keyboard navigation in reading order', async () => {
    const clusters = ['billing', 'orders'].map((name) =>
      buildClusterSummary(name, detail(Date.now())),
    );
    served.say = () => ({ ...steady(), clusters });
    await open();
    const order: unknown[] = [];
    for (let press = 0; press < 9; press += 1) {
      await page.keyboard.press('Tab');
      order.push(
        await inPage(
          "document.activeElement.getAttribute('aria-label') ?? document.activeElement.textContent.trim()",
        ),
      );
    }
    expect(order).to.deep.equal([
      'Skip to content',
      'pgswarm',
      'All clusters',
      'billing',
      'orders',
      'Theme: system',
      await text('#conditions summary'),
      'Backups',
      'Events, newest first',
    ]);
    // An update must preserve the focus.
    served.say = () => ({ ...changed({ phase: 'Paused' }), clusters });
    await shows('Paused');
    expect(await inPage("document.activeElement.getAttribute('aria-label')")).to.equal(
      'Events, newest first',
    );
  });

  it('lists all clusters and opens the selected cluster', async () => {
    const clusters = ['billing', 'orders'].map((name) =>
      buildClusterSummary(name, detail(Date.now())),
    );
    served.say = (cluster) => ({
      ...changed({ cluster: 'billing' }),
      clusters,
      ...(cluster === '' ? { cluster: null } : {}),
    });
    await open();
    expect(await text('h1')).to.equal('All clusters');
    expect(await count('.card')).to.equal(2);
    await page.click('.card');
    await page.waitForSelector('.node.primary');
    expect(await text('h1')).to.include('billing');
    await page.goBack();
    await page.waitForSelector('.card');
  });

  it('shows guidance if no cluster exists or the selected cluster is unknown', async () => {
    served.say = () => ({ at: new Date().toISOString(), clusters: [], cluster: null });
    await open();
    expect(await text('#content')).to.include('pgswarm init orders > orders.yaml');
    const clusters = ['billing', 'orders'].map((name) =>
      buildClusterSummary(name, detail(Date.now())),
    );
    served.say = () => ({ at: new Date().toISOString(), clusters, cluster: null });
    await page.goto(`${served.url}#/missing`);
    await shows('Cluster missing not found');
  });

  it('shows the time of the last update when disconnected, and reconnects automatically', async () => {
    await open();
    stopServing(served);
    await page.waitForSelector('#stale:not([hidden])');
    expect(await text('#stale')).to.match(
      /^Could not connect to the operator\. Last updated at \d\d:\d\d:\d\d\./,
    );
    expect(await text('#connection')).to.equal('disconnected');
    served = await serveWebUi(() => changed({ phase: 'Paused' }), { port: served.port });
    await shows('Paused');
    await page.waitForSelector('#stale[hidden]');
  });

  it('reports that there is no operator leader', async () => {
    await open();
    served.say = () => null;
    await page.waitForSelector('#stale:not([hidden])');
    expect(await text('#stale')).to.include('No operator leader is available. Last updated');
    served.say = steady;
    await page.waitForSelector('#stale[hidden]');
  });
});
