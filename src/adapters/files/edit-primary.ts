/**
 * Changes the declared primary in a cluster file while preserving comments, field order and
 * formatting. The server name is replaced in the source text, and the result is parsed to verify
 * the edit. An ambiguous edit is refused.
 */
import { isDeepStrictEqual } from 'node:util';
import { parseDocument } from './documents';

export type PrimaryEditResult =
  | { readonly kind: 'edited'; readonly text: string }
  | { readonly kind: 'refused'; readonly because: string };

/** Matches `primary: pg1` in block or flow style, with or without quotes. */
const PRIMARY =
  /(?<before>(?:^|[\s{,])(?:primary|"primary"|'primary')[ \t]*:[ \t]+)(?<quote>["']?)(?<name>[a-z0-9-]+)\k<quote>(?=[\s,}]|$)/gm;

export function editDeclaredPrimary(
  text: string | null,
  from: string,
  to: string,
): PrimaryEditResult {
  if (text === null) return refused('the file is not valid UTF-8 text');
  const before = parseDocument(text, 'file').document;
  const wanted = withPrimary(before, from, to);
  if (wanted === null) return refused(`the file does not set spec.primary to ${from}`);
  const edits = [...text.matchAll(PRIMARY)]
    .filter(({ groups }) => groups?.['name'] === from)
    .map(({ index, groups }) => {
      const start = index + (groups?.['before']?.length ?? 0) + (groups?.['quote']?.length ?? 0);
      return `${text.slice(0, start)}${to}${text.slice(start + from.length)}`;
    })
    .filter((edited) => isDeepStrictEqual(parseDocument(edited, 'file').document, wanted));
  const [only, ...others] = edits;
  if (only !== undefined && others.length === 0) return { kind: 'edited', text: only };
  return refused('the `primary:` field uses YAML syntax that cannot be edited automatically');
}

const refused = (because: string): PrimaryEditResult => ({ kind: 'refused', because });

/** Returns the expected document after the edit, or null if the declared primary is not `from`. */
function withPrimary(document: unknown, from: string, to: string): unknown {
  const spec = (document as { readonly spec?: { readonly primary?: unknown } } | undefined)?.spec;
  if (spec?.primary !== from) return null;
  return { ...(document as object), spec: { ...spec, primary: to } };
}
