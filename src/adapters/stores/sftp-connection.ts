/** One SSH connection with an SFTP session. It closes itself when it has been silent for too long. */
import { createHash } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { Client as SshClient, type ServerHostKeyAlgorithm, type SFTPWrapper } from 'ssh2';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { parseHostKey } from '../../core/backups/off-site/spec';
import { type SftpLocation } from '../../core/model/types/off-site';
import { type PrivateKeyAgent } from './sftp-key';

type Callback<T> = (error?: Error | null, value?: T) => void;

export interface SftpLogin {
  readonly password: string | undefined;
  readonly agent: PrivateKeyAgent | undefined;
}

const SILENCE_MS = 30_000;

export class SftpConnection {
  readonly #socket: Socket;
  readonly #session: Promise<SFTPWrapper>;
  readonly #pending = new Set<(error: Error) => void>();
  #failure: OperatingError | null = null;
  /** Runs while requests are pending. The server's keepalives hide a stuck session from the socket. */
  #replyTimer: NodeJS.Timeout | undefined;

  constructor({ host, port, user, hostKey }: SftpLocation, { password, agent }: SftpLogin) {
    const client = new SshClient();
    this.#socket = connect({ host, port, noDelay: true, timeout: SILENCE_MS })
      .on('timeout', () =>
        this.#fail(new Error(`timed out after ${SILENCE_MS / 1000} s of inactivity`)),
      )
      .on('error', (error) => this.#fail(error))
      .on('close', () => this.#fail(new Error('the connection was closed')));
    client.on('error', (error) => this.#fail(error));
    this.#session = new Promise((resolve) => {
      client.on('ready', () =>
        client.sftp((error, session) => {
          if (error !== undefined) {
            this.#fail(error);
            return;
          }
          session.on('error', (cause: Error) => this.#fail(cause));
          session.on('end', () => this.#fail(new Error('the server ended the SFTP session')));
          resolve(session);
        }),
      );
    });
    const { type = '', key: pinned } = parseHostKey(hostKey) ?? {};
    const serverHostKey = type === 'ssh-rsa' ? ['rsa-sha2-512', 'rsa-sha2-256'] : [type];
    client.on('keyboard-interactive', (...[, , , prompts, answer]) =>
      answer(prompts.map(() => password ?? '')),
    );
    try {
      client.connect({
        sock: this.#socket,
        username: user,
        readyTimeout: SILENCE_MS,
        ...(password === undefined ? {} : { password, tryKeyboard: true }),
        ...(agent === undefined ? {} : { agent }),
        algorithms: { serverHostKey: serverHostKey as ServerHostKeyAlgorithm[] },
        hostVerifier: (key: Buffer) => {
          if (key.toString('base64') !== pinned) this.#fail(unknownHostError(key));
          return this.#failure === null;
        },
      });
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  get isClosed(): boolean {
    return this.#failure !== null;
  }

  /** Sends one request. A failure of the connection is thrown as an OperatingError. */
  async request<T = void>(send: (session: SFTPWrapper, done: Callback<T>) => void): Promise<T> {
    if (this.#failure !== null) throw this.#failure;
    let fail: (error: Error) => void = () => undefined;
    this.#socket.ref();
    this.#replyTimer ??= setTimeout(
      () => this.#fail(new Error(`the server has not replied for ${SILENCE_MS / 1000} s`)),
      SILENCE_MS,
    );
    try {
      return await new Promise<T>((resolve, reject) => {
        this.#pending.add((fail = reject));
        const done: Callback<T> = (error, value) =>
          error == null ? resolve(value as T) : reject(error);
        this.#session.then((session) => send(session, done)).catch(reject);
      });
    } finally {
      this.#pending.delete(fail);
      if (this.#pending.size > 0) this.#replyTimer.refresh();
      else {
        clearTimeout(this.#replyTimer);
        this.#replyTimer = undefined;
        this.#socket.unref();
      }
    }
  }

  #fail(error: Error): void {
    this.#failure ??= explainConnectionFailure(error);
    for (const reject of this.#pending) reject(this.#failure);
    this.#socket.destroy();
  }
}

function unknownHostError(key: Buffer): OperatingError {
  const fingerprint = createHash('sha256').update(key).digest('base64').replace(/=+$/, '');
  const message = `the server's host key (SHA256:${fingerprint}) differs from \`archive.remote.sftp.hostKey\`. Update that field only if you know why the key has changed`;
  return new OperatingError('refused', 'RemoteMisconfigured', message);
}

function explainConnectionFailure(error: Error & { readonly level?: string }): OperatingError {
  if (error instanceof OperatingError) return error;
  if (error.level === 'client-authentication') {
    const message =
      'the server rejected the login. Check `archive.remote.sftp.user` and the credentials in the secret';
    return new OperatingError('refused', 'RemoteDenied', message);
  }
  const causes: unknown[] = error instanceof AggregateError ? error.errors : [error];
  const message = `${causes.map(errorMessage).join(', ')}. Check \`archive.remote.sftp\` and the network from this node`;
  return new OperatingError('transient', 'RemoteUnreachable', message);
}
