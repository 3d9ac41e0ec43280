/**
 * An object store backed by a directory on an SFTP server, with the layout of `FileSystemStore`. Only
 * client-loader.ts may load this module.
 */
import { randomUUID } from 'node:crypto';
import { dirname, join } from 'node:path/posix';
import { type FileEntryWithStats, type Stats } from 'ssh2';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type OffSiteCredentials } from '../../core/backups/off-site/secret';
import { type SftpLocation } from '../../core/model/types/off-site';
import { type Reason } from '../../core/base/reasons';
import { ABANDONED_AFTER_MS, TEMPORARY } from './file-system-store';
import { missingCredentialsError, type ObjectListingEntry, type ObjectStore } from './object-store';
import { SftpConnection, type SftpLogin } from './sftp-connection';
import { PrivateKeyAgent } from './sftp-key';
import { parentDirectories } from '../files/parents';

/** Status codes of version 3 of the protocol, which reports a full disk only as `failure`. */
const STATUS = { end: 1, missing: 2, denied: 3, failure: 4, unsupported: 8 };
/** Every server accepts this size. The requests for one object are sent without waiting. */
const CHUNK_BYTES = 32_000;
const MAX_OBJECT_BYTES = 32 * 1024 ** 2;
const DIRECTORIES_PER_PAGE = 64;
/** OpenSSH returns up to 100 entries per read. */
const READS_PER_PAGE = 3;
const WRITE_ATTEMPTS = 5;
/** By default, fail2ban bans an address after five failed logins in ten minutes. */
const REJECTION_PAUSE_MS = 6 * 60_000;
/** The rejected logins of this process, which opens a new store for each session. */
const REJECTIONS = new Map<string, { readonly error: Error; readonly untilMs: number }>();

const statusOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code;

const nullIf =
  (...expected: readonly (keyof typeof STATUS)[]) =>
  (error: unknown): null => {
    if (expected.some((name) => STATUS[name] === statusOf(error))) return null;
    throw error;
  };

interface DirectoryCursor {
  readonly path: string;
  /** Set while the directory is partly read. */
  readonly open?: { readonly sftp: SftpConnection; readonly handle: Buffer };
}

interface DirectoryBatch {
  readonly entries: { readonly name: string; readonly attrs: Stats }[];
  readonly rest?: DirectoryCursor;
}

async function closeDirectory({ open }: DirectoryCursor): Promise<void> {
  await open?.sftp.request((s, done) => s.close(open.handle, done));
}

export class SftpStore implements ObjectStore {
  readonly #location: SftpLocation;
  readonly #login: SftpLogin;
  readonly #loginId: string;
  /** Only `remove` deletes these files, so that reading never modifies the store. */
  readonly #abandoned = new Set<string>();
  #connection: SftpConnection | null = null;

