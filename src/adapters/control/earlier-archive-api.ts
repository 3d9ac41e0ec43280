/** The part of the peer API that serves the archives of retired systems. */
import { type BackupFileEntry, type BackupFileList } from '../../core/backups/file-list';
import {
  type EarlierArchiveContents,
  type EarlierArchiveFile,
} from '../../core/backups/earlier-systems/archive-files';
import { errorResponse, jsonResponse, type FileResponse, type JsonResponse } from './json-http';

export const EARLIER_ARCHIVE_API_PATH = '/v1/earlier-archive';

type Content = Promise<FileResponse['content'] | null>;

export interface EarlierArchivePort {
  contents(): Promise<EarlierArchiveContents>;
  list(folder: string): Promise<readonly EarlierArchiveFile[]>;
  checksum(path: string, signal: AbortSignal): Promise<BackupFileEntry | null>;
  open(path: string, offset: number): Content;
  readonly backups: {
    files(id: string, scope: 'metadata'): Promise<BackupFileList>;
    open(id: string, path: string, offset: number): Content;
  };
}

export interface EarlierArchiveAnswers {
  readonly contents: EarlierArchiveContents;
  readonly folder: readonly EarlierArchiveFile[];
  readonly checksum: BackupFileEntry;
  readonly backup: BackupFileList;
}

export interface EarlierArchiveRequest<Kind = keyof EarlierArchiveAnswers | 'file'> {
  readonly kind: Kind;
  readonly systemIdentifier: string;
  /** A backup, to which `path` is then relative. */
  readonly id?: string;
  readonly path?: string;
  readonly offset?: number;
}

export async function serveEarlierArchive(
  archive: EarlierArchivePort | null,
  { kind, id = '', path = '', offset = 0 }: Partial<EarlierArchiveRequest>,
  signal: AbortSignal,
): Promise<JsonResponse | FileResponse> {
  const unknown = errorResponse(404, 'FileUnknown', 'This server does not offer that file.');
  if (archive === null) return unknown;
  if (kind === 'contents') return jsonResponse(await archive.contents());
  if (kind === 'folder') return jsonResponse(await archive.list(path));
  if (kind === 'checksum') return jsonResponse(await archive.checksum(path, signal));
  if (kind === 'backup') return jsonResponse(await archive.backups.files(id, 'metadata'));
  const content = await (id === ''
    ? archive.open(path, offset)
    : archive.backups.open(id, path, offset));
  return content === null ? unknown : { ...jsonResponse({ offset }), content };
}
