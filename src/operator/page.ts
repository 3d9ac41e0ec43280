/** The optional web UI, which every operator serves on a separate port. */
import { createLeaderDispatcher, type LocalServerPorts } from '../adapters/control/local-server';
import { createWebUiServer } from '../adapters/page/server';
import { OperatingError } from '../core/base/errors';
import { type Keyring } from './keyring';

export interface WebUiAccess {
  readonly port: number;
  readonly token: string;
}

export interface WebUiSettings {
  readonly port: number;
  /** The salt used to derive the access token. Changing it rotates the token. */
  readonly salt: string;
}

/** Parses the `PGSWARM_PAGE_*` variables. Returns null if the web UI is disabled. */
export function parseWebUiSettings(variables: NodeJS.ProcessEnv): WebUiSettings | null {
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
export function createWebUiAccess(
  settings: WebUiSettings | null,
  keyring: Keyring,
): WebUiAccess | null {
  const token = settings === null ? null : keyring.pageToken(settings.salt);
  return settings === null || token === null ? null : { port: settings.port, token };
}

/**
 * Starts the web server and returns a function that stops it. Failure to bind the port is not
 * fatal.
 */
export function serveWebUi(access: WebUiAccess | null, ports: LocalServerPorts): () => void {
  if (access === null) return () => undefined;
  const { log } = ports;
  const { port, token } = access;
  const server = createWebUiServer({ token, sendRequest: createLeaderDispatcher(ports), log });
  server.on('error', (error) => {
    log.error('Could not serve the web UI', { port, message: error.message });
  });
  server.listen(port, () => log.info('Serving the web UI', { port }));
  return () => {
    server.close();
    server.closeAllConnections();
  };
}
