/** A cluster that keeps one backup on its servers, and more in the off-site store. */
import { join } from 'node:path';
import { expect } from 'chai';
import { untilRestorable } from '../checks/off-site-claims';
import { document, WAIT, type Wanted } from '../life';
import { BUCKET } from '../place/bucket';
import { CLUSTER, Place } from '../place/place';
import { offSiteSecret } from '../place/secrets';
import { expectOffSiteRestore, expectRefusal, PAIR, type Scenario } from './scenarios';
import { patiently, UpgradeLife } from './upgrade-life';

const withRetention = (retention: object): NonNullable<Wanted['more']> => ({
  backup: { retention: { keep: 1 } },
  archive: { remote: { secret: offSiteSecret([1]), s3: BUCKET, retention } },
});
const IDS = 'select id from orders order by id';

async function backUp(life: UpgradeLife, ...options: readonly string[]): Promise<string> {
  await life.write();
  await life.sql('app', 'select pg_switch_wal(); checkpoint');
  return /Backup (\S+) completed/.exec(
    await life.type('backup', CLUSTER, ...options, ...WAIT),
  )![1]!;
}

const untilOnlyOffSite = (life: UpgradeLife, ...ids: readonly string[]): Promise<void> =>
  life.until(`${ids.join()} to expire locally`, ({ backups }) =>
    ids.every((wanted) =>
      backups.some(({ id, on, offSite }) => id === wanted && on.length === 0 && offSite === true),
    ),
  );

async function bothPolicies(life: UpgradeLife): Promise<void> {
  const { place } = life;
  await life.until('the automatic backup', ({ backups }) => backups[0]?.offSite === true);
  const monthly = place.status()!.backups[0]!.id;
  const dropped = await backUp(life);
  const older = await backUp(life);
  const dump = await backUp(life, '--method', 'dump');
  const [rows, time] = [await life.sql('app', IDS), new Date().toISOString()];
  await backUp(life, '--method', 'dump');
  await backUp(life);
  await untilOnlyOffSite(life, monthly, older, dump);
  await life.until('the store to expire a backup', ({ backups }) =>
    backups.every(({ id }) => id !== dropped),
  );
  expect(await life.type('backups', CLUSTER)).to.match(
    new RegExp(`${monthly} kept off site: monthly`),
  );
  expect(await life.plan({ more: withRetention({ monthly: 2 }) })).to.include(
    `deleted from the off-site store: ${older} `,
  );

  life.say('restoring from each copy alone');
  await untilRestorable(life, Date.now());
  await expectOffSiteRestore(life, { version: 17 });
  await life.type('drill', CLUSTER, ...WAIT);
  await life.type('restore', CLUSTER, '--preview', '--backup', monthly, '--immediate', ...WAIT);
  await life.type('restore', CLUSTER, '--end-preview');
  const withoutWal = new Date(Date.parse(place.status()!.backups[0]!.stoppedAt) + 1).toISOString();
  await expectRefusal(
    place.type('restore', CLUSTER, '--time', withoutWal, '--yes', ...WAIT),
    `the end of backup ${monthly}`,
  );

  await place.sessions.close();
  await life.type('load', CLUSTER, dump, '--replace', '--yes', ...WAIT);
  expect(await life.sql('app', IDS)).to.deep.equal(rows);
  await life.sql('app', 'truncate orders');
  await place.sessions.close();
  await life.type('restore', CLUSTER, '--time', time, '--yes', ...WAIT);
  await life.type('restore', CLUSTER, '--accept', '--yes', ...WAIT);
  expect(await life.sql('app', IDS)).to.deep.equal(rows);
  for (const id of life.acknowledged.keys()) if (id > rows.length) life.acknowledged.delete(id);
  await life.expectData(17);
  await life.until(
    'a backup of the new timeline',
    ({ backups }) => backups.at(-1)?.wal?.timeline === 2,
  );
  await untilOnlyOffSite(life, monthly);
  await untilRestorable(life, Date.now());
  await expectOffSiteRestore(life, { version: 17 });
}

