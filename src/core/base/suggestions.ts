/** Suggests corrections for misspelled names. */
import { distance as levenshtein } from 'fastest-levenshtein';

/**
 * The maximum length of a word for which a correction is suggested. No field or parameter name is
 * longer.
 */
const WORD_LENGTH_MAX = 80;

/** The Levenshtein distance, except that one transposition of adjacent letters counts as one edit. */
function editDistance(a: string, b: string): number {
  const transposed = Array.from(
    a.slice(1),
    (next, at) => a.slice(0, at) + next + a.charAt(at) + a.slice(at + 2),
  );
  return Math.min(levenshtein(a, b), ...transposed.map((each) => 1 + levenshtein(each, b)));
}

/**
 * Returns the most similar known word, or null if none is similar enough to be a likely correction.
 */
export function findClosestMatch(word: string, known: readonly string[]): string | null {
  if (word.length > WORD_LENGTH_MAX) return null;
  const plain = (text: string) => text.toLowerCase().replaceAll(/[-_]/g, '');
  const bound = Math.min(3, Math.max(1, Math.floor(word.length / 3)));
  let best: { readonly text: string; readonly distance: number } | null = null;
  for (const text of known) {
    const distance = editDistance(plain(word), plain(text));
    if (distance <= bound && (best === null || distance < best.distance)) best = { text, distance };
  }
  return best?.text ?? null;
}
