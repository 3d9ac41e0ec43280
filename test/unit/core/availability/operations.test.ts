/** Checks the table of conflicts, and that the commands and the rules follow it. */
import { expect } from 'chai';
import sinon from 'sinon';
import { FileLoadRegistration } from '../../../../src/cli/load-file/registration';
import { runCli } from '../../../../src/cli/main';
import { awaitOperatorReplacement } from '../../../../src/cli/operator/conflicts';
import { FILE_LOAD_RENEWAL_MS } from '../../../../src/core/backups/load';
import { decide, RULES } from '../../../../src/core/reconcile/decide';
import { topologyKey } from '../../../../src/core/availability/failover/placement';
import { stateRecordName } from '../../../../src/core/base/names';
import { listOperations } from '../../../../src/core/availability/operations/active';
import { findRefusal, findWait } from '../../../../src/core/availability/operations/conflicts';
import { type OperationKind, type RequestKind } from '../../../../src/core/model/types/operations';
import { buildOperationStatuses } from '../../../../src/core/reporting/operation-status';
import { CONFLICTS } from '../../../../src/core/availability/operations/table';
import { activeRecloneId } from '../../../../src/core/availability/replication/reclone';
import { activeRestartId } from '../../../../src/core/availability/restarts/gate';
import { getRecordTermHistory } from '../../../../src/core/availability/outdated-state/lineage';
import { type ClusterSnapshot, type ClusterView } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type ClusterState } from '../../../../src/core/model/state';
import { findCancellation } from '../../../../src/core/reconcile/transitions/cancellation';
import {
  requestUpgradeBackup,
  requestUpgradeUndo,
} from '../../../../src/core/reconcile/transitions/major-upgrade';
import {
  beginRestore,
  recordRestoreRequest,
} from '../../../../src/core/reconcile/transitions/restore';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import { failureOf } from '../../../support/failure';
import { DUMP, FOLLOWING, idle, RUNNING } from '../../../support/operations';
import { NOW_MS, running, spec, withReport, withSpec, withState } from '../../../support/world';
import { findServiceDrifts } from '../../../../src/core/swarm/services/drift';

const viewOf = (situation: ClusterSnapshot): ClusterView =>
  buildClusterView(situation, situation.state!);
const acts = (id: string) => (view: ClusterView) =>
  (RULES.find((rule) => rule.id === id)!.evaluate(view)?.steps.length ?? 0) > 0;
const NONE = { cpus: 0, memoryBytes: 0 };
const resources = { limits: { cpus: 0, memoryBytes: 2 ** 31 }, reservations: NONE };

/** Runs a command while the operator is idle. Returns the first state that it wrote, if any. */
async function submit(command: string, situation: ClusterSnapshot) {
  const made = await world(situation);
  const update = sinon.spy(made.store, 'update');
  const output = recordingOutput();
  const code = await runCli(command.split(' '), portsOf(made, output));
  const written = update.args.find(([{ name }]) => name === stateRecordName('orders'))?.[1];
  return { code, text: output.text(), state: written as ClusterState | undefined };
}

interface Command {
  readonly text: string;
  /** Whether the operator carries out the request now. Absent if it takes effect at once. */
  readonly begins?: (view: ClusterView) => boolean;
}

const COMMANDS: Partial<Record<RequestKind, Command>> = {
  promote: { text: 'promote orders pg2 --wait 1', begins: acts('switchover-begin') },
  restart: {
    text: 'restart orders pg2 --wait 1',
    begins: (view) =>
      activeRestartId(view, view.servers[1]!) !== null || acts('service-update')(view),
  },
  reclone: {
    text: 'reclone orders pg2 --replace-data --yes',
    // Reclones run one at a time.
    begins: (view) => view.servers.some((server) => activeRecloneId(view, server) !== null),
  },
  backup: { text: 'backup orders --wait 1', begins: acts('backup-begin') },
  drill: { text: 'drill orders --wait 1', begins: acts('rehearsal-begin') },
  load: { text: `load orders ${DUMP.id} --replace --yes --wait 1`, begins: acts('load-begin') },
  restore: { text: 'restore orders --latest --yes --wait 1' },
  cutover: { text: 'cutover orders --yes --wait 1', begins: acts('cutover-begin') },
  pause: { text: 'pause orders' },
  fence: { text: 'fence orders pg3 --yes' },
};

