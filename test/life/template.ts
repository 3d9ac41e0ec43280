/** Creates the template cluster of each layout once. Every run starts from a copy of one. */
import { createHash, randomUUID } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { eventually } from '../support/eventually';
import { untilRestorable } from './checks/off-site-claims';
import { claimsWritable } from './checks/writable';
import { templateLayoutOf, wantedOf, type Layout } from './layout';
import { ASYNCHRONOUS, document, Life, type Wanted } from './life';
import { type Model } from './model/model';
import { MARKS } from './model/writes';
import { CLUSTER, Place, type Template } from './place/place';
import { readContents } from './place/read';
import { beginFeed } from './steps/feed';
import { remember } from './steps/writes';

export interface Beginning {
  readonly template: Template;
  readonly model: Model;
  readonly wanted: Wanted;
  readonly layout?: Layout;
}

const WANTED: Wanted = {
  primary: 'pg1',
  servers: ['pg1', 'pg2', 'pg3'],
  keys: [1],
  isSubscribed: true,
  // The ordinary steps include a failover that loses a commit.
  more: ASYNCHRONOUS,
  parameters: {
    ...{ shared_buffers: '16MB', max_connections: 40, max_prepared_transactions: 4 },
    // Only steps may commit transactions, so that recovery targets are exact.
    autovacuum: 'off',
  },
};

const KEPT = resolve(__dirname, '../../.build/life/beginning');
const KEPT_FOR_MS = 60 * 60_000;

/** Returns the template cluster, which is cached for each build. */
export async function begin(
  program: string,
  say: (text: string) => void,
  layout?: Layout,
): Promise<Beginning> {
  const wanted = layout === undefined ? WANTED : wantedOf(templateLayoutOf(layout));
  const sources = [dirname(program), join(__dirname, 'place'), __filename];
  const folder = join(KEPT, digestOf(sources, wanted));
  const note = join(folder, 'beginning.json');
  if (!existsSync(note)) {
    removeOld();
    const fresh = `${folder}.${randomUUID()}`;
    mkdirSync(fresh, { recursive: true });
    const beginning = await liveFirstHour(program, wanted, join(fresh, 'volumes'), say);
    writeFileSync(join(fresh, 'beginning.json'), JSON.stringify(beginning));
    // A concurrent run may have created the template already.
    if (!existsSync(folder)) renameSync(fresh, folder);
  }
  utimesSync(folder, new Date(), new Date());
  const { template, ...rest } = JSON.parse(readFileSync(note, 'utf8')) as Beginning;
  return {
    ...rest,
    ...(layout && { layout }),
    template: { ...template, volumes: join(folder, 'volumes') },
  };
}

function removeOld(): void {
  mkdirSync(KEPT, { recursive: true });
  for (const name of readdirSync(KEPT)) {
    const folder = join(KEPT, name);
    // A concurrent run may have just renamed it.
    const stats = statSync(folder, { throwIfNoEntry: false });
    if (stats === undefined || Date.now() - stats.mtimeMs < KEPT_FOR_MS) continue;
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Hashes the spec, these files and, recursively, the source files in these directories. */
function digestOf(sources: readonly string[], wanted: Wanted): string {
  const hash = createHash('sha256').update(JSON.stringify(wanted));
  for (const source of sources) {
    const isFile = statSync(source).isFile();
    const files = isFile ? [''] : readdirSync(source, { recursive: true, encoding: 'utf8' });
    for (const file of files.toSorted().filter((name) => /(^|\.(js|cjs|ts))$/.test(name))) {
      hash.update(file).update(readFileSync(join(source, file)));
    }
  }
  return hash.digest('hex').slice(0, 16);
}

/** Waits until every server has every backup, so that a restore can run on any server. */
async function untilEverywhere({ place, wanted }: Life): Promise<void> {
  await eventually(() => {
    const missing = place
      .status()
      ?.backups.some(
        ({ on }) => on.length > 0 && wanted.servers.some((server) => !on.includes(server)),
      );
    return missing === false
      ? Promise.resolve()
      : Promise.reject(new Error('the backups have not been copied to every server yet'));
  });
}

async function liveFirstHour(
  program: string,
  wanted: Wanted,
  volumes: string,
  say: (text: string) => void,
): Promise<Beginning> {
  const place = await Place.open(program, { hasPublisher: wanted.isSubscribed === true });
  try {
    const { code, text } = await place.apply(document(wanted));
    if (code !== 0) throw new Error(`could not create the cluster: ${text}`);
    const model: Model = {
      ...{ fresh: 0, contents: {}, prepared: {} },
      ...{ points: [], restored: null, published: {} },
    };
    const life = new Life(place, { model, wanted }, say);
    await life.until('the first primary', claimsWritable);
    for (const database of ['template1', 'postgres', 'app']) {
      await life.sql(database, 'create extension amcheck');
    }
    await life.sql('postgres', 'create extension pg_walinspect');
    await life.sql('app', `create table ${MARKS} (n int primary key, v text, pad text)`);
    if (wanted.isSubscribed === true) await beginFeed(life);
    await life.apply({});
    await place.sessions.close();
    await life.until('the automatic backup', ({ backupUnderWay }) => backupUnderWay === null);
    await life.type('backup', CLUSTER, '--wait', '300');
    await untilEverywhere(life);
    if (wanted.keys !== undefined) await untilRestorable(life, Date.now());
    life.model = { ...model, contents: await readContents(place.sessions, life.primary) };
    await remember(life);
    return { template: await place.freeze(volumes), wanted, model: life.model };
  } finally {
    await place.close(join(KEPT, '../beginning-logs'));
  }
}
