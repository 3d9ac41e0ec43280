/** Recognizes and describes objects that are listed in the store but cannot be read. */
import { isMarkerObject, OPEN_SEGMENT_PREFIX } from './items';
import { UPLOAD_PART_SIZE_BYTES, type UploadPartListEntry, type UploadPart } from './parts';
import { type CorruptionReport } from '../../model/types/off-site';

const MAX_REPORTED_PARTS = 50;
const MAX_NAMES_IN_MESSAGE = 3;

/**
 * Returns a compact ID for one part of an upload. IDs need not be unique, because a collision only
 * causes an extra download.
 */
export const uploadPartId = ({ run, index }: UploadPart): string => `${run}/${index}`;

/**
 * Builds a corruption report. `objects` maps the name of each damaged object to the upload part
 * that it stores.
 */
export const buildCorruptionReport = (
  objects: ReadonlyMap<string, UploadPart>,
): CorruptionReport => ({
  parts: [...objects.values()].slice(0, MAX_REPORTED_PARTS).map(uploadPartId),
  count: objects.size,
  message: describeCorruptObjects([...objects.keys()]),
});

export function describeCorruptObjects(names: readonly string[]): string {
  const listed = names.slice(0, MAX_NAMES_IN_MESSAGE).join(', ');
  if (names.length === 1) return `off-site object ${listed} is damaged`;
  const more =
    names.length > MAX_NAMES_IN_MESSAGE ? ` and ${names.length - MAX_NAMES_IN_MESSAGE} more` : '';
  return `off-site objects ${listed}${more} are damaged`;
}

/**
 * Whether a part's listed size indicates damage. `finalBytes` is the previously observed size of
 * the upload's final part, if known.
 */
export function hasWrongPartSize(
  { item, isLast, bytes }: UploadPartListEntry,
  finalBytes: number | null,
): boolean {
  if (bytes === undefined || isMarkerObject(item)) return false;
  if (bytes <= 0) return true;
  if (item.startsWith(OPEN_SEGMENT_PREFIX)) return false;
  return isLast
    ? bytes > UPLOAD_PART_SIZE_BYTES || bytes !== (finalBytes ?? bytes)
    : bytes !== UPLOAD_PART_SIZE_BYTES;
}
