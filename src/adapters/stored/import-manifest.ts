/**
 * Describes a completed copy. The file is in the data directory, so that every standby that is
 * cloned from the first primary can continue the import.
 */
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../postgres/durable-files';
import { type Fingerprint } from '../postgres/import/checksums';
import { type FollowedDatabase } from '../postgres/import/fence';
import { type Exclusions } from '../../core/migration/import/source';
import { type TruncatedNameList } from '../../core/postgres/types';

export const IMPORT_MANIFEST_FILE = 'pgswarm-import.json';

export interface CopiedDatabase extends FollowedDatabase {
  /** The definitions and the extensions' rows, as of the copied snapshot. */
  readonly fingerprint: Fingerprint;
  /** Absent before version 0.4.0. */
  readonly excluded?: Exclusions;
}

export interface FollowedSource {
  readonly controlDatabase: string;
  readonly databases: readonly CopiedDatabase[];
  /** The databases that the source had. Absent if the spec selected the databases. */
  readonly knownDatabases?: readonly string[];
  /** The spec's exclusions. Absent before version 0.5.0. */
  readonly exclusions?: Exclusions;
  readonly keepsMd5Passwords?: boolean;
}

export interface ImportManifest {
  readonly notes: readonly string[];
  /** The columns whose values the source's major version computed differently. */
  readonly outdatedColumns?: TruncatedNameList;
  /** Why a plain import may lack writes. It is removed once a user has accepted that. */
  readonly sourceChange?: string;
  /** Absent after a plain import. */
  readonly followed?: FollowedSource;
}

export async function writeImportManifest(
  directory: string,
  manifest: ImportManifest,
): Promise<void> {
  await writeFileDurably(join(directory, IMPORT_MANIFEST_FILE), JSON.stringify(manifest));
}

/** Data that was not imported has no file, and is treated like a plain import. */
export async function readImportManifest(directory: string): Promise<ImportManifest> {
  const text = await readTextFileIfExists(join(directory, IMPORT_MANIFEST_FILE));
  return text === null ? { notes: [] } : (JSON.parse(text) as ImportManifest);
}
