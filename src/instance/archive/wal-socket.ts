/**
 * The socket that archive_command and restore_command call through `wal-command.sh`. A request is
 * one line, `<verb> <name> <path>`. The response is one line, `<exit status> <message>`, and the
 * message appears in PostgreSQL's log.
 */
import { chmod, rm } from 'node:fs/promises';
import { createServer, type Server, type Socket } from 'node:net';
import { parseWalFile, type WalFile } from '../../core/archive/wal-files';
import { messageOf } from '../../core/errors';

export type WalVerb = 'archive' | 'restore' | 'recover';

export interface WalQuestion {
  /** `recover` is like `restore`, for a recovery that treats a missing file as the end of WAL. */
  readonly verb: WalVerb;
  readonly file: WalFile;
  /** Absolute path of the source (archive) or destination (restore). */
  readonly path: string;
}

/**
 * `absent`: the file definitely does not exist. `later`: temporary failure. `leave`: do not retry,
 * because PostgreSQL is about to be stopped.
 */
export type WalAnswer =
  | { readonly kind: 'done' | 'absent' | 'leave' }
  | { readonly kind: 'later'; readonly because: string };

/** `signal` is aborted when the client disconnects. */
export type AnswerWal = (question: WalQuestion, signal: AbortSignal) => Promise<WalAnswer>;

export const DONE: WalAnswer = { kind: 'done' };
export const ABSENT: WalAnswer = { kind: 'absent' };
export const LEAVE: WalAnswer = { kind: 'leave' };
export const later = (because: string): WalAnswer => ({ kind: 'later', because });

/**
 * PostgreSQL treats a status above 125 as termination by a signal: the archiver exits instead of
 * making three attempts a second apart, and recovery is aborted (pgarch.c, xlogarchive.c). A
 * standby must never receive this status, because it would shut down instead of retrying.
 */
const BREAK_OFF = 130;

const STATUS: Readonly<Record<WalVerb, Readonly<Record<WalAnswer['kind'], number>>>> = {
  archive: { done: 0, absent: 1, later: 1, leave: BREAK_OFF },
  restore: { done: 0, absent: 1, later: 1, leave: 1 },
  recover: { done: 0, absent: 1, later: BREAK_OFF, leave: BREAK_OFF },
};

const QUESTION = /^(\S+) (\S+) (\/.+)$/;
const VERBS = Object.keys(STATUS) as WalVerb[];
/** Maximum request length, which exceeds the longest possible path. */
const LINE_MAX = 8192;

/** Listens on a socket that only the current OS user can access. */
export async function openWalSocket(path: string, answer: AnswerWal): Promise<Server> {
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

function serve(socket: Socket, answer: AnswerWal): void {
  const gone = new AbortController();
  let text = '';
  socket.setEncoding('utf8');
  // The client may have been killed. A `close` event follows.
  socket.on('error', () => undefined);
  socket.once('close', () => gone.abort());
  socket.on('data', (part: string) => {
    text += part;
    const end = text.indexOf('\n');
    if (end < 0 && text.length <= LINE_MAX) return;
    socket.removeAllListeners('data');
    // Discard further input, but keep reading to detect a disconnect.
    socket.resume();
    void answerLine(text.slice(0, end), answer, gone.signal).then((line) => socket.end(line));
  });
}

async function answerLine(line: string, answer: AnswerWal, gone: AbortSignal): Promise<string> {
  const question = parseQuestion(line);
  if (question === null) return `1 invalid request: ${JSON.stringify(line)}\n`;
  try {
    return renderAnswer(question.verb, await answer(question, gone));
  } catch (error) {
    return renderAnswer(question.verb, later(messageOf(error)));
  }
}

/** Returns null if the line is malformed or does not name a valid WAL file. */
export function parseQuestion(line: string): WalQuestion | null {
  const [, verb, name = '', path = ''] = QUESTION.exec(line) ?? [];
  const known = VERBS.find((each) => each === verb);
  const file = parseWalFile(name);
  if (known === undefined || file === null) return null;
  return { verb: known, file, path };
}

export function renderAnswer(verb: WalVerb, answer: WalAnswer): string {
  const words = answer.kind === 'later' ? answer.because.replaceAll('\n', ' ') : '';
  return `${STATUS[verb][answer.kind]} ${words}\n`;
}
