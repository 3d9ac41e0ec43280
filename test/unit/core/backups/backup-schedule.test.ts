/** Tests schedule evaluation across time zones, and the rules that request scheduled backups. */
import { expect } from 'chai';
import { plainTextStyler } from '../../../../src/cli/text/output';
import { formatClusterStatus } from '../../../../src/cli/text/status-text';
import {
  MAX_COUNTED_CRON_RUNS,
  countDueCronRuns,
  isTimeZone,
  nextCronOccurrence,
  validateCronExpression,
} from '../../../../src/core/model/cron';
import { buildBackupRequest, selectReportedBackups } from '../../../../src/core/backups/backup';
import { decide } from '../../../../src/core/reconcile/decide';
import { collectClusterSamples } from '../../../../src/core/reporting/metrics/cluster';
import { recordBackupResult } from '../../../../src/core/reconcile/transitions/backups';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { type ScheduleSpec } from '../../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../../src/core/model/state';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type BackupSummary } from '../../../../src/core/model/types/backup';
import { BACKUP } from '../../../support/healthy';
import fc from '../../../support/properties';
import {
  afterRecord,
  running,
  stoppedReport,
  withReport,
  withSpec,
  withState,
} from '../../../support/world';

const BERLIN = 'Europe/Berlin';

describe('a schedule', () => {
  const moments: readonly (readonly [
    name: string,
    schedule: string,
    timeZone: string,
    after: string,
    due: readonly string[],
  ])[] = [
    [
      'every night',
      '0 2 * * *',
      'UTC',
      '2026-11-21T01:59:59Z',
      ['2026-11-21T02:00', '2026-11-22T02:00'],
    ],
    [
      'strictly after the given time',
      '0 2 * * *',
      'UTC',
      '2026-11-21T02:00:00Z',
      ['2026-11-22T02:00'],
    ],
    ['in its own time zone', '0 2 * * *', BERLIN, '2026-11-21T00:30:00Z', ['2026-11-21T01:00']],
    [
      'in a time zone that is a day ahead of UTC',
      '0 0 * * 1',
      'Pacific/Auckland',
      '2026-11-21T00:00:00Z',
      ['2026-11-22T11:00'],
    ],
    [
      'immediately after a DST change that skips its time',
      '30 2 * * *',
      BERLIN,
      '2026-03-28T12:00:00Z',
      ['2026-03-29T01:00', '2026-03-30T00:30'],
    ],
    [
      'only once when a DST change repeats its time',
      '30 2 * * *',
      BERLIN,
      '2026-10-24T12:00:00Z',
      ['2026-10-25T00:30', '2026-10-26T01:30'],
    ],
    [
      'every hour across a DST change',
      '0 * * * *',
      BERLIN,
      '2026-03-29T00:00:00Z',
      ['2026-03-29T01:00', '2026-03-29T02:00'],
    ],
    [
      'on the last day of the month',
      '0 3 L * *',
      'UTC',
      '2027-02-01T00:00:00Z',
      ['2027-02-28T03:00'],
    ],
    ['on a leap day', '0 0 29 2 *', 'UTC', '2026-03-01T00:00:00Z', ['2028-02-29T00:00']],
    ['according to a macro', '@weekly', 'UTC', '2026-11-21T00:00:00Z', ['2026-11-22T00:00']],
  ];
  for (const [name, schedule, timeZone, after, expected] of moments) {
    it(`is due ${name}`, () => {
      let at = after;
      for (const minute of expected) {
        at = nextCronOccurrence({ schedule, timeZone }, at) ?? 'never';
        expect(at).to.equal(`${minute}:00.000Z`);
      }
    });
  }

  const nightly = { schedule: '0 2 * * *', timeZone: 'UTC' };
  const first = '2026-11-21T02:00:00.000Z';
  const counts: readonly (readonly [now: string, due: readonly [string, number] | null])[] = [
    ['2026-11-21T01:59:59Z', null],
    ['2026-11-21T02:00:00Z', ['2026-11-21T02:00:00.000Z', 1]],
    ['2026-11-22T01:59:59Z', ['2026-11-21T02:00:00.000Z', 1]],
    ['2026-11-24T02:00:00Z', ['2026-11-24T02:00:00.000Z', 4]],
  ];
  for (const [now, due] of counts) {
    it(`was due ${due?.[1] ?? 0} times by ${now}`, () =>
      expect(countDueCronRuns(nightly, first, now)).to.deep.equal(
        due && { at: due[0], count: due[1] },
      ));
  }

  it('caps the number of missed runs', () => {
    const due = countDueCronRuns(
      { schedule: '* * * * *', timeZone: 'UTC' },
      first,
      '2036-11-21T02:00:00Z',
    );
    expect(due?.count).to.equal(MAX_COUNTED_CRON_RUNS);
  });

  const wrong: readonly (readonly [schedule: string, because: RegExp])[] = [
    ['0 0 2 * * *', /expected 5 fields .* found 6/],
    ['0 2 * *', /expected 5 fields .* found 4/],
    ['every night', /expected 5 fields .* found 2/],
    ['0 25 * * *', /hour: 25/],
    ['*/0 * * * *', /stepping/],
    ['0 0 30 2 *', /does not match any date/],
    ['@reboot', /not supported/],
    ['@nightly', /./],
  ];
  for (const [schedule, because] of wrong) {
    it(`rejects "${schedule}"`, () => expect(validateCronExpression(schedule)).to.match(because));
  }

  it('may be written with names, lists, ranges and steps', () => {
    for (const schedule of ['0 2 * * mon-fri', '*/15 8-18 1,15 * *', '  0 2  * * 7', '@daily']) {
      expect(validateCronExpression(schedule)).to.equal(null);
    }
  });

  it('validates time zones', () => {
    expect(['UTC', BERLIN, 'America/St_Johns'].every(isTimeZone)).to.equal(true);
    expect(['Europe/Bern', 'MESZ', ''].some(isTimeZone)).to.equal(false);
  });
});

