/**
 * Checks that each command either records exactly what the user requested, or changes nothing and
 * explains why. The commands run against an in-memory store.
 */
import { expect } from 'chai';
import { buildDumpLoadInstruction } from '../../../src/core/backups/load';
import { runCli } from '../../../src/cli/main';
import { type BackupSummary } from '../../../src/core/model/types/backup';
import { OperatingError } from '../../../src/core/base/errors';
import { specRecordName, stateRecordName } from '../../../src/core/base/names';
import { type StoredRecord } from '../../../src/core/model/ports';
import { type Report } from '../../../src/core/model/protocol';
import { type RecoveryProblem } from '../../../src/core/model/types/restore';
import {
  buildScratchRestoreRequest,
  DRILL_RECOVERY_TARGET,
} from '../../../src/core/backups/restore/scratch-restore';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type ClusterState, type RoleChange } from '../../../src/core/model/state';
import { acts, portsOf, recordingOutput, world, type World } from '../../support/cli-ports';
import { type MemoryStore } from '../../support/memory-store';
import {
  stoppedReport,
  running,
  withDurability,
  withReport,
  withSpec,
  withState,
} from '../../support/world';
import { buildBackupRequest } from '../../../src/core/backups/backup';

const pair = running();

const switching: RoleChange = {
  id: '1.1',
  kind: 'switchover',
  from: 'pg1',
  to: 'pg2',
  phase: 'checkpointing',
  reason: 'declared in generation 2',
  stopEvidence: null,
  knownLsn: null,
  generation: 2,
  startedAt: '2026-01-01T00:10:00.000Z',
  shutdownLsn: null,
};
const electing: RoleChange = { ...switching, kind: 'failover', to: null, phase: 'electing' };
const REQUEST = buildBackupRequest({ by: 'bob', at: '2026-01-01T00:00:00.000Z' });
const DUMP: BackupSummary = {
  id: '',
  method: 'dump',
  parent: null,
  format: 'plain',
  compression: 'zstd',
  server: 'pg1',
  wal: null,
  startedAt: '2026-01-01T00:00:00.000Z',
  stoppedAt: '2026-01-01T00:01:00.000Z',
  bytes: 1000,
  because: 'test',
  verification: null,
  retention: null,
};
const paused = { since: '2026-01-01T00:05:00.000Z', by: 'ada' };

/** pg1 last reported 12 s ago, when it was 4 kB ahead of pg2. */
function primaryGone(): ClusterSnapshot {
  const { observation, nowMs } = pair;
  const { report } = observation.reports['pg1']!;
  const postgres = { ...report.postgres, lsn: '0/3001000' } as Report['postgres'];
  const pg1 = { report: { ...report, postgres }, seenAtMs: nowMs - 12_000 };
  const reports = { ...observation.reports, pg1 };
  return { ...pair, observation: { ...observation, reports } };
}

interface Ran {
  readonly code: number;
  readonly text: string;
  readonly state: ClusterState;
  /** Whether the operator leader was notified to reload the records. */
  readonly isWoken: boolean;
}

async function type(
  command: string,
  situation: ClusterSnapshot = pair,
  more: Partial<World> & { readonly answer?: string } = {},
): Promise<Ran> {
  const made = { ...(await world(situation)), ...more };
  const output = recordingOutput(more.answer ?? null);
  const spec = await made.store.read(specRecordName('orders'));
  const code = await runCli(command.split(' '), portsOf(made, output));
  const after = await made.store.read(specRecordName('orders'));
  const state = await made.store.read<ClusterState>(stateRecordName('orders'));
  const isWoken = spec?.version !== after?.version;
  return { code, text: output.text(), state: state!.value, isWoken };
}

/** Applies these changes to the state record before the command next polls it. */
const becomes = (changes: (state: ClusterState) => Partial<ClusterState>) => ({
  acts: (situation: ClusterSnapshot): ClusterSnapshot =>
    withState(situation, changes(situation.state!)),
});

/** Like `becomes`, and records an event for each of the rules that made the changes. */
const endsBy = (rules: readonly string[], changes: Partial<ClusterState>) =>
  becomes(({ events, term }) => ({
    ...changes,
    events: [
      ...events,
      ...rules.map((rule) => ({ at: '2026-01-01T00:10:00.000Z', term, rule, message: '' })),
    ],
  }));

const hasEvent = ({ state }: Ran, rule: string): boolean =>
  state.events.some((event) => event.rule === rule);

const lastEvent = ({ state }: Ran): string | undefined => state.events.at(-1)?.rule;

interface Refused {
  readonly command: string;
  readonly name: string;
  readonly situation?: ClusterSnapshot;
  readonly says: RegExp;
}

