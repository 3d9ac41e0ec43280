/** Values whose text depends on the spec's parameters, which temporary servers must therefore have. */
import { execFileSync } from 'node:child_process';
import { Difference, type Life, type Wanted } from '../life';

/** This locale and the default one accept each other's amounts, but disagree about the comma. */
const LOCALE = 'es_AR.UTF-8';

const PRICES = `
set local lc_monetary = 'C';
drop schema if exists prices cascade;
create schema prices;
create table prices.fees (amount money default '12.50');
insert into prices.fees values ('1234.56')`;

/** Returns the parameters to apply. */
export async function beginPrices(life: Life): Promise<Wanted['parameters']> {
  execFileSync('localedef', ['-i', 'es_AR', '-f', 'UTF-8', LOCALE]);
  await life.sql('app', PRICES);
  return { lc_monetary: LOCALE, shared_preload_libraries: 'pg_stat_statements' };
}

export async function checkPrices(life: Life): Promise<void> {
  const insert = 'insert into prices.fees default values returning amount::numeric::text';
  const amount = String((await life.sql('app', insert))[0]?.['amount']);
  if (amount !== '12.50') throw new Difference(`a default of 12.50 has become ${amount}`);
}
