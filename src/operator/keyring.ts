/**
 * Every cluster's derived keys, found by its name. Followers need them too: an instance believes
 * "I do not lead" only when it is signed.
 */
import {
  controlKey,
  deriveOperatorKey,
  derivePageToken,
  deriveSecrets,
  fingerprints,
  nextSecretText,
  readRootKey,
  type ClusterSecrets,
} from '../adapters/keys';
import {
  NEXT_ROOT_KEY_FILE,
  ROOT_KEY_FILE,
  stateRecordName,
  type Fingerprints,
  type SecretPurpose,
} from '../core/names';
import { type ClusterState } from '../core/state';
import { type Clock, type Store } from '../core/ports';

/** A cluster that was deleted and made anew has another uid; followers find out this late. */
const UID_AGE_MAX_MS = 5_000;
/** Whoever makes up names does not keep Docker busy. */
const STRANGERS_AT_ONCE = 32;

/** Of a cluster, as the schema has it. */
const NAME = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/;

interface KnownSecrets {
  readonly secrets: ClusterSecrets;
  /** From the next root key; null: there is none. */
  readonly next: ClusterSecrets | null;
  readonly fingerprints: Fingerprints;
  /** The newest first. */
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
  /** It takes the place of the other one, which is good as well until then; null: there is none. */
  readonly nextRootKey: Buffer | null;
  readonly #ports: { readonly store: Store; readonly clock: Clock };
  /** Of clusters that exist, and never of others: anybody may ask for any name. */
  readonly #uids = new Map<string, KnownUid>();
  #strangers = 0;
  /** Derived once: they are asked for with every report. */
  readonly #secrets = new Map<string, KnownSecrets>();

  constructor(
    ports: { readonly store: Store; readonly clock: Clock },
    files: RootKeyFiles = { present: ROOT_KEY_FILE, next: NEXT_ROOT_KEY_FILE },
  ) {
    this.#ports = ports;
    this.rootKey = readRootKey(files.present);
    this.nextRootKey = this.rootKey === null ? null : readRootKey(files.next);
  }

  /** Signs what one operator passes on to another, the newest first; null while there is no root key. */
  get operatorKeys(): readonly Buffer[] | null {
    if (this.rootKey === null) return null;
    const all = [this.nextRootKey, this.rootKey].filter((key) => key !== null);
    return all.map(deriveOperatorKey);
  }

  /** Opens the web page; null while there is no root key. */
  pageToken(salt: string): string | null {
    return this.rootKey === null ? null : derivePageToken(this.rootKey, salt);
  }

  /** `key`: `ClusterState.key`, the one that has taken the place of the present one already. */
  secrets(cluster: string, uid: string, key?: string): ClusterSecrets | null {
    const known = this.#known(cluster, uid);
    if (known === null) return null;
    return key !== undefined && key === known.fingerprints.next ? known.next : known.secrets;
  }

  /** From which clients know the servers: that of every key that may be in use. */
  authorities(cluster: string, uid: string): readonly Buffer[] {
    const known = this.#known(cluster, uid);
    return [known?.secrets, known?.next].flatMap((secrets) =>
      secrets == null ? [] : [Buffer.from(secrets.endpoint, 'hex')],
    );
  }

  /** The text of a secret; null: there is none now. */
  valueOf(cluster: string, uid: string, purpose: SecretPurpose): string | null {
    const known = this.#known(cluster, uid);
    if (purpose !== 'next') return known?.secrets[purpose] ?? null;
    return known?.next == null ? null : nextSecretText(known.next);
  }

  fingerprints(cluster: string, uid: string): Fingerprints | null {
    return this.#known(cluster, uid)?.fingerprints ?? null;
  }

  /** The control keys; `knownUid` is the leader's own knowledge, others ask the store. */
  async controlKeys(cluster: string, knownUid: string | null): Promise<readonly Buffer[] | null> {
    const uid = knownUid ?? (await this.#uidOf(cluster));
    return uid === null ? null : (this.#known(cluster, uid)?.controlKeys ?? null);
  }

  /** The same at once: null also where the store has to be asked first, which is begun then. */
  knownControlKeys(cluster: string, knownUid: string | null): readonly Buffer[] | null {
    const uid = knownUid ?? this.#uids.get(cluster)?.uid;
    if (uid === undefined) void this.#uidOf(cluster);
    return uid === undefined ? null : (this.#known(cluster, uid)?.controlKeys ?? null);
  }

  #known(cluster: string, uid: string): KnownSecrets | null {
    if (this.rootKey === null) return null;
    const name = `${cluster} ${uid}`;
    const before = this.#secrets.get(name);
    if (before !== undefined) return before;
    const secrets = deriveSecrets(this.rootKey, cluster, uid);
    const next = this.nextRootKey === null ? null : deriveSecrets(this.nextRootKey, cluster, uid);
    const known = {
      secrets,
      next,
      fingerprints: fingerprints(secrets, next),
      controlKeys: [next, secrets].filter((each) => each !== null).map(controlKey),
    };
    this.#secrets.set(name, known);
    return known;
  }

  async #uidOf(cluster: string): Promise<string | null> {
    const nowMs = this.#ports.clock.monotonicMs();
    const known = this.#uids.get(cluster);
    if (known !== undefined && nowMs - known.readAtMs < UID_AGE_MAX_MS) return known.uid;
    const uid =
      known === undefined ? await this.#uidOfStranger(cluster) : await this.#read(cluster);
    // While Raft has no leader, what was known before is as good as ever.
    const present = uid === undefined ? known?.uid : uid;
    if (present == null) this.#uids.delete(cluster);
    else this.#uids.set(cluster, { uid: present, readAtMs: nowMs });
    return present ?? null;
  }

  async #uidOfStranger(cluster: string): Promise<string | null | undefined> {
    if (this.#strangers >= STRANGERS_AT_ONCE || !NAME.test(cluster)) return null;
    this.#strangers += 1;
    try {
      return await this.#read(cluster);
    } finally {
      this.#strangers -= 1;
    }
  }

  /** null: there is no such cluster; undefined: nobody can say. */
  async #read(cluster: string): Promise<string | null | undefined> {
    try {
      const record = await this.#ports.store.read<ClusterState>(stateRecordName(cluster));
      return record?.value.uid ?? null;
    } catch {
      // Authentication continues with the cached uid. Leader election reports store outages.
      return undefined;
    }
  }
}
