import { OperatingError } from '../../core/base/errors';

export interface ObjectListingEntry {
  readonly name: string;
  /** The object's size, or undefined if the store does not report it. */
  readonly bytes: number | undefined;
  /** Whether the object is in a tier from which it may have to be restored before it can be read. */
  readonly mayBeArchived?: true;
}

/**
 * Off-site storage. Every method throws an OperatingError if it fails, or the abort reason if its
 * signal is aborted.
 */
export interface ObjectStore {
  /**
   * Yields all objects with this prefix, in any order, and throws rather than omit one. A page may
   * be empty even if more pages follow.
   */
  listPages(prefix: string, signal: AbortSignal): AsyncIterable<readonly ObjectListingEntry[]>;
  /**
   * Downloads an object. Throws `RemoteGone` only if the store is reachable and the object does not
   * exist.
   */
  get(name: string, signal: AbortSignal): Promise<Buffer>;
  /**
   * Uploads an object and resolves once it is durably stored. An existing object is left unchanged.
   */
  put(name: string, content: Buffer, signal: AbortSignal): Promise<void>;
  /**
   * Deletes an object. A missing object is not an error. Throws `RemoteDenied` if the object is
   * protected against deletion.
   */
  remove(name: string, signal: AbortSignal): Promise<void>;
}

export async function listObjectNames(
  store: ObjectStore,
  prefix: string,
  signal: AbortSignal,
): Promise<string[]> {
  const all: (readonly string[])[] = [];
  for await (const page of store.listPages(prefix, signal)) all.push(page.map(({ name }) => name));
  return all.flat();
}

/** Returns an empty string, or the prefix with one trailing slash. */
export const normalizePrefix = (prefix = ''): string =>
  prefix.replace(/\/*$/, '/').replace(/^\/+/, '');

export const missingCredentialsError = (store: string, names: string): OperatingError =>
  new OperatingError(
    'refused',
    'RemoteSecretUnusable',
    `could not open the ${store} store: the secret is missing ${names}. Create a new secret with the credentials and update \`archive.remote.secret\``,
  );
