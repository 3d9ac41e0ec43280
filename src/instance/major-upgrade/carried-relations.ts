/** Records the relations that pg_upgrade carried over. */
import { join } from 'node:path';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { type UpgradeCluster } from '../../adapters/postgres/pg-upgrade';
import { runProgram } from '../../adapters/postgres/programs';
import { listFileNumbers } from '../../core/migration/major-upgrade/relation-files';
import { type CarriedRelations } from '../../core/migration/major-upgrade/release-steps';
import { listEntries } from './bundle';
import { CARRIED_RELATIONS } from '../../adapters/stored/major-upgrade';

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
  await CARRIED_RELATIONS.write(directory, carried);
  return carried;
}
