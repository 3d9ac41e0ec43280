/**
 * `verify-tar-program DATA WORK` compares the members of a tar backup with its manifest, without
 * extracting them, and prints a `TarInspection`. It follows the archives while pg_basebackup writes
 * them, until the manifest appears. The two lists of files are compared on disk, in WORK.
 */
import { execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, existsSync, openSync, readdirSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { type Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { extract, type Headers } from 'tar-stream';
import { type BackupFileEntry } from '../../core/backups/file-list';
import {
  type ManifestFile,
  parseManifestFileLine,
  renderManifestChecksum,
} from '../../core/backups/manifest';
import {
  parseTarArchiveName,
  WAL_ARCHIVE_DIRECTORY,
  type TarArchive,
} from '../../core/backups/tar-archives';
import { errorMessage } from '../../core/base/errors';
import { CRC32C_START, updateCrc32c, viewOf } from '../../core/postgres/crc32c';

export interface TarInspection {
  readonly problem: string | null;
  /** The checksums of the archives themselves, except that of the WAL. Empty if there is a problem. */
  readonly archives: readonly BackupFileEntry[];
}

class DamageError extends Error {}

const READ_BYTES = 1024 ** 2;
const POLL_MS = 50;
const [data = '', work = ''] = process.argv.slice(2);
const manifest = join(data, 'backup_manifest');
const parent = process.ppid;
const lists = {
  found: openSync(join(work, 'found'), 'w'),
  listed: openSync(join(work, 'listed'), 'w'),
};

function addToList(
  list: keyof typeof lists,
  { path, bytes, checksum }: Omit<ManifestFile, 'algorithm'>,
): void {
  if (path.startsWith(WAL_ARCHIVE_DIRECTORY)) return;
  appendFileSync(lists[list], `${JSON.stringify(path)}\t${bytes} ${checksum}\n`);
}

/** Yields until the backup is complete, and then once more. */
async function* poll(): AsyncGenerator<void> {
  while (!existsSync(manifest)) {
    if (process.ppid !== parent) throw new Error('the instance manager has exited');
    yield;
    await sleep(POLL_MS);
  }
  yield;
}

async function* follow(path: string, onData: (chunk: Buffer) => void): AsyncGenerator<Buffer> {
  const file = await open(path);
  for await (const _ of poll()) {
    for (;;) {
      const { buffer, bytesRead } = await file.read(
        Buffer.allocUnsafe(READ_BYTES),
        0,
        READ_BYTES,
        null,
      );
      if (bytesRead === 0) break;
      onData(buffer.subarray(0, bytesRead));
      yield buffer.subarray(0, bytesRead);
    }
  }
  await file.close();
}

interface Checksum {
  update(chunk: Buffer): unknown;
  digest(encoding: 'hex'): string;
}

function createCrc32c(): Checksum {
  let state = CRC32C_START;
  return {
    update: (chunk) => (state = updateCrc32c(state, viewOf(chunk), 0, chunk.length)),
    // PostgreSQL writes the value in the byte order of the machine.
    digest: (encoding) => Buffer.from(Int32Array.of(~state).buffer).toString(encoding),
  };
}

/** Backups from before version 0.5.0 use SHA-256. One that has no manifest yet is being taken now. */
async function chooseChecksum(): Promise<() => Checksum> {
  if (!existsSync(manifest)) return createCrc32c;
  const file = await open(manifest);
  const { buffer } = await file.read().finally(() => file.close());
  const isSha256 = /"Checksum-Algorithm": ?"SHA256"/.test(buffer.toString());
  return isSha256 ? () => createHash('sha256') : createCrc32c;
}

async function inspectArchive(
  name: string,
  { directory, decompressor: [program, ...options] }: TarArchive,
): Promise<BackupFileEntry> {
  const createChecksum = await chooseChecksum();
  const members = extract().on('entry', (header: Headers, content: Readable, next: () => void) => {
    const hash = createChecksum();
    content.on('data', (chunk: Buffer) => hash.update(chunk));
    content.on('end', () => {
      const path = directory + header.name.replace(/^\.\//, '');
      if (header.type === 'file') {
        addToList('found', { path, bytes: header.size ?? 0, checksum: hash.digest('hex') });
      }
      next();
    });
  });
  const whole = createHash('sha256');
  let bytes = 0;
  const chunks = follow(join(data, name), (chunk) => {
    whole.update(chunk);
    bytes += chunk.length;
  });
  const child = spawn(program, options);
  const [[fed, parsed], complaint] = await Promise.all([
    Promise.allSettled([pipeline(chunks, child.stdin), pipeline(child.stdout, members)]),
    text(child.stderr),
    once(child, 'close'),
  ]);
  if (![null, 'SIGPIPE'].includes(child.signalCode)) throw new Error(`${program} was killed`);
  if (parsed.status === 'rejected' || child.exitCode !== 0) {
    const cause = parsed.status === 'rejected' ? errorMessage(parsed.reason) : complaint.trim();
    throw new DamageError(`could not read ${name}: ${cause}`);
  }
  if (fed.status === 'rejected') throw fed.reason;
  return { path: name, bytes, sha256: whole.digest('hex') };
}

async function readManifest(): Promise<void> {
  const hash = createHash('sha256');
  let last = '';
  for await (const line of (await open(manifest)).readLines()) {
    hash.update(last);
    last = `${line}\n`;
  }
  if (last !== renderManifestChecksum(hash.digest('hex'))) {
    throw new DamageError('backup_manifest does not match its checksum');
  }
  for await (const line of (await open(manifest)).readLines()) {
    const file = parseManifestFileLine(line);
    if (file !== null) addToList('listed', file);
  }
}

function compareLists(): void {
  const script =
    'for f in found listed; do sort -S 16M -T . -o $f $f; done; comm -3 found listed > differences; head -n 2 differences';
  const env = { ...process.env, LC_ALL: 'C' };
  const [first = '', second = ''] = execFileSync('sh', ['-ec', script], { cwd: work, env })
    .toString()
    .split('\n');
  if (first === '') return;
  const [path = '', other] = [first, second].map((line) => line.trim().split('\t')[0]);
  if (path === other) throw new DamageError(`checksum mismatch for file ${path}`);
  throw new DamageError(
    `${path} is missing from the ${first.startsWith('\t') ? 'backup' : 'manifest'}`,
  );
}

async function inspect(): Promise<TarInspection> {
  const started = new Map<string, Promise<PromiseSettledResult<BackupFileEntry>[]>>();
  for await (const _ of poll()) {
    for (const name of existsSync(data) ? readdirSync(data) : []) {
      const archive = parseTarArchiveName(name);
      if (archive === null || archive.directory === WAL_ARCHIVE_DIRECTORY || started.has(name)) {
        continue;
      }
      started.set(name, Promise.allSettled([inspectArchive(name, archive)]));
    }
  }
  const archives = (await Promise.all(started.values())).flat().map((each) => {
    if (each.status === 'rejected') throw each.reason;
    return each.value;
  });
  await readManifest();
  compareLists();
  return { problem: null, archives };
}

inspect().then(
  (inspection) => process.stdout.write(JSON.stringify(inspection)),
  (error: unknown) => {
    if (error instanceof DamageError) {
      process.stdout.write(
        JSON.stringify({ problem: error.message, archives: [] } satisfies TarInspection),
      );
      return;
    }
    process.stderr.write(errorMessage(error));
    process.exit(1);
  },
);
