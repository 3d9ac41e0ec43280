/**
 * In each phase of each operation, the primary's node is lost for good. A standby must take over, unaided
 * or after the commands that pgswarm names. The commands run through the real CLI.
 */
import { expect } from 'chai';
import { readState } from '../../../../src/cli/cluster';
import { runCli } from '../../../../src/cli/main';
import { decide } from '../../../../src/core/reconcile/decide';
import { listRecordedOperations } from '../../../../src/core/availability/operations/recorded';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { simulateFailure } from '../../../../src/core/reporting/what-if/simulate';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import { RUNNING } from '../../../support/operations';
import { settle, withReport, withSpec, withState } from '../../../support/world';

const COMMAND = /pgswarm ([a-z-]+ orders(?: SERVER| pg\d| --[a-z-]+)*)/;
const COMMANDS_MAX = 3;
const POLLS_MAX = 3;
const ROUNDS = 2;
const { deletion, rollback, ...OPERATIONS } = RUNNING;

function withoutPrimary(situation: ClusterSnapshot, rounds = ROUNDS): ClusterSnapshot {
  if (rounds === 0 || isResolved(situation)) return situation;
  const nodes = situation.observation
    .swarm!.nodes.filter(({ hostname }) => hostname === 'n1')
    .map(({ id }) => id);
  return withoutPrimary(simulateFailure(situation, { servers: ['pg1'], nodes }).end, rounds - 1);
}

const isResolved = ({ state }: ClusterSnapshot): boolean => state?.primary !== 'pg1';

async function followAdvice(situation: ClusterSnapshot, log: string[]): Promise<ClusterSnapshot> {
  const cancellations = listRecordedOperations(situation.state!).map(({ cancel }) => cancel);
  const texts = [...decide(situation).findings.map(({ because }) => because), ...cancellations];
  const command =
    texts
      .flatMap((text) => COMMAND.exec(text)?.[1] ?? [])
      .find((each) => log.at(-1)?.startsWith(`${each}:`) !== true) ??
    expect.fail(`no command is named: ${[...log, ...texts].join('; ')}`);
  const [place, output] = [
    await world(situation),
    recordingOutput(/SERVER|pg2/.test(command) ? 'pg2' : 'orders'),
  ];
  const ports = portsOf({ ...place, acts: (each) => withoutPrimary(each, 1) }, output);
  // The user interrupts a command that keeps waiting.
  let polls = 0;
  const clock = { ...ports.clock, pause: () => Promise.resolve((polls += 1) < POLLS_MAX) };
  await runCli(command.replace('SERVER', 'pg2').split(' '), { ...ports, clock });
  log.push(`${command}: ${output.text()}`);
  return { ...situation, state: (await readState(place.store, 'orders'))!.value };
}

function withAttempt(situation: ClusterSnapshot): ClusterSnapshot {
  const { majorUpgrade: task } = situation.state!;
  const { bootId } = situation.observation.reports['pg1']!.report;
  const attempt = {
    id: 'a',
    server: 'pg1',
    bootId,
    method: 'link',
    startedAt: situation.now,
  } as const;
  return task === null ? situation : withState(situation, { majorUpgrade: { ...task, attempt } });
}

for (const mode of ['automatic', 'manual'] as const) {
  describe(`the loss of the primary in ${mode} mode`, () => {
    for (const [kind, phases] of Object.entries(OPERATIONS)) {
      for (const [index, phase] of phases.entries()) {
        it(`has a way out of phase ${index + 1} of: ${kind}`, async () => {
          const failover = { ...phase.record.spec.failover, mode };
          const contract =
            mode === 'manual' ? null : { ttlMs: failover.ttlMs, peers: ['pg2', 'pg3'], maySkip: 1 };
          const observation = { ...phase.observation, phaseSinceMs: phase.nowMs };
          let situation = withoutPrimary(
            withAttempt(withState(withSpec({ ...phase, observation }, { failover }), { contract })),
          );
          const log: string[] = [];
          while (!isResolved(situation) && log.length < COMMANDS_MAX) {
            situation = withoutPrimary(await followAdvice(situation, log));
          }
          expect(isResolved(situation), log.join('\n')).to.equal(true);
        });
      }
    }
  });
}

describe('the loss of the primary while the operator is not making changes', () => {
  it('lets a deletion end', () => {
    expect(decide(withoutPrimary(deletion[0]!)).rule).to.equal('delete-records');
  });

  it('lets a rollback be resolved', async () => {
    const place = await world(withReport(settle(rollback[0]!).situation, 'pg1', null));
    const output = recordingOutput();
    await runCli(
      'resolve orders --keep pg2 --accept-data-loss --yes --wait 1'.split(' '),
      portsOf(place, output),
    );
    expect((await readState(place.store, 'orders'))?.value.primary, output.text()).to.equal('pg2');
  });
});
