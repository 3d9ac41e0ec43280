/**
 * The instance manager's API for its peers. It serves WAL archive and backup files. It also lets a
 * primary that cannot reach the operator leader extend its lease, by obtaining this server's
 * promise not to be promoted.
 *
 * Replayed requests are accepted, because a signature proves who sent a request but not when. A
 * replay can delay a failover by at most one lease duration, because a server refuses promise
 * requests once it has answered a roll call, and always refuses those from an earlier term. A
 * replay cannot extend a primary's lease either: each response signature covers the request's
 * nonce, and the primary measures the extension from the time it sent that request.
 */
import { type Server } from 'node:http';
import { type Readable } from 'node:stream';
import { compactHistories } from '../../core/backups/archive/compact-histories';
import { type BackupFileList } from '../../core/backups/file-list';
import { type EndpointClient, type ServerClients } from '../../core/swarm/endpoint/clients';
import { type ServerRoutingReport } from '../../core/swarm/endpoint/route';
import { OperatingError } from '../../core/base/errors';
import {
  type ArchivedWalInventory,
  type LeaseExtensionResponse,
  type LeaseExtensionRequest,
  type ServerActivity,
} from '../../core/model/protocol';
import { type Log } from '../log';
import {
  jsonResponse,
  parseJsonBody,
  errorResponse,
  type JsonResponse,
  type FileResponse,
} from './json-http';
import {
  EARLIER_ARCHIVE_API_PATH,
  serveEarlierArchive,
  type EarlierArchivePort,
} from './earlier-archive-api';
import { type SigningKeys } from './signing';
import { createSignedServer, type AuthenticatedRequest } from './signed-server';
import {
  type EndpointAnnouncement,
  type EndpointNeighbors,
} from '../../core/swarm/endpoint/status';
import { isEndpointClientList, parseEndpointAnnouncement } from './endpoint-announcement';
import { isLsn } from '../../core/postgres/lsn';
import { type StreamedDumpRequest } from '../../core/backups/streamed-dump';

export const LEASE_EXTENSION_API_PATH = '/v1/promise';
export const ARCHIVE_LIST_API_PATH = '/v1/archive';
export const ARCHIVED_FILE_API_PATH = '/v1/archive/file';
export const BACKUP_LIST_API_PATH = '/v1/backups';
export const BACKUP_FILE_LIST_API_PATH = '/v1/backups/files';
export const BACKUP_FILE_API_PATH = '/v1/backups/file';
export const UPGRADE_BUNDLE_API_PATH = '/v1/upgrade-bundle';
export const SUPERUSER_API_PATH = '/v1/superuser';
export const DUMP_API_PATH = '/v1/dump';
export const ACTIVITY_API_PATH = '/v1/activity';
export const CLIENTS_API_PATH = '/v1/clients';
/**
 * The HTTP status returned when a request reaches the wrong server. This can happen after an IP
 * address is reassigned.
 */
export const HTTP_MISDIRECTED_REQUEST = 421;
export const ENDPOINT_ROUTE_API_PATH = '/v1/route';

type Fields = Readonly<Record<string, unknown>>;

export interface PeerServerPorts {
  readonly cluster: string;
  readonly server: string;
  /** The cluster's control key. */
  readonly key: SigningKeys;
  /**
   * Handles a lease extension request. The handler must make and record its decision synchronously,
   * so that the server cannot be promoted between the two steps.
   */
  readonly onPromise: (request: LeaseExtensionRequest) => LeaseExtensionResponse;
  readonly archive: ArchiveReaderPort;
  readonly backups: BackupReaderPort;
  readonly findEarlierArchive?: (systemIdentifier: string) => EarlierArchivePort | null;
  /**
   * Grants a user a temporary superuser login, and returns its password's ID. If this handler is
   * omitted, such requests are rejected.
   */
  readonly onSuperuser?: (wanted: {
    readonly id: string;
    readonly by: string;
    readonly isForStandby?: boolean;
    readonly keepsPassword?: boolean;
  }) => Promise<string>;
  readonly onDump?: (request: StreamedDumpRequest) => Readable;
  /** Reads the current sessions for `pgswarm top`. */
  readonly onActivity?: () => Promise<ServerActivity>;
  /** Lists the clients for `pgswarm plan`, including those of the endpoints. */
  readonly onClients?: () => Promise<ServerClients>;
  /** Opens the bundle of a major upgrade's attempt, or returns null if there is none. */
  readonly openUpgradeBundle?: (id: string) => Promise<FileResponse['content'] | null>;
  /** Handles routing requests from endpoints. If omitted, those requests are rejected. */
  readonly endpoints?: EndpointRoutingPort;
  readonly log: Log;
}

/**
 * Serves routing information to endpoints. They authenticate with a separate key that grants no
 * other access.
 */
export interface EndpointRoutingPort {
  readonly key: SigningKeys;
  answer(payload: EndpointRouteRequest, signal: AbortSignal): Promise<EndpointRouteResponse>;
}

