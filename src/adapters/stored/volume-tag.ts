/** Updates fields of `pgswarm.json`, which identifies a data volume and stores its ledger. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { writeFileDurably } from '../postgres/durable-files';

export const TAG_FILE = 'pgswarm.json';

/** The latest update of each file. Concurrent updates would overwrite each other's fields. */
const updates = new Map<string, Promise<unknown>>();

export async function updateTagFile(volume: string, fields: object): Promise<void> {
  const path = join(volume, TAG_FILE);
  const update = async (): Promise<void> => {
    const tag = JSON.parse(await readFile(path, 'utf8')) as object;
    await writeFileDurably(path, `${JSON.stringify({ ...tag, ...fields }, null, 2)}\n`);
  };
  // The caller of an earlier update receives its error.
  const done = (updates.get(path) ?? Promise.resolve()).then(update, update);
  updates.set(path, done);
  await done;
}
