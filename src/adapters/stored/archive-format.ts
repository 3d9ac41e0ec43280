/**
 * `archive.json` records the format version of an archive. If it is absent, the version is 1. Reading
 * it throws if a newer pgswarm wrote the archive in a format that this version would misread.
 */
import { jsonFile } from './file';

export const ARCHIVE_FORMAT = jsonFile<object>('archive.json');
