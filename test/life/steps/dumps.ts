/** Runs `pgswarm dump` at a recovery target, and compares the dump with the model. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Random } from '../../sim/kernel/random';
import { restoreIfOffered, type Offer } from '../checks/offers';
import { Difference, WAIT, type Life } from '../life';
import { differences } from '../model/contents';
import { drawDumpOptions, parseDump, selectDumped } from '../model/dumps';
import { differencesAt } from '../model/model';
import { wordsOf, type Sample } from '../model/samples';
import { CLUSTER, type Typed } from '../place/place';

/** The newest version reads the archives of all versions. */
const PG_RESTORE = join(
  process.env['PGSWARM_PG_ROOT'] ?? '/usr/lib/postgresql',
  '18/bin/pg_restore',
);

async function readAsSql(file: string, isPlain: boolean): Promise<string> {
  if (isPlain) return await readFile(file, 'utf8');
  const limits = { maxBuffer: 64 * 1024 ** 2 };
  return (await promisify(execFile)(PG_RESTORE, ['--file=-', file], limits)).stdout;
}

export async function dumpSample(
  life: Life,
  sample: Sample,
  offer: Offer,
  random: Random,
): Promise<void> {
  const options = drawDumpOptions(sample, random);
  const file = join(life.place.root, 'dump');
  const dump = ['dump', CLUSTER, ...wordsOf(options), '--output', file, ...WAIT];
  const preview = ['restore', CLUSTER, '--preview', ...wordsOf(sample.options), ...WAIT];
  const isPreviewed = 'preview' in options;
  const restore = (): Promise<Typed> => life.attempt(...(isPreviewed ? preview : dump));
  if (!(await restoreIfOffered(life, offer, restore))) return;
  if (isPreviewed) {
    await life.type(...dump);
    await life.type('restore', CLUSTER, '--end-preview');
  }
  const found = parseDump(await readAsSql(file, (options['format'] ?? 'plain') === 'plain'));
  const { point } = sample;
  const wrong = differencesAt(point, (each) =>
    differences(selectDumped(each, sample, options), found),
  );
  if (wrong.length === 0) return;
  throw new Difference(`the dump of ${point.name} differs from the model: ${wrong.join('\n')}`);
}
