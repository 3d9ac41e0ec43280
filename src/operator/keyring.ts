/**
 * Looks up derived keys by cluster name. Followers need the keys too, because an instance manager
 * accepts a "not leader" response only if it is signed.
 */
import {
  decodeControlKey,
  deriveOperatorKey,
  deriveWebUiToken,
  deriveSecrets,
  computeSecretFingerprints,
  serializeNextSecrets,
  readRootKey,
  type ClusterSecrets,
} from '../adapters/keys';
import {
  NEXT_ROOT_KEY_FILE,
  ROOT_KEY_FILE,
  stateRecordName,
  type KeyFingerprints,
  type SecretPurpose,
} from '../core/base/names';
import { type ClusterState } from '../core/model/state';
import { type Clock, type Store } from '../core/model/ports';

/**
 * How long a cluster's UID is cached. This limits how long followers use a stale UID after the
 * cluster is recreated.
 */
const UID_CACHE_TTL_MS = 5_000;
/** Limits concurrent lookups of unknown cluster names, so that they cannot overload Docker. */
const MAX_UNKNOWN_CLUSTER_LOOKUPS = 32;

/** A valid cluster name, as defined by the schema. */
const NAME = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/;

interface KnownSecrets {
  readonly secrets: ClusterSecrets;
  /** The secrets derived from the next root key, or null if no rotation is in progress. */
  readonly next: ClusterSecrets | null;
  readonly fingerprints: KeyFingerprints;
  /** The valid control keys, newest first. */
  readonly controlKeys: readonly Buffer[];
}

export interface RootKeyFiles {
  readonly present: string;
  readonly next: string;
}

interface KnownUid {
  readonly uid: string;
  readonly readAtMs: number;
}

export class Keyring {
  readonly rootKey: Buffer | null;
  /**
   * The new root key during a rotation, otherwise null. The old and new keys are both valid until
   * the rotation completes.
   */
  readonly nextRootKey: Buffer | null;
  /** The keys that sign requests between operators, newest first. Null without a root key. */
  readonly operatorKeys: readonly Buffer[] | null;
  readonly #ports: { readonly store: Store; readonly clock: Clock };
  /**
   * Cached UIDs by cluster name. Only existing clusters are cached, because unauthenticated
   * requests can contain arbitrary names.
   */
  readonly #uids = new Map<string, KnownUid>();
  #unknownLookups = 0;
  /** A cache of the derived secrets, which are needed for every report. */
  readonly #secrets = new Map<string, KnownSecrets>();

  constructor(
    ports: { readonly store: Store; readonly clock: Clock },
    files: RootKeyFiles = { present: ROOT_KEY_FILE, next: NEXT_ROOT_KEY_FILE },
  ) {
    this.#ports = ports;
    this.rootKey = readRootKey(files.present);
    this.nextRootKey = this.rootKey === null ? null : readRootKey(files.next);
    const all = [this.nextRootKey, this.rootKey].filter((key) => key !== null);
    this.operatorKeys = this.rootKey === null ? null : all.map(deriveOperatorKey);
  }

  /** Returns the web UI's access token, or null without a root key. */
  pageToken(salt: string): string | null {
    return this.rootKey === null ? null : deriveWebUiToken(this.rootKey, salt);
  }

  /**
   * Returns the cluster's active secrets. They are derived from the next root key if `key` (see
   * `ClusterState.key`) shows that the cluster has already switched keys, and otherwise from the
   * current root key.
   */
  secrets(cluster: string, uid: string, key?: string): ClusterSecrets | null {
    const known = this.#cachedSecrets(cluster, uid);
    if (known === null) return null;
    return key !== undefined && key === known.fingerprints.next ? known.next : known.secrets;
  }