/** The backup is slow and has several parts, which must be uploaded once, and before it ends. */
async function successor(life: UpgradeLife): Promise<void> {
  const { place } = life;
  await life.sql(
    'app',
    'create table wide as select gen_random_uuid() a, gen_random_uuid() b from generate_series(1, 400000)',
  );
  await untilRestorable(life, Date.now());
  const partsOf = (pattern: RegExp): string[] =>
    [...place.bucket.objects.keys()].filter((name) => pattern.test(name));
  const taken = backUp(life, '--max-rate', '4MB');
  await life.until('a part of the unfinished backup', () =>
    partsOf(/backups\/.*000001$/).some(
      (name) => partsOf(new RegExp(name.replace(/backups(\/\w+).*/, 'about$1'))).length === 0,
    ),
  );
  const id = await taken;
  const rowsInBackup = await life.sql('app', IDS);
  await patiently(() => expect(partsOf(new RegExp(`backups/${id}/.*end`))).to.have.length(1));
  expect(partsOf(new RegExp(`backups/${id}/.*000001`))).to.have.length(1);
  await life.write();
  await untilRestorable(life, Date.now());

  life.say('recovering the site under the same name');
  const site = await Place.open(place.build, { objects: new Map(place.bucket.objects) });
  const restore = { from: CLUSTER, remote: true, target: { latest: true } };
  const next = new UpgradeLife(site, { ...life.wanted, more: { bootstrap: { restore } } });
  try {
    const before = [...site.bucket.objects.keys()];
    expect((await site.apply(document(next.wanted), ...WAIT)).code).to.equal(0);
    await life.expectRows(site, 'pg1', 17);
    await next.type('backup', CLUSTER, ...WAIT);
    await next.apply({
      more: {
        bootstrap: { restore: { ...restore, upload: true, lostAt: '2020-01-01T00:00:00Z' } },
      },
    });
    await next.until(
      'the refusal of an old file',
      ({ offSite }) => offSite?.problem?.includes('remove lostAt') === true,
    );
    expect([...site.bucket.objects.keys()]).to.deep.equal(before);
    await next.apply({ more: { bootstrap: { restore: { ...restore, upload: true } } } });
    await next.sql('app', "insert into orders values (99, 17, 'order 99')");
    await untilRestorable(next, Date.now());
    life.acknowledged.set(99, 17);
    await expectOffSiteRestore(life, { version: 17 }, site);

    life.say('restoring in place from a backup of the lost site');
    expect(site.status()!.backups.find((each) => each.id === id)).to.deep.include({
      on: [],
      offSite: true,
    });
    await site.sessions.close();
    await next.type('restore', CLUSTER, '--backup', id, '--immediate', '--yes', ...WAIT);
    await next.type('restore', CLUSTER, '--accept', '--yes', ...WAIT);
    expect(await next.sql('app', IDS)).to.deep.equal(rowsInBackup);
  } finally {
    await site.close(join(place.root, 'logs', 'site'));
  }
}

/** A recovered cluster has no history file for timeline 2, and abandons timeline 3 in an open segment. */
async function abandonedTimeline(life: UpgradeLife): Promise<void> {
  const { place } = life;
  const restoreTo = async (on: UpgradeLife, ...target: readonly string[]): Promise<void> => {
    await on.until('the backups', ({ backupUnderWay }) => backupUnderWay === null);
    await on.place.sessions.close();
    await on.type('restore', CLUSTER, ...target, '--yes', ...WAIT);
    await on.type('restore', CLUSTER, '--accept', '--yes', ...WAIT);
  };
  const first = ['--backup', await backUp(life), '--immediate'];
  await restoreTo(life, ...first);
  await life.write();
  await life.sql('app', 'select pg_switch_wal()');
  await backUp(life);
  await life.write();
  const rows = await life.sql('app', IDS);
  await untilRestorable(life, Date.now());
  await restoreTo(life, ...first, '--timeline', '1');
  const backup = await backUp(life);
  await life.sql('app', 'select pg_switch_wal()');
  await life.write();
  const lastRows = await life.sql('app', IDS);
  await life.until('the backup to be uploaded', ({ backups }) =>
    backups.some(({ id, offSite }) => id === backup && offSite === true),
  );
  await untilRestorable(life, Date.now());

  const site = await Place.open(place.build, { objects: new Map(place.bucket.objects) });
  const restore = {
    from: CLUSTER,
    remote: true,
    upload: true,
    backup,
    target: { immediate: true },
  };
  const next = new UpgradeLife(site, {
    ...life.wanted,
    more: { ...life.wanted.more, bootstrap: { restore } },
  });
  try {
    expect((await site.apply(document(next.wanted), ...WAIT)).code).to.equal(0);
    await next.type('backup', CLUSTER, ...WAIT);
    await untilRestorable(next, Date.now());
    await restoreTo(next, ...first.slice(0, 2), '--timeline', '2', '--latest');
    expect(await next.sql('app', IDS)).to.deep.equal(rows);
    await restoreTo(next, '--backup', backup, '--timeline', '3', '--latest');
    expect(await next.sql('app', IDS)).to.deep.equal(lastRows);
  } finally {
    await site.close(join(place.root, 'logs', 'site'));
  }
}

