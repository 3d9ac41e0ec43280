/** A command that waits reports the result of its own request, and never that of a different one. */
import { expect } from 'chai';
import { runCli } from '../../../../src/cli/main';
import {
  DRILL_RECOVERY_TARGET,
  ZERO_RESTORE_DURATIONS,
} from '../../../../src/core/backups/restore/scratch-restore';
import { type ClusterState } from '../../../../src/core/model/state';
import { recordBackupResult } from '../../../../src/core/reconcile/transitions/backups';
import { requestUpgradeBackup } from '../../../../src/core/reconcile/transitions/major-upgrade';
import { markServerRestarted } from '../../../../src/core/reconcile/transitions/maintenance';
import { endRestore } from '../../../../src/core/reconcile/transitions/restore';
import { appendClusterEvent } from '../../../../src/core/reconcile/transitions/roles';
import { cancelPendingWork } from '../../../../src/core/reconcile/transitions/rollback';
import { acts, portsOf, recordingOutput, world } from '../../../support/cli-ports';
import { running, withReport, withState } from '../../../support/world';
import { cancelOperations } from '../../../../src/core/reconcile/transitions/cancellation';
import { type Reason } from '../../../../src/core/base/reasons';

const cancelDrill = (state: ClusterState): ClusterState =>
  cancelOperations(state, ['drill'], 'ann cancelled it');

type Step = (state: ClusterState) => ClusterState;

const EARLIER = '2026-01-01T00:05:00.000Z';
const LATER = '2026-01-01T00:13:00.000Z';
const resultOf = (id: string, at = LATER) => ({ id, server: 'pg2', at, problem: null });
const drillOf = (id: string, at = LATER) => ({
  ...resultOf(id, at),
  backup: 'b1',
  restoredTo: { lsn: '0/4000000', at: null, timeline: 2 },
  durations: ZERO_RESTORE_DURATIONS,
});
const pair = withState(running(), {
  lastBackup: resultOf('earlier', EARLIER),
  lastDrill: drillOf('earlier', EARLIER),
  lastPreview: {
    ...drillOf('earlier', EARLIER),
    problem: { reason: 'Old' as Reason, message: 'earlier' },
  },
});

/** Runs a command. Each list of steps happens between two of its polls. */
async function run(command: string, polls: readonly (readonly Step[])[], situation = pair) {
  const remaining = [...polls];
  const output = recordingOutput();
  const ports = portsOf(
    {
      ...(await world(situation)),
      acts: (now) => {
        const state = (remaining.shift() ?? []).reduce((each, step) => step(each), now.state!);
        return {
          ...now,
          state,
          observation: state.restore === null ? pair.observation : now.observation,
        };
      },
    },
    output,
  );
  const code = await runCli(`${command} --wait 30`.split(' '), ports);
  return { code, text: output.text().replaceAll(/\s+/g, ' ') };
}

const event =
  (rule: string, at = LATER): Step =>
  (state) =>
    appendClusterEvent(state, { at, rule, message: rule });
const begin =
  (id: string): Step =>
  (state) => ({
    ...state,
    backup: state.backup && {
      ...state.backup,
      begun: {
        ...{ server: 'pg2', term: state.term, isOnStandby: true },
        order: {
          ...{ id, method: 'base', format: 'tar', compression: 'none', parent: null },
          ...{ bytesPerSecondMax: null, because: 'test' },
        },
      },
    },
  });
const end =
  (id: string, at = LATER): Step =>
  (state) =>
    event('backup-end', at)(recordBackupResult(state, resultOf(id, at)));
const request: Step = (state) => requestUpgradeBackup(state, null, LATER);
const otherBackup = [request, begin('other'), end('other', '2026-01-01T00:14:00.000Z')];

const DISCARDS: Readonly<Record<string, Step>> = {
  'a major upgrade or its undo': (state) => ({
    ...state,
    ...{ term: state.term + 1, backup: null, restart: null, scratchRestore: null },
  }),
  'a rollback': cancelPendingWork,
  'an older state record': () => ({ ...pair.state!, lastDrill: drillOf('older', EARLIER) }),
};

