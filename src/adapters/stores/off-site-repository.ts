/**
 * Reads and writes a cluster's off-site archive, in which each file is split into encrypted parts.
 */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { OFF_SITE_CREDENTIALS_FILE } from '../../core/base/names';
import { isMarkerObject } from '../../core/backups/off-site/items';
import {
  parsePartName,
  formatPartName,
  type UploadPartListEntry,
  type UploadPart,
} from '../../core/backups/off-site/parts';
import { parseOffSiteSecret, type OffSiteCredentials } from '../../core/backups/off-site/secret';
import { type RemoteArchiveSpec } from '../../core/model/types/off-site';
import { type EncryptionKeyState } from '../../core/backups/off-site/store-index';
import { FileSystemStore } from './file-system-store';
import { type ObjectStore } from './object-store';
import { S3Store } from './s3-store';
import {
  computeEncryptionKeyId,
  readEncryptionKeyId,
  encryptPart,
  ENCRYPTION_OVERHEAD_BYTES,
  decryptPart,
} from './encryption';
import { loadAzureStore, loadSftpStore } from './client-loader';
import { type Permitted } from '../../core/backups/retention/permit';
import { requireText } from '../../core/base/text';

export interface OffSiteRepositoryOptions {
  readonly spec: RemoteArchiveSpec;
  readonly secretsDirectory: string;
  /** Where `spec.volume` is mounted. */
  readonly volume: string;
}

/**
 * The length of the key tag, a prefix of the encryption key's ID. Each upload has an ID (`run`)
 * that consists of the key tag followed by KEY_TAG_DIGITS random hex digits.
 */
const KEY_TAG_DIGITS = 8;

export class OffSiteRepository {
  readonly #store: ObjectStore;
  readonly #keys: readonly Buffer[];
  /** The tag of the current key comes first. The names of the objects contain these tags too. */
  readonly keyTags: readonly string[];

  constructor(store: ObjectStore, keys: readonly Buffer[]) {
    this.#store = store;
    this.#keys = keys;
    this.keyTags = keys.map((key) => computeEncryptionKeyId(key).slice(0, KEY_TAG_DIGITS));
  }

  get hasOldKeys(): boolean {
    return this.#keys.length > 1;
  }

  newRun(): string {
    return `${this.keyTags[0] ?? ''}${randomBytes(KEY_TAG_DIGITS / 2).toString('hex')}`;
  }

  /**
   * Determines from an upload's ID (`run`) whether the upload was encrypted with the current key or
   * an old key. Returns null if no key in the off-site secret matches, either because the key was
   * removed or because the data was uploaded by version 0.2.0.
   */
  keyOfRun(run: string): EncryptionKeyState | null {
    const position = this.keyTags.indexOf(run.slice(0, KEY_TAG_DIGITS));
    if (position < 0) return null;
    return position === 0 ? 'current' : 'old';
  }

  /**
   * Downloads a part to determine which key encrypted it. Throws if the part cannot be decrypted.
   */
  async keyOfPart(
    base: string,
    part: UploadPart,
    signal: AbortSignal,
  ): Promise<EncryptionKeyState> {
    const name = `${base}/${formatPartName(part)}`;
    const sealed = await this.#store.get(name, signal);
    decryptPart(this.#keys, name, sealed);
    return this.keyOfRun(readEncryptionKeyId(sealed)) ?? 'unreadable';
  }

  /**
   * Lists the parts whose names, relative to `base`, start with `prefix`. Yields one page at a
   * time.
   */
  async *parts(
    base: string,
    prefix: string,
    signal: AbortSignal,
  ): AsyncGenerator<readonly UploadPartListEntry[]> {
    for await (const objects of this.#store.listPages(`${base}/${prefix}`, signal)) {
      yield objects.flatMap(({ name, bytes, mayBeArchived }) => {
        const parsed = parsePartName(name.slice(base.length + 1));
        if (parsed === null) return [];
        const part = mayBeArchived === true ? { ...parsed, mayBeArchived } : parsed;
        return bytes === undefined ? part : { ...part, bytes: bytes - ENCRYPTION_OVERHEAD_BYTES };
      });
    }
  }

  async removePart(base: string, part: Permitted<UploadPart>, signal: AbortSignal): Promise<void> {
    await this.#store.remove(`${base}/${formatPartName(part)}`, signal);
  }

  /** Lists the system identifiers for which the cluster has off-site data. */
  async databases(
    cluster: string,
    signal: AbortSignal,
    onPage?: () => void,
  ): Promise<readonly string[]> {
    const folders = new Set<string>();
    for await (const page of this.#store.listPages(`${cluster}/`, signal)) {
      for (const { name } of page) folders.add(name.split('/')[1] ?? '');
      onPage?.();
    }
    return [...folders].filter((name) => /^\d+$/.test(name));
  }

  async putPart(base: string, part: UploadPart, bytes: Buffer, signal: AbortSignal): Promise<void> {
    const [key] = this.#keys;
    if (key === undefined) {
      throw new Error('could not encrypt the upload: no encryption key is available');
    }
    const name = `${base}/${formatPartName(part)}`;
    await this.#store.put(name, encryptPart(key, name, bytes), signal);
  }

  async getPart(base: string, part: UploadPart, signal: AbortSignal): Promise<Buffer> {
    const name = `${base}/${formatPartName(part)}`;
    const content = decryptPart(this.#keys, name, await this.#store.get(name, signal));
    if (content.length > 0 || isMarkerObject(part.item)) return content;
    const message = `could not use off-site object ${name}: the object is empty`;
    throw new OperatingError('refused', 'RemoteDamaged', message);
  }
}

/** Opens the off-site store. Throws if its secret is missing or invalid. */
export async function openOffSiteRepository({
  spec,
  secretsDirectory,
  volume,
}: OffSiteRepositoryOptions): Promise<OffSiteRepository> {
  const file = join(secretsDirectory, OFF_SITE_CREDENTIALS_FILE);
  const secret = `the Docker secret ${spec.secret} for \`archive.remote\``;
  const bytes = await readFile(file).catch((error: unknown) => {
    const message =
      (error as NodeJS.ErrnoException).code === 'ENOENT'
        ? `${secret} is not mounted in this container yet`
        : `could not read ${secret}: ${errorMessage(error)}`;
    throw new OperatingError('transient', 'RemoteSecretMissing', message, error);
  });
  const keys = parseOffSiteSecret(requireText(bytes, secret, 'RemoteSecretUnusable'));
  return new OffSiteRepository(
    openObjectStore(spec, keys) ?? new FileSystemStore(volume),
    keys.encryption,
  );
}

/** Returns null if the destination is a volume. */
export function openObjectStore(
  { s3, sftp, azure }: RemoteArchiveSpec,
  keys: OffSiteCredentials,
): ObjectStore | null {
  if (sftp !== undefined) return new (loadSftpStore().SftpStore)(sftp, keys);
  if (azure !== undefined) return new (loadAzureStore().AzureStore)(azure, keys);
  return s3 === undefined ? null : new S3Store(s3, keys);
}
