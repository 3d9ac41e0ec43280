/** Limits the length of messages that are stored or reported. */

export const MAX_MESSAGE_LENGTH = 4000;

const OMISSION = ' […] ';

/**
 * Shortens a message by removing its middle, which preserves the cause at the start and the hint at
 * the end.
 */
export function truncate(text: string, maxLength = MAX_MESSAGE_LENGTH): string {
  if (text.length <= maxLength) return text;
  const half = Math.floor((maxLength - OMISSION.length) / 2);
  // Do not split a surrogate pair.
  const head = text.slice(0, half).replace(/[\uD800-\uDBFF]$/, '');
  const tail = text.slice(-half).replace(/^[\uDC00-\uDFFF]/, '');
  return `${head}${OMISSION}${tail}`;
}
