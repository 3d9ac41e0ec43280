/** Records the original locations of tablespaces while they are stored inside the data directory. */
import { jsonFile } from './file';

export interface Tablespace {
  readonly oid: string;
  /** The absolute path of the tablespace directory. */
  readonly location: string;
}

export const TABLESPACE_LOCATIONS = jsonFile<readonly Tablespace[]>('pgswarm-tablespaces.json', {
  hasVersion: false,
});
