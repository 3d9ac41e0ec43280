/**
 * The endpoint process, which runs PgBouncer or HAProxy and configures it to route clients to the
 * appropriate servers.
 */
import { join } from 'node:path';
import { deriveEndpointLogin } from '../adapters/keys';
import { generateKeyAndCertificate, type TlsFiles } from '../adapters/tls/certificates';
import { loadCustomCertificate } from '../adapters/tls/custom-certificate';
import { CERTIFICATE_FILE } from '../core/base/names';
import { errorMessage } from '../core/base/errors';
import { createLog, type Log } from '../adapters/log';
import { parseEndpointEnvironment, readEndpointKey, type EndpointEnvironment } from './environment';
import { startHangWatchdog } from './hang-watchdog';
import { Pooler } from './pooler';
import { TransparentProxy } from './proxy';
import { Router } from './router';
import { superviseProgram, type RunningProgram } from './supervisor';

/**
 * The certificate renewal interval. It is much shorter than the one-year validity period because
 * Node's timers cannot exceed about 24 days.
 */
const RENEW_EVERY_MS = 20 * 24 * 60 * 60_000;

/** Runs until SIGTERM or SIGINT, or until the program keeps crashing. Returns the exit code. */
export async function runEndpoint(variables: NodeJS.ProcessEnv): Promise<number> {
  const environment = parseEndpointEnvironment(variables);
  const { cluster, kind } = environment;
  const log = createLog({ component: 'endpoint', cluster, kind, node: environment.names[1] ?? '' });
  const key = await readEndpointKey(environment);
  const shutdown = new AbortController();
  const end = (signal: NodeJS.Signals): void => {
    log.info('Received a shutdown signal', { signal });
    shutdown.abort();
  };
  process.on('SIGTERM', end).on('SIGINT', end);
  startHangWatchdog(log);
  const start = async (): Promise<RunningProgram> => await startProgram(environment, key, log);
  return await superviseProgram({ start, shutdown: shutdown.signal, log });
}

async function startProgram(
  environment: EndpointEnvironment,
  key: Buffer,
  log: Log,
): Promise<RunningProgram> {
  const { directory, port, proxyClients } = environment;
  const onDrained = (): void => router.notifyServers();
  const program =
    proxyClients === null
      ? await startPooler(environment, { key, log, onDrained })
      : await TransparentProxy.begin({ directory, port, maxClients: proxyClients, log, onDrained });
  const router = new Router(environment, { key, program, log });
  log.info('Endpoint started', { port });
  return { program, router };
}

/** Starts PgBouncer, and renews its certificate for as long as it runs. */
async function startPooler(
  environment: EndpointEnvironment,
  { key, log, onDrained }: { key: Buffer; log: Log; onDrained: () => void },
): Promise<Pooler> {
  const { directory, port } = environment;
  const tls = await prepareCertificate(environment, key, log);
  const login = deriveEndpointLogin(key);
  const pooler = await Pooler.begin({ directory, port, tls, login, log, onDrained });
  const renew = async (): Promise<void> => {
    await prepareCertificate(environment, key, log);
    await pooler.reloadCertificate();
  };
  const renewing = setInterval(() => void renew(), RENEW_EVERY_MS);
  void pooler.exited.then(() => clearInterval(renewing));
  return pooler;
}

async function prepareCertificate(
  { cluster, directory, names, secretsDirectory }: EndpointEnvironment,
  secret: Buffer,
  log: Log,
): Promise<TlsFiles | null> {
  const tlsDirectory = join(directory, 'tls');
  try {
    const customCertificate = await loadCustomCertificate(
      join(secretsDirectory, CERTIFICATE_FILE),
      tlsDirectory,
    );
    if (customCertificate !== null) return customCertificate;
  } catch (error) {
    log.error('Could not use the certificate in tls.secret', { error: errorMessage(error) });
  }
  try {
    return await generateKeyAndCertificate({ cluster, secret, names, directory: tlsDirectory });
  } catch (error) {
    log.warn('Could not generate a TLS certificate; connections will not be encrypted', {
      error: errorMessage(error),
    });
    return null;
  }
}
