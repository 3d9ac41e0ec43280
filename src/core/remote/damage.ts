/** Recognizes and describes objects that are listed in the store but cannot be read. */
import { isMarker, OPEN_SEGMENT_PREFIX } from './items';
import { PART_BYTES, type ListedPart, type UploadPart } from './parts';

/** Damaged objects that a download found in items without an intact copy. */
export interface DamageReport {
  /** See `partId`. The list is truncated, because it is stored in the cluster's record. */
  readonly parts: readonly string[];
  readonly count: number;
  readonly message: string;
}

const REPORTED_MAX = 50;
const NAMED_MAX = 3;

/** Returns a compact ID for a part. A collision only causes an additional download. */
export const partId = ({ run, index }: UploadPart): string => `${run}/${index}`;

/** `objects` is keyed by object name. */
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