const everyPhase = Object.entries(RUNNING).flatMap(([kind, situations]) =>
  situations.map((situation) => {
    const operations = listOperations(viewOf(situation));
    const operation = operations.find((each) => each.kind === kind)!;
    return { name: `${kind} ${operation.phase ?? ''}`.trim(), situation, operations, operation };
  }),
);

describe('the table of conflicts', () => {
  it('is checked against a running operation of every kind', () => {
    expect(everyPhase.filter(({ operation }) => operation.stage !== 'running')).to.deep.equal([]);
  });

  for (const [row, command] of Object.entries(COMMANDS)) {
    const request = { kind: row as RequestKind, server: 'pg3' };
    it(`decides \`${command.text}\` in every phase of every operation`, async () => {
      for (const { name, operations, ...each } of everyPhase) {
        const needsImport = row === 'cutover' && each.situation.state!.import === null;
        const situation = needsImport
          ? withState(each.situation, { import: FOLLOWING })
          : each.situation;
        const { code, text, state } = await submit(command.text, situation);
        const refusal = findRefusal(request, operations);
        if (refusal !== null) {
          expect([code, state], name).to.deep.equal([1, undefined]);
          expect(text, name).to.include(refusal.operation.cancel);
          continue;
        }
        // An accepted restore has no other recovery target, and a pause is not repeated.
        const isSettled = name === `${row} promoting` || (row === 'pause' && name === row);
        expect(state === undefined, `${name}: ${text}`).to.equal(isSettled);
        if (command.begins === undefined) continue;
        const view = viewOf({ ...situation, state: state! });
        const wait = findWait(request, operations);
        expect(command.begins(view), name).to.equal(wait === null);
        const waits = buildOperationStatuses(view).flatMap(({ waitsFor }) => waitsFor ?? []);
        if (wait !== null) expect(waits, name).to.include(wait.operation.description);
      }
    });
  }

  for (const { kind, edit, rule } of [
    { kind: 'switchover', edit: { primary: 'pg2' }, rule: 'switchover-begin' },
    { kind: 'update', edit: { resources }, rule: 'service-update' },
  ] as const) {
    it(`decides a ${kind} that an edit causes in every phase of every operation`, () => {
      // A paused cluster evaluates its rules, but `decide` takes no step.
      for (const { name, situation, operations } of everyPhase.filter(
        (each) => each.name !== 'pause',
      )) {
        const edited = viewOf(withSpec(situation, edit));
        // A requested restart replaces the container of its own server.
        const isOwn = kind === 'update' && name === 'restart';
        // The target of a switchover first gets the secret of an import.
        const isUpdatedFirst = kind === 'switchover' && findServiceDrifts(edited).length > 0;
        const isAllowed = findWait({ kind }, operations) === null && !isUpdatedFirst;
        expect(acts(rule)(edited), name).to.equal(isOwn || isAllowed);
      }
    });
  }

  it('has no cycle of waits', () => {
    // Only a request that waits for queued ones can close a cycle, because running operations end.
    const rows = Object.entries(CONFLICTS);
    const waitsForQueued = (row: string): readonly string[] =>
      Object.entries(rows.find(([name]) => name === row)?.[1] ?? {}).flatMap(([column, cell]) =>
        cell.verdict === 'wait' && cell.includesQueued === true ? [column] : [],
      );
    const visit = (path: readonly string[]): void => {
      for (const next of waitsForQueued(path.at(-1)!)) {
        expect(path).to.not.include(next);
        visit([...path, next]);
      }
    };
    for (const [row] of rows) visit([row]);
    // These count as running until they must wait, so no two of them may wait for each other.
    const resumable = ['reclone', 'restart', 'update'] as const;
    for (const [index, kind] of resumable.entries()) {
      const later = resumable.slice(index).map((other) => CONFLICTS[kind][other].verdict);
      expect(later).to.not.include.oneOf(['wait', 'refuse']);
    }
  });

  it('never delays a failover', () => {
    const failover = { ...spec().failover, mode: 'automatic' } as const;
    const silent = ['pg2', 'pg3'].reduce(
      (before, server) => {
        const { postgres } = before.observation.reports[server]!.report;
        return withReport(before, server, { postgres: { ...postgres, receiver: null } as never });
      },
      withReport(running({ failover, servers: idle.record.spec.servers }), 'pg1', null),
    );
    const lease = {
      grants: [{ endsAtMs: NOW_MS - 1 }],
      primaryTaskSinceMs: NOW_MS - 60_000,
    };
    const failed = { ...silent, observation: { ...silent.observation, ...lease } };
    const kinds: readonly OperationKind[] = [
      'update',
      'restart',
      'reclone',
      'backup',
      'drill',
      'load',
      'fileLoad',
      'import',
    ];
    for (const situation of kinds.flatMap((kind) => RUNNING[kind])) {
      const { restart, reclones, backup, scratchRestore, load, fileLoads } = situation.state!;
      const busy = withState(failed, {
        restart,
        reclones,
        backup,
        scratchRestore,
        load,
        fileLoads,
      });
      expect(decide(busy).rule).to.equal('failover-begin');
    }
  });

  it('holds up only the restart of the primary during a load', () => {
    const restartId = (server: string): string | null => {
      const view = viewOf(withState(RUNNING.load[0]!, { restart: { id: 'r', servers: [server] } }));
      return activeRestartId(
        view,
        view.servers.find(({ name }) => name === server)!,
      );
    };
    expect(['pg1', 'pg3'].map(restartId)).to.deep.equal([null, 'r']);
  });

  it('holds up a planned switchover and a new operator leader during a load', () => {
    for (const situation of [...RUNNING.load, ...RUNNING.fileLoad]) {
      expect(acts('switchover-begin')(viewOf(withSpec(situation, { primary: 'pg2' })))).to.equal(
        false,
      );
      expect(topologyKey(viewOf(situation))).to.equal(null);
    }
    expect(topologyKey(viewOf(idle))).to.not.equal(null);
  });
});

