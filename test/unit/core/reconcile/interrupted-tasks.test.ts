/** Interrupts every kind of backup, drill and preview at every stage, and runs the real rules. */
import { expect } from 'chai';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { findTaskResult } from '../../../../src/core/reconcile/request-outcome';
import {
  buildScratchRestoreRequest,
  ZERO_RESTORE_DURATIONS,
} from '../../../../src/core/backups/restore/scratch-restore';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import {
  running,
  settle,
  stoppedReport,
  withReport,
  withSpec,
  withState,
} from '../../../support/world';
import { buildBackupWarnings } from '../../../../src/core/backups/interruptions';
import { buildBackupRequest } from '../../../../src/core/backups/backup';
import { recordTaskRequest } from '../../../../src/core/reconcile/transitions/tasks';
import { decide } from '../../../../src/core/reconcile/decide';

const KINDS = ['base', 'snapshot', 'dump', 'drill', 'preview'] as const;
type Kind = (typeof KINDS)[number];
const isScratch = (kind: Kind) => kind === 'drill' || kind === 'preview';

const pair = running();
const calm = (world: ClusterSnapshot) => settle(world).situation;
const taskOf = ({ state }: ClusterSnapshot) => state!.backup ?? state!.scratchRestore;
const viewOf = (world: ClusterSnapshot) => buildClusterView(world, world.state!);

function request(kind: Kind, server: string | null, more = {}): ClusterSnapshot {
  const common = { server, by: 'ann', at: pair.now };
  const requested = isScratch(kind)
    ? buildScratchRestoreRequest({ ...common, kind })
    : buildBackupRequest({ ...common, ...more, method: kind });
  return withState(pair, recordTaskRequest(pair.state!, requested));
}

/** Lets the assigned server report on its task, if it is reachable and has received the order. */
function work(world: ClusterSnapshot, state: 'running' | 'done' | 'failed'): ClusterSnapshot {
  const view = viewOf(world);
  const server = view.servers.find(({ name }) => name === taskOf(world)?.begun?.server);
  if (server?.report == null) return world;
  const { backup, scratchRestore } = buildAssignment(view, server);
  const problem =
    state === 'failed' ? ({ reason: 'DrillFailed', message: 'disconnected' } as const) : null;
  const outcome = { backup: null, restoredTo: null, durations: ZERO_RESTORE_DURATIONS, problem };
  return withReport(world, server.name, {
    backup: backup && { id: backup.id, state, words: state },
    scratchRestore: scratchRestore && {
      id: scratchRestore.id,
      state: state === 'running' ? state : 'ended',
      words: state,
      outcome,
    },
  });
}

function aMinuteLater(world: ClusterSnapshot): ClusterSnapshot {
  const [nowMs, now] = [
    world.nowMs + 60_000,
    new Date(Date.parse(world.now) + 60_000).toISOString(),
  ];
  const observation = {
    ...world.observation,
    swarm: { ...world.observation.swarm!, seenAtMs: nowMs },
  };
  return Object.keys(observation.reports).reduce<ClusterSnapshot>(
    (each, name) => withReport(each, name, {}),
    { ...world, observation, nowMs, now },
  );
}

const STAGES = {
  requested: (world: ClusterSnapshot) => world,
  assigned: calm,
  running: (world: ClusterSnapshot) => work(calm(world), 'running'),
};
const OUTAGES = {
  lost: (world: ClusterSnapshot) => withReport(world, 'pg2', null),
  fenced: (world: ClusterSnapshot) => withState(world, { fenced: ['pg2'] }),
};
const promote = (world: ClusterSnapshot) =>
  calm(
    withState(aMinuteLater(world), {
      request: {
        to: 'pg2',
        at: world.now,
        by: 'ann',
        waitMs: 3_600_000,
        acceptsLoss: false,
        primaryIsDead: false,
      },
    }),
  );

const cases = KINDS.flatMap((kind) =>
  [null, 'pg1', 'pg2'].flatMap((server) =>
    (isScratch(kind) ? [{}] : [{}, { schedule: 'nightly' }, { retries: 2 }]).flatMap((origin) =>
      Object.entries(STAGES).map(([stage, reach]) => ({
        kind,
        stage,
        name: `${stage} ${kind} on ${server ?? 'any server'} ${JSON.stringify(origin)}`,
        start: () => reach(request(kind, server, origin)),
      })),
    ),
  ),
);

