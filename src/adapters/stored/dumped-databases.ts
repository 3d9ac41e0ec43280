/** `databases.json` lists the databases in a dump. */
import { jsonFile } from './file';

export interface DumpedDatabase {
  /** The OID. */
  readonly folder: string;
  readonly name: string;
}

export const DUMPED_DATABASES = jsonFile<readonly DumpedDatabase[]>('databases.json', {
  hasVersion: false,
});
