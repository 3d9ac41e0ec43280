/** Runs the same situations through every path on which a server gives up its archive. */
import { expect } from 'chai';
import { runCli } from '../../../../src/cli/main';
import { stateRecordName } from '../../../../src/core/base/names';
import { type Report } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { type ServerSpec } from '../../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../../src/core/model/state';
import { decide } from '../../../../src/core/reconcile/decide';
import { simulateStep } from '../../../../src/core/reconcile/plan/model';
import { unregisterVolume } from '../../../../src/core/reconcile/transitions/roles';
import { recordStorage } from '../../../../src/core/reconcile/transitions/storage';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import { ARCHIVE, BACKUP } from '../../../support/healthy';
import { running, withReport, withSpec, withState, withSwarm } from '../../../support/world';

const on = (name: string, hostname: string, port = 5432): ServerSpec => ({
  name,
  node: { hostname },
  port,
});
const [pg1, pg2, pg3] = [on('pg1', 'n1'), on('pg2', 'n2'), on('pg3', 'n3')];
const DISK = { archive: { path: '/mnt/disk' } };

const catalogue = { name: 'backup-catalogue', lastSuccessAgeMs: 0, failure: null };
const listed = (hasWalOf: readonly string[], backups = [BACKUP]): Partial<Report> => ({
  archive: { ...ARCHIVE, hasWalOf },
  backups,
  workers: [catalogue],
});
const RESTARTED = { backups: [], workers: [{ ...catalogue, lastSuccessAgeMs: null }] };

/** pg1 has copied the archive of pg2, which is the server that gives it up. pg3 has nothing. */
const copied = withReport(
  withReport(
    withReport(running({ servers: [pg1, pg2, pg3] }), 'pg1', listed(['pg2'])),
    'pg2',
    listed([]),
  ),
  'pg3',
  listed([], []),
);
const uncopied = withReport(copied, 'pg1', { backups: [] });
const onPg3 = withReport(uncopied, 'pg3', listed(['pg2']));

const unlisted = { version: 17, installed: [17], canLink: true } as const;
const earlierBackups = [{ ...BACKUP, id: 'old', systemIdentifier: '1', postgresVersion: '16.5' }];
const offering = (from: readonly string[]): Partial<Report> => ({
  majorUpgrade: { ...unlisted, earlierBackups, copiedArchives: [{ systemIdentifier: '1', from }] },
});
const retiredSystems = [{ systemIdentifier: '1', at: copied.now, hasDumps: false }];
const upgraded = withReport(withState(copied, { retiredSystems }), 'pg2', offering([]));

/** The last report of pg2 is two minutes old. */
function afterSilence(situation: ClusterSnapshot): ClusterSnapshot {
  const { observation, nowMs } = situation;
  const last = { ...observation.reports['pg2']!, seenAtMs: nowMs - 120_000 };
  const reports = { ...observation.reports, pg2: last };
  return { ...situation, observation: { ...observation, reports } };
}

function withPg2(situation: ClusterSnapshot, entry: readonly ServerSpec[]): ClusterSnapshot {
  const { servers } = situation.record.spec;
  return withSpec(situation, {
    servers: servers.flatMap((each) => (each.name === 'pg2' ? entry : [each])),
  });
}

const afterDecision = (situation: ClusterSnapshot): ClusterSnapshot =>
  decide(situation).steps.reduce(simulateStep, situation);

type Outcome = 'proceeds' | 'waits' | 'warns';

function remove(situation: ClusterSnapshot): Outcome {
  const { rule, because } = decide(withPg2(situation, []));
  return rule === 'member-release' && because.startsWith('pg2') ? 'proceeds' : 'waits';
}

async function reclone(situation: ClusterSnapshot, entry: ServerSpec): Promise<Outcome> {
  const swarm = await world(withPg2(situation, [entry]));
  const output = recordingOutput();
  const ports = portsOf(swarm, output);
  const clock = { ...ports.clock, pause: async () => await ports.clock.pause(60_000) };
  await runCli(['reclone', 'orders', 'pg2', '--yes'], { ...ports, clock });
  if (output.text().includes('repeat the command later')) return 'waits';
  const state = await swarm.store.read<ClusterState>(stateRecordName('orders'));
  expect(state?.value, output.text()).not.to.deep.equal(situation.state);
  return /warning: .*old archive/.test(output.text()) ? 'warns' : 'proceeds';
}

