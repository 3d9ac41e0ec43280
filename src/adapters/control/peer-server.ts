/**
 * The instance manager's API for its peers. It grants promises to a primary that cannot reach the
 * leading operator, and serves WAL archive and backup files.
 *
 * Replayed requests are accepted, because the signature proves the sender but not the time. A
 * replay can delay a failover by at most one lease: a server that answers a roll call gives no
 * promises, and no server promises to a primary of an earlier term. A replay cannot extend a
 * primary's lease either, because each response is signed over one request's nonce and is timed
 * from when that request was sent.
 */
import { type Server } from 'node:http';
import { type Readable } from 'node:stream';
import { type ListScope, type StoredList } from '../../core/backup/stored-list';
import { type RouteReport } from '../../core/endpoint/route';
import { OperatingError } from '../../core/errors';
import { type ArchiveHoldings, type PromiseAnswer, type PromiseRequest } from '../../core/protocol';
import { type Log } from '../log';
import { answerOf, parseBody, refusalOf, type Answer, type FileAnswer } from './json-http';
import { type Keys } from './signing';
import { createSignedServer, type GenuineRequest } from './signed-server';

export const PROMISE_PATH = '/v1/promise';
export const ARCHIVE_PATH = '/v1/archive';
export const ARCHIVED_FILE_PATH = '/v1/archive/file';
export const BACKUPS_PATH = '/v1/backups';
export const BACKUP_FILES_PATH = '/v1/backups/files';
export const BACKUP_FILE_PATH = '/v1/backups/file';
export const SUPERUSER_PATH = '/v1/superuser';
/**
 * Status for a request addressed to a different server, which happens when an address is reused.
 */
export const MISDIRECTED = 421;
export const ROUTE_PATH = '/v1/route';

export interface PeerPorts {
  readonly cluster: string;
  readonly server: string;
  /** The cluster's control key. */
  readonly key: Keys;
  /**
   * Must decide and record the promise in a single event loop turn, so that nothing the promise
   * forbids can happen in between.
   */
  readonly onPromise: (request: PromiseRequest) => PromiseAnswer;
  readonly archive: ArchivePort;
  readonly backups: BackupsPort;
  /** Grants a user a temporary superuser login. If absent, no login is granted. */
  readonly onSuperuser?: (wanted: { readonly id: string; readonly by: string }) => Promise<void>;
  /** If absent, requests from endpoints are refused. */
  readonly endpoints?: EndpointsPort;
  readonly log: Log;
}

/** Endpoints use a separate key that only gives access to routing information. */
export interface EndpointsPort {
  readonly key: Keys;
  answer(question: EndpointQuestion, signal: AbortSignal): Promise<EndpointAnswer>;
}

export interface EndpointQuestion {
  /** Unique id of the endpoint. */
  readonly endpoint: string;
  /** The `digest` of the last response. The server responds when it changes, or after a timeout. */
  readonly known: string | null;
  /** Whether the endpoint has no open transaction on this server and will not start one. */
  readonly isHeld: boolean;
}

export interface EndpointAnswer {
  readonly digest: string;
  readonly report: RouteReport;
}

/** The identity under which an endpoint signs its requests. */
export const endpointOf = (cluster: string): string => `${cluster}/endpoint`;

/** Serves local backups to peers that copy them. Methods throw for an unknown backup. */
export interface BackupsPort {
  /** Backup ids, oldest first. Empty if the backups have a different system identifier. */
  ids(systemIdentifier: string): readonly string[];
  files(id: string, scope: ListScope): Promise<StoredList>;
  openFile(
    id: string,
    path: string,
  ): Promise<{ readonly bytes: number; readonly stream: Readable } | null>;
}

/** Serves the local archive to peers for archive repair and restores. */
export interface ArchivePort {
  /**
   * Returns null if there is no archive: no data directory exists yet, or the volume is unusable.
   */
  holdings(): ArchiveHoldings | null;
  /** Returns null if the archive has no such file for the given system identifier. */
  open(file: string, systemIdentifier: string): Promise<ArchivedFile | null>;
}

export interface ArchivedFile {
  /** The stored file name, which encodes the hash and the compression method. */
  readonly stored: string;
  readonly bytes: number;
  readonly stream: Readable;
}

/** Creates the server. The caller should listen on PEER_PORT on all addresses. */
export function createPeerServer(ports: PeerPorts): Server {
  return createSignedServer({
    keyOf: (who) => Promise.resolve(keyOf(ports, who)),
    knownKeyOf: (who) => keyOf(ports, who),
    answer: async (request) =>
      request.cluster === ports.cluster
        ? await answerPeer(ports, request)
        : await answerEndpoint(ports, request),
    who: 'instance manager',
    log: ports.log,
  });
}