export interface EndpointRouteRequest {
  /** The endpoint's unique ID. */
  readonly endpoint: string;
  /**
   * The `digest` from the last response that the endpoint received. The server holds the request
   * open until the digest changes or a timeout expires.
   */
  readonly known: string | null;
  /** Whether the endpoint has no open transaction on this server and will not start one. */
  readonly isHeld: boolean;
  /** False while the endpoint is still applying the route that follows from `known`. */
  readonly isApplied?: boolean;
  /** Null if it is malformed. */
  readonly status: EndpointAnnouncement | null;
  /** Sent once after a response with `wantsClients`. */
  readonly clients?: readonly EndpointClient[];
}

export interface EndpointRouteResponse {
  readonly digest: string;
  readonly report: ServerRoutingReport;
  /** Present if the request had a status. Changes do not affect `digest`. */
  readonly neighbors?: EndpointNeighbors;
  readonly wantsClients?: true;
}

/** The identity under which an endpoint signs its requests. */
export const endpointIdentity = (cluster: string): string => `${cluster}/endpoint`;

/** Gives peers read access to local backups. Accessing an unknown backup throws an error. */
export interface BackupReaderPort {
  /**
   * Returns the backup IDs, oldest first. The list is empty if the backups' system identifier does
   * not match `systemIdentifier`.
   */
  ids(systemIdentifier: string): readonly string[];
  files(id: string, scope: 'metadata'): Promise<BackupFileList>;
  openFile(id: string, path: string, offset?: number): Promise<Omit<ArchivedFile, 'stored'> | null>;
}

/** Serves the local archive to peers for archive repair and restores. */
export interface ArchiveReaderPort {
  /**
   * Lists the archived WAL. Returns null if there is no archive, because the data directory does
   * not exist yet or the volume is unusable.
   */
  walInventory(): ArchivedWalInventory | null;
  /**
   * Opens an archived file. Returns null if the archive has no such file for the given system
   * identifier.
   */
  open(file: string, systemIdentifier: string): Promise<ArchivedFile | null>;
}

export interface ArchivedFile {
  /** The stored file name, which encodes the hash and the compression method. */
  readonly stored: string;
  readonly bytes: number;
  readonly stream: Readable;
}

/** Creates the server. The caller should listen on PEER_PORT on all addresses. */
export function createPeerServer(ports: PeerServerPorts): Server {
  return createSignedServer({
    keyOf: (who) => Promise.resolve(findSigningKeys(ports, who)),
    knownKeyOf: (who) => findSigningKeys(ports, who),
    handle: async (request) =>
      request.cluster === ports.cluster
        ? await handlePeerRequest(ports, request)
        : await handleEndpointRequest(ports, request),
    componentName: 'instance manager',
    log: ports.log,
  });
}

function findSigningKeys(
  { cluster, key, endpoints }: PeerServerPorts,
  who: string,
): SigningKeys | null {
  if (who === cluster) return key;
  return who === endpointIdentity(cluster) ? (endpoints?.key ?? null) : null;
}

async function handleEndpointRequest(
  { server, endpoints }: PeerServerPorts,
  { path, body, signal }: AuthenticatedRequest,
): Promise<JsonResponse> {
  if (endpoints === undefined) {
    throw invalidRequestError('This server does not accept requests from endpoints.');
  }
  const payload = (parseJsonBody(body) ?? {}) as Fields;
  const { known, isHeld, isApplied, status, clients } = payload;
  if (requireStringField(payload, 'to') !== server) {
    return misdirectedResponse(server, 'a different server');
  }
  if (path !== ENDPOINT_ROUTE_API_PATH) {
    return errorResponse(
      404,
      'UnknownQuestion',
      `Endpoints can only access ${ENDPOINT_ROUTE_API_PATH}.`,
    );
  }
  const routeRequest = {
    endpoint: requireStringField(payload, 'endpoint'),
    known: isString(known) ? known : null,
    isHeld: isHeld === true,
    ...(isApplied === false ? { isApplied } : {}),
    status: parseEndpointAnnouncement(status),
    ...(isEndpointClientList(clients) ? { clients } : {}),
  };
  return jsonResponse(await endpoints.answer(routeRequest, signal));
}

async function handlePeerRequest(
  ports: PeerServerPorts,
  { path, body, signal }: AuthenticatedRequest,
): Promise<JsonResponse | FileResponse> {
  const payload = (parseJsonBody(body) ?? {}) as Fields;
  const { to } = payload;
  const { server } = ports;
  if (!isString(to)) {
    throw invalidRequestError('The request must name the target server in the `to` field.');
  }
  if (to !== server) return misdirectedResponse(server, to);
  if (path !== EARLIER_ARCHIVE_API_PATH) return await routePeerRequest(ports, path, payload);
  const earlier = ports.findEarlierArchive?.(requireStringField(payload, 'systemIdentifier'));
  return await serveEarlierArchive(earlier ?? null, payload, signal);
}

