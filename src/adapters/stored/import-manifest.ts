/**
 * Describes a completed copy. The file is in the data directory, so that every standby that is
 * cloned from the first primary can continue the import.
 */
import { type Fingerprint } from '../postgres/import/checksums';
import { type FollowedDatabase } from '../postgres/import/fence';
import { type Exclusions } from '../../core/migration/import/source';
import { type TruncatedNameList } from '../../core/postgres/types';
import { jsonFile } from './file';
import { NO_EXCLUSIONS } from '../../core/migration/import/exclusions';
import { OMITTED } from './renaming';

export interface CopiedDatabase extends FollowedDatabase {
  /** The definitions and the extensions' rows, as of the copied snapshot. */
  readonly fingerprint: Fingerprint;
  readonly excluded: Exclusions;
}

export interface FollowedSource {
  readonly controlDatabase: string;
  readonly databases: readonly CopiedDatabase[];
  /** The databases that the source had. Null if the spec selected the databases. */
  readonly knownDatabases: readonly string[] | null;
  /** The spec's exclusions. Null if unknown, as in copies from before version 0.5.0. */
  readonly exclusions: Exclusions | null;
  readonly keepsMd5Passwords: boolean;
}

export interface ImportManifest {
  readonly notes: readonly string[];
  /** The columns whose values the source's major version computed differently. */
  readonly outdatedColumns: TruncatedNameList | null;
  /** Why a plain import may lack writes. It is removed once a user has accepted that. */
  readonly sourceChange: string | null;
  /** Null after a plain import. */
  readonly followed: FollowedSource | null;
}

const PLAIN_IMPORT = { outdatedColumns: null, sourceChange: null, followed: null };

export const IMPORT_MANIFEST = jsonFile<ImportManifest>('pgswarm-import.json', {
  fields: {
    [OMITTED]: PLAIN_IMPORT,
    followed: {
      [OMITTED]: { knownDatabases: null, exclusions: null, keepsMd5Passwords: false },
      databases: { [OMITTED]: { excluded: NO_EXCLUSIONS } },
    },
  },
  // Version 0.5.0 would copy the format version into its reports.
  hasVersion: false,
});

/** Data that was not imported has no file, and is treated like a plain import. */
export const readImportManifest = async (directory: string): Promise<ImportManifest> =>
  (await IMPORT_MANIFEST.read(directory)) ?? { notes: [], ...PLAIN_IMPORT };
