/**
 * The layout of the off-site copy. Each archived file or backup is an item, stored in numbered parts:
 *
 *     <cluster>/<system identifier>/wal/<subdirectory>/<stored file>/<run>/000000
 *     <cluster>/<system identifier>/backups/<id>/<run>/000000 … 000017.end
 *     <cluster>/<system identifier>/about/<id>/<run>/000000.end
 *     <cluster>/<system identifier>/owner/<cluster uid>/<run>/000000.end
 *     <cluster>/<system identifier>/replaced/<segment>-<damaged run>-<bytes>/<run>/000000.end
 *
 * `backups` holds a tar archive of each backup's directory, and `about` holds each backup's
 * `backup.json`. A run is one upload of an item. A run is complete when its final part and all
 * earlier parts exist. Since 0.3.0, the first half of a run ID identifies the encryption key.
 */

export const UPLOAD_PART_SIZE_BYTES = 4 * 1024 * 1024;

export interface UploadPart {
  readonly item: string;
  readonly run: string;
  readonly index: number;
  readonly isLast: boolean;
}

export interface UploadPartListEntry extends UploadPart {
  /** The object's size minus the encryption overhead; undefined if the store does not report it. */
  readonly bytes?: number | undefined;
  readonly mayBeArchived?: true;
}

/** The uploads of one item, as found in a store listing. */
export interface RemoteFile {
  /** The indexes of the stored parts, keyed by upload ID. */
  readonly runs: ReadonlyMap<string, ReadonlySet<number>>;
  /** The ID and part count of a complete upload, or null if no upload is complete. */
  readonly completeUpload: { readonly run: string; readonly parts: number } | null;
  /** Additional complete uploads, which may use different keys. Absent if there are none. */
  readonly alternatives?: readonly { readonly run: string; readonly parts: number }[];
}

export type RemoteFileMap = ReadonlyMap<string, RemoteFile>;

const DIGITS = 6;
const FORM = /^(.+)\/([0-9a-f]{16})\/(\d{6})(\.end)?$/;

export const formatPartName = ({ item, run, index, isLast }: UploadPart): string =>
  `${item}/${run}/${String(index).padStart(DIGITS, '0')}${isLast ? '.end' : ''}`;

/** Parses an object name. Returns null if the name does not follow pgswarm's layout. */
export function parsePartName(name: string): UploadPart | null {
  const [, item, run, index, end] = FORM.exec(name) ?? [];
  if (item === undefined || run === undefined) return null;
  return { item, run, index: Number(index), isLast: end !== undefined };
}
