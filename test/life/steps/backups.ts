/** Steps for backups, restore drills and previews. None of them changes the cluster's data. */
import { type Random } from '../../sim/kernel/random';
import { restoreIfOffered, type Offer } from '../checks/offers';
import { Difference, WAIT, type Life } from '../life';
import { withBackup, withLog } from '../model/client-log';
import { differences } from '../model/contents';
import { differencesAt, type Point } from '../model/model';
import { CLUSTER, type Typed } from '../place/place';
import { readContents } from '../place/read';
import { mark, untilEverywhere } from './marks';
import { untilCopied, wayTo } from './restores';
import { ordinarily, type Verb } from './verb';

const METHODS: readonly (readonly string[])[] = [
  [],
  ['--incremental'],
  ['--plain'],
  ['--method', 'dump'],
  ['--method', 'snapshot'],
];

export async function backup(life: Life, random: Random): Promise<void> {
  const method = random.pick(METHODS);
  const on = random.chance(0.5) ? ['--server', random.pick(life.wanted.servers)] : [];
  // A standby refuses a dump, because it cannot read these tables.
  const hasUnlogged = Object.values(life.model.contents).some(({ tables }) =>
    Object.values(tables).some(({ isUnlogged }) => isUnlogged),
  );
  await backUp(life, ...method, ...(hasUnlogged && method.includes('dump') ? [] : on));
}

async function backUp(life: Life, ...options: readonly string[]): Promise<string> {
  await life.until('any automatic backup', ({ backupUnderWay }) => backupUnderWay === null);
  const text = await life.type('backup', CLUSTER, ...options, ...WAIT);
  const taken = life.place.status()?.backups.find(({ id }) => text.includes(`Backup ${id}`));
  life.say(`took ${JSON.stringify(taken)}`);
  if (taken?.parent != null && (life.model.abandoned ?? []).length > 0) {
    life.reached.add('an incremental backup after an accepted restore');
  }
  const id = /Backup (\d\w+)/.exec(text)?.[1] ?? '';
  // No step commits during a backup.
  if (life.layout !== null) life.model = withBackup(life.model, id);
  if (taken !== undefined && taken.server === life.model.wrongClock?.server) {
    life.reached.add('a backup on a standby whose clock is wrong');
  }
  return id;
}

async function drill(life: Life): Promise<void> {
  await life.type('drill', CLUSTER, ...WAIT);
}

async function preview(life: Life, random: Random): Promise<void> {
  const point = random.pick(life.model.points);
  const server = random.pick(life.wanted.servers);
  await previewPoint(life, point, wayTo(point, random), { server, lsn: point.lsn });
}

/** Starts a preview, compares it with the model at the recovery target, and removes it. */
export async function previewPoint(
  life: Life,
  point: Point,
  target: readonly string[],
  offer: Offer,
): Promise<void> {
  const { server } = offer;
  await untilCopied(life, server);
  const start = (): Promise<Typed> =>
    life.attempt('restore', CLUSTER, '--preview', ...target, '--server', server, ...WAIT);
  if (!(await restoreIfOffered(life, offer, start))) return;
  const socket = life.place.previewOn(server);
  if (socket === null) throw new Difference(`there is no preview on ${server}`);
  const show =
    "select current_setting('shared_preload_libraries') as libraries, 1.5::money::text as amount";
  const settings = JSON.stringify(await life.place.sessions.query(socket, 'app', show));
  if (settings !== JSON.stringify(await life.sql('app', show))) {
    throw new Difference(`the preview has different settings than the primary: ${settings}`);
  }
  const found = await readContents(life.place.sessions, socket);
  const wrong = differencesAt(point, (expected) =>
    differences(expected, found, { mayHaveLaterSequences: true }),
  );
  if (wrong.length > 0) {
    throw new Difference(
      `the preview of ${point.name} differs from the model: ${wrong.join('\n')}`,
    );
  }
  await life.place.sessions.close();
  await life.type('restore', CLUSTER, '--end-preview');
}

export const BACKING: Readonly<Record<string, Verb>> = {
  backup: { weight: ordinarily(4), act: backup },
  drill: { weight: ordinarily(1), act: drill },
  preview: {
    weight: (model) => (model.points.length > 0 ? ordinarily(2)(model) : 0),
    act: preview,
  },
};

/** Hours usually pass between backups, with new segments and checkpoints. */
async function increment(life: Life, random: Random): Promise<void> {
  if (random.chance(0.7)) {
    for (let count = 0; count < 2; count += 1) {
      await life.sql('app', 'select pg_switch_wal()');
      await life.sql('app', 'checkpoint');
    }
    await untilEverywhere(life, await mark(life));
  }
  await backUp(life, '--incremental');
}

/** Replaces a database with its own dump, which must also have the rows of unlogged tables. */
async function reload(life: Life, random: Random): Promise<void> {
  const { contents } = life.model;
  const database = random.pick(Object.keys(contents).filter((name) => name !== 'postgres'));
  const isTemplate = random.chance(0.3);
  if (isTemplate) await life.sql('postgres', `alter database ${database} is_template true`);
  const id = await backUp(life, '--method', 'dump');
  const unmark = `alter database ${database} is_template false`;
  await life.sql('postgres', unmark);
  await untilCopied(life, life.primary);
  await life.place.sessions.close();
  await life.type('load', CLUSTER, id, '--database', database, '--replace', '--yes', ...WAIT);
  await life.sql('postgres', unmark);
  const found = await readContents(life.place.sessions, life.primary);
  const wrong = differences(contents, found, { needsUnloggedRows: true });
  if (wrong.length > 0) {
    throw new Difference(`the loaded dump differs from the model: ${wrong.join('\n')}`);
  }
  // The drops have happened in the replaced database.
  life.model = withLog(life.model, { drops: [] });
  life.reached.add('a loaded dump');
}

/** A hunt needs chains, expired backups and loaded dumps more often than `backup` would provide them. */
export const HUNTED_BACKUPS: Readonly<Record<string, Verb>> = {
  increment: { weight: ordinarily(6), act: increment },
  extend: {
    weight: ordinarily(6),
    act: async (life) => {
      await backUp(life, '--incremental');
    },
  },
  full: {
    weight: ordinarily(8),
    act: async (life) => {
      await backUp(life);
    },
  },
  reload: { weight: ordinarily(3), act: reload },
};
