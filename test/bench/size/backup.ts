/** Runs `backup-process.ts` in the product image, with pgBackRest added. */
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { buildImage, productImage } from '../../lab/images';
import { runInImage } from '../../lab/in-image';
import { Lab } from '../../lab/lab';
import { run } from '../../lab/shell';
import { repository } from '../../lab/stage';
import { type BackupTimes } from './backup-process';
import { atMost, median, spread, type Row, type SizeOptions } from './results';

const IMAGE = 'pgswarm-bench-pgbackrest';

export async function* measureBackups({ lab: name, factors, n }: SizeOptions): AsyncIterable<Row> {
  const lab = await Lab.open(name);
  await lab.up();
  await run(['bash', join(repository, 'test/object-stores.sh')]);
  await buildImage(lab.hostDocker, {
    tag: IMAGE,
    base: productImage,
    context: join(__dirname, 'pgbackrest'),
  });
  // The container's /tmp is in memory, so work in a directory on disk.
  const root = join(repository, '.build/bench-size');
  for (const gigabytes of factors) {
    mkdirSync(root, { recursive: true });
    try {
      const program = [
        'node',
        '-r',
        './test/support/typescript.cjs',
        join(__dirname, 'backup-process.ts'),
      ];
      const variables = ['env', `TMPDIR=${root}`, 'PGSWARM_DIST=/opt/pgswarm/dist'];
      const code = await runInImage(lab.hostDocker, IMAGE, [
        ...variables,
        ...program,
        root,
        String(gigabytes),
        String(n),
      ]);
      if (code !== 0) throw new Error(`the backup benchmark exited with code ${code}`);
      const times = JSON.parse(readFileSync(join(root, 'result.json'), 'utf8')) as BackupTimes;
      for (const [what, { pgswarm = [], pgBackRest = [] }] of Object.entries(times)) {
        const ratio = median(pgswarm) / median(pgBackRest);
        const comparison =
          pgBackRest.length === 0 ? '' : `; pgBackRest ${spread(pgBackRest, 's', 1)}`;
        yield {
          what: `${gigabytes} GB: ${what}`,
          result: `${spread(pgswarm, 's', 1)}${comparison}`,
          ...(pgBackRest.length === 0 ? {} : atMost(1, ratio, '× pgBackRest')),
        };
      }
    } finally {
      rmSync(root, { recursive: true, force: true });
    }
  }
}