describe('the result that a command reports', () => {
  for (const [cause, discard] of Object.entries(DISCARDS)) {
    for (const command of ['backup orders', 'drill orders', 'restart orders']) {
      it(`${command} fails if ${cause} discards the request`, async () => {
        const { code, text } = await run(command, [[], [discard]]);
        expect(code, text).to.equal(1);
        expect(text).to.include(
          cause === 'a rollback' ? 'because a rollback was detected' : 'discarded',
        );
      });
    }

    it(`is not that of the backup that follows ${cause}`, async () => {
      for (const before of [[], [begin('own')]]) {
        const { code, text } = await run('backup orders', [before, [discard, ...otherBackup]]);
        expect(code, text).to.equal(1);
      }
    });
  }

  it('is not that of the backup that follows a cancellation', async () => {
    const cancel: Step = (state) =>
      recordBackupResult(state, { ...resultOf('not begun'), problem: 'off', isCancelled: true });
    const { code, text } = await run('backup orders', [[cancel, event('backup'), ...otherBackup]]);
    expect(code, text).to.equal(1);
    expect((await run('backup orders', [[cancel, event('backup')]])).text).to.include(
      'Backup not begun failed: off',
    );
  });

  it('is not that of the backup that follows a cancellation by a different operation', async () => {
    const cancel: Step = (state) =>
      cancelOperations(state, ['backup'], 'an in-place restore began');
    for (const before of [[], [begin('own')]]) {
      const { text } = await run('backup orders', [before, [cancel, ...otherBackup]]);
      expect(text).to.include('cancelled, because an in-place restore began');
    }
  });

  it('is not that of a later backup that has replaced its own result', async () => {
    const { text } = await run('backup orders', [[begin('own'), end('own'), ...otherBackup]]);
    expect(text).not.to.include('Backup other');
  });

  const failover: Step = (state) => ({ ...state, term: state.term + 1 });
  for (const [when, polls] of Object.entries({
    'between two polls': [[begin('own'), end('own')]],
    'just before the next one began': [[begin('own'), end('own'), request, begin('other')]],
    'after a failover': [[begin('own')], [failover, end('own')]],
  })) {
    it(`is that of its own backup, which ended ${when}`, async () => {
      const { code, text } = await run('backup orders', polls);
      expect(code, text).to.equal(0);
      expect(text).to.include('Backup own completed');
    });
  }

  it('is not that of the drill that follows a cancellation', async () => {
    const other: Step = (state) => ({ ...state, lastDrill: drillOf('other') });
    const steps = [cancelDrill, event('drill'), other, event('rehearsal-end')];
    expect((await run('drill orders', [steps])).code).to.equal(1);
  });

  it('is not the failure of an earlier preview', async () => {
    const { text } = await run('restore orders --preview --latest', [[cancelDrill]]);
    expect(text).to.include('was cancelled');
  });

  it('is a success once the rules have restarted every server', async () => {
    const output = recordingOutput();
    const ports = portsOf({ ...(await world(running())), acts }, output);
    expect(await runCli(['restart', 'orders'], ports), output.text()).to.equal(0);
  });

  it('is a failure if only some servers were restarted', async () => {
    const first: Step = (state) => markServerRestarted(state, 'pg2');
    const polls = [[first, event('restart-next'), cancelPendingWork]];
    expect((await run('restart orders', polls)).code).to.equal(1);
  });

  describe('for an in-place restore', () => {
    const current = { id: 'r1', target: DRILL_RECOVERY_TARGET, backup: null, by: 'bob', at: LATER };
    const restored = withReport(
      withState(pair, { restore: { server: 'pg1', wanted: null, current, decision: null } }),
      'pg1',
      { restored: { id: 'r1', state: 'reached', lsn: '0/4000000', lastCommitAt: null } },
    );
    const ends =
      (outcome: 'accepted' | 'undone'): Step =>
      (state) =>
        endRestore(state, outcome, '', LATER);

    for (const [option, own, other] of [
      ['--accept --yes', 'accepted', 'undone'],
      ['--undo', 'undone', 'accepted'],
    ] as const) {
      it(`${option} succeeds only if the restore was ${own}`, async () => {
        const codeAfter = async (step: Step): Promise<number> => {
          const decided: Step = (state) => (state.restore?.decision == null ? state : step(state));
          return (await run(`restore orders ${option}`, [[decided], [decided]], restored)).code;
        };
        expect(await codeAfter(ends(own))).to.equal(0);
        expect(await codeAfter(ends(other))).to.equal(1);
        expect(await codeAfter(cancelPendingWork)).to.equal(1);
      });
    }

    it('--undo of a restore that has not begun does not wait for a lost primary', async () => {
      const restore = { server: 'pg1', wanted: current, current: null, decision: null };
      const queued = withReport(withState(pair, { restore }), 'pg1', null);
      const { code, text } = await run('restore orders --undo', [], queued);
      expect(code).to.equal(0);
      expect(text).to.include('had not begun');
    });

    it('is a failure as soon as the request is discarded', async () => {
      const { text } = await run('restore orders --latest --yes', [[cancelPendingWork]]);
      expect(text).to.include('cancelled, because a rollback was detected');
    });
  });
});