describe('scheduled backups', () => {
  const NIGHTLY: ScheduleSpec = {
    name: 'nightly',
    schedule: '0 2 * * *',
    timeZone: 'UTC',
    method: 'base',
    incremental: true,
    server: null,
    suspend: false,
  };
  const DUMP: ScheduleSpec = { ...NIGHTLY, name: 'dump', method: 'dump', incremental: false };
  const following = (...schedules: readonly ScheduleSpec[]): ClusterSnapshot =>
    withSpec(running(), {
      backup: { retention: { keep: null, maxAgeMs: null }, schedules },
    });
  const at = (situation: ClusterSnapshot, now: string): ClusterSnapshot => ({ ...situation, now });
  const stateOf = ({ state }: ClusterSnapshot): ClusterState => {
    if (state === null) throw new Error('there is no state');
    return state;
  };
  const ended = (situation: ClusterSnapshot): ClusterSnapshot =>
    withState(situation, { backup: null });
  const lastEvent = (situation: ClusterSnapshot): string =>
    stateOf(situation).events.at(-1)?.message ?? '';
  const by = (situation: ClusterSnapshot): string | undefined =>
    stateOf(situation).backup?.request.by;

  const followed = afterRecord(at(following(NIGHTLY), '2026-11-20T12:00:00.000Z'));

  it('are scheduled from the time of their declaration', () => {
    expect(stateOf(followed).schedules['nightly']?.nextDueAt).to.equal('2026-11-21T02:00:00.000Z');
    expect(decide(at(followed, '2026-11-21T01:59:59.999Z')).rule).to.equal('steady');
  });

  it('are requested once when due', () => {
    const due = afterRecord(at(followed, '2026-11-21T02:00:00.500Z'));
    expect(stateOf(due).backup?.request).to.deep.equal({
      method: 'base',
      incremental: true,
      format: 'tar',
      bytesPerSecondMax: null,
      server: null,
      by: 'schedule nightly',
      schedule: 'nightly',
      retries: null,
      interrupted: [],
      isAutomatic: false,
      delayMs: 0,
      at: '2026-11-21T02:00:00.500Z',
    });
    expect(lastEvent(due)).to.contain('due at 2026-11-21T02:00:00.000Z');
    expect(decide(ended(due)).rule).to.equal('steady');
    const status = buildClusterStatus(buildClusterView(due, stateOf(due)), decide(due));
    expect(status.schedules).to.deep.equal([
      {
        name: 'nightly',
        schedule: '0 2 * * *',
        timeZone: 'UTC',
        suspended: false,
        nextDueAt: '2026-11-22T02:00:00.000Z',
        lastDueAt: '2026-11-21T02:00:00.000Z',
        lastBegunAt: '2026-11-21T02:00:00.500Z',
      },
    ]);
  });

  const dueWith = (...schedules: readonly ScheduleSpec[]): ClusterSnapshot =>
    at(
      afterRecord(at(following(...schedules), '2026-11-20T12:00:00.000Z')),
      '2026-11-21T02:00:00.000Z',
    );

  it('take dumps on the primary unless a server is named', () => {
    const servers = [DUMP, { ...DUMP, server: 'pg2' }, NIGHTLY].map(
      (each) => stateOf(afterRecord(afterRecord(dueWith(each)))).backup?.begun?.server,
    );
    expect(servers).to.deep.equal(['pg1', 'pg2', 'pg2']);
  });

  it('appear in the status while they run', () => {
    const started = afterRecord(afterRecord(dueWith(DUMP)));
    const status = buildClusterStatus(buildClusterView(started, stateOf(started)), decide(started));
    const text = formatClusterStatus(
      { status, operatorError: null },
      new Date(started.now),
      plainTextStyler,
    );
    expect(text).to.match(/backup \w+ on pg1: .*requested\s+at\s+2026-11-21T02:00/s);
  });

  describe('after one schedule fails and another succeeds', () => {
    const FULL = { ...NIGHTLY, name: 'full', incremental: false };
    const finish = (
      snapshot: ClusterSnapshot,
      problem: string | null,
      extra = {},
    ): ClusterSnapshot =>
      withState(
        snapshot,
        recordBackupResult(stateOf(snapshot), {
          id: 'b',
          server: 'pg1',
          at: snapshot.now,
          problem,
          ...extra,
        }),
      );
    const failing = (schedule: ScheduleSpec): ClusterSnapshot =>
      finish(afterRecord(finish(afterRecord(dueWith(schedule, NIGHTLY)), 'disk full')), null);
    const declare = (
      snapshot: ClusterSnapshot,
      ...schedules: readonly ScheduleSpec[]
    ): ClusterSnapshot =>
      afterRecord(
        withSpec(snapshot, { backup: { retention: { keep: null, maxAgeMs: null }, schedules } }),
      );
    const expectFailed = (snapshot: ClusterSnapshot, isFailed: boolean): void => {
      const status = buildClusterStatus(
        buildClusterView(snapshot, stateOf(snapshot)),
        decide(snapshot),
      );
      const condition = status.conditions.find(({ type }) => type === 'BackupRecent');
      const metric = collectClusterSamples(status).find(
        ({ name }) => name === 'pgswarm_cluster_backup_last_failed',
      );
      expect([condition?.reason === 'BackupFailed', metric?.value]).to.deep.equal([
        isFailed,
        Number(isFailed),
      ]);
    };

    it('report the failure until the same schedule succeeds', () => {
      for (const schedule of [DUMP, FULL]) {
        expectFailed(failing(schedule), true);
        const next = afterRecord(at(failing(schedule), '2026-11-22T02:00:00.000Z'));
        expectFailed(finish(next, 'cancelled', { isCancelled: true }), true);
        expectFailed(finish(next, null), false);
      }
    });

    it('accept only a manual backup of the same kind as a substitute', () => {
      for (const kind of [DUMP, NIGHTLY, FULL]) {
        const { method, incremental } = kind;
        const request = buildBackupRequest({
          method,
          incremental,
          format: 'tar',
          by: 'ann',
          at: followed.now,
        });
        expectFailed(
          finish(withState(failing(FULL), { backup: { request, begun: null } }), null),
          kind !== FULL,
        );
      }
    });

    it('forget the failure when the schedule is removed, but not when it is suspended', () => {
      const suspended = declare(failing(DUMP), { ...DUMP, suspend: true }, NIGHTLY);
      expectFailed(suspended, true);
      expectFailed(declare(declare(suspended, NIGHTLY), DUMP, NIGHTLY), false);
      expectFailed(declare(finish(afterRecord(dueWith(DUMP)), 'disk full')), false);
    });
  });

  it('run once after an outage and record the missed runs', () => {
    const back = afterRecord(at(followed, '2026-11-25T09:00:00.000Z'));
    expect(by(back)).to.equal('schedule nightly');
    expect(lastEvent(back)).to.contain(
      'due at 2026-11-25T02:00:00.000Z, with 4 missed runs since 2026-11-21T02:00:00.000Z',
    );
    expect(decide(ended(back)).rule).to.equal('steady');
    expect(stateOf(back).schedules['nightly']?.nextDueAt).to.equal('2026-11-26T02:00:00.000Z');
  });

  it('wait while the cluster is paused', () => {
    const pause = { since: '2026-11-21T01:00:00.000Z', by: 'ann' };
    const paused = withState(at(followed, '2026-11-21T02:00:00.000Z'), { paused: pause });
    expect(decide(paused).steps).to.deep.equal([]);
    expect(decide(withState(paused, { paused: null })).rule).to.equal('schedule-due');
  });

  it('start a new chain every week, unless another schedule takes full backups', () => {
    const isIncremental = (fullAt: string, ...others: readonly ScheduleSpec[]): unknown => {
      const full = { ...BACKUP, startedAt: fullAt };
      const child = {
        ...BACKUP,
        id: 'child',
        parent: full.id,
        startedAt: '2026-11-20T02:00:00.000Z',
      };
      const declared = afterRecord(at(following(NIGHTLY, ...others), '2026-11-20T12:00:00.000Z'));
      const due = withReport(at(declared, '2026-11-21T02:00:00.000Z'), 'pg2', {
        backups: [full, child],
      });
      return stateOf(afterRecord(due)).backup?.request.incremental;
    };
    const monthly = { ...NIGHTLY, name: 'monthly', schedule: '0 3 1 * *', incremental: false };
    expect(isIncremental('2026-11-15T02:00:05.000Z')).to.equal(true);
    expect(isIncremental('2026-11-14T02:00:05.000Z')).to.equal(false);
    expect(isIncremental('2026-11-01T03:00:00.000Z', monthly)).to.equal(true);
  });

  it('start a new chain every week, however many backups the servers have', () => {
    const due = dueWith(NIGHTLY);
    const takenAgo = (hours: number, fields: Partial<BackupSummary>): BackupSummary => {
      const startedAt = new Date(Date.parse(due.now) - hours * 3_600_000).toISOString();
      return { ...BACKUP, id: startedAt, startedAt, ...fields };
    };
    const count = (max: number): fc.Arbitrary<number> => fc.integer({ min: 1, max });
    fc.assert(
      fc.property(count(400), count(400), count(100), (hours, increments, dumps) => {
        const full = takenAgo(hours, {});
        const since = (length: number, fields: Partial<BackupSummary>): BackupSummary[] =>
          Array.from({ length }, (_, n) => takenAgo((hours * n) / length, fields));
        const all = [
          full,
          ...since(increments, { parent: full.id }),
          ...since(dumps, { method: 'dump' }),
        ].toSorted((a, b) => a.id.localeCompare(b.id));
        const isIncremental = (backups: readonly BackupSummary[]): unknown =>
          stateOf(afterRecord(withReport(due, 'pg2', { backups }))).backup?.request.incremental;
        const reported = selectReportedBackups(all);
        expect(isIncremental(reported)).to.equal(hours < 7 * 24);
        expect(reported.filter(({ method }) => method === 'dump')).to.have.length(dumps);
        // Servers before 0.5.0 report only these.
        if (hours >= 7 * 24) expect(isIncremental(all.slice(-50))).to.equal(false);
      }),
    );
  });

  it('wait for a running backup and then run in spec order', () => {
    const both = afterRecord(at(following(DUMP, NIGHTLY), '2026-11-20T12:00:00.000Z'));
    const request = buildBackupRequest({
      format: 'tar',
      by: 'ann',
      at: '2026-11-21T01:59:00.000Z',
    });
    const busy = withState(at(both, '2026-11-21T02:00:00.000Z'), {
      backup: { request, begun: null },
    });
    expect(decide(busy).rule).to.equal('backup-begin');
    const one = afterRecord(ended(busy));
    expect(by(one)).to.equal('schedule dump');
    const two = afterRecord(ended(one));
    expect(by(two)).to.equal('schedule nightly');
    expect(decide(ended(two)).rule).to.equal('steady');
  });

  it('do not block other schedules when their server is down', () => {
    const there: ScheduleSpec = { ...NIGHTLY, name: 'there', server: 'pg2' };
    const both = afterRecord(at(following(there, DUMP), '2026-11-20T12:00:00.000Z'));
    const down = withReport(at(both, '2026-11-21T02:00:00.000Z'), 'pg2', {
      postgres: stoppedReport('shut down in recovery'),
    });
    const one = afterRecord(down);
    expect(by(one)).to.equal('schedule dump');
    const waiting = decide(ended(one)).findings.find(({ rule }) => rule === 'schedule-waits');
    expect(waiting?.because).to.equal(
      'a backup for schedule there has been due since 2026-11-21T02:00:00.000Z and is waiting for pg2',
    );
  });

  // A restart during a backup would force the backup to start over.
  it('wait for a rolling restart, as do manual backups', () => {
    const restart = { id: 'r', servers: ['pg2', 'pg1'] };
    const due = withState(at(followed, '2026-11-21T02:00:00.500Z'), { restart });
    const because = (situation: ClusterSnapshot, rule: string): string | undefined =>
      decide(situation).findings.find((each) => each.rule === rule)?.because;
    expect(decide(due).steps).to.deep.equal([]);
    expect(because(due, 'schedule-waits')).to.match(
      /is waiting because a restart of pg2, pg1 is in progress$/,
    );
    const asked = afterRecord(withState(due, { restart: null }));
    const waiting = withState(asked, { restart });
    expect(decide(waiting).steps).to.deep.equal([]);
    expect(because(waiting, 'backup-waits')).to.equal(
      'a base backup is waiting because a restart of pg2, pg1 is in progress',
    );
    expect(decide(asked).rule).to.equal('backup-begin');
  });

  const changes: readonly (readonly [string, readonly ScheduleSpec[], Record<string, string>])[] = [
    ['different time', [{ ...NIGHTLY, schedule: '0 5 * * *' }], { nightly: '2026-11-22T05:00' }],
    ['different time zone', [{ ...NIGHTLY, timeZone: BERLIN }], { nightly: '2026-11-22T01:00' }],
    [
      'additional schedule',
      [NIGHTLY, DUMP],
      { nightly: '2026-11-21T02:00', dump: '2026-11-22T02:00' },
    ],
    ['suspended', [{ ...NIGHTLY, suspend: true }], {}],
    ['gone', [], {}],
  ];
  for (const [name, schedules, expected] of changes) {
    it(`skip runs that were due before the schedule changed: ${name}`, () => {
      const changed = withSpec(at(followed, '2026-11-21T12:00:00.000Z'), {
        backup: { retention: { keep: null, maxAgeMs: null }, schedules },
      });
      expect(decide(changed).rule).to.equal('schedules-follow');
      const next = Object.entries(stateOf(afterRecord(changed)).schedules).map(
        ([each, { nextDueAt }]) => [each, nextDueAt?.slice(0, 16)],
      );
      expect(Object.fromEntries(next)).to.deep.equal(expected);
    });
  }
});
