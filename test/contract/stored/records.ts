/** Cluster records as a release stores them in Swarm configs. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Docker } from '../../../src/adapters/swarm/docker';
import { createSwarmStore } from '../../../src/adapters/swarm/store';
import { type Store } from '../../../src/core/model/ports';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { recordFolder } from '../recorded';
import { encodeObservation, decodeObservation } from '../../../src/adapters/control/codec';
import { decodeSpecRecord, encodeSpecRecord } from '../../../src/adapters/stored/spec-record';
import { decodeStateRecord, encodeStateRecord } from '../../../src/adapters/stored/state-record';

/** Specs of Swarm configs, by name. */
export type Configs = Record<string, { readonly Name: string }>;

export interface StoredRecords {
  readonly configs: Configs;
  /** The value that the release itself read from each config. */
  readonly values: Readonly<Record<string, unknown>>;
  /** Settled clusters, including the Swarm services that the release created for them. */
  readonly clusters: readonly ClusterSnapshot[];
}

export const recordsFile = (version: string): string => join(recordFolder(version), 'records.json');

export function storedRecords(version: string): StoredRecords {
  const stored = JSON.parse(readFileSync(recordsFile(version), 'utf8')) as StoredRecords;
  return { ...stored, clusters: stored.clusters.map(decodeSnapshot) };
}

export const encodeSnapshot = (snapshot: ClusterSnapshot): unknown => ({
  ...snapshot,
  record: encodeSpecRecord(snapshot.record),
  state: snapshot.state && encodeStateRecord(snapshot.state),
  observation: encodeObservation(snapshot.observation),
});

export const decodeSnapshot = (stored: ClusterSnapshot): ClusterSnapshot => ({
  ...stored,
  record: decodeSpecRecord(stored.record),
  state: decodeStateRecord(stored.state),
  observation: decodeObservation(stored.observation),
});

/** Creates the real store on a fake Docker API that can only create and read the given configs. */
export function storeOn(configs: Configs): Store {
  const docker = {
    get: (path: string) => {
      const name = path.slice('/configs/'.length);
      return Promise.resolve({ ID: name, Version: { Index: 1 }, Spec: configs[name] });
    },
    post: (_: string, { body }: { readonly body: Configs[string] }) => {
      configs[body.Name] = body;
      return Promise.resolve({ ID: body.Name });
    },
  };
  return createSwarmStore(docker as unknown as Docker);
}
