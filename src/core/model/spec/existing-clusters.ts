/** The existing clusters against which a document is validated. */
import { type ClusterFileDraft } from './draft';
import { type NodeChoice } from './generated';
import { type ServerSpec, type Spec } from './spec';

/** The resources that an existing cluster uses. */
export interface ExistingCluster {
  readonly cluster: string;
  readonly subnet: string;
  readonly network?: Spec['network'];
  readonly image?: Spec['image'];
  readonly bootstrap?: Spec['bootstrap'];
  readonly archive?: Spec['archive'];
  /** The PostgreSQL major version of the cluster's data. Absent before initialization. */
  readonly dataVersion?: number;
  /** The servers that keep the data from before a major upgrade that can still be undone. */
  readonly oldDataHolders?: readonly string[];
  /** Present if the data is on shared storage instead of per-server volumes. */
  readonly sharedStorage?: Spec['sharedStorage'];
  readonly servers?: readonly {
    readonly name: string;
    readonly node: ClusterFileDraft<NodeChoice>;
    readonly port?: number;
    readonly storage?: ServerSpec['storage'];
  }[];
  /**
   * The server specs with their current storage locations, which may differ from the declared
   * locations.
   */
  readonly activeServers?: readonly ServerSpec[];
  /** Endpoints run on `nodes` if given, and otherwise on each server's node. */
  readonly endpoint?: {
    readonly port: number;
    readonly readOnlyPort: number | null;
    readonly nodes?: readonly ClusterFileDraft<NodeChoice>[];
  };
}
