/** Creates the cluster of a life, with the import or major upgrade that its overlaps need. */
import { eventually } from '../../support/eventually';
import { AcknowledgedRows, CREATE_ACKNOWLEDGED } from '../checks/acknowledged';
import { IMPORTED_PASSWORD } from '../checks/owner-login';
import { ASYNCHRONOUS, WAIT, type Life, type Wanted } from '../life';
import { PAIR } from '../major-upgrade/scenarios';
import { type UpgradeLife } from '../major-upgrade/upgrade-life';
import { CLUSTER } from '../place/place';
import { IMPORT_SECRET, PUBLISHER_PASSWORD } from '../place/secrets';
import { type Background } from './action';
import { untilSettled } from './overlap';

const THREE: Wanted = { ...PAIR, servers: ['pg1', 'pg2', 'pg3'] };

export const LAYOUTS: Readonly<Record<string, Wanted>> = {
  asynchronous: { ...THREE, more: ASYNCHRONOUS },
  synchronous: {
    ...THREE,
    more: { replication: { synchronous: { number: 1, durability: 'required' } } },
  },
  delayed: { ...THREE, serverFields: { pg3: { applyDelay: '2s' } } },
};

async function followSource(life: Life): Promise<AcknowledgedRows> {
  const { sessions, outside } = life.place;
  const source = outside!.socket;
  await eventually(() => sessions.query(source, 'postgres', 'select'));
  for (const statement of [
    `alter role postgres password '${PUBLISHER_PASSWORD}'`,
    `create role app login password '${IMPORTED_PASSWORD}'`,
    'create database app owner app',
  ]) {
    await sessions.query(source, 'postgres', statement);
  }
  await sessions.query(source, 'app', CREATE_ACKNOWLEDGED);
  const bootstrap = { import: { secret: IMPORT_SECRET, databases: ['app'], follow: true } };
  await life.apply({ primary: 'pg1', more: { ...life.wanted.more, bootstrap } });
  return new AcknowledgedRows(life, source);
}

async function create(life: UpgradeLife, background: Background): Promise<AcknowledgedRows> {
  await life.apply({ primary: 'pg1' });
  await life.sql('app', CREATE_ACKNOWLEDGED);
  const rows = new AcknowledgedRows(life);
  if (background === 'ordinary') return rows;
  await rows.start();
  try {
    await life.declare();
    if (background === 'undecided-upgrade') await life.majorUpgrade();
  } finally {
    await rows.stop();
  }
  return rows;
}

/** Drills and restores need a backup on every server. */
export async function prepareBackground(
  life: UpgradeLife,
  background: Background,
): Promise<AcknowledgedRows> {
  const rows = await (background === 'import' ? followSource(life) : create(life, background));
  await untilSettled(life);
  if (life.place.status()!.backups.length === 0) await life.type('backup', CLUSTER, ...WAIT);
  await life.until('the copies of the backup', ({ backups }) =>
    backups.some(({ on }) => on.length === life.wanted.servers.length),
  );
  return rows;
}
