import { type SchemaField } from './spec-edits';

/** Matches the paths under which a plan may show the field, in a text with one path per line. */
export function planPathOf({ path }: SchemaField): RegExp {
  // The plan summarizes some fields, such as node selectors and lists, at their parent.
  const shown = path
    .join('.')
    .replace(/(?<=^spec\.bootstrap\.restore|\.node)\..*|\.(access|name|\*)$/, '');
  return new RegExp(`^${shown.replaceAll('*', '[^.]+')}(\\.|$)`, 'm');
}
