/**
 * Reconciles publications with the spec. A publication that already existed when it was added to
 * the spec belongs to the user. pgswarm updates such a publication to match the spec, but does not
 * drop it when it is removed from the spec.
 */
import { type PublicationSpec } from '../model/spec/spec';
import { quoteSqlLiteral, quoteSqlIdentifier } from './declared';

export interface TableName {
  readonly schema: string;
  readonly table: string;
}

/** One of the ways in which a publication includes a table. The OIDs are the publisher's. */
export interface PublicationMembership extends TableName {
  readonly publication: string;
  /** The table's OID, which `pg_upgrade` preserves. */
  readonly relation: string;
  /**
   * Identifies the listed table or schema. It includes the major version, because `pg_upgrade`
   * creates the entries again.
   */
  readonly via: string;
  /** The OID of the row that lists it, or of a publication FOR ALL TABLES. */
  readonly entry: string;
}

export interface ObservedPublication {
  readonly name: string;
  readonly hasAllTables: boolean;
  /**
   * The published tables. `isInherited` is true if a table is included only because its parent is
   * published.
   */
  readonly tables: readonly (TableName & { readonly isInherited: boolean })[];
  readonly schemas: readonly string[];
  readonly publish: readonly string[];
}

/** A per-database setting that lists the publications created by pgswarm, as JSON. */
export const MANAGED_PUBLICATIONS_SETTING = 'pgswarm.publications';

export interface PublicationChange {
  /**
   * The SQL statements, which must run in one transaction. Empty if the publication matches the
   * spec.
   */
  readonly statements: readonly string[];
  /** The publications that pgswarm owns after this change. */
  readonly ownedNames: readonly string[];
}

/** Reconciles one publication. `wanted` is undefined if it was removed from the spec. */
export function planPublicationChange(
  { name, database }: Pick<PublicationSpec, 'name' | 'database'>,
  wanted: PublicationSpec | undefined,
  {
    observed,
    ownedNames,
  }: { readonly observed: ObservedPublication | undefined; readonly ownedNames: readonly string[] },
): PublicationChange {
  const others = ownedNames.filter((each) => each !== name);
  const recordOwnership = (names: readonly string[]): string =>
    `alter database ${quoteSqlIdentifier(database)} set ${MANAGED_PUBLICATIONS_SETTING} = ${quoteSqlLiteral(JSON.stringify(names))}`;
  if (wanted === undefined) {
    const drop = observed === undefined ? [] : [`drop publication ${quoteSqlIdentifier(name)}`];
    return { statements: [...drop, recordOwnership(others)], ownedNames: others };
  }
  if (observed === undefined) {
    const now = [...others, name].toSorted();
    const note = ownedNames.includes(name) ? [] : [recordOwnership(now)];
    return { statements: [...createStatements(wanted), ...note], ownedNames: now };
  }
  return { statements: alterStatements(wanted, observed), ownedNames };
}

const createStatements = (wanted: PublicationSpec): readonly string[] => [
  `create publication ${quoteSqlIdentifier(wanted.name)} for ${contentsOf(wanted) ?? 'all tables'} with (${publishOf(wanted)})`,
];

function alterStatements(
  wanted: PublicationSpec,
  observed: ObservedPublication,
): readonly string[] {
  const name = quoteSqlIdentifier(wanted.name);
  const contents = contentsOf(wanted);
  // PostgreSQL cannot alter a publication to or from FOR ALL TABLES.
  if (observed.hasAllTables !== (contents === null)) {
    return [`drop publication ${name}`, ...createStatements(wanted)];
  }
  const isSame = contents === null || hasContents(wanted, observed);
  return [
    ...(isSame ? [] : [`alter publication ${name} set ${contents}`]),
    ...(hasSameElements(wanted.publish, observed.publish)
      ? []
      : [`alter publication ${name} set (${publishOf(wanted)})`]),
  ];
}

const publishOf = ({ publish }: PublicationSpec): string => `publish = '${publish.join(', ')}'`;

/**
 * Returns the SQL list of the publication's tables and schemas, or null if it publishes all tables.
 */
function contentsOf({ tables, schemas }: PublicationSpec): string | null {
  const names = tables.map((table) => formatTableName(parseTable(table)));
  const parts = [
    ...(names.length === 0 ? [] : [`table ${names.join(', ')}`]),
    ...(schemas.length === 0
      ? []
      : [`tables in schema ${schemas.map(quoteSqlIdentifier).join(', ')}`]),
  ];
  return parts.length === 0 ? null : parts.join(', ');
}

function hasContents({ tables, schemas }: PublicationSpec, observed: ObservedPublication): boolean {
  const wanted = tables.map((table) => formatTableName(parseTable(table)));
  const present = observed.tables.map(formatTableName);
  const own = observed.tables.filter(({ isInherited }) => !isInherited).map(formatTableName);
  return (
    wanted.every((table) => present.includes(table)) &&
    own.every((table) => wanted.includes(table)) &&
    hasSameElements(schemas, observed.schemas)
  );
}

export const hasSameElements = (one: readonly string[], other: readonly string[]): boolean =>
  JSON.stringify([...new Set(one)].toSorted()) === JSON.stringify([...new Set(other)].toSorted());

/** The quoted, schema-qualified name. */
export const formatTableName = ({ schema, table }: TableName): string =>
  `${quoteSqlIdentifier(schema)}.${quoteSqlIdentifier(table)}`;

const PART = String.raw`(?:"((?:[^"]|"")+)"|([^".]+))`;
const TABLE = new RegExp(`^${PART}\\.${PART}$`, 'u');

/**
 * Parses `public.Order Lines` or the quoted form `"v1.0"."a""b"`. Returns null for anything else.
 */
export function parseTableName(text: string): TableName | null {
  const match = TABLE.exec(text);
  if (match === null) return null;
  const [, schema, plainSchema = '', table, plainTable = ''] = match;
  const bare = (exact: string | undefined, plain: string): string =>
    exact === undefined ? plain : exact.replaceAll('""', '"');
  return { schema: bare(schema, plainSchema), table: bare(table, plainTable) };
}

/** Parses a table name that has already passed spec validation. */
function parseTable(text: string): TableName {
  const name = parseTableName(text);
  if (name === null) throw new Error(`invalid table name ${text}`);
  return name;
}

/** Parses `MANAGED_PUBLICATIONS_SETTING` defensively, because a user may have changed it. */
export function parseManagedPublications(note: string): readonly string[] {
  try {
    const names: unknown = JSON.parse(note);
    return Array.isArray(names) ? names.filter((each) => typeof each === 'string') : [];
  } catch {
    return [];
  }
}