const REFUSED: readonly Refused[] = [
  {
    name: 'an unknown server',
    command: 'promote orders pg-2',
    says: /no server named pg-2\. Did you mean pg2\?/,
  },
  {
    name: 'the primary',
    command: 'promote orders pg1',
    says: /pg1 is already the primary of orders/,
  },
  {
    name: 'during another role change',
    command: 'promote orders pg2',
    situation: withState(pair, { change: switching }),
    says: /Cannot promote a server, .* a switchover from pg1 to pg2 is in progress/,
  },
  {
    name: 'a reclone on shared storage',
    command: 'reclone orders pg2 --yes',
    situation: withSpec(pair, { sharedStorage: { path: '/mnt' } }),
    says: /Cannot reclone pg2: all servers in orders use the same data/,
  },
  {
    name: 'an in-place restore on shared storage',
    command: 'restore orders --latest --yes',
    situation: withSpec(pair, { sharedStorage: { path: '/mnt' } }),
    says: /Cannot restore orders in place: on shared storage/,
  },
  {
    name: 'while the cluster is paused',
    command: 'promote orders pg2',
    situation: withState(pair, { paused }),
    says: /paused\. Resume it first: pgswarm resume orders/,
  },
  {
    name: 'a fenced server',
    command: 'promote orders pg2',
    situation: withState(pair, { fenced: ['pg2'] }),
    says: /first: pgswarm unfence orders pg2/,
  },
  {
    name: 'a server that has no data',
    command: 'promote orders pg2',
    situation: withState(pair, { volumes: { pg1: { volumeId: 'a' } } }),
    says: /pg2: it has no data yet/,
  },
  {
    name: 'a cluster without a primary',
    command: 'promote orders pg2',
    situation: withState(pair, { primary: null }),
    says: /no primary yet/,
  },
  {
    name: 'accepting data loss unnecessarily',
    command: 'promote orders pg2 --accept-data-loss --yes',
    says: /without data loss is possible: .* Omit --accept-data-loss/,
  },
  {
    name: 'data loss that cannot be estimated',
    command: 'promote orders pg2 --accept-data-loss --yes',
    situation: withReport(primaryGone(), 'pg2', null),
    says: /Could not estimate the data loss/,
  },
  {
    name: 'declaring a running primary dead',
    command: 'promote orders pg2 --primary-is-dead --yes',
    says: /Cannot use --primary-is-dead: pg1 reports that it is accepting writes/,
  },
  {
    name: 'unconfirmed data loss',
    command: 'promote orders pg2 --accept-data-loss',
    situation: primaryGone(),
    says: /Use --yes/,
  },
  {
    name: 'during a switchover',
    command: 'pause orders',
    situation: withState(pair, { change: switching }),
    says: /Cannot pause the cluster, .* a switchover from pg1 to pg2 is in progress/,
  },
  { name: 'the primary, unconfirmed', command: 'fence orders pg1', says: /all writes will stop/ },
  {
    name: 'a server whose role is changing',
    command: 'fence orders pg2',
    situation: withState(pair, { change: switching }),
    says: /Cannot fence a server, .* a switchover from pg1 to pg2 is in progress/,
  },
  {
    name: 'a required synchronous standby, unconfirmed',
    command: 'fence orders pg2',
    situation: withDurability(pair, { mode: 'any', number: 1, durability: 'required' }),
    says: /0 would remain without pg2\. All writes will block/,
  },
  {
    name: 'while the cluster is paused',
    command: 'delete orders --yes',
    situation: withState(pair, { paused }),
    says: /paused\. Resume it first: pgswarm resume orders/,
  },
  { name: 'an unknown server', command: 'unfence orders pg3', says: /no server named pg3/ },
  { name: 'an unknown server', command: 'restart orders pg3', says: /no server named pg3/ },
  {
    name: 'while the cluster is paused',
    command: 'restart orders',
    situation: withState(pair, { paused }),
    says: /paused\. Resume it first: pgswarm resume orders/,
  },
  {
    name: 'during a role change',
    command: 'restart orders pg2',
    situation: withState(pair, { change: switching }),
    says: /Cannot restart PostgreSQL, .* a switchover from pg1 to pg2 is in progress/,
  },
  {
    name: 'a fenced server',
    command: 'restart orders pg2',
    situation: withState(pair, { fenced: ['pg2'] }),
    says: /first: pgswarm unfence orders pg2/,
  },
  { name: 'an unknown server', command: 'backup orders --server pg3', says: /no server named pg3/ },
  {
    name: 'while the cluster is paused',
    command: 'backup orders',
    situation: withState(pair, { paused }),
    says: /paused\. Resume it first: pgswarm resume orders/,
  },
  {
    name: 'during another backup',
    command: 'backup orders',
    situation: withState(pair, { backup: { request: REQUEST, begun: null } }),
    says: /requested by bob .*Cancel it with: pgswarm backup orders --cancel/,
  },
  {
    name: 'an incremental dump',
    command: 'backup orders --method dump --incremental',
    says: /Only base backups can be incremental/,
  },
  {
    name: 'a duration above the limit',
    command: 'archive pause orders --for 25h',
    says: /at most 1d/,
  },
  { name: 'a zero duration', command: 'archive pause orders --for 0s', says: /greater than 0s/ },
  {
    name: 'on an unknown server',
    command: 'archive resume orders --server pg3',
    says: /no server named pg3/,
  },
  {
    name: 'when all servers are fenced',
    command: 'restart orders',
    situation: withState(pair, { fenced: ['pg1', 'pg2'] }),
    says: /all servers are fenced/,
  },
];

