/**
 * The socket that archive_command and restore_command call through `wal-command.sh`. A request is
 * one line, `<verb> <name> <path>`. The response is one line, `<exit status> <message>`, and the
 * message appears in PostgreSQL's log.
 */
import { chmod, rm } from 'node:fs/promises';
import { createServer, type Server, type Socket } from 'node:net';
import { parseWalFileName, type WalFile } from '../../core/backups/archive/wal-files';
import { errorMessage } from '../../core/base/errors';

export type WalOperation = 'archive' | 'restore' | 'recover';

export interface WalRequest {
  /**
   * The requested operation. `recover` is a variant of `restore`, used when PostgreSQL would treat
   * a missing file as the end of WAL.
   */
  readonly verb: WalOperation;
  readonly file: WalFile;
  /** Absolute path of the source (archive) or destination (restore). */
  readonly path: string;
}

/**
 * The response to a WAL request. `absent` means that the file definitely does not exist, and
 * `later` indicates a temporary failure. `leave` tells PostgreSQL not to retry, because it is about
 * to be stopped.
 */
export type WalResponse =
  | { readonly kind: 'done' | 'absent' | 'leave' }
  | { readonly kind: 'later'; readonly because: string };

/** Handles one WAL request. `signal` is aborted when the client disconnects. */
export type WalRequestHandler = (request: WalRequest, signal: AbortSignal) => Promise<WalResponse>;

export const SUCCESS_RESPONSE: WalResponse = { kind: 'done' };
export const NOT_FOUND_RESPONSE: WalResponse = { kind: 'absent' };
export const SHUTDOWN_RESPONSE: WalResponse = { kind: 'leave' };
export const createRetryResponse = (because: string): WalResponse => ({ kind: 'later', because });

/**
 * The exit status that stops PostgreSQL from retrying. PostgreSQL treats a status above 125 as
 * termination by a signal: the archiver exits instead of making three attempts a second apart, and
 * recovery is aborted (pgarch.c, xlogarchive.c). A standby must never receive this status from
 * `restore_command`, because it would shut down.
 */
const ABORT_EXIT_STATUS = 130;

const STATUS: Readonly<Record<WalOperation, Readonly<Record<WalResponse['kind'], number>>>> = {
  archive: { done: 0, absent: 1, later: 1, leave: ABORT_EXIT_STATUS },
  restore: { done: 0, absent: 1, later: 1, leave: 1 },
  recover: { done: 0, absent: 1, later: ABORT_EXIT_STATUS, leave: ABORT_EXIT_STATUS },
};

const REQUEST_PATTERN = /^(\S+) (\S+) (\/.+)$/;
const VERBS = Object.keys(STATUS) as WalOperation[];
/** The maximum request length. It is large enough for the longest possible path. */
const LINE_MAX = 8192;

/** Listens on a socket that only the current OS user can access. */
export async function openWalSocket(path: string, answer: WalRequestHandler): Promise<Server> {
  const server = createServer((socket) => serve(socket, answer));
  // Remove a stale socket left by an earlier instance manager.
  await rm(path, { force: true });
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(path, () => resolve());
  });
  await chmod(path, 0o600);
  return server;
}

function serve(socket: Socket, answer: WalRequestHandler): void {
  const disconnected = new AbortController();
  let text = '';
  socket.setEncoding('utf8');
  // Ignore socket errors, which occur if the client is killed. A `close` event always follows.
  socket.on('error', () => undefined);
  socket.once('close', () => disconnected.abort());
  socket.on('data', (part: string) => {
    text += part;
    const end = text.indexOf('\n');
    if (end < 0 && text.length <= LINE_MAX) return;
    socket.removeAllListeners('data');
    // Discard further input, but keep reading to detect a disconnect.
    socket.resume();
    void answerLine(text.slice(0, end), answer, disconnected.signal).then((line) =>
      socket.end(line),
    );
  });
}

async function answerLine(
  line: string,
  answer: WalRequestHandler,
  disconnected: AbortSignal,
): Promise<string> {
  const request = parseWalRequest(line);
  if (request === null) return `1 invalid request: ${JSON.stringify(line)}\n`;
  try {
    return formatWalResponse(request.verb, await answer(request, disconnected));
  } catch (error) {
    return formatWalResponse(request.verb, createRetryResponse(errorMessage(error)));
  }
}

/** Parses a request line. Returns null if it is malformed or does not name a valid WAL file. */
export function parseWalRequest(line: string): WalRequest | null {
  const [, verb, name = '', path = ''] = REQUEST_PATTERN.exec(line) ?? [];
  const known = VERBS.find((each) => each === verb);
  const file = parseWalFileName(name);
  if (known === undefined || file === null) return null;
  return { verb: known, file, path };
}

export function formatWalResponse(verb: WalOperation, answer: WalResponse): string {
  const message = answer.kind === 'later' ? answer.because.replaceAll('\n', ' ') : '';
  return `${STATUS[verb][answer.kind]} ${message}\n`;
}