  constructor(location: SftpLocation, keys: OffSiteCredentials) {
    if ((keys.password ?? keys.privateKey) === undefined) {
      throw missingCredentialsError('SFTP', '`password` or a private key');
    }
    this.#location = location;
    const { password, privateKey, passphrase } = keys;
    this.#loginId = JSON.stringify([
      location.host,
      location.port,
      location.user,
      password,
      privateKey,
    ]);
    this.#login = {
      password,
      agent: privateKey === undefined ? undefined : new PrivateKeyAgent(privateKey, passphrase),
    };
  }

  async *listPages(
    prefix: string,
    signal: AbortSignal,
  ): AsyncGenerator<readonly ObjectListingEntry[]> {
    const pending: DirectoryCursor[] = [{ path: prefix.slice(0, prefix.lastIndexOf('/') + 1) }];
    try {
      while (pending.length > 0) {
        const cursors = pending.splice(-DIRECTORIES_PER_PAGE);
        const batches = await this.#run(`list "${prefix}"`, signal, async (sftp) => {
          const found = await Promise.all(cursors.map((each) => this.#readDirectory(sftp, each)));
          await this.#requireRoot(sftp);
          return found;
        });
        const entries = batches
          .flatMap((batch) => batch.entries)
          .filter(({ name }) => name.startsWith(prefix) && name !== 'lost+found');
        const page: ObjectListingEntry[] = [];
        for (const { name, attrs } of entries) {
          if (attrs.isDirectory()) pending.push({ path: `${name}/` });
          else if (!TEMPORARY.test(name)) page.push({ name, bytes: attrs.size });
          else if (Date.now() - attrs.mtime * 1000 > ABANDONED_AFTER_MS) this.#abandoned.add(name);
        }
        // Unfinished directories come next, which limits the number of open handles.
        pending.push(...batches.flatMap(({ rest }) => rest ?? []));
        yield page;
      }
    } finally {
      // A handle that cannot be closed has ended with its connection.
      await Promise.allSettled(pending.map(closeDirectory));
    }
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer> {
    return await this.#run(`read "${name}"`, signal, async (sftp) => {
      const content = await readFile(sftp, this.#path(name)).catch(nullIf('missing'));
      if (content !== null) return content;
      await this.#requireRoot(sftp);
      const message = 'the file does not exist. Check that no other program is deleting files';
      throw new OperatingError('transient', 'RemoteGone', message);
    });
  }

  async put(name: string, content: Buffer, signal: AbortSignal): Promise<void> {
    const parents = parentDirectories(name).map((parent) => this.#path(parent));
    await this.#run(`write "${name}"`, signal, async (sftp) => {
      // A concurrent `remove` can delete a directory while it is still empty.
      for (let attempt = 1; ; attempt += 1) {
        if ((await createFile(sftp, this.#path(name), content).catch(nullIf('missing'))) !== null) {
          break;
        }
        await this.#requireRoot(sftp);
        await createDirectories(sftp, parents);
        if (attempt === WRITE_ATTEMPTS) throw new Error('the directory keeps disappearing');
      }
      await Promise.all([...parents, this.#path('')].map((path) => syncDirectory(sftp, path)));
    });
  }

  async remove(name: string, signal: AbortSignal): Promise<void> {
    await this.#run(`delete "${name}"`, signal, async (sftp) => {
      await this.#requireRoot(sftp);
      for (const each of [name, ...this.#abandoned]) {
        this.#abandoned.delete(each);
        await sftp.request((s, done) => s.unlink(this.#path(each), done)).catch(nullIf('missing'));
        await syncDirectory(sftp, dirname(this.#path(each)));
        for (const parent of parentDirectories(each)) {
          const removal = sftp.request((s, done) => s.rmdir(this.#path(parent), done));
          if ((await removal.catch(nullIf('missing', 'denied', 'failure'))) === null) break;
        }
      }
    });
  }

  /** Reads a few hundred entries, because a backup's directory can have half a million. */
  async #readDirectory(
    sftp: SftpConnection,
    { path, open }: DirectoryCursor,
  ): Promise<DirectoryBatch> {
    if (open !== undefined && open.sftp !== sftp) throw new Error('the connection was lost');
    const handle =
      open?.handle ??
      (await sftp
        .request<Buffer>((s, done) => s.opendir(this.#path(path), done))
        .catch(nullIf('missing')));
    const entries: DirectoryBatch['entries'] = [];
    if (handle === null) return { entries };
    const cursor = { path, open: { sftp, handle } };
    let isUnfinished = false;
    try {
      for (let reads = 0; reads < READS_PER_PAGE; reads += 1) {
        const found = await sftp
          .request<FileEntryWithStats[]>((s, done) => s.readdir(handle, done))
          .catch(nullIf('end', 'missing'));
        if (found === null) return { entries };
        entries.push(...found.map(({ filename, attrs }) => ({ name: path + filename, attrs })));
      }
      isUnfinished = true;
      return { entries, rest: cursor };
    } finally {
      if (!isUnfinished) await closeDirectory(cursor);
    }
  }

  /** A missing directory must not be mistaken for an empty store. */
  async #requireRoot(sftp: SftpConnection): Promise<void> {
    if ((await stat(sftp, this.#path('')))?.isDirectory() === true) return;
    const message = 'the directory does not exist. Create it or correct `archive.remote.sftp.path`';
    throw new OperatingError('refused', 'RemoteMissing', message);
  }

  #path(name: string): string {
    return join(this.#location.path.replace(/^~(?=\/|$)/, '.'), name);
  }

  /** Repeats the work once if an established connection is lost. */
  async #run<T>(
    action: string,
    signal: AbortSignal,
    work: (sftp: SftpConnection) => Promise<T>,
  ): Promise<T> {
    await this.#login.agent?.decrypt();
    for (let mayRetry = this.#connection?.isClosed === false; ; mayRetry = false) {
      signal.throwIfAborted();
      const rejection = REJECTIONS.get(this.#loginId);
      const isBarred = rejection !== undefined && performance.now() < rejection.untilMs;
      try {
        if (this.#connection?.isClosed !== false) {
          if (isBarred) throw rejection.error;
          this.#connection = new SftpConnection(this.#location, this.#login);
        }
        return await work(this.#connection);
      } catch (error) {
        if (!isBarred && error instanceof OperatingError && error.code === 'RemoteDenied') {
          REJECTIONS.set(this.#loginId, { error, untilMs: performance.now() + REJECTION_PAUSE_MS });
        }
        const { kind, code, message } = explain(error);
        if (mayRetry && code === 'RemoteUnreachable') continue;
        const { user, host, path } = this.#location;
        throw new OperatingError(
          kind,
          code,
          `could not ${action} (${user}@${host}:${path}): ${message}`,
          error,
        );
      }
    }
  }
}

function explain(error: unknown): Pick<OperatingError, 'kind' | 'code' | 'message'> {
  if (error instanceof OperatingError) return error;
  const [code, hint]: readonly [Reason, string] =
    statusOf(error) === STATUS.denied
      ? ['RemoteDenied', 'Check that the user has read and write access to the directory']
      : ['RemoteFailed', "Check the server's free disk space and its log"];
  return { kind: 'transient', code, message: `${errorMessage(error)}. ${hint}` };
}

const stat = (sftp: SftpConnection, path: string): Promise<Stats | null> =>
  sftp.request<Stats>((s, done) => s.stat(path, done)).catch(nullIf('missing'));

/** Waits for all requests even after a failure, so that none is sent for a closed file. */
async function forEachChunk(
  bytes: number,
  transfer: (from: number, to: number) => Promise<void>,
): Promise<void> {
  const transfers = Array.from({ length: Math.ceil(bytes / CHUNK_BYTES) }, (_, index) =>
    transfer(index * CHUNK_BYTES, Math.min(bytes, (index + 1) * CHUNK_BYTES)),
  );
  await Promise.allSettled(transfers);
  await Promise.all(transfers);
}

async function withFile<T>(
  sftp: SftpConnection,
  path: string,
  mode: 'r' | 'wx',
  use: (file: Buffer) => Promise<T>,
): Promise<T> {
  const file = await sftp.request<Buffer>((s, done) => s.open(path, mode, { mode: 0o600 }, done));
  try {
    return await use(file);
  } finally {
    await sftp.request((s, done) => s.close(file, done));
  }
}

const readFile = (sftp: SftpConnection, path: string): Promise<Buffer> =>
  withFile(sftp, path, 'r', async (file) => {
    const { size } = await sftp.request<Stats>((s, done) => s.fstat(file, done));
    if (size > MAX_OBJECT_BYTES) {
      throw new OperatingError('refused', 'RemoteDamaged', 'the file is too large');
    }
    const content = Buffer.alloc(size);
    await forEachChunk(size, async (from, to) => {
      for (let at = from; at < to;) {
        const bytes = await sftp.request<number>((s, done) =>
          s.read(file, content, at, to - at, at, done),
        );
        if (bytes === 0) throw new Error('the file was truncated while it was read');
        at += bytes;
      }
    });
    return content;
  });

/** Does nothing if the server lacks OpenSSH's extension, because the protocol itself cannot sync. */
async function sync(sftp: SftpConnection, file: Buffer): Promise<void> {
  await sftp
    .request((s, done) => s.ext_openssh_fsync(file, done))
    .catch(
      (error: unknown) =>
        /does not support/.test(errorMessage(error)) || nullIf('unsupported')(error),
    );
}

/** Some servers cannot open a directory as a file. */
const syncDirectory = (sftp: SftpConnection, path: string): Promise<unknown> =>
  withFile(sftp, path, 'r', (file) => sync(sftp, file)).catch(
    nullIf('missing', 'denied', 'failure', 'unsupported'),
  );

/** `paths` starts with the innermost directory. */
async function createDirectories(
  sftp: SftpConnection,
  [path, ...parents]: readonly string[],
): Promise<void> {
  if (path === undefined || (await stat(sftp, path)) !== null) return;
  await createDirectories(sftp, parents);
  await sftp
    .request((s, done) => s.mkdir(path, { mode: 0o700 }, done))
    .catch(async (error: unknown) => (await stat(sftp, path)) ?? nullIf('missing')(error));
}

async function createFile(sftp: SftpConnection, path: string, content: Buffer): Promise<void> {
  // Not every server refuses to rename onto an existing file.
  if ((await stat(sftp, path)) !== null) return;
  const temporary = `${path}.new-${randomUUID()}`;
  try {
    await withFile(sftp, temporary, 'wx', async (file) => {
      await forEachChunk(content.length, (from, to) =>
        sftp.request((s, done) => s.write(file, content, from, to - from, from, done)),
      );
      await sync(sftp, file);
    });
    await sftp.request((s, done) => s.rename(temporary, path, done));
  } catch (error) {
    if (statusOf(error) !== STATUS.failure) throw error;
    await sftp
      .request((s, done) => s.unlink(temporary, done))
      .catch(nullIf('missing', 'denied', 'failure'));
    if ((await stat(sftp, path)) !== null) return;
    const message =
      'the server refused the data, which usually means that its disk or the quota is full. Free up space on the server';
    throw new OperatingError('transient', 'RemoteFull', message, error);
  }
}
