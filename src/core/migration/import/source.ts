/** What an import reads from the source's catalogs. */

export interface SourceServer {
  /** `server_version_num`. */
  readonly versionNumber: number;
  readonly version: string;
  /** Whether the server uses musl, as on Alpine Linux, which sorts bytewise in every locale. */
  readonly usesMusl: boolean;
  readonly isStandby: boolean;
  readonly walLevel: string;
  readonly synchronousStandbyNames: string;
  readonly freeSlots: number;
  readonly user: string;
  readonly canReadPasswords: boolean;
}

export interface SourceRole {
  readonly name: string;
  readonly isSuperuser: boolean;
  readonly inherits: boolean;
  readonly createsRoles: boolean;
  readonly createsDatabases: boolean;
  readonly canLogin: boolean;
  readonly replicates: boolean;
  readonly bypassesRls: boolean;
  readonly connectionLimit: number;
  readonly validUntil: string | null;
  readonly comment: string | null;
  /** The stored password; null if there is none or it cannot be read. */
  readonly verifier: string | null;
}

export interface SourceMembership {
  readonly role: string;
  readonly member: string;
  readonly isAdmin: boolean;
  /** Null before PostgreSQL 16. */
  readonly inherits: boolean | null;
  readonly canSet: boolean | null;
}

/** An `ALTER ROLE … SET` or `ALTER DATABASE … SET` setting. Null means all roles or databases. */
export interface SourceSetting {
  readonly role: string | null;
  readonly database: string | null;
  readonly name: string;
  readonly value: string;
}

export interface SourceDatabase {
  readonly name: string;
  readonly owner: string;
  readonly canConnect: boolean;
  readonly isOwned: boolean;
  readonly isTemplate: boolean;
  readonly encoding: string;
  readonly collate: string;
  readonly ctype: string;
  /** `c` for libc, `i` for ICU, or `b` for builtin. */
  readonly provider: string;
  readonly locale: string | null;
  readonly icuRules: string | null;
  readonly connectionLimit: number;
  readonly comment: string | null;
  /** Null if the database has the default privileges. A null grantee is PUBLIC. */
  readonly grants:
    | readonly {
        readonly grantee: string | null;
        readonly privilege: string;
        readonly isGrantable: boolean;
      }[]
    | null;
}

export interface SourceTable {
  /** The quoted, schema-qualified name. */
  readonly name: string;
  /** The quoted names of the columns that are not generated, in alphabetical order. */
  readonly columns: string;
  /** As of the last VACUUM or ANALYZE, unless the table has no replica identity. */
  readonly bytes: number;
  readonly forcesRowSecurity: boolean;
  /** Whether the table's owner also owns a materialized view. */
  readonly hasOwnerWithViews: boolean;
  readonly isReadable: boolean;
  readonly isOwned: boolean;
  readonly isUnlogged: boolean;
  readonly hasOids: boolean;
  readonly hasReplicaIdentity: boolean;
  /** Whether rows are identified by all columns, although one of them has no equality operator. */
  readonly hasIncomparableIdentity: boolean;
  readonly hasGeneratedIdentity: boolean;
  /** What `REPLICA IDENTITY` could be set to, if the table has none. */
  readonly possibleIdentity: string | null;
  /** Whether planning a query on the table can call a function that is not built in. */
  readonly hasIndexFunctions: boolean;
  /** Whether inserting a row can call a function that belongs to no extension. */
  readonly callsUserFunctions: boolean;
  /** Whether old rows may violate a domain's constraint. An apply worker would reject their updates. */
  readonly hasUnvalidatedDomain: boolean;
}

export interface Exclusions {
  readonly schemas: readonly string[];
  readonly extensions: readonly string[];
}

/** What a database has of the excluded objects, and what is left out because of them. */
export interface ExcludedObjects extends Exclusions {
  /** The quoted, schema-qualified names of the excluded extensions' tables and sequences. */
  readonly tables: readonly string[];
  readonly eventTriggers: readonly string[];
}

export interface SourceContents {
  readonly bytes: number;
  readonly isEmpty: boolean;
  readonly extensions: readonly string[];
  readonly largeObjects: number;
  readonly publishesAllTables: boolean;
  readonly subscriptions: readonly string[];
  readonly usesTablespaces: boolean;
}

export interface InspectedDatabase extends SourceDatabase, SourceContents {
  readonly tables: readonly SourceTable[];
  readonly excluded: ExcludedObjects;
}

export interface InspectedSource {
  readonly server: SourceServer;
  readonly roles: readonly SourceRole[];
  readonly memberships: readonly SourceMembership[];
  readonly settings: readonly SourceSetting[];
  /** The server parameters that differ from PostgreSQL's defaults. */
  readonly parameters: readonly { readonly name: string; readonly value: string }[];
  readonly databases: readonly InspectedDatabase[];
  /** The names of all databases that the user can connect to, including templates. */
  readonly connectable: readonly string[];
}

/** The properties of the new cluster that affect an import. */
export interface ImportTarget {
  readonly majorVersion: number;
  /** Whether the spec sets `postgres.networkSuperuser`. */
  readonly allowsSuperusers: boolean;
  readonly allowsMd5Passwords: boolean;
  readonly parameters: Readonly<Record<string, string>>;
}