describe('an interrupted backup, drill or preview', function () {
  this.timeout(60_000);

  for (const [name, happen] of Object.entries(OUTAGES)) {
    it(`does not stop the schedule if the standby is ${name}`, () => {
      const often = { schedule: '* * * * *', timeZone: 'UTC', server: null };
      const schedule = {
        ...often,
        name: 'often',
        method: 'base',
        incremental: false,
        suspend: false,
      } as const;
      const stuck = cases.filter(({ kind, start }) => {
        const more = isScratch(kind)
          ? { drill: { ...often, query: null } }
          : { schedules: [schedule] };
        let world = withSpec(happen(start()), { backup: { ...pair.record.spec.backup, ...more } });
        for (let minute = 0; minute < 6; minute += 1) {
          world = calm(world);
          const task = taskOf(world);
          if (task?.begun?.server === 'pg1' && task.request.by !== 'ann') return false;
          world = aMinuteLater(work(world, task?.begun?.server === 'pg1' ? 'done' : 'failed'));
        }
        return true;
      });
      expect(stuck.map((each) => each.name)).to.eql([]);
    });
  }

  it('is repeated after a switchover, and its command finds the result', () => {
    const lost = cases.filter(({ kind, stage, start }) => {
      if (stage !== 'running') return false;
      const before = start();
      let world = promote(before);
      expect(world.state!.primary).to.equal('pg2');
      const { server, order } = taskOf(before)!.begun!;
      if (taskOf(world)?.begun?.order.id === order.id) {
        // PostgreSQL would reject this backup only at its end.
        if (server === 'pg2' && ['base', 'snapshot'].includes(kind)) return true;
        world = calm(work(world, 'failed'));
      }
      const current = calm(work(world, 'done')).state!;
      const result =
        current.lastDrill ??
        current.lastPreview ??
        findTaskResult({ pending: before.state!, current }, 'backup');
      return result?.problem !== null || result.id === order.id;
    });
    expect(lost.map((each) => each.name)).to.eql([]);
  });

  describe('on a standby that cannot replay the latest commits', () => {
    const giveUp = (world: ClusterSnapshot) => {
      const { id } = taskOf(world)!.begun!.order;
      const backup = { id, state: 'given up', words: 'it lags' } as const;
      return calm(withReport(aMinuteLater(world), 'pg2', { backup }));
    };

    for (const origin of [{}, { schedule: 'nightly' }, { isAutomatic: true, retries: 2 }]) {
      it(`moves to the primary, given ${JSON.stringify(origin)}`, () => {
        const before = calm(request('base', null, origin));
        expect(taskOf(before)?.begun?.server).to.equal('pg2');
        const current = calm(work(giveUp(before), 'done')).state!;
        expect(findTaskResult({ pending: before.state!, current }, 'backup')).to.include({
          server: 'pg1',
          problem: null,
        });
      });
    }

    it('fails if the request names that standby', () => {
      const { backup, lastBackup } = giveUp(calm(request('base', 'pg2'))).state!;
      expect(backup).to.equal(null);
      expect(lastBackup?.problem).to.equal('it lags. Name a different server, or none');
    });

    it('waits longer for a named standby, and for its delay', () => {
      const timeoutOf = (world: ClusterSnapshot) =>
        calm(world).state!.backup?.begun?.order.replayTimeoutMs;
      const delayed = { replication: 'streaming', hotStandby: true, applyDelayMs: 60_000 } as const;
      const servers = pair.record.spec.servers.map((each) =>
        each.name === 'pg2' ? { ...each, delayed } : each,
      );
      expect(timeoutOf(request('base', null))).to.equal(7000);
      expect(timeoutOf(request('base', 'pg2'))).to.equal(600_000);
      expect(timeoutOf(withSpec(request('base', 'pg2'), { servers }))).to.equal(660_000);
    });
  });

  it('fails after three repetitions', () => {
    const world = STAGES.running(request('base', null, { interrupted: ['a', 'b', 'c'] }));
    expect(promote(world).state!.lastBackup?.problem).to.equal('pg2 was promoted');
  });

  it('is named before a promotion that will end it', () => {
    const warn = (kind: Kind, server: string) =>
      buildBackupWarnings(viewOf(calm(request(kind, server))), 'pg2').join();
    expect(warn('base', 'pg2')).to.match(/base backup \w+Z on pg2/);
    expect(warn('dump', 'pg1')).to.match(/dump backup \w+Z on pg1/);
    expect(warn('dump', 'pg2')).to.equal('');
  });

  it('is not repeated if it fails for a different reason', () => {
    for (const kind of KINDS) {
      expect(taskOf(calm(work(calm(request(kind, null)), 'failed'))), kind).to.equal(null);
    }
  });

  it('is repeated when a paused cluster is resumed', () => {
    for (const kind of KINDS) {
      const postgres = stoppedReport('shut down in recovery');
      const down = withReport(calm(request(kind, 'pg2')), 'pg2', { postgres });
      const paused = withState(down, { paused: { by: 'ann', since: pair.now } });
      expect(decide(paused).steps, kind).to.eql([]);
      expect(decide(down).rule, kind).to.match(/-again$/);
    }
  });

  it('is repeated if it fails while PostgreSQL is down, unless it runs its own server', () => {
    for (const kind of KINDS) {
      const failed = work(calm(request(kind, 'pg2')), 'failed');
      const postgres = stoppedReport('shut down in recovery');
      const { rule } = decide(withReport(failed, 'pg2', { postgres }));
      expect(rule, kind).to.equal(isScratch(kind) ? 'rehearsal-end' : 'backup-again');
    }
  });

  it('continues while its server is silent for a minute', () => {
    const before = STAGES.running(request('base', null));
    const silent = withReport({ ...before, nowMs: before.nowMs + 60_000 }, 'pg1', {});
    expect(taskOf(calm(silent))).to.eql(taskOf(before));
  });
});