async function routePeerRequest(
  ports: PeerServerPorts,
  path: string,
  payload: Fields,
): Promise<JsonResponse | FileResponse> {
  const { archive, backups } = ports;
  switch (path) {
    case LEASE_EXTENSION_API_PATH:
      return jsonResponse(ports.onPromise(parsePromiseRequest(payload)));
    case ARCHIVE_LIST_API_PATH:
      return serveInventory(archive.walInventory());
    case ARCHIVED_FILE_API_PATH:
      return await serveArchivedFile(archive, payload);
    case BACKUP_LIST_API_PATH:
      return jsonResponse(backups.ids(requireStringField(payload, 'systemIdentifier')));
    case BACKUP_FILE_LIST_API_PATH:
      return jsonResponse(await backups.files(requireStringField(payload, 'id'), 'metadata'));
    case BACKUP_FILE_API_PATH:
      return await serveBackupFile(backups, payload);
    case UPGRADE_BUNDLE_API_PATH:
      return await serveUpgradeBundle(ports.openUpgradeBundle, requireStringField(payload, 'id'));
    case DUMP_API_PATH:
      return serveDump(ports.onDump, payload['dump'] as StreamedDumpRequest);
    case ACTIVITY_API_PATH:
      return jsonResponse((await ports.onActivity?.()) ?? null);
    case CLIENTS_API_PATH:
      return jsonResponse((await ports.onClients?.()) ?? null);
    case SUPERUSER_API_PATH:
      return jsonResponse({
        id: await ports.onSuperuser?.({
          id: requireStringField(payload, 'id'),
          by: requireStringField(payload, 'by'),
          isForStandby: payload['isForStandby'] === true,
          keepsPassword: payload['keepsPassword'] === true,
        }),
      });
    default:
      return errorResponse(
        404,
        'UnknownQuestion',
        `The instance manager does not support the path ${path}.`,
      );
  }
}

function serveDump(onDump: PeerServerPorts['onDump'], request: StreamedDumpRequest): FileResponse {
  if (onDump === undefined) throw invalidRequestError('This server does not stream dumps.');
  return { ...jsonResponse({}), content: { stream: onDump(request) } };
}

const serveInventory = (inventory: ArchivedWalInventory | null): JsonResponse =>
  jsonResponse(inventory && { ...inventory, histories: compactHistories(inventory.histories) });

async function serveArchivedFile(
  archive: ArchiveReaderPort,
  payload: Fields,
): Promise<JsonResponse | FileResponse> {
  const file = requireStringField(payload, 'file');
  const found = await archive.open(file, requireStringField(payload, 'systemIdentifier'));
  if (found === null) {
    return errorResponse(404, 'NotArchived', `The file ${file} is not in this server's archive.`);
  }
  const { stored, bytes, stream } = found;
  return { ...jsonResponse({ stored }), content: { bytes, stream } };
}

async function serveUpgradeBundle(
  open: PeerServerPorts['openUpgradeBundle'],
  id: string,
): Promise<JsonResponse | FileResponse> {
  const content = (await open?.(id)) ?? null;
  return content === null
    ? errorResponse(404, 'FileUnknown', 'This server does not have the bundle of that upgrade.')
    : { ...jsonResponse({ id }), content };
}

async function serveBackupFile(
  backups: BackupReaderPort,
  payload: Fields,
): Promise<JsonResponse | FileResponse> {
  const [id, path] = [requireStringField(payload, 'id'), requireStringField(payload, 'path')];
  const requestedOffset = payload['offset'];
  const offset = Number.isSafeInteger(requestedOffset) ? Math.max(0, Number(requestedOffset)) : 0;
  const content = await backups.openFile(id, path, offset);
  if (content === null) {
    return errorResponse(404, 'FileUnknown', `Backup ${id} does not contain the file ${path}.`);
  }
  // Without the offset, a 0.5.0 client assumes that it receives the whole file.
  return { ...jsonResponse({ path, ...(offset === 0 ? {} : { offset }) }), content };
}

function requireStringField(payload: Fields, name: string): string {
  const value = payload[name];
  if (isString(value)) return value;
  throw invalidRequestError(`The request is missing the required field \`${name}\`.`);
}

function parsePromiseRequest(payload: Fields): LeaseExtensionRequest {
  const { cluster, from, to, term, forMs, overrideNotice } = payload;
  if (isString(cluster) && isString(from) && isString(to) && isNumber(term) && isNumber(forMs)) {
    const { timeline, lsn } = (overrideNotice ?? {}) as Fields;
    const hasEnd = isNumber(timeline) && isString(lsn) && isLsn(lsn);
    return { cluster, from, to, term, forMs, ...(hasEnd && { overrideNotice: { timeline, lsn } }) };
  }
  throw invalidRequestError(
    'A promise request requires the fields `cluster`, `from`, `term` and `forMs`.',
  );
}

function misdirectedResponse(server: string, intended: string): JsonResponse {
  const text = `The request was received by ${server} but is intended for ${intended}.`;
  return errorResponse(HTTP_MISDIRECTED_REQUEST, 'OtherServer', text);
}

const invalidRequestError = (text: string): OperatingError =>
  new OperatingError('refused', 'QuestionIncomplete', text);

const isString = (value: unknown): value is string => typeof value === 'string';
const isNumber = (value: unknown): value is number => typeof value === 'number';
