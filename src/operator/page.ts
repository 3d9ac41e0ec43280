/** The optional web page, which every operator serves on a separate port. */
import { createLeaderDispatcher, type LocalServerPorts } from '../adapters/control/local-server';
import { createWebPageServer } from '../adapters/page/server';
import { OperatingError } from '../core/errors';
import { type Keyring } from './keyring';

export interface WebPageAccess {
  readonly port: number;
  readonly token: string;
}

export interface WebPageSettings {
  readonly port: number;
  /** The salt used to derive the access token. Changing it rotates the token. */
  readonly salt: string;
}

/** Parses the `PGSWARM_PAGE_*` variables. Returns null if the page is disabled. */
export function parseWebPageSettings(variables: NodeJS.ProcessEnv): WebPageSettings | null {
  const port = variables['PGSWARM_PAGE_PORT'] ?? '';
  const salt = variables['PGSWARM_PAGE_SALT'] ?? '';
  if (port === '') return null;
  if (/^\d{1,5}$/.test(port) && Number(port) > 0) return { port: Number(port), salt };
  const message = `invalid value "${port}" for PGSWARM_PAGE_PORT; specify a port number, such as 7780`;
  throw new OperatingError('refused', 'PagePort', message);
}

/**
 * Returns the access details for the web UI. The result is null if the web UI is disabled, or if
 * the token cannot be derived because there is no root key yet.
 */
export function createWebPageAccess(
  settings: WebPageSettings | null,
  keyring: Keyring,
): WebPageAccess | null {
  const token = settings === null ? null : keyring.pageToken(settings.salt);
  return settings === null || token === null ? null : { port: settings.port, token };
}

/**
 * Starts the web server and returns a function that stops it. Failure to bind the port is not
 * fatal.
 */
export function serveWebPage(access: WebPageAccess | null, ports: LocalServerPorts): () => void {
  if (access === null) return () => undefined;
  const { log } = ports;
  const { port, token } = access;
  const server = createWebPageServer({ token, ask: createLeaderDispatcher(ports), log });
  server.on('error', (error) => {
    log.error('Could not serve the web page', { port, message: error.message });
  });
  server.listen(port, () => log.info('Serving the web page', { port }));
  return () => {
    server.close();
    server.closeAllConnections();
  };
}
