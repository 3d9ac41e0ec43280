/** Receives push webhooks on every manager and forwards them to the leading operator. */
import { askLeader, type LocalPorts } from '../../adapters/control/local-server';
import { readSecret } from '../../adapters/git/repository';
import { createWebhookServer } from '../../adapters/git/webhook';
import { messageOf } from '../../core/errors';
import { type Parsed } from '../../core/git/settings';
import { PUSHED } from '../cli-routes';

/** Starts the webhook server and returns a function that stops it. */
export function serveWebhook(git: Parsed, ports: LocalPorts): () => void {
  const webhook = git.kind === 'settings' ? git.settings.webhook : null;
  if (webhook === null) return () => undefined;
  const { port, secretFile } = webhook;
  const { log } = ports;
  const server = createWebhookServer({
    secret: () => readSecret(secretFile),
    pushed: () => askLeader(ports)(PUSHED),
    refused: (because, from) => log.warn('Rejected a webhook request', { because, from }),
    log,
  });
  server.on('error', (error) => {
    log.error('Could not listen for webhooks', { port, message: messageOf(error) });
  });
  server.listen(port);
  return () => {
    server.close();
    server.closeAllConnections();
  };
}
