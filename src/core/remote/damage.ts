/** Recognizes and describes objects that are listed in the store but cannot be read. */
import { isMarker, OPEN_SEGMENT_PREFIX } from './items';
import { PART_BYTES, type ListedPart, type UploadPart } from './parts';

/** Damaged objects that were found during a download and have no intact copy in the store. */
export interface DamageReport {
  /**
   * The IDs of the damaged parts (see `partId`). The list is truncated because it is stored in the
   * state record.
   */
  readonly parts: readonly string[];
  readonly count: number;
  readonly message: string;
}

const REPORTED_MAX = 50;
const NAMED_MAX = 3;

/**
 * Returns a compact ID for a part. IDs need not be unique, because a collision only causes an extra
 * download.
 */
export const partId = ({ run, index }: UploadPart): string => `${run}/${index}`;

/** Builds a damage report from a map of object names to parts. */
export const damageReport = (objects: ReadonlyMap<string, UploadPart>): DamageReport => ({
  parts: [...objects.values()].slice(0, REPORTED_MAX).map(partId),
  count: objects.size,
  message: describeDamage([...objects.keys()]),
});

export function describeDamage(names: readonly string[]): string {
  const listed = names.slice(0, NAMED_MAX).join(', ');
  if (names.length === 1) return `off-site object ${listed} is damaged`;
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `off-site objects ${listed}${more} are damaged`;
}

/**
 * Whether a part's listed size indicates damage. `finalBytes` is the previously observed size of
 * the upload's final part, if known.
 */
export function hasWrongSize(
  { item, isLast, bytes }: ListedPart,
  finalBytes: number | null,
): boolean {
  if (bytes === undefined || isMarker(item)) return false;
  if (bytes <= 0) return true;
  if (item.startsWith(OPEN_SEGMENT_PREFIX)) return false;
  return isLast ? bytes > PART_BYTES || bytes !== (finalBytes ?? bytes) : bytes !== PART_BYTES;
}
