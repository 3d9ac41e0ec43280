/**
 * Saves a stopped cluster's volumes, records and model in one file, so that later versions can be
 * tested against data from an earlier one.
 */
import { execFile } from 'node:child_process';
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { type Life } from './life';
import { type Beginning } from './template';

const run = promisify(execFile);
const NOTE = 'beginning.json';
const UNPACKED = resolve(__dirname, '../../.build/life/kept');
/**
 * The servers have nearly identical data, so the compression window must exceed the size of one
 * server.
 */
const WINDOW = '--long=29';

export async function keepPlace({ place, model, wanted }: Life, file: string): Promise<void> {
  const folder = `${file}.new`;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const beginning: Beginning = {
    template: await place.freeze(join(folder, 'volumes')),
    wanted,
    model,
  };
  writeFileSync(join(folder, NOTE), JSON.stringify(beginning));
  // The disk space reserve contains no data and is recreated automatically.
  const tar = ['tar', '-cS', '--sort=name', '--exclude=reserve', '-C', quoted(folder), '.'];
  await shell(`${tar.join(' ')} | zstd -q -f -T0 -19 ${WINDOW} -o ${quoted(file)}`);
  rmSync(folder, { recursive: true });
}

export async function keptPlace(file: string): Promise<Beginning> {
  const digest = createHash('sha256').update(readFileSync(file)).digest('hex').slice(0, 16);
  const folder = join(UNPACKED, digest);
  if (!existsSync(folder)) {
    // Concurrent scenarios run in separate containers, and can have the same process ID.
    const fresh = `${folder}.${randomUUID()}`;
    mkdirSync(fresh, { recursive: true });
    await shell(`zstd -dc ${WINDOW} ${quoted(file)} | tar -xpS --same-owner -C ${quoted(fresh)}`);
    try {
      renameSync(fresh, folder);
    } catch (error) {
      if (!existsSync(folder)) throw error;
      rmSync(fresh, { recursive: true });
    }
  }
  const { template, ...rest } = JSON.parse(readFileSync(join(folder, NOTE), 'utf8')) as Beginning;
  return { ...rest, template: { ...template, volumes: join(folder, 'volumes') } };
}

const shell = (command: string): Promise<unknown> =>
  run('bash', ['-c', `set -o pipefail; ${command}`]);
const quoted = (path: string): string => `'${path.replaceAll("'", String.raw`'\''`)}'`;
