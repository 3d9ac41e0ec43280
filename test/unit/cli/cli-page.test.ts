import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import { expect } from 'chai';
import { type InstallationClient } from '../../../src/adapters/swarm/installation';
import { runCli } from '../../../src/cli/main';
import { type CliPorts } from '../../../src/cli/ports';
import { OperatingError } from '../../../src/core/base/errors';
import { serveWebUi, stopServing, TOKEN, type ServedPage } from '../../page/browser';
import { portsOf, recordingOutput, running, world } from '../../support/cli-ports';
import { spec } from '../../support/world';

describe('pgswarm page', () => {
  let page: ServedPage;
  let interrupt: AbortController;
  let isOperatorUp: boolean;

  beforeEach(async () => {
    page = await serveWebUi(() => null);
    interrupt = new AbortController();
    isOperatorUp = true;
  });

  afterEach(() => {
    interrupt.abort();
    stopServing(page);
  });

  /** Returns once the command has printed its link. The page's own port is always in use. */
  async function start(published: number | null, ...options: readonly string[]) {
    const output = recordingOutput();
    const ports = portsOf(await world(running(spec())), output);
    const access = ports.connect();
    const Ports = published === null ? [] : [{ TargetPort: page.port, PublishedPort: published }];
    const service = () => Promise.resolve({ spec: { EndpointSpec: { Ports } } });
    const operator = {
      ...access.operator,
      page: () => Promise.resolve({ port: page.port, token: TOKEN }),
      connectToPage: (port: number) =>
        isOperatorUp ? Promise.resolve(connect(port)) : Promise.reject(new Error('no operator')),
    };
    const installation = () => ({ service }) as unknown as InstallationClient;
    const printed = new EventEmitter();
    const exit = runCli(['page', ...options], {
      ...ports,
      output: { ...output, print: (text) => void printed.emit('link', text) },
      signal: interrupt.signal,
      connect: () => ({ ...access, operator, installation }),
    });
    const [link] = (await once(printed, 'link')) as [string];
    return { link, exit, output };
  }

  it('prints a link to a published port, and exits', async () => {
    const { link, exit, output } = await start(8080);
    expect(link).to.equal(`http://192.0.2.1:8080/#token=${TOKEN}`);
    expect(await exit).to.equal(0);
    expect(output.text()).to.include('read-only access');
  });

  for (const [published, ...options] of [[null], [8080, '--tunnel']] as const) {
    it(`opens a tunnel until it is interrupted, with the published port ${published}`, async () => {
      const { link, exit } = await start(published, ...options);
      const { origin, hostname, hash } = new URL(link);
      expect([hostname, hash]).to.deep.equal(['127.0.0.1', `#token=${TOKEN}`]);
      const form = { method: 'POST', body: hash.slice(1), redirect: 'manual' } as const;
      const cookie = (await fetch(`${origin}/login`, form)).headers.get('set-cookie') ?? '';
      const events = await fetch(`${origin}/events`, { headers: { cookie } });
      expect(events.status).to.equal(200);
      interrupt.abort();
      expect(await exit).to.equal(0);
      expect(await events.text().catch(() => 'closed')).to.equal('closed');
      expect(await fetch(origin).catch(() => 'closed')).to.equal('closed');
    });
  }

  it('reports a failed connection, and outlasts a restart of the operator', async () => {
    const { link, output } = await start(null);
    isOperatorUp = false;
    expect(await fetch(link).catch(() => 'closed')).to.equal('closed');
    expect(output.text()).to.include('Could not reach the web UI: no operator');
    isOperatorUp = true;
    expect((await fetch(link)).status).to.equal(401);
  });

  it("prints the operator's error if the page is disabled", async () => {
    const output = recordingOutput();
    const ports = portsOf(await world(running(spec())), output);
    const access = ports.connect();
    const off = (): Promise<never> =>
      Promise.reject(new OperatingError('refused', 'PageOff', 'the web UI is not served'));
    const without: CliPorts = {
      ...ports,
      connect: () => ({ ...access, operator: { ...access.operator, page: off } }),
    };
    expect(await runCli(['page'], without)).to.equal(1);
    expect(output.text()).to.equal('pgswarm: the web UI is not served');
  });
});
