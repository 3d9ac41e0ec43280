/** Receives push webhooks on every manager and forwards them to the operator leader. */
import { createLeaderDispatcher, type LocalServerPorts } from '../../adapters/control/local-server';
import { readGitSecretFile } from '../../adapters/git/repository';
import { createWebhookServer } from '../../adapters/git/webhook';
import { errorMessage } from '../../core/base/errors';
import { type GitSettingsResult } from '../../core/swarm/installation/git-settings';
import { GIT_PUSH_NOTIFICATION } from '../cli-routes';

/** Starts the webhook server and returns a function that stops it. */
export function serveWebhook(git: GitSettingsResult, ports: LocalServerPorts): () => void {
  const webhook = git.kind === 'settings' ? git.settings.webhook : null;
  if (webhook === null) return () => undefined;
  const { port, secretFile } = webhook;
  const { log } = ports;
  const server = createWebhookServer({
    secret: () => readGitSecretFile(secretFile),
    pushed: () => createLeaderDispatcher(ports)(GIT_PUSH_NOTIFICATION),
    refused: (because, from) => log.warn('Rejected a webhook request', { because, from }),
    log,
  });
  server.on('error', (error) => {
    log.error('Could not listen for webhooks', { port, message: errorMessage(error) });
  });
  server.listen(port);
  return () => {
    server.close();
    server.closeAllConnections();
  };
}