describe('a rolling update of containers', () => {
  const required = running({
    replication: { synchronous: { mode: 'any', number: 1, durability: 'required' } },
  });
  const problem = { reason: 'OutOfMemory', message: 'out of memory' } as const;

  it('does not stop the only required standby for an edit', () => {
    expect(decide(withSpec(required, { resources }))).to.include({ rule: 'update-postponed' });
  });

  it('stops that standby for a new image', () => {
    expect(acts('service-update')(viewOf(withSpec(required, { image: 'own:new' })))).to.equal(true);
    expect(acts('service-update')(viewOf(withState(required, { image: 'pgswarm:new' })))).to.equal(
      true,
    );
  });

  it('waits for a backup, unless the server has failed', () => {
    const edited = withSpec(RUNNING.backup[0]!, { resources });
    expect(decide(edited).steps).to.deep.equal([]);
    expect(decide(withReport(edited, 'pg3', { problem })).because).to.include(
      'the service for pg3 differs',
    );
  });

  it('repairs a failed server although its restart is waiting', () => {
    const [loading] = RUNNING.load as [ClusterSnapshot];
    const waiting = withState(loading, { restart: { id: 'r', servers: ['pg1'] } });
    const failed = withReport(withSpec(waiting, { resources }), 'pg3', { problem });
    expect(decide(failed).because).to.include('the service for pg3 differs');
  });

  it('does not hold up backups once it is stuck', () => {
    const [updating] = RUNNING.update as [ClusterSnapshot];
    const requested = withState(updating, requestUpgradeBackup(updating.state!, null, idle.now));
    expect(acts('backup-begin')(viewOf(requested))).to.equal(false);
    expect(acts('backup-begin')(viewOf(withReport(requested, 'pg3', { problem })))).to.equal(true);
  });
});