function keyOf({ cluster, key, endpoints }: PeerPorts, who: string): Keys | null {
  if (who === cluster) return key;
  return who === endpointOf(cluster) ? (endpoints?.key ?? null) : null;
}

async function answerEndpoint(
  { server, endpoints }: PeerPorts,
  { path, body, signal }: GenuineRequest,
): Promise<Answer> {
  if (endpoints === undefined)
    throw incomplete('This server does not accept requests from endpoints.');
  const question = (parseBody(body) ?? {}) as Readonly<Record<string, unknown>>;
  const { known = null, isHeld } = question;
  if (textOf(question, 'to') !== server) {
    return refusalOf(
      MISDIRECTED,
      'OtherServer',
      `The request reached ${server}, but is addressed to a different server.`,
    );
  }
  if (path !== ROUTE_PATH) {
    return refusalOf(404, 'UnknownQuestion', `Endpoints can only access ${ROUTE_PATH}.`);
  }
  const endpoint = textOf(question, 'endpoint');
  const asked = { endpoint, known: isText(known) ? known : null, isHeld: isHeld === true };
  return answerOf(await endpoints.answer(asked, signal));
}

async function answerPeer(
  { server, onPromise, onSuperuser, archive, backups }: PeerPorts,
  { path, body }: GenuineRequest,
): Promise<Answer | FileAnswer> {
  const question = (parseBody(body) ?? {}) as Readonly<Record<string, unknown>>;
  const { to } = question;
  if (!isText(to)) throw incomplete('The request must name the target server in the `to` field.');
  if (to !== server) {
    return refusalOf(
      MISDIRECTED,
      'OtherServer',
      `The request reached ${server}, but is addressed to ${to}.`,
    );
  }
  switch (path) {
    case PROMISE_PATH:
      return answerOf(onPromise(promiseRequest(question)));
    case ARCHIVE_PATH:
      return answerOf(archive.holdings());
    case ARCHIVED_FILE_PATH:
      return await answerWithFile(archive, question);
    case BACKUPS_PATH:
      return answerOf(backups.ids(textOf(question, 'systemIdentifier')));
    case BACKUP_FILES_PATH:
      return answerOf(await backups.files(textOf(question, 'id'), scopeOf(question)));
    case BACKUP_FILE_PATH:
      return await answerWithBackupFile(backups, textOf(question, 'id'), textOf(question, 'path'));
    case SUPERUSER_PATH:
      await onSuperuser?.({ id: textOf(question, 'id'), by: textOf(question, 'by') });
      return answerOf({});
    default:
      return refusalOf(
        404,
        'UnknownQuestion',
        `The instance manager does not support the path ${path}.`,
      );
  }
}

async function answerWithFile(
  archive: ArchivePort,
  question: Readonly<Record<string, unknown>>,
): Promise<Answer | FileAnswer> {
  const file = textOf(question, 'file');
  const found = await archive.open(file, textOf(question, 'systemIdentifier'));
  if (found === null)
    return refusalOf(404, 'NotArchived', `The file ${file} is not in this server's archive.`);
  const { stored, bytes, stream } = found;
  return { ...answerOf({ stored }), content: { bytes, stream } };
}

async function answerWithBackupFile(
  backups: BackupsPort,
  id: string,
  path: string,
): Promise<Answer | FileAnswer> {
  const content = await backups.openFile(id, path);
  if (content === null)
    return refusalOf(404, 'FileUnknown', `Backup ${id} does not contain the file ${path}.`);
  return { ...answerOf({ path }), content };
}

/** Peers before version 0.3.0 send no scope and expect the complete list. */
const scopeOf = ({ scope }: Readonly<Record<string, unknown>>): ListScope =>
  scope === 'metadata' ? scope : 'all';

function textOf(question: Readonly<Record<string, unknown>>, name: string): string {
  const value = question[name];
  if (isText(value)) return value;
  throw incomplete(`The request is missing the required field \`${name}\`.`);
}

function promiseRequest({
  cluster,
  from,
  to,
  term,
  forMs,
}: Readonly<Record<string, unknown>>): PromiseRequest {
  if (isText(cluster) && isText(from) && isText(to) && isNumber(term) && isNumber(forMs)) {
    return { cluster, from, to, term, forMs };
  }
  throw incomplete('A promise request requires the fields `cluster`, `from`, `term` and `forMs`.');
}

const incomplete = (text: string): OperatingError =>
  new OperatingError('refused', 'QuestionIncomplete', text);

const isText = (value: unknown): value is string => typeof value === 'string';
const isNumber = (value: unknown): value is number => typeof value === 'number';
