/** Steps for backups, restore drills and previews. None of them changes the cluster's data. */
import { type Random } from '../../sim/kernel/random';
import { Difference, WAIT, type Life } from '../life';
import { differences } from '../model/contents';
import { CLUSTER } from '../place/place';
import { readContents } from '../place/read';
import { untilCopied, wayTo } from './restores';
import { ordinarily, type Verb } from './verb';

const METHODS: readonly (readonly string[])[] = [
  [],
  ['--incremental'],
  ['--plain'],
  ['--method', 'dump'],
  ['--method', 'snapshot'],
];

async function backup(life: Life, random: Random): Promise<void> {
  const method = random.pick(METHODS);
  const on = random.chance(0.5) ? ['--server', random.pick(life.wanted.servers)] : [];
  await life.type('backup', CLUSTER, ...method, ...on, ...WAIT);
}

async function drill(life: Life): Promise<void> {
  await life.type('drill', CLUSTER, ...WAIT);
}

/** Starts a preview, compares it with the model at the recovery target, and removes it. */
async function preview(life: Life, random: Random): Promise<void> {
  const point = random.pick(life.model.points);
  const server = random.pick(life.wanted.servers);
  await untilCopied(life, server);
  const options = ['--preview', ...wayTo(point, random), '--server', server];
  await life.type('restore', CLUSTER, ...options, ...WAIT);
  const socket = life.place.previewOn(server);
  if (socket === null) throw new Difference(`there is no preview on ${server}`);
  const found = await readContents(life.place.sessions, socket);
  const wrong = differences(point.held.contents, found, { mayHaveLaterSequences: true });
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