describe('a cancelled request', () => {
  const backingUp = RUNNING.backup[0]!.state!;
  const reasonIn = (state: ClusterState): string | null =>
    findCancellation(state, 'backup', backingUp.backup!.request.at);

  it('names the restore or the undo that ended it', () => {
    const { wanted: _, current: order } = RUNNING.restore[0]!.state!.restore!;
    const restoring = beginRestore(recordRestoreRequest(backingUp, order!), order!, idle.now);
    expect([restoring.backup, reasonIn(restoring)]).to.deep.equal([
      null,
      'an in-place restore began',
    ]);
    const { majorUpgrade } = RUNNING.undecidedUpgrade[0]!.state!;
    const undoing = requestUpgradeUndo(
      { ...backingUp, majorUpgrade: majorUpgrade! },
      { by: 'ann', primaryIsDead: false },
    );
    expect(reasonIn(undoing)).to.include('ann requested that the major upgrade be undone');
  });

  it('is ended by the command that the status prints', async () => {
    for (const kind of ['restart', 'reclone', 'backup', 'drill', 'fileLoad', 'cutover'] as const) {
      const situation = RUNNING[kind][0]!;
      const { cancel } = buildOperationStatuses(viewOf(situation)).find(
        (each) => each.kind === kind,
      )!;
      const { state } = await submit(cancel.replace(/^.*: pgswarm /, ''), situation);
      const left = listOperations(viewOf({ ...situation, state: state! })).map((each) => each.kind);
      expect(left, kind).to.not.include(kind);
    }
  });
});

describe('a request that must survive a rollback', () => {
  it('advances the revision that the servers store', async () => {
    for (const command of ['pause orders', 'fence orders pg2', 'password orders app --rotate']) {
      const { state } = await submit(command, idle);
      const revisions = [idle.state!, state!].map((each) => getRecordTermHistory(each).revision);
      expect(revisions[1], command).to.equal(revisions[0]! + 1);
    }
  });
});

describe('the load of a file', () => {
  afterEach(() => sinon.restore());

  async function register(situation: ClusterSnapshot) {
    const made = await world(situation);
    const ports = portsOf(made, recordingOutput());
    const read = async (): Promise<ClusterState> =>
      (await made.store.read<ClusterState>(stateRecordName('orders')))!.value;
    return { ports, read, registration: new FileLoadRegistration(ports, 'orders') };
  }

  it('is recorded while it runs, and learns at its next renewal that it was cancelled', async () => {
    const clock = sinon.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const { ports, read, registration } = await register(idle);
    await registration.begin(5);
    expect((await read()).fileLoads).to.deep.equal([
      { id: registration.id, by: 'ada', hasBegun: true },
    ]);
    await runCli(['load', 'orders', '--cancel'], ports);
    registration.throwIfCancelled();
    clock.tick(FILE_LOAD_RENEWAL_MS);
    await registration.end('ended');
    expect(() => registration.throwIfCancelled()).to.throw('because ada cancelled it');
    expect((await read()).fileLoads).to.deep.equal([]);
  });

  it('waits for a switchover', async () => {
    const { read, registration } = await register(RUNNING.switchover[0]!);
    const { message } = await failureOf(registration.begin(3));
    expect(message).to.include('a switchover from pg1 to pg3 is in progress');
    expect((await read()).fileLoads[0]?.hasBegun).to.equal(false);
    await registration.end('failed');
    expect((await read()).fileLoads).to.deep.equal([]);
  });
});

describe('replacing the operators', () => {
  async function replace(situation: ClusterSnapshot): Promise<string> {
    const output = recordingOutput();
    await awaitOperatorReplacement(portsOf(await world(situation), output));
    return output.text();
  }

  it('waits for a switchover, but not forever', async () => {
    expect(await replace(RUNNING.switchover[0]!)).to.match(
      /waiting because .*Continuing although/s,
    );
  });
});