  /**
   * Returns the secrets from which the cluster's CA keys are derived. During a root key rotation
   * there are two, and clients must trust both CAs.
   */
  authorities(cluster: string, uid: string): readonly Buffer[] {
    const known = this.#cachedSecrets(cluster, uid);
    return [known?.secrets, known?.next].flatMap((secrets) =>
      secrets == null ? [] : [Buffer.from(secrets.endpoint, 'hex')],
    );
  }

  /**
   * Returns the contents of a secret, or null if the root key from which it is derived is not
   * available.
   */
  valueOf(cluster: string, uid: string, purpose: SecretPurpose): string | null {
    const known = this.#cachedSecrets(cluster, uid);
    if (purpose !== 'next') return known?.secrets[purpose] ?? null;
    return known?.next == null ? null : serializeNextSecrets(known.next);
  }

  fingerprints(cluster: string, uid: string): KeyFingerprints | null {
    return this.#cachedSecrets(cluster, uid)?.fingerprints ?? null;
  }

  /** Returns the control keys. The leader passes `knownUid`; followers read it from the store. */
  async controlKeys(cluster: string, knownUid: string | null): Promise<readonly Buffer[] | null> {
    const uid = knownUid ?? (await this.#lookUpUid(cluster));
    return uid === null ? null : (this.#cachedSecrets(cluster, uid)?.controlKeys ?? null);
  }

  /**
   * Synchronous variant of `controlKeys`. A follower refreshes the uid in the background, because
   * the cluster may have been recreated. Returns null if the uid is not cached yet.
   */
  knownControlKeys(cluster: string, knownUid: string | null): readonly Buffer[] | null {
    const uid = knownUid ?? this.#uids.get(cluster)?.uid;
    if (knownUid === null) void this.#lookUpUid(cluster);
    return uid === undefined ? null : (this.#cachedSecrets(cluster, uid)?.controlKeys ?? null);
  }

  #cachedSecrets(cluster: string, uid: string): KnownSecrets | null {
    if (this.rootKey === null) return null;
    const name = `${cluster} ${uid}`;
    const before = this.#secrets.get(name);
    if (before !== undefined) return before;
    const secrets = deriveSecrets(this.rootKey, cluster, uid);
    const next = this.nextRootKey === null ? null : deriveSecrets(this.nextRootKey, cluster, uid);
    const known = {
      secrets,
      next,
      fingerprints: computeSecretFingerprints(secrets, next),
      controlKeys: [next, secrets].filter((each) => each !== null).map(decodeControlKey),
    };
    this.#secrets.set(name, known);
    return known;
  }

  async #lookUpUid(cluster: string): Promise<string | null> {
    const nowMs = this.#ports.clock.monotonicMs();
    const known = this.#uids.get(cluster);
    if (known !== undefined && nowMs - known.readAtMs < UID_CACHE_TTL_MS) return known.uid;
    const uid =
      known === undefined ? await this.#lookUpUnknownCluster(cluster) : await this.#read(cluster);
    // Keep the cached uid while the store is unavailable, for example during a Raft election.
    const present = uid === undefined ? known?.uid : uid;
    if (present == null) this.#uids.delete(cluster);
    else this.#uids.set(cluster, { uid: present, readAtMs: nowMs });
    return present ?? null;
  }

  async #lookUpUnknownCluster(cluster: string): Promise<string | null | undefined> {
    if (this.#unknownLookups >= MAX_UNKNOWN_CLUSTER_LOOKUPS || !NAME.test(cluster)) return null;
    this.#unknownLookups += 1;
    try {
      return await this.#read(cluster);
    } finally {
      this.#unknownLookups -= 1;
    }
  }

  /** Returns the uid, null if the cluster does not exist, or undefined if the read failed. */
  async #read(cluster: string): Promise<string | null | undefined> {
    try {
      const record = await this.#ports.store.read<ClusterState>(stateRecordName(cluster));
      return record?.value.uid ?? null;
    } catch {
      // Ignore the error and keep using the cached UID. Store outages are reported by the leader
      // election loop.
      return undefined;
    }
  }
}
