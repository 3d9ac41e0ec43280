/** The term histories of a cluster before and after a switchover, as a release stored them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ClusterState } from '../../../src/core/model/state';
import { recordFolder } from '../recorded';
import { decodeStateRecord } from '../../../src/adapters/stored/state-record';

export interface Moment {
  readonly state: ClusterState;
  /** The text of `pgswarm.json`, by server. */
  readonly volumes: Readonly<Record<string, string>>;
}

export type StoredHistories = Readonly<Record<'before' | 'after', Moment>>;

export const historiesFile = (version: string): string =>
  join(recordFolder(version), 'histories.json');

export function storedHistories(version: string): StoredHistories {
  const text = readFileSync(historiesFile(version), 'utf8');
  return JSON.parse(text, (key, value: unknown) =>
    key === 'state' ? decodeStateRecord(value) : value,
  ) as StoredHistories;
}
