/**
 * Records the relations that pg_upgrade carried over. The file is in the data directory and never
 * changes, so it is also correct on a standby, and after a restore to any later time.
 */
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { type UpgradeCluster } from '../../adapters/postgres/pg-upgrade';
import { runProgram } from '../../adapters/postgres/programs';
import { stripFormatVersion, withFormatVersion } from '../../adapters/stored/format-version';
import { listFileNumbers } from '../../core/migration/major-upgrade/relation-files';
import { type CarriedRelations } from '../../core/migration/major-upgrade/release-steps';
import { listEntries } from './bundle';

const FILE = 'pgswarm-upgrade.json';

export async function recordCarriedRelations(
  { directory, binDirectory }: UpgradeCluster,
  from: number,
  signal: AbortSignal,
): Promise<CarriedRelations> {
  const control = await runProgram('pg_controldata', ['-D', directory], { binDirectory });
  const carried = {
    from,
    to: Number(await readTextFileIfExists(join(directory, 'PG_VERSION'))),
    nextOid: Number(/NextOID: +(\d+)/.exec(control)?.[1]),
    fileNumbers: listFileNumbers((await listEntries(directory, signal)).map(({ path }) => path)),
  };
  await writeFileDurably(join(directory, FILE), JSON.stringify(withFormatVersion(carried)));
  return carried;
}

/** Returns null if no upgrade has been recorded. */
export async function readCarriedRelations(directory: string): Promise<CarriedRelations | null> {
  const text = await readTextFileIfExists(join(directory, FILE));
  return text === null
    ? null
    : stripFormatVersion(JSON.parse(text) as CarriedRelations, `could not read ${FILE}`);
}