/** Neither the servers nor the new site have the dump or the archive of the old version. */
async function earlierCopy(life: UpgradeLife): Promise<void> {
  const { place } = life;
  const dump = await backUp(life, '--method', 'dump');
  const rows = await life.sql('app', IDS);
  await life.declare();
  await life.majorUpgrade();
  await life.until('a new backup in the store', ({ backups }) => backups[0]?.offSite === true);
  await life.write();
  await untilRestorable(life, Date.now());

  const site = await Place.open(place.build, { objects: new Map(place.bucket.objects) });
  const bootstrap = {
    restore: { from: CLUSTER, remote: true, upload: true, target: { latest: true } },
  };
  const next = new UpgradeLife(site, { ...life.wanted, more: { ...life.wanted.more, bootstrap } });
  try {
    expect((await site.apply(document(next.wanted), ...WAIT)).code).to.equal(0);
    await untilRestorable(next, Date.now());
    await next.until('the backups', ({ backupUnderWay }) => backupUnderWay === null);
    await next.until('the old dump', ({ earlierBackups = [] }) =>
      earlierBackups.some(({ id, offSite }) => id === dump && offSite === true),
    );
    await next.type('load', CLUSTER, dump, '--replace', '--yes', ...WAIT);
    expect(await next.sql('app', IDS)).to.deep.equal(rows);
    expect(next.offSiteSystems()).to.have.length(2);
    await next.apply({ more: { ...withRetention({ keep: 1 }), bootstrap } });
    await next.type('archive', 'expire', CLUSTER, '--yes');
    await next.type('backup', CLUSTER, '--method', 'dump', ...WAIT);
    await patiently(() => expect(next.offSiteSystems()).to.have.length(1));
  } finally {
    await site.close(join(place.root, 'logs', 'site'));
  }
}

/** Only the store has the first backup, without its WAL, and then one of its objects is damaged. */
async function storedDamage(life: UpgradeLife): Promise<void> {
  const { place } = life;
  await life.until('the automatic backup', ({ backups }) => backups[0]?.offSite === true);
  const first = place.status()!.backups[0]!.id;
  await backUp(life);
  await backUp(life);
  const names = (pattern: string): string[] =>
    [...place.bucket.objects.keys()].filter((name) => name.includes(pattern));
  await untilOnlyOffSite(life, first);
  await patiently(() => expect(names(`without-wal/${first}`)).to.have.length(1));
  await patiently(() => expect(names('/000000010000000000000002')).to.deep.equal([]));

  life.say('raising keep, which must not report the expired WAL as lost');
  await life.apply({ more: withRetention({ keep: 9, monthly: 1 }) });
  await life.until('the new policy', ({ backups }) =>
    /9 newest.*without later WAL/.test(backups[0]?.retention ?? ''),
  );
  const { listedAt } = place.status()!.offSite!;
  await life.until(
    'a later listing',
    ({ offSite }) => Date.parse(offSite?.listedAt ?? '') > Date.parse(listedAt!) + 3000,
  );
  expect(place.status()!.offSite).to.deep.include({ problem: null, warnings: [] });

  life.say('damaging the backup, which only a download reveals');
  const [name] = names(`backups/${first}/`).toSorted();
  const intact = place.bucket.objects.get(name!)!;
  place.bucket.objects.set(name!, {
    ...intact,
    content: Buffer.from(intact.content).fill(7, 5000, 5004),
  });
  const preview = ['--preview', '--backup', first, '--immediate', ...WAIT];
  await expectRefusal(place.type('restore', CLUSTER, ...preview), 'is damaged');
  const untilReported = (): Promise<void> =>
    life.until(
      'the loss',
      ({ offSite, backups }) =>
        offSite?.problem?.includes(`backup ${first} is damaged`) === true &&
        backups[0]?.problem != null,
    );
  await untilReported();
  const uploader = place.status()!.offSite!.server;
  await life.apply({ primary: uploader! });
  await life.until(
    'a new uploader',
    ({ offSite }) => ![null, uploader].includes(offSite?.server ?? null),
  );
  await untilReported();

  life.say('lowering keep, which must expire backups beside the damaged one');
  const second = place.status()!.backups[1]!.id;
  await backUp(life);
  await backUp(life);
  const newest = place.status()!.backups.at(-1)!.id;
  await life.apply({ more: withRetention({ keep: 1, monthly: 1 }) });
  await life.type('archive', 'expire', CLUSTER, '--yes');
  await patiently(() =>
    expect(place.status()!.backups.map(({ id }) => id)).to.deep.equal([first, second, newest]),
  );

  life.say('repairing the object');
  place.bucket.objects.set(name!, intact);
  await life.type('drill', CLUSTER, '--remote', ...WAIT);
  await life.until('the repair', ({ offSite }) => offSite?.problem === null);
  await life.type('restore', CLUSTER, ...preview);
}

export const RETENTION_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'both-policies': {
    wanted: { ...PAIR, keys: [1], more: withRetention({ keep: 2, monthly: 2 }) },
    run: bothPolicies,
  },
  'abandoned-timeline': {
    wanted: { ...PAIR, servers: ['pg1'], keys: [1], more: withRetention({ keep: 9 }) },
    run: abandonedTimeline,
  },
  'earlier-copy': {
    wanted: { ...PAIR, servers: ['pg1'], keys: [1], more: withRetention({ keep: 9 }) },
    run: earlierCopy,
  },
  'stored-damage': {
    wanted: { ...PAIR, keys: [1], more: withRetention({ keep: 1, monthly: 1 }) },
    run: storedDamage,
  },
  successor: { wanted: { ...PAIR, servers: ['pg1'], keys: [1] }, run: successor },
};
