/** Checks that a store behaves as `ObjectStore` requires. The tests and `backups --check-store` run it. */
import { randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { UPLOAD_PART_SIZE_BYTES } from '../../core/backups/off-site/parts';
import { forEachConcurrently } from '../concurrently';
import { ENCRYPTION_OVERHEAD_BYTES } from './encryption';
import { listObjectNames, type ObjectStore } from './object-store';

export interface StoreCheckResult {
  readonly name: string;
  /** pgswarm can use a store that has warnings. */
  readonly outcome: 'passed' | 'warning' | 'failed';
  readonly problem: string | null;
}

type Check = (store: ObjectStore, base: string, signal: AbortSignal) => Promise<void>;

const DATA = Buffer.from('data');
/** More than one page of any store. */
const MANY_OBJECTS = 1010;

function requireEqual(found: unknown, expected: unknown, problem: string): void {
  if (!isDeepStrictEqual(found, expected)) throw new Error(problem);
}

const returnsContent: Check = async (store, base, signal) => {
  const objects = {
    'a/1/empty': Buffer.alloc(0),
    'a/1/large': randomBytes(UPLOAD_PART_SIZE_BYTES + ENCRYPTION_OVERHEAD_BYTES),
    'a/x &+%ü': DATA,
    'a-2/b': DATA,
  };
  for (const [name, content] of Object.entries(objects)) {
    await store.put(base + name, content, signal);
    requireEqual(await store.get(base + name, signal), content, `${name} came back changed`);
  }
  for (const prefix of ['a/', 'a/1/l', 'b/', '']) {
    const expected = Object.keys(objects).flatMap((name) =>
      name.startsWith(prefix) ? base + name : [],
    );
    const found = await listObjectNames(store, base + prefix, signal);
    requireEqual(found.toSorted(), expected.toSorted(), `the listing of "${prefix}" is wrong`);
  }
};

const reportsMissing: Check = async (store, base, signal) => {
  const outcome = await store.get(`${base}missing/a`, signal).catch((error: unknown) => error);
  if (outcome instanceof OperatingError && outcome.code === 'RemoteGone') return;
  throw outcome instanceof Error
    ? outcome
    : new Error('the store returned data for a missing object');
};

const listsPages: Check = async (store, base, signal) => {
  const names = Array.from({ length: MANY_OBJECTS }, (_, at) => `${base}many/${at % 70}/${at}`);
  await forEachConcurrently(names, (name) => store.put(name, DATA, signal));
  const found: string[] = [];
  for await (const page of store.listPages(`${base}many/`, signal)) {
    found.push(
      ...page.flatMap(({ name, bytes = DATA.length }) => (bytes === DATA.length ? name : [])),
    );
  }
  requireEqual(found.toSorted(), names.toSorted(), 'the listing has wrong names or sizes');
};

const keepsExisting: Check = async (store, base, signal) => {
  for (const content of [DATA, Buffer.from('second')]) {
    await store.put(`${base}kept`, content, signal);
  }
  requireEqual(await store.get(`${base}kept`, signal), DATA, 'the object was overwritten');
};

const deletes: Check = async (store, base, signal) => {
  const names = await listObjectNames(store, base, signal);
  await forEachConcurrently([...names, `${base}missing/a`], (name) => store.remove(name, signal));
  requireEqual(await listObjectNames(store, base, signal), [], 'deleted objects are still listed');
};

const CHECKS = [
  ['stores, returns and lists objects', 'failed', returnsContent],
  ['reports a missing object', 'failed', reportsMissing],
  ['lists more than one page', 'failed', listsPages],
  ['does not overwrite an object', 'warning', keepsExisting],
  ['deletes objects', 'warning', deletes],
] as const;

/** Uses only a new directory under `parent`. After a failure, only its deletion is attempted. */
export async function checkObjectStore(
  store: ObjectStore,
  parent: string,
  signal: AbortSignal,
): Promise<readonly StoreCheckResult[]> {
  const base = `${parent}/check-${randomBytes(8).toString('hex')}/`;
  const results: StoreCheckResult[] = [];
  for (const [name, severity, check] of CHECKS) {
    const hasFailed = results.some(({ outcome }) => outcome === 'failed');
    if (hasFailed && check !== deletes) continue;
    const problem = await check(store, base, signal).then(() => null, errorMessage);
    signal.throwIfAborted();
    if (!hasFailed || problem !== null) {
      results.push({ name, outcome: problem === null ? 'passed' : severity, problem });
    }
  }
  return results;
}
