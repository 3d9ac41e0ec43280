/** Runs `backup-process.ts` in the product image, with the pgBackRest of Debian unstable. */
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { productImage, buildProductImage } from '../../lab/images';
import { runInImage } from '../../lab/in-image';
import { run } from '../../lab/shell';
import { repository } from '../../lab/stage';
import { type BackupTimes } from './backup-process';
import { atMost, median, spread, type Row, type SizeOptions } from './results';
import { ensureDaemon } from '../../lab/host-docker';

function targetRatio(what: string, data: string): number {
  if (what === 'restore from S3') return 1.5;
  return what === 'verified local backup' && data === 'mixed' ? 0.6 : 1;
}

export async function* measureBackups({
  factors,
  n,
  data: kinds,
}: SizeOptions): AsyncIterable<Row> {
  const daemon = await ensureDaemon();
  await buildProductImage(daemon, { program: join(repository, 'dist') });
  await run(['bash', join(repository, 'test/object-stores.sh')]);
  await run(['bash', join(repository, 'test/version-programs.sh'), 'pgbackrest']);
  // The container's /tmp is in memory, so work in a directory on disk.
  const root = join(repository, '.build/bench-size');
  for (const [gigabytes, data] of factors.flatMap((size) =>
    kinds.map((kind) => [size, kind] as const),
  )) {
    mkdirSync(root, { recursive: true });
    try {
      const program = [
        'node',
        '-r',
        './test/support/typescript.cjs',
        join(__dirname, 'backup-process.ts'),
      ];
      const variables = ['env', `TMPDIR=${root}`, 'PGSWARM_DIST=/opt/pgswarm/dist'];
      const code = await runInImage(daemon, productImage, [
        ...variables,
        ...program,
        root,
        String(gigabytes),
        String(n),
        data,
      ]);
      if (code !== 0) throw new Error(`the backup benchmark exited with code ${code}`);
      const times = JSON.parse(readFileSync(join(root, 'result.json'), 'utf8')) as BackupTimes;
      for (const [what, { pgswarm = [], pgBackRest = [] }] of Object.entries(times)) {
        const ratio = median(pgswarm) / median(pgBackRest);
        const comparison =
          pgBackRest.length === 0 ? '' : `; pgBackRest ${spread(pgBackRest, 's', 1)}`;
        yield {
          what: `${gigabytes} GB, ${data}: ${what}`,
          result: `${spread(pgswarm, 's', 1)}${comparison}`,
          ...(pgBackRest.length === 0
            ? {}
            : atMost(targetRatio(what, data), ratio, '× pgBackRest')),
        };
      }
    } finally {
      rmSync(root, { recursive: true, force: true });
    }
  }
}
