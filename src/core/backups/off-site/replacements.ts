/**
 * An unreadable upload of an open segment prevents a restore to "latest", because it may have contained
 * more WAL than the intact uploads. The store may not allow the damaged upload to be deleted. The
 * uploader therefore creates a marker, `replaced/<segment>-<run>-<bytes>`, whose name records an
 * upper bound on that upload's length.
 */
import { OPEN_SEGMENT_PREFIX, REPLACEMENT_MARKER_PREFIX } from './items';

interface OpenRun {
  readonly item: string;
  readonly id: string;
}

export const formatReplacementMarker = ({ item, id }: OpenRun, bytes: number): string =>
  `${REPLACEMENT_MARKER_PREFIX}${item.slice(OPEN_SEGMENT_PREFIX.length)}-${id}-${bytes}`;

export function parseReplacementMarker(
  marker: string,
): (OpenRun & { readonly bytes: number }) | null {
  if (!marker.startsWith(REPLACEMENT_MARKER_PREFIX)) return null;
  const [, segment, id, bytes] = /\/(\w+)-(\w+)-(\d+)$/.exec(marker) ?? [];
  if (segment === undefined || id === undefined) return null;
  return { item: OPEN_SEGMENT_PREFIX + segment, id, bytes: Number(bytes) };
}

/**
 * Whether a replacement marker shows that the damaged upload contained at most `intactBytes` bytes,
 * which means that no WAL was lost.
 */
export function isUploadReplaced(
  run: OpenRun,
  intactBytes: number,
  items: Iterable<string>,
): boolean {
  for (const item of items) {
    const marker = parseReplacementMarker(item);
    if (marker?.item === run.item && marker.id === run.id && marker.bytes <= intactBytes) {
      return true;
    }
  }
  return false;
}