describe('commands', () => {
  it('accept the forced promotion of a former primary that has not rejoined', async () => {
    const situation = withReport(primaryGone(), 'pg2', {
      postgres: stoppedReport('in production'),
    });
    const { state } = await type(
      'promote orders pg2 --accept-data-loss --primary-is-dead --yes --wait 1',
      situation,
    );
    expect(state.events.map(({ message }) => message).join()).to.include(
      'requested the promotion of pg2',
    );
  });

  describe('reject without changing the state:', () => {
    for (const { name, command, situation = pair, says } of REFUSED) {
      it(`${command}: ${name}`, async () => {
        const ran = await type(command, situation);
        expect(ran.text).to.match(says);
        expect(ran.code).to.equal(1);
        expect(ran.state).to.deep.equal(situation.state);
      });
    }
  });

  describe('pause', () => {
    it('records the pause, notifies the operator and explains how to resume', async () => {
      const ran = await type('pause orders');
      expect(ran.state.paused?.since).to.equal('2026-01-01T00:12:00.000Z');
      expect(ran.isWoken).to.equal(true);
      expect(lastEvent(ran)).to.equal('pause');
      expect(ran.text).to.include('pgswarm resume orders');
    });

    it('keeps an existing pause', async () => {
      const ran = await type('pause orders', withState(pair, { paused }));
      expect(ran.code).to.equal(0);
      expect(ran.state.paused).to.deep.equal(paused);
      expect(ran.text).to.include('was already paused by ada 7 min ago');
    });

    it('is allowed while a failover has no candidate', async () => {
      const ran = await type('pause orders', withState(pair, { change: electing }));
      expect(ran.state.paused).not.to.equal(null);
    });

    it('is cleared by resume, which is idempotent', async () => {
      const ran = await type('resume orders', withState(pair, { paused }));
      expect([ran.state.paused, lastEvent(ran)]).to.deep.equal([null, 'resume']);
      expect((await type('resume orders')).text).to.include('is not paused');
    });
  });

  describe('archive', () => {
    const until = '2026-01-01T00:42:00.000Z';
    const both = { pg1: { until, by: 'ada' }, pg2: { until, by: 'ada' } };

    it('pauses all servers for 30 minutes by default', async () => {
      const ran = await type('archive pause orders');
      const { by } = ran.state.archivePauses['pg1']!;
      expect(ran.state.archivePauses).to.deep.equal({ pg1: { until, by }, pg2: { until, by } });
      expect([ran.isWoken, lastEvent(ran)]).to.deep.equal([true, 'archive']);
      expect(ran.text).to.include('pgswarm archive resume orders');
    });

    it('pauses only the given server for the given duration', async () => {
      const ran = await type(
        'archive pause orders --server pg2 --for 2h',
        withState(pair, { archivePauses: both }),
      );
      expect(ran.state.archivePauses['pg1']).to.deep.equal(both.pg1);
      expect(ran.state.archivePauses['pg2']!.until).to.equal('2026-01-01T02:12:00.000Z');
    });

    it('resumes one server or all servers, idempotently', async () => {
      const paused = withState(pair, { archivePauses: both });
      const one = await type('archive resume orders --server pg2', paused);
      expect(one.state.archivePauses).to.deep.equal({ pg1: both.pg1 });
      const all = await type('archive resume orders', paused);
      expect(all.state.archivePauses).to.deep.equal({});
      expect((await type('archive resume orders')).text).to.include('is not paused');
    });
  });

  it('delete fails if the cluster is recreated from Git', async () => {
    const commit = { id: '1a2b3c4d', author: 'Jane', at: '2026-01-01T00:00:00Z', subject: '' };
    const source = { kind: 'git', path: 'orders.yaml', commit } as const;
    const made = await world({ ...pair, record: { ...pair.record, source } });
    // Simulate a cluster that is deleted and recreated before the next poll.
    made.store.update = <T>(record: StoredRecord<unknown>, value: T) =>
      Promise.resolve({ ...record, value });
    const output = recordingOutput();
    expect(await runCli(['delete', 'orders', '--yes'], portsOf(made, output))).to.equal(1);
    expect(output.text()).to.match(
      /recreated by commit 1a2b3c4 by Jane, orders\.yaml\. Remove the cluster file/,
    );
  });

  it('delete --volumes fails while a restored cluster mounts one of the volumes', async () => {
    const theWorld = await world(pair);
    const restore = {
      volume: 'pgswarm.orders.pg1.archive',
      backup: null,
      target: DRILL_RECOVERY_TARGET,
    };
    const copy = withSpec(pair, { cluster: 'copy', bootstrap: { restore } });
    await theWorld.store.create(specRecordName('copy'), copy.record);
    const output = recordingOutput();
    const code = await runCli(
      ['delete', 'orders', '--volumes', '--yes'],
      portsOf(theWorld, output),
    );
    expect(code).to.equal(1);
    expect(output.text()).to.match(
      /Cannot remove volume \S+pg1\.archive: cluster copy.*Remove `bootstrap`/,
    );
  });

  describe('password', () => {
    const overlapping = { app: { number: 1, isOverlapping: true } };

    const acts = (situation: ClusterSnapshot): ClusterSnapshot => {
      const loginsDone = JSON.stringify(situation.state!.logins);
      const declared = { isDone: true, problem: null, passwordsChanged: [], loginsDone };
      return withReport(situation, 'pg1', { declared });
    };

    it('adds a second password and then revokes the first', async () => {
      const ran = await type('password orders app --rotate', pair, { acts });
      expect([ran.code, ran.state.logins]).to.deep.equal([0, overlapping]);
      const ended = await type(
        'password orders app --finish',
        withState(pair, { logins: overlapping }),
        { acts },
      );
      expect(ended.state.logins).to.deep.equal({ app: { number: 1, isOverlapping: false } });
    });

    it('fails if the state record loses the rotation', async () => {
      const ran = await type('password orders app --rotate', pair, {
        acts: (situation) => acts(withState(situation, { logins: {} })),
      });
      expect(ran.code, ran.text).to.equal(1);
      expect(ran.text).to.include('Could not change the password');
    });

    it('rejects a rotation while another is in progress', async () => {
      const ran = await type(
        'password orders app --rotate',
        withState(pair, { logins: overlapping }),
      );
      expect([ran.code, ran.state.logins]).to.deep.equal([1, overlapping]);
      expect(ran.text).to.include('--finish');
    });

    it('rejects a role that is not in the cluster file', async () => {
      const ran = await type('password orders nobody --rotate');
      expect([ran.code, ran.state.logins]).to.deep.equal([1, null]);
      expect(ran.text).to.include('ALTER ROLE');
    });
  });

  describe('fence', () => {
    it('requires no confirmation for a standby', async () => {
      const ran = await type('fence orders pg2');
      expect([ran.code, ran.state.fenced]).to.deep.equal([0, ['pg2']]);
      expect(ran.text).to.include('pgswarm unfence orders pg2');
    });

    for (const [answer, fenced] of [
      ['pg1', ['pg1']],
      ['yes', []],
    ] as const) {
      it(`asks before it stops the primary: ${answer}`, async () => {
        const ran = await type('fence orders pg1', pair, { answer });
        expect(ran.state.fenced).to.deep.equal(fenced);
      });
    }

    it('does nothing for a server that is already fenced', async () => {
      const ran = await type('fence orders pg1', withState(pair, { fenced: ['pg1'] }));
      expect([ran.code, ran.state.events]).to.deep.equal([0, pair.state!.events]);
    });

    it('is cleared by unfence, even if the server is no longer in the spec', async () => {
      const ran = await type('unfence orders pg9', withState(pair, { fenced: ['pg2', 'pg9'] }));
      expect([ran.code, ran.state.fenced]).to.deep.equal([0, ['pg2']]);
    });
  });

  describe('restore --preview', () => {
    const words = 'restored to 2026-11-21T17:14:59Z';
    const ready = becomes(({ scratchRestore }) => ({
      scratchRestore: scratchRestore && {
        ...scratchRestore,
        begun: {
          server: 'pg2',
          at: REQUEST.at,
          term: 1,
          order: { ...scratchRestore.request, id: 'r1', query: null },
        },
      },
    }));
    const shown = withReport(pair, 'pg2', {
      scratchRestore: { id: 'r1', state: 'ready', words, outcome: null },
    });

    it('requests a preview, waits and explains how to connect', async () => {
      const ran = await type(
        'restore orders --preview --time 2026-11-21T18:14:59+01',
        shown,
        ready,
      );
      expect([ran.code, lastEvent(ran)], ran.text).to.deep.equal([0, 'restore']);
      const request = ran.state.scratchRestore!.request;
      expect(request.target.point).to.deep.equal({ kind: 'time', time: '2026-11-21T17:14:59Z' });
      expect([request.kind, request.target.action]).to.deep.equal(['preview', 'promote']);
      expect(ran.text).to.include(`${words}. Cluster orders is unchanged.`);
      expect(ran.text).to.include('pgswarm psql orders --preview');
    });

    it('resolves a relative time once, and prints the result', async () => {
      const ran = await type('restore orders --preview --time 10m', shown, ready);
      const { target, at } = ran.state.scratchRestore!.request;
      const time = new Date(Date.parse(at) - 600_000).toISOString();
      expect(target.point).to.deep.equal({ kind: 'time', time });
      expect(ran.text).to.include(`Using the time ${time} for "10m".`);
    });

    it('requires no recovery target action with --latest', async () => {
      const ran = await type('restore orders --preview --latest --wait 1');
      expect(ran.state.scratchRestore?.request.target.action).to.equal('promote');
    });

    for (const [what, options, says] of [
      ['a time without a zone', '--time 2026-11-21T17:14:59', /no time zone.*add Z for UTC/],
      ['a missing recovery target', '', /no recovery target is specified.*one of time, lsn/],
      [
        'two recovery targets',
        '--latest --xid 731',
        /2 recovery targets are specified: xid, latest/,
      ],
    ] as const) {
      it(`refuses ${what}`, async () => {
        const ran = await type(`restore orders --preview ${options}`.trim());
        expect([ran.code, ran.state.scratchRestore]).to.deep.equal([1, null]);
        expect(ran.text).to.match(says);
      });
    }

    it('can be ended', async () => {
      const request = buildScratchRestoreRequest({ kind: 'preview', by: 'bob', at: REQUEST.at });
      const scratchRestore = { request, begun: null };
      const ran = await type('restore orders --end-preview', withState(pair, { scratchRestore }));
      expect([ran.code, ran.state.scratchRestore]).to.deep.equal([0, null]);
      expect((await type('restore orders --end-preview')).text).to.include(
        'No preview is in progress.',
      );
    });
  });

  describe('drill', () => {
    const result = { id: 'drill-1', server: 'pg2', at: '2026-01-01T00:10:00.000Z' };
    const outcome = {
      backup: 'b1',
      restoredTo: { lsn: '0/4000000', at: null, timeline: 2 },
      durations: { unpackMs: 1000, recoverMs: 3000, checkMs: 1 },
    };
    const ended = (problem: RecoveryProblem | null): Partial<World> =>
      endsBy(['rehearsal-end'], {
        scratchRestore: null,
        lastDrill: { ...result, ...outcome, problem },
      });

    it('requests a drill, waits and prints the duration', async () => {
      const ran = await type('drill orders', pair, ended(null));
      expect([ran.code, hasEvent(ran, 'drill')]).to.deep.equal([0, true]);
      expect(ran.text).to.include(
        'Restore drill passed: restored on pg2 in 4s from backup b1, up to LSN 0/4000000.',
      );
    });

    it('fails with the reported problem', async () => {
      const problem = { reason: 'WalMissing', message: 'WAL is missing in the archive' } as const;
      const ran = await type('drill orders', pair, ended(problem));
      expect(ran.code).to.equal(1);
      expect(ran.text).to.include('Restore drill failed on pg2: WAL is missing in the archive');
    });

    it('can be cancelled', async () => {
      const request = buildScratchRestoreRequest({ by: 'bob', at: REQUEST.at });
      const scratchRestore = { request, begun: null };
      const underWay = withState(pair, { scratchRestore });
      const second = await type('drill orders', underWay);
      expect(second.code).to.equal(1);
      expect(second.text).to.match(
        /requested by bob .*Cancel it with: pgswarm drill orders --cancel/s,
      );
      const ran = await type('drill orders --cancel', underWay);
      expect([ran.code, ran.state.scratchRestore]).to.deep.equal([0, null]);
      expect((await type('drill orders --cancel')).text).to.include(
        'No restore drill is in progress.',
      );
    });
  });

  describe('promote to a server whose archive is behind', () => {
    const promote = async (behindMs: number): Promise<string> => {
      const archive = {
        last: null,
        failure: null,
        waiting: 1,
        pausedLeftMs: null,
        hasWalOf: [],
        behindMs,
      };
      const target = withReport(pair, 'pg2', { archive: { ...archive, room: null, window: null } });
      return (await type('promote orders pg2 --wait 1', target)).text;
    };

    it('warns unless the lag is normal', async () => {
      expect(await promote(45_000)).to.include('WAL archiving on pg2 is 45 s behind.');
      expect(await promote(2000)).not.to.include('WAL archiving');
    });
  });

  describe('backup', () => {
    const ended = (problem: string | null): Partial<World> =>
      endsBy(['backup-end'], {
        backup: null,
        lastBackup: { id: 'b1', server: 'pg2', at: '2026-01-01T00:10:00.000Z', problem },
      });

    it('requests a backup, waits and reports completion', async () => {
      const ran = await type('backup orders', pair, ended(null));
      expect([ran.code, hasEvent(ran, 'backup')]).to.deep.equal([0, true]);
      expect(ran.text).to.include('Backup b1 completed on pg2 and passed verification.');
    });

    it('shows that a dump omits unlogged data', async () => {
      const backups = [{ ...DUMP, id: 'b1', because: 'requested by ada; omitted unlogged data' }];
      const ran = await type('backup orders', withReport(pair, 'pg2', { backups }), ended(null));
      expect(ran.text).to.include('b1: omitted unlogged data');
    });

    it('passes the options in the request', async () => {
      const ran = await type('backup orders --incremental --plain --max-rate 50MB --wait 1');
      expect(ran.state.backup?.request).to.include({
        ...{ method: 'base', incremental: true, format: 'plain', server: null },
        bytesPerSecondMax: 50 * 1024 ** 2,
      });
      expect(ran.text).to.match(
        /Timed out after 1 s waiting for the backup to complete: .*The operation continues/s,
      );
    });

    it('shows its own progress rather than an unrelated warning', async () => {
      const observation = { ...pair.observation, leadingSinceMs: pair.nowMs - 60_000 };
      const silent = withReport({ ...pair, observation }, 'pg2', null);
      const ran = await type('backup orders --server pg2 --wait 1', silent);
      expect(ran.text).to.include('the backup to complete: a base backup is waiting for pg2');
    });

    it("fails with the server's error message", async () => {
      const ran = await type('backup orders', pair, ended('disk full'));
      expect(ran.code).to.equal(1);
      expect(ran.text).to.include('Backup b1 failed: disk full');
    });

    it('can be cancelled', async () => {
      const underWay = withState(pair, { backup: { request: REQUEST, begun: null } });
      const ran = await type('backup orders --cancel', underWay);
      expect([ran.code, ran.state.backup]).to.deep.equal([0, null]);
      expect(ran.state.lastBackup?.problem).to.match(/called off by/);
      expect((await type('backup orders --cancel')).text).to.include('No backup is in progress.');
    });
  });

  describe('load', () => {
    const id = '20261121T050000Z';
    const holding = (method: 'base' | 'dump', server: string): ClusterSnapshot =>
      withReport(pair, server, { backups: [{ ...DUMP, id, method, omittedUnlogged: [] }] });
    const ended = (problem: string | null): Partial<World> =>
      becomes(({ load }) =>
        load === null
          ? {}
          : { load: null, lastLoad: { id: load.request.at, server: 'pg1', problem } },
      );

    it('requests the load after confirmation, waits and reports completion', async () => {
      const ran = await type(`load orders ${id} --replace`, holding('dump', 'pg1'), {
        ...ended(null),
        answer: 'app',
      });
      expect([ran.code, lastEvent(ran)]).to.deep.equal([0, 'load']);
      expect(ran.text).to.include('all changes made since the dump will be lost');
      expect(ran.text).to.include(`Loaded database app from backup ${id} on pg1.`);
    });

    it("loads a dump that is too old for the primary's report", async () => {
      const backups = Array.from({ length: 50 }, (_, n) => ({
        ...DUMP,
        id: `20261122T05${10 + n}00Z`,
      }));
      const load = async (protocol: number, flag = ''): Promise<unknown> => {
        let requiresAllRows: true | undefined;
        const finish = becomes(({ load: task }) => {
          if (task === null) return {};
          requiresAllRows = buildDumpLoadInstruction(task).requiresAllRows;
          return { load: null, lastLoad: { id: task.request.at, server: 'pg1', problem: null } };
        });
        const snapshot = withReport(pair, 'pg1', { backups, protocol });
        const { code } = await type(`load orders ${id} --yes${flag}`, snapshot, finish);
        return [code, requiresAllRows];
      };
      expect(await load(20)).to.deep.equal([0, true]);
      expect(await load(20, ' --accept-data-loss')).to.deep.equal([0, undefined]);
      // An earlier primary would not check the dump.
      expect(await load(19)).to.deep.equal([1, undefined]);
    });

    it('refuses to omit unlogged data unless the loss is accepted', async () => {
      const load = async (dump: Partial<BackupSummary>): Promise<string> => {
        const snapshot = withReport(pair, 'pg1', { backups: [{ ...DUMP, id, ...dump }] });
        const command = `load orders ${id} --replace --yes`;
        const { code, text, state } = await type(command, snapshot, ended(null));
        expect([code, state.lastLoad?.problem]).to.deep.equal(
          text.includes('unlogged') ? [1, undefined] : [0, null],
        );
        expect((await type(`${command} --accept-data-loss`, snapshot, ended(null))).code).to.equal(
          0,
        );
        return text;
      };
      const omitted = { database: 'app', count: 1, names: ['public.u'] };
      expect(await load({ omittedUnlogged: [omitted] })).to.match(/public\.u.*will be lost/s);
      expect(await load({})).to.include('If it was taken on a standby');
      expect(await load({ omittedUnlogged: [{ ...omitted, database: 'other' }] })).not.to.include(
        'unlogged',
      );
    });

    it('does nothing unless the name of the database is typed', async () => {
      const ran = await type(`load orders ${id}`, holding('dump', 'pg1'), { answer: 'yes' });
      expect([ran.code, ran.state.load]).to.deep.equal([1, null]);
    });

    it("fails with the server's error message", async () => {
      const ran = await type(`load orders ${id} --yes`, holding('dump', 'pg1'), ended('it exists'));
      expect(ran.code).to.equal(1);
      expect(ran.text).to.include('it exists');
    });

    for (const [name, situation, words] of [
      ['unknown', pair, /Backup 20261121T050000Z does not exist/],
      ['not a dump', holding('base', 'pg1'), /is a base backup of the whole server/],
      [
        'not on the primary yet',
        holding('dump', 'pg2'),
        /is stored on pg2 but not on the primary pg1/,
      ],
    ] as const) {
      it(`is refused for a backup that is ${name}`, async () => {
        const ran = await type(`load orders ${id} --yes`, situation);
        expect([ran.code, ran.state.load]).to.deep.equal([1, null]);
        expect(ran.text).to.match(words);
      });
    }
  });

  describe('restart', () => {
    const done = endsBy(['restart-next', 'restart-next', 'restart-next'], { restart: null });

    it('restarts the primary last and skips fenced servers', async () => {
      const trio = withState(
        withSpec(pair, {
          servers: ['pg1', 'pg2', 'pg3', 'pg4'].map((name, index) => ({
            name,
            node: { hostname: 'n1' },
            port: 5432 + index,
          })),
        }),
        { fenced: ['pg3'] },
      );
      const seen: (readonly string[])[] = [];
      const ran = await type('restart orders', trio, {
        acts: (situation) => {
          seen.push(situation.state?.restart?.servers ?? []);
          return done.acts(situation);
        },
      });
      expect(seen[0]).to.deep.equal(['pg2', 'pg4', 'pg1']);
      expect(ran.text).to.include('PostgreSQL has been restarted on pg2, pg4, pg1.');
    });

    it('restarts the primary as a standby with --switchover, and switches back', async () => {
      const ran = await type('restart orders --switchover', pair, { acts });
      expect(ran.text).to.include('PostgreSQL has been restarted on pg2, pg1.');
      expect(ran.state).to.include({ primary: 'pg1', term: pair.state!.term + 2, restart: null });
    });

    it('switches over although an earlier attempt interrupted writes', async () => {
      const attempt = { generation: 1, to: 'pg2', because: 'test', at: pair.now, attempts: 1 };
      const held = withState(pair, { abortedSwitchover: { ...attempt, hasCausedDowntime: true } });
      const ran = await type('restart orders --switchover', held, { acts });
      expect([ran.code, ran.state.term]).to.eql([0, pair.state!.term + 2]);
    });

    it('restarts a former primary with --switchover', async () => {
      const { state } = await type('restart orders --switchover', pair, { acts });
      let last = withState(pair, state);
      const ran = await type('restart orders pg2 --switchover', last, {
        acts: (situation) => (last = acts(situation)),
      });
      expect([ran.code, ran.state.term]).to.eql([0, state.term]);
      expect(last.observation.reports['pg2']?.report.restartedFor).to.be.a('string');
    });

    it('refuses --switchover without a candidate', async () => {
      const ran = await type('restart orders --switchover', withState(pair, { fenced: ['pg2'] }));
      expect([ran.code, ran.state.restart]).to.eql([1, null]);
      expect(ran.text).to.include('omit --switchover');
    });

    it('cancels a requested switchover restart, but not an automatic update', async () => {
      const rollout = { because: 'test', primary: 'switchover' } as const;
      for (const isRequested of [true, false]) {
        const restart = {
          id: 'r',
          servers: ['pg1'],
          rollout: { ...rollout, ...(isRequested ? { isRequested } : {}) },
        };
        const ran = await type('restart orders --cancel', withState(pair, { restart }));
        expect(ran.state.restart).to.eql(isRequested ? null : restart);
      }
    });

    it('restarts only the given server', async () => {
      const ran = await type('restart orders pg1', pair, done);
      expect([ran.code, hasEvent(ran, 'restart')]).to.deep.equal([0, true]);
      expect(ran.text).to.include('PostgreSQL has been restarted on pg1.');
    });

    it('explains on timeout that the restart continues', async () => {
      const ran = await type('restart orders --wait 60');
      expect(ran.code).to.equal(1);
      expect(ran.text).to.match(
        /Timed out after 60 s waiting for pg2, pg1 to restart: .*The operation continues/s,
      );
      expect(ran.state.restart?.servers).to.deep.equal(['pg2', 'pg1']);
    });

    it('stops waiting when a newer request replaces it', async () => {
      const other = becomes(() => ({ restart: { id: 'other', servers: ['pg1'] } }));
      const ran = await type('restart orders', pair, other);
      expect(ran.text).to.include('the restart was superseded by a newer restart request');
    });
  });

  describe('promote', () => {
    const done = becomes(({ primary, request, term, lastChange }) =>
      request === null
        ? {}
        : {
            term: term + 1,
            primary: request.to,
            request: null,
            lastChange: {
              ...lastChange!,
              kind: 'switchover',
              from: primary,
              to: request.to,
              writeGapMs: 87,
            },
          },
    );

    it('requests a switchover, waits and prints the change to commit', async () => {
      const ran = await type('promote orders pg2', pair, done);
      expect(ran.code).to.equal(0);
      expect(ran.text).to.include(
        'pg2 is now the primary of orders (switchover pg1 → pg2, write downtime 87 ms, no data lost).\n' +
          'To make the change permanent, update the cluster file: primary: pg2\n' +
          'Switch back with: pgswarm promote orders pg1',
      );
      expect([ran.state.primary, lastEvent(ran)]).to.deep.equal(['pg2', 'promote']);
    });

    it('promotes a server without its own data on shared storage', async () => {
      const shared = withSpec(pair, { sharedStorage: { path: '/mnt' } });
      const lone = withState(shared, { volumes: { pg1: { volumeId: 'a' } } });
      const { code, state } = await type('promote orders pg2', lone, done);
      expect([code, state.primary]).to.deep.equal([0, 'pg2']);
    });

    it('suggests no commit if the spec already names the new primary', async () => {
      const ran = await type('promote orders pg2', withSpec(pair, { primary: 'pg2' }), done);
      expect(ran.text).to.include('already declares this primary, so you do not need to update it');
    });

    it('explains the risks before recording a forced promotion', async () => {
      const written: unknown[] = [];
      const ran = await type(
        'promote orders pg2 --accept-data-loss --primary-is-dead',
        primaryGone(),
        {
          answer: 'pg2',
          acts: (situation) => {
            if (situation.state?.request != null) written.push(situation.state.request);
            return done.acts(situation);
          },
        },
      );
      expect(ran.code).to.equal(0);
      expect(ran.text.replaceAll(/\n {2}/g, ' ')).to.match(
        /pg2 has received WAL up to 0\/3000000\.\n- The last known LSN on pg1 is 0\/3001000, which is 4\.0 kB ahead of pg2\.\n- pg1 last reported 12 s ago\./,
      );
      expect(ran.text.replaceAll(/\s+/g, ' ')).to.include('this will cause split-brain');
      expect(written[0]).to.deep.include({ to: 'pg2', acceptsLoss: true, primaryIsDead: true });
      expect(written[0]).to.include({ waitMs: 60_000 });
    });

    it('describes the synchronous guarantee', async () => {
      const guaranteed = (names: readonly string[]) =>
        withState(primaryGone(), {
          sync: { wanted: null, barrier: null, guaranteed: { number: 1, names } },
        });
      const text = async (names: readonly string[]): Promise<string> =>
        (await type('promote orders pg2 --accept-data-loss', guaranteed(names))).text.replaceAll(
          /\s+/g,
          ' ',
        );
      expect(await text(['pg2'])).to.include('pg2 has every acknowledged commit.');
      expect(await text(['pg2', 'pg3'])).to.include(
        'some acknowledged commits may be missing on pg2',
      );
    });

    it('is allowed while a failover has no candidate', async () => {
      const situation = withState(primaryGone(), { change: electing });
      const ran = await type('promote orders pg2 --accept-data-loss --yes', situation, {
        acts: (now) => withState(done.acts(now), { change: null }),
      });
      expect(ran.code).to.equal(0);
    });

    it('says that a failover continues after the request is withdrawn', async () => {
      const situation = withState(primaryGone(), { change: electing });
      const ran = await type('promote orders pg2 --wait 5', situation);
      expect([ran.code, ran.state.request]).to.deep.equal([1, null]);
      expect(ran.text).to.include('but a failover is in progress and may still promote a server');
    });

    it('withdraws the request on timeout', async () => {
      const ran = await type('promote orders pg2 --wait 5', withReport(pair, 'pg2', null));
      expect(ran.code).to.equal(1);
      expect(ran.text).to.match(
        /after 5 s waiting for pg2 to become the primary of orders: .*the request has been withdrawn\.$/s,
      );
      expect(ran.state.request).to.equal(null);
      expect(ran.isWoken).to.equal(true);
    });

    it('withdraws the request if the switchover stays blocked', async () => {
      const late = withReport(pair, 'pg1', {
        postgres: {
          ...pair.observation.reports['pg1']!.report.postgres,
          lsn: '0/9000000',
        } as never,
      });
      const ran = await type('promote orders pg2', late);
      expect([ran.code, ran.state.request]).to.deep.equal([1, null]);
      expect(ran.text).to.match(/exceeds switchover\.maxLag .* the request has been withdrawn\.$/s);
      expect(ran.text).not.to.include('after 60 s');
    });

    it('tolerates a transient Docker error', async () => {
      const made = { ...(await world(pair)), ...done };
      const output = recordingOutput();
      const ports = portsOf(made, output);
      const access = ports.connect();
      let looks = 0;
      const observe: typeof access.observe = (cluster) => {
        looks += 1;
        if (looks === 2) {
          return Promise.reject(new OperatingError('transient', 'DockerSilent', 'no answer yet'));
        }
        return access.observe(cluster);
      };
      const connect = () => ({ ...access, observe });
      expect(await runCli(['promote', 'orders', 'pg2'], { ...ports, connect })).to.equal(0);
      expect(output.text()).to.match(/no answer yet\n.*pg2 is now the primary of orders/s);
    });

    it('withdraws the request if no candidate can be elected', async () => {
      const stuck = becomes(({ request }) => (request === null ? {} : { change: electing }));
      const ran = await type('promote orders pg2', pair, stuck);
      expect([ran.code, ran.state.request]).to.deep.equal([1, null]);
    });

    it("does not withdraw another user's request", async () => {
      const theirs = becomes(({ request }) =>
        request === null ? {} : { request: { ...request, by: 'grace', at: 'later' } },
      );
      const ran = await type('promote orders pg2', withReport(pair, 'pg2', null), theirs);
      expect([ran.code, ran.state.request?.by]).to.deep.equal([1, 'grace']);
    });

    it('does not withdraw the request once the switchover has started', async () => {
      const begun = becomes(({ request }) => (request === null ? {} : { change: switching }));
      const ran = await type('promote orders pg2 --wait 5', pair, begun);
      expect(ran.text).to.match(
        /after 5 s .*The operation continues in the background\. See: pgswarm why orders/s,
      );
      expect(ran.state.request?.to).to.equal('pg2');
    });

    const refusal = {
      generation: 1,
      to: 'pg2',
      because: 'pg2 did not catch up within 10 s',
      at: '2026-01-01T00:11:00.000Z',
      attempts: 1,
    };

    it('reports why the operator aborted the switchover', async () => {
      const given = becomes(({ request }) =>
        request === null ? {} : { abortedSwitchover: refusal },
      );
      const ran = await type(
        'promote orders pg2',
        withState(pair, { abortedSwitchover: refusal }),
        given,
      );
      expect([ran.code, ran.state.request]).to.deep.equal([1, null]);
      expect(ran.text).to.include('the switchover was aborted: pg2 did not catch up within 10 s');
    });

    it('ignores an earlier aborted switchover', async () => {
      const ran = await type(
        'promote orders pg2',
        withState(pair, { abortedSwitchover: refusal }),
        done,
      );
      expect([ran.code, ran.state.abortedSwitchover]).to.deep.equal([0, null]);
    });

    it('withdraws a pending request when given the current primary', async () => {
      const request = {
        to: 'pg2',
        at: '',
        by: 'ada',
        waitMs: 3_600_000,
        acceptsLoss: false,
        primaryIsDead: false,
      };
      const ran = await type('promote orders pg1', withState(pair, { request }));
      expect([ran.code, ran.state.request]).to.deep.equal([0, null]);
      expect(ran.text).to.include('The request to promote pg2 has been withdrawn');
    });

    it('waits for a new operator leader', async () => {
      const made = { ...(await world(pair)), ...done };
      const output = recordingOutput();
      const ports = portsOf(made, output);
      const access = ports.connect();
      let questions = 0;
      const cluster: typeof access.operator.cluster = (name) => {
        questions += 1;
        if (questions < 4) {
          return Promise.reject(new OperatingError('transient', 'NoLeader', 'no operator leader'));
        }
        return access.operator.cluster(name);
      };
      const connect = () => ({ ...access, operator: { ...access.operator, cluster } });
      expect(await runCli(['promote', 'orders', 'pg2'], { ...ports, connect })).to.equal(0);
      expect(output.text()).to.match(/no operator leader\n.*pg2 is now the primary of orders/s);
    });

    it('fails without an operator', async () => {
      const ran = await type('promote orders pg2', pair, { situation: null });
      expect([ran.code, ran.state.request]).to.deep.equal([1, null]);
    });
  });

  describe('a state record update', () => {
    it('is retried after a conflict', async () => {
      const store = await conflictingStore(2);
      const ran = await type('pause orders', pair, { store });
      expect([ran.code, ran.state.paused?.since]).to.deep.equal([0, '2026-01-01T00:12:00.000Z']);
    });

    it('fails if conflicts persist', async () => {
      const ran = await type('pause orders', pair, { store: await conflictingStore(Infinity) });
      expect([ran.code, ran.state.paused]).to.deep.equal([1, null]);
      expect(ran.text).to.include('Try again');
    });

    it('accepts a record from an earlier version', async () => {
      const { fenced: _, ...old } = pair.state!;
      const ran = await type('fence orders pg2', { ...pair, state: old as ClusterState });
      expect(ran.state.fenced).to.deep.equal(['pg2']);
    });
  });
});

/** Returns a store in which the first `times` state updates conflict with another write. */
async function conflictingStore(times: number): Promise<MemoryStore> {
  const { store } = await world(pair);
  let left = times;
  const update = store.update.bind(store);
  store.update = async <T>(record: StoredRecord<unknown>, value: T): Promise<StoredRecord<T>> => {
    if (record.name === stateRecordName('orders') && left > 0) {
      left -= 1;
      await update((await store.read(record.name))!, record.value);
    }
    return update(record, value);
  };
  return store;
}
