/** Leaves schemas and extensions out of an import's dump and restore. */
import { quoteSqlIdentifier } from '../../databases/declared';
import { type ExcludedObjects, type Exclusions } from './source';
import { type ImportSpec } from '../../model/types/import';

export const NO_EXCLUSIONS: Exclusions = { schemas: [], extensions: [] };

export const listExclusions = (spec: ImportSpec): Exclusions => ({
  schemas: spec.excludeSchemas ?? [],
  extensions: spec.excludeExtensions ?? [],
});

/** pg_dump takes patterns, in which quoted characters have no special meaning. */
export const buildExclusionArguments = ({
  schemas,
  tables,
}: ExcludedObjects): readonly string[] => [
  ...schemas.map((name) => `--exclude-schema=${quoteSqlIdentifier(name)}`),
  ...tables.map((name) => `--exclude-table=${name}`),
];

/**
 * Whether an entry of the table of contents must not be restored. pg_dump cannot exclude event
 * triggers, or extensions before version 17.
 */
export function isExcludedEntry(
  entry: string,
  { extensions, eventTriggers }: ExcludedObjects,
): boolean {
  const isAbout = (type: string, name: string): boolean =>
    [
      `${type} - ${name} `,
      `COMMENT - ${type} ${name} `,
      `COMMENT - ${type} ${quoteSqlIdentifier(name)} `,
    ].some((start) => `${entry} `.startsWith(start));
  return (
    extensions.some((name) => isAbout('EXTENSION', name)) ||
    eventTriggers.some((name) => isAbout('EVENT TRIGGER', name))
  );
}
