/**
 * A target becomes a position before a backup is chosen. Regressions: a backup of a standby with a slow
 * clock was used for an earlier time, and the end of a timeline lacked its last segment after a failover.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect } from 'chai';
import { buildBootstrapRestoreConfig } from '../../src/core/backups/restore/bootstrap';
import { type RecoveryTargetDocument } from '../../src/core/backups/restore/target';
import { OFF_SITE_VOLUME_MARKER, slotName } from '../../src/core/base/names';
import { type Assignment } from '../../src/core/model/protocol';
import { eventually } from '../support/eventually';
import { primaryWith, settingsWith } from './support/assignments';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { Pair } from './support/pair';
import { isPrimary, isStreaming } from './support/reports';
import { CLOCK } from './support/restoring-server';

const [FIRST, SLOW] = ['20261121T010000Z', '20261121T020000Z'];
const ROWS = `select coalesce(string_agg(n::text, ' ' order by n), 'none') from numbers`;
const SECRET = `encryption-key = ${randomBytes(32).toString('base64')}\n`;
const SETTINGS = settingsWith({
  archive: { compression: 'zstd', timeoutMs: 300_000, remote: { secret: 's', volume: 'store' } },
});
const PATIENCE_MS = 100_000;

describe('the position of a recovery target', function () {
  this.timeout(300_000);
  const binDirectory = findBinDirectory() ?? '';
  const cleanUp: (() => Promise<void> | void)[] = [];
  const times = { beforeDelete: '', quiet: '', beforeFailover: '' };
  let pair: Pair;
  let root = '';
  let copies = 0;

  const store = (): string => join(root, 'store');

  /** pg2 takes the backups and uploads its archive, first as the standby and then as the primary. */
  async function assign(options: Partial<Assignment> = {}): Promise<void> {
    const { primary, leader } = pair;
    const systemIdentifier = await primary.sql('select system_identifier from pg_control_system()');
    const [slot, slots] = [slotName('pg2'), [slotName('pg1')]];
    const upstream = {
      server: 'pg1',
      host: '127.0.0.1',
      port: primary.port,
      slot,
      systemIdentifier,
    };
    const task =
      pair.primaryName === 'pg2'
        ? primaryWith({ slots })
        : ({ kind: 'standby', upstream, slots, sync: null, restartFor: null } as const);
    leader.assign('pg2', task, { copiesOffSite: true, ...options });
  }

  async function backUp(id: string): Promise<void> {
    const form = { method: 'base', parent: null, format: 'tar', compression: 'zstd' } as const;
    await assign({ backup: { id, ...form, bytesPerSecondMax: null, because: 'test' } });
    const { report } = await pair.leader.until(
      'pg2',
      ({ backup }) => backup?.id === id && backup.state !== 'running',
      PATIENCE_MS,
    );
    expect(report.backup?.state, report.backup?.words).to.equal('done');
  }

  const switchWal = (): Promise<string> =>
    pair.primary.sql('select pg_walfile_name(pg_switch_wal())');

  /** Makes the next backup start in a segment without commits. */
  async function checkpoint(): Promise<void> {
    await switchWal();
    await pair.primary.sql('checkpoint');
    await pair.untilReplayed();
    await pair.standby.sql('checkpoint');
  }

  async function uploaded(name: string): Promise<void> {
    await eventually(() => {
      const objects = readdirSync(store(), { recursive: true, encoding: 'utf8' });
      const complete = objects.filter((each) => each.includes(name) && each.endsWith('.end'));
      return Promise.resolve(expect(complete, name).to.not.be.empty);
    });
  }

  /** Returns the rows of a new cluster, or the reason why it could not be restored. */
  async function restore(
    source: { readonly remote: true; readonly from: string } | { readonly volume: string },
    target: RecoveryTargetDocument,
    backup?: string,
  ): Promise<string> {
    const home = join(root, `copy${(copies += 1)}`);
    mkdirSync(home);
    const leader = new FakeLeader('copy', randomBytes(32), SETTINGS);
    const options = { cluster: 'copy', server: 'pg1', key: leader.key, binDirectory };
    const copy = new InstanceProcess({ ...options, root: home, leaderPort: await leader.listen() });
    writeFileSync(join(copy.home, 'secrets/remote'), SECRET, { mode: 0o644 });
    const archive = join(pair.server('pg2').home, 'archive');
    copy.variables = { PGSWARM_SOURCE_DIR: archive, PGSWARM_REMOTE_DIR: store() };
    try {
      await copy.start();
      const order = { ...source, target: target as object, ...(backup && { backup }) };
      const restoring = buildBootstrapRestoreConfig(order);
      leader.assign('pg1', { kind: 'initialise', volumeId: 'v1', restore: restoring });
      const { report } = await leader.until(
        'pg1',
        ({ volume, problem }) => volume.kind === 'tagged' || problem !== null,
        PATIENCE_MS,
      );
      if (report.problem !== null) return report.problem.message;
      leader.assign('pg1', primaryWith());
      await leader.until('pg1', isPrimary, PATIENCE_MS);
      return await copy.sql(ROWS);
    } finally {
      await copy.die();
      leader.close();
    }
  }

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-position-'));
    chmodSync(root, 0o755);
    mkdirSync(store());
    chmodSync(store(), 0o777);
    writeFileSync(join(store(), OFF_SITE_VOLUME_MARKER), '');
    pair = new Pair(binDirectory, SETTINGS);
    cleanUp.push(
      () => pair.end(),
      () => rmSync(root, { recursive: true }),
    );
    await pair.start({ PGSWARM_REMOTE_DIR: store() });
    const [pg1, pg2] = [pair.primary, pair.standby];
    writeFileSync(join(pg2.home, 'secrets/remote'), SECRET, { mode: 0o644 });
    await pg1.sql('create table numbers (n int)');
    await backUp(FIRST);
    await uploaded(`backups/${FIRST}`);
    await pg1.sql('insert into numbers values (1), (2)');
    times.beforeDelete = await pg1.sql(CLOCK);
    await pg1.sql('delete from numbers');
    await checkpoint();

    await pg2.die();
    pair.leader.forget('pg2');
    writeFileSync(join(root, 'clock'), String(-10 * 60_000), { mode: 0o644 });
    pg2.variables = {
      ...pg2.variables,
      NODE_OPTIONS: `--require ${resolve(__dirname, '../life/place/clock.cjs')}`,
      PGSWARM_LIFE_CLOCK: join(root, 'clock'),
    };
    await assign();
    await pg2.start();
    await pair.leader.until('pg2', isStreaming, PATIENCE_MS);
    await backUp(SLOW);
    const { report } = await pair.leader.until('pg2', ({ backups }) => backups.length === 2);
    const slow = report.backups.find(({ id }) => id === SLOW)!;
    expect(Date.parse(slow.stoppedAt)).to.be.below(Date.parse(times.beforeDelete));
    times.quiet = await pg1.sql(CLOCK);

    await switchWal();
    await pg1.sql('insert into numbers values (3), (4)');
    times.beforeFailover = await pg1.sql(CLOCK);
    await pair.untilReplayed();
    await pair.failover();
    await assign();
    await pg2.sql('update numbers set n = -n');
    await uploaded(await switchWal());
    await uploaded(`backups/${SLOW}`);
  });

  after(async () => {
    for (const step of cleanUp) await step();
  });

  const sources = {
    'an archive volume': { volume: 'source' },
    'the off-site store': { remote: true, from: 'orders' },
  } as const;
  for (const [name, source] of Object.entries(sources)) {
    describe(`in ${name}`, () => {
      it('precedes a backup whose server had a slow clock', async () => {
        expect(await restore(source, { time: times.beforeDelete })).to.equal('1 2');
      });

      it('rules out a named backup that ends after it', async () => {
        expect(await restore(source, { time: times.beforeDelete }, SLOW)).to.include(
          `backup ${SLOW} ends after the recovery target`,
        );
      });

      it('follows a backup that has no commit in its WAL', async () => {
        expect(await restore(source, { time: times.quiet }, SLOW)).to.equal('none');
      });

      it('is the fork, for the end of a timeline that ended in a failover', async () => {
        expect(await restore(source, { latest: true, timeline: 1 })).to.equal('3 4');
      });

      it('is the fork, for a time after the last commit of that timeline', async () => {
        const target = { time: times.beforeFailover, timeline: 'current' };
        expect(await restore(source, target)).to.equal('3 4');
      });
    });
  }
});