const CASES: readonly {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly removal: Outcome;
  readonly move: Outcome;
}[] = [
  { name: 'everything has been copied', situation: copied, removal: 'proceeds', move: 'proceeds' },
  {
    name: 'the cluster has no backups',
    situation: withReport(uncopied, 'pg2', { backups: [] }),
    removal: 'proceeds',
    move: 'proceeds',
  },
  { name: 'a backup has not been copied', situation: uncopied, removal: 'waits', move: 'waits' },
  {
    name: 'the other copy of a backup is damaged',
    situation: withReport(copied, 'pg1', {
      backups: [{ ...BACKUP, verification: { at: copied.now, problem: 'damaged' } }],
    }),
    removal: 'waits',
    move: 'waits',
  },
  {
    name: 'its WAL has not been copied',
    situation: withReport(copied, 'pg1', listed([])),
    removal: 'waits',
    move: 'waits',
  },
  {
    name: 'it has not listed its backups since a restart',
    situation: withReport(uncopied, 'pg2', RESTARTED),
    removal: 'waits',
    move: 'waits',
  },
  {
    name: 'it is fenced, and has not listed its backups since a restart',
    situation: withReport(withState(uncopied, { fenced: ['pg2'] }), 'pg2', RESTARTED),
    removal: 'waits',
    move: 'waits',
  },
  { name: 'a third server has the copy', situation: onPg3, removal: 'proceeds', move: 'proceeds' },
  {
    name: 'the server with the copy is being removed',
    situation: withSpec(onPg3, { servers: [pg1, pg2] }),
    removal: 'waits',
    move: 'waits',
  },
  {
    name: 'the server with the copy is moving its archive',
    situation: withSpec(
      { ...onPg3, state: recordStorage(onPg3.state!, 'pg3', DISK) },
      { servers: [pg1, pg2, { ...pg3, storage: DISK }] },
    ),
    removal: 'waits',
    move: 'waits',
  },
  {
    name: 'the server with the copy is changing its node',
    situation: withSpec(
      { ...onPg3, state: unregisterVolume(onPg3.state!, 'pg3') },
      { servers: [pg1, pg2, on('pg3', 'n1', 5434)] },
    ),
    removal: 'waits',
    move: 'waits',
  },
  {
    name: 'its archive from before a major upgrade has been copied',
    situation: withReport(upgraded, 'pg1', offering(['pg2'])),
    removal: 'proceeds',
    move: 'proceeds',
  },
  {
    name: 'its archive from before a major upgrade is being copied',
    situation: upgraded,
    removal: 'waits',
    move: 'waits',
  },
  {
    name: 'it has not listed its archive from before a major upgrade',
    situation: withReport(upgraded, 'pg2', { majorUpgrade: unlisted }),
    removal: 'waits',
    move: 'waits',
  },
  {
    name: 'its archive from before a major upgrade will not be copied',
    situation: withReport(upgraded, 'pg2', { majorUpgrade: { ...unlisted, earlierBackups } }),
    removal: 'waits',
    move: 'warns',
  },
  {
    name: 'it has failed, and its backups were copied',
    situation: afterSilence(copied),
    removal: 'proceeds',
    move: 'warns',
  },
  {
    name: 'it has failed with the only copy of a backup',
    situation: afterSilence(uncopied),
    removal: 'waits',
    move: 'warns',
  },
];

describe('a server that gives up its archive', () => {
  for (const { name, situation, removal, move } of CASES) {
    it(`if ${name}: a removal ${removal}, and a move ${move}`, async () => {
      expect({
        removal: remove(situation),
        node: await reclone(situation, on('pg2', 'n1', 5433)),
        storage: await reclone(situation, { ...pg2, storage: DISK }),
      }).to.deep.equal({ removal, node: move, storage: move });
    });
  }

  it('stays with the only copy of a backup if it is removed during a reclone', () => {
    const duringReclone = (situation: ClusterSnapshot): Outcome =>
      remove({ ...situation, state: unregisterVolume(situation.state!, 'pg2') });
    expect([duringReclone(uncopied), duringReclone(copied)]).to.deep.equal(['waits', 'proceeds']);
  });

  it('stays under a new leader if it failed with the only copy before it was removed', () => {
    const recorded = afterDecision(withPg2(afterSilence(uncopied), []));
    const forgotten = withReport(recorded, 'pg2', null);
    expect(remove(forgotten)).to.equal('waits');
    const services = forgotten.observation.swarm!.services.filter(
      ({ name }) => !name.endsWith('pg2'),
    );
    expect(remove(withSwarm(forgotten, { services }))).to.equal('proceeds');
  });

  it('is not held back after a failure because the other servers were restarting', () => {
    const restarting = withReport(withReport(copied, 'pg1', RESTARTED), 'pg3', RESTARTED);
    const recorded = afterDecision(withPg2(afterSilence(restarting), []));
    expect(remove(withReport(recorded, 'pg1', listed([])))).to.equal('proceeds');
  });
});
