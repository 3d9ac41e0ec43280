/** Serves the page to a real browser, using the real web server and data supplied by the test. */
import { existsSync } from 'node:fs';
import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import puppeteer, { type Browser } from 'puppeteer-core';
import { createLogger } from 'winston';
import { jsonResponse, errorResponse } from '../../src/adapters/control/json-http';
import { type ApiRequest } from '../../src/adapters/control/routes';
import { createWebUiServer } from '../../src/adapters/page/server';
import { type DashboardData } from '../../src/core/reporting/overview';

export const TOKEN = '5e0cfe0b5b1f4d6a9c3e7a8f00c0ffee';

const CHROMIUM = ['/usr/bin/chromium', '/usr/bin/chromium-browser', '/usr/bin/google-chrome'];

/** Returns null if Chromium is not installed. */
export const findChromium = (): string | null => CHROMIUM.find((each) => existsSync(each)) ?? null;

/** The sandbox is unavailable to root in a container. The tests open only pgswarm's own page. */
export const openBrowser = (executablePath: string): Promise<Browser> =>
  puppeteer.launch({ executablePath, args: ['--no-sandbox', '--disable-gpu'] });

export interface ServedPage {
  readonly server: Server;
  readonly port: number;
  /** The URL ends with a slash. */
  readonly url: string;
  /** Supplies the operator's response. Return null to simulate having no operator leader. */
  say: (cluster: string) => DashboardData | null;
}

export async function serveWebUi(
  say: ServedPage['say'],
  {
    now = Date.now,
    port: wanted = 0,
  }: { readonly now?: () => number; readonly port?: number } = {},
): Promise<ServedPage> {
  const sendRequest = ({ path }: ApiRequest) => {
    const overview = page.say(decodeURIComponent(path.split('/').at(-1) ?? ''));
    const silence = errorResponse(503, 'NoLeader', 'No operator leader is available.');
    return Promise.resolve(overview === null ? silence : jsonResponse(overview));
  };
  const server = createWebUiServer({
    token: TOKEN,
    sendRequest,
    log: createLogger({ silent: true }),
    now,
  });
  await new Promise<void>((resolve) => server.listen(wanted, resolve));
  const { port } = server.address() as AddressInfo;
  const page: ServedPage = { server, port, url: `http://127.0.0.1:${port}/`, say };
  return page;
}

export function stopServing({ server }: ServedPage): void {
  server.close();
  server.closeAllConnections();
}
