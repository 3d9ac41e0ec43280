/** Compares the rows on all servers, because a server with damaged files can still stream. */
import { type Deployment } from '../e2e/deployment';
import { eventually } from '../support/eventually';

/** This table is large enough that copying it can be interrupted. */
export const SAMPLE_TABLE = 'sample';
export const CREATE_SAMPLE_TABLE = `create table ${SAMPLE_TABLE} as
  select id, md5(id::text) from generate_series(1, 300000) id`;

export const checksumQuery = (table: string): string =>
  `select count(*), sum(hashtextextended(t::text, 0)) from ${table} t`;

/** Throws unless the servers of these services soon have identical rows. */
export async function assertSameRows(
  deployment: Deployment,
  services: readonly string[],
  table: string,
): Promise<void> {
  const queries = [SAMPLE_TABLE, table].flatMap((name) => ['-c', checksumQuery(name)]);
  const psql = ['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-d', 'app', '-qAt'];
  const command = [...psql, '-v', 'ON_ERROR_STOP=1', ...queries];
  await eventually(async () => {
    const sums = await Promise.all(services.map((service) => deployment.inside(service, command)));
    if (new Set(sums).size > 1) {
      throw new Error(`the servers have different rows: ${JSON.stringify(sums)}`);
    }
  });
}
