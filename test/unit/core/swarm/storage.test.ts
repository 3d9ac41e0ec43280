/** Tests the validation, mounting and moving of volumes on host paths and volume drivers. */
import { expect } from 'chai';
import { validateDocument } from '../../../../src/adapters/files/documents';
import { runCli } from '../../../../src/cli/main';
import { decide, type Decision } from '../../../../src/core/reconcile/decide';
import { evaluateFailoverCandidates } from '../../../../src/core/availability/failover/candidates';
import { simulateStep } from '../../../../src/core/reconcile/plan/model';
import { specRecordName, stateRecordName } from '../../../../src/core/base/names';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { restrictions } from '../../../support/restrictions';
import { EMPTY_VALIDATION_CONTEXT } from '../../../../src/core/reconcile/cluster-file/free-subnet';
import { type Spec } from '../../../../src/core/model/spec/spec';
import {
  deletedClusterIdentity,
  withIdentity,
} from '../../../../src/core/availability/recovery-files/identity';
import { createInitialClusterState, type ClusterState } from '../../../../src/core/model/state';
import { type DesiredServiceSpec } from '../../../../src/core/model/steps';
import { withRecordedStorage } from '../../../../src/core/swarm/storage/active';
import { volumeSource } from '../../../../src/core/model/storage-location';
import { type ServerStorage } from '../../../../src/core/model/types/storage';
import { mergeUserSettings } from '../../../../src/core/swarm/services/user-settings';
import { listExistingClusters } from '../../../../src/operator/accept-spec';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import { document, server } from '../../../support/documents';
import { ARCHIVE, BACKUP } from '../../../support/healthy';
import {
  running,
  settle,
  spec,
  stoppedReport,
  withReport,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';

const DISK = { path: '/mnt/fast disk' };
const BOTH = { data: DISK, archive: DISK };
const DEFAULT = ['pgswarm.orders.pg2.data', 'pgswarm.orders.pg2.archive'];
const ON_DISK = DEFAULT.map((name) => `/mnt/fast disk/${name}`);
const local = (options: Record<string, string>) => ({ driver: 'local', options });
const DEVICE = local({ type: 'xfs', device: '/dev/sdb' });
const nfs = (device: string) => local({ type: 'nfs', o: 'addr=192.0.2.9', device });

const placed = (storage: ServerStorage, name = 'pg2'): Partial<Spec> => ({
  servers: spec().servers.map((each) => (each.name === name ? { ...each, storage } : each)),
});
const serviceOf = ({ observation }: ClusterSnapshot, name = 'pg2') =>
  observation.swarm!.services.find((each) => each.name.endsWith(name))!.spec as DesiredServiceSpec;
const mountsOf = (situation: ClusterSnapshot, name = 'pg2') =>
  serviceOf(situation, name).TaskTemplate.ContainerSpec['Mounts'] as { Source: string }[];
const sourcesOf = (situation: ClusterSnapshot) =>
  mountsOf(situation)
    .slice(0, 2)
    .map(({ Source }) => Source);
const settled = (situation: ClusterSnapshot) => settle(situation).situation;

async function reclone(situation: ClusterSnapshot, ...args: string[]) {
  const swarm = await world(situation);
  const output = recordingOutput();
  await runCli(['reclone', 'orders', ...args, '--yes'], portsOf(swarm, output));
  const state = (await swarm.store.read<ClusterState>(stateRecordName('orders')))!.value;
  return { text: output.text(), after: { ...situation, state } };
}

describe('storage locations', () => {
  describe('validation', () => {
    const file = (storage: object, second: object = {}) =>
      document({
        servers: [
          { ...server('pg1', 'n1'), storage },
          { ...server('pg2', 'n2'), storage: second },
        ],
      });
    const errors = (...args: Parameters<typeof validateDocument>): string =>
      validateDocument(...args)
        .findings.filter(({ severity }) => severity === 'error')
        .map(({ message, hint }) => `${message}: ${hint}`)
        .join('\n');

    it('accepts a shared disk, and the same device name on different nodes', () => {
      expect(
        validateDocument(file(BOTH)).spec!.servers.map(({ storage }) => storage),
      ).to.deep.equal([BOTH, undefined]);
      expect(errors(file({ data: DEVICE }, { data: DEVICE }))).to.equal('');
      expect(errors(file({ data: nfs(':/a') }, { data: nfs(':/ab') }))).to.equal('');
    });

    for (const [data, message] of [
      [{}, 'exactly one'],
      [{ ...DISK, driver: 'local' }, 'exactly one'],
      [{ path: '/' }, 'at least 2 characters'],
      [{ path: '/mnt/../etc' }, 'invalid path'],
      [{ path: '/mnt/{{.Task.ID}}' }, 'invalid path'],
      [{ driver: 'local' }, 'requires the options'],
      [local({ type: 'none', o: 'rw,bind', device: '/mnt/a' }), 'use `path` instead'],
      [local({ type: 'tmpfs', device: 'tmpfs' }), 'loses its contents'],
      [local({ type: 'cifs', device: '//a/b', o: 'user=a,password=hunter2' }), 'credential'],
      [{ driver: 'plugin', options: { secretKey: 'hunter2' } }, 'credential'],
      [nfs(':/a/b'), 'overlaps'],
    ] as const) {
      it(`rejects ${JSON.stringify(data)}`, () => {
        expect(errors(file({ data }, { archive: nfs(':/a') })))
          .to.include(message)
          .and.not.include('hunter2');
      });
    }

    it('rejects a device that another cluster uses but no longer declares', async () => {
      const { store } = await world(withSpec(running(placed({ data: DEVICE })), spec()));
      const existing = await listExistingClusters(store);
      const same = file({}, { data: DEVICE });
      expect(errors(same, existing)).to.equal('');
      expect(errors({ ...same, metadata: { name: 'shop' } }, existing)).to.include(
        'overlaps the data volume of server pg2 in cluster orders',
      );
    });

    it('requires explicit permission for a driver in a file from Git', () => {
      const fromGit = (data: object, sources: string) =>
        errors(file({ data }), [], {
          ...EMPTY_VALIDATION_CONTEXT,
          allowed: restrictions({ sources }),
        });
      expect(fromGit(DEVICE, '*')).to.include('"driver:local" is not allowed');
      expect(fromGit(DEVICE, 'driver:local')).to.equal('');
      expect(fromGit(DISK, '')).to.equal('');
    });

    it('restores from an archive on a host path instead of the default volume', async () => {
      const existing = await listExistingClusters((await world(running(placed(BOTH)))).store);
      const copy = (extra: object) =>
        document(
          {
            bootstrap: {
              restore: { from: 'orders', server: 'pg2', target: { latest: true }, ...extra },
            },
          },
          'copy',
        );
      expect(errors(copy({}), existing)).to.include('add `path: /mnt/fast disk`');
      expect(mountsOf(running(validateDocument(copy(DISK)).spec!), 'pg1')[2]).to.include({
        Type: 'bind',
        Source: ON_DISK[1],
        ReadOnly: true,
      });
    });
  });

  describe('services', () => {
    it('mounts the declared locations for a new cluster and for an added server', () => {
      const single = running({ servers: spec().servers.slice(0, 1) });
      expect(sourcesOf(running(placed(BOTH)))).to.deep.equal(ON_DISK);
      expect(sourcesOf(settled(withSpec(single, placed(BOTH))))).to.deep.equal(ON_DISK);
    });

    it('derives a stable volume name from the driver options', () => {
      const nameOf = (data: typeof DEVICE) =>
        volumeSource('orders', { name: 'pg2', storage: { data } }, 'data');
      expect(nameOf(local({ device: '/dev/sdb', type: 'xfs' }))).to.equal(nameOf(DEVICE));
      expect(nameOf(local({ device: '/dev/sdc', type: 'xfs' }))).to.not.equal(nameOf(DEVICE));
      expect(mountsOf(running(placed({ data: DEVICE })))[0]).to.deep.nested.include({
        Source: 'pgswarm.orders.pg2.8a7c874f.data',
        'VolumeOptions.DriverConfig': { Name: 'local', Options: DEVICE.options },
      });
    });

    it('removes the mount point check when a server leaves a host path', () => {
      const [ordinary, pinned] = [serviceOf(running()), serviceOf(running(placed(BOTH)))];
      expect(pinned.TaskTemplate.ContainerSpec['Env']).to.include(
        'PGSWARM_ARCHIVE_DISK=/mnt/fast disk',
      );
      expect(mergeUserSettings(ordinary, pinned)).to.deep.equal(ordinary);
    });

    it('deletes only the Docker volumes in use, and lists the remaining directories', async () => {
      const before = withSpec(running(placed({ data: DISK })), spec());
      const removed: string[] = [];
      settle(
        { ...before, record: { ...before.record, deletion: { removeVolumes: true } } },
        (_, { steps }) => {
          for (const step of steps) {
            if (step.kind === 'remove-volumes' && step.server === 'pg2') {
              removed.push(...step.volumes);
            }
          }
        },
      );
      expect(removed).to.deep.equal([DEFAULT[1]]);
      const swarm = await world(before);
      const output = recordingOutput();
      const ports = portsOf(swarm, output);
      const pause = async () => {
        await swarm.store.remove((await swarm.store.read(specRecordName('orders')))!);
        return ports.clock.pause(60_000);
      };
      await runCli(['delete', 'orders', '--volumes', '--yes'], {
        ...ports,
        clock: { ...ports.clock, pause },
      });
      expect(output.text()).to.include(`until you delete them:\n  on n2: ${ON_DISK[0]!}`);
    });
  });

  describe('moving a server', () => {
    const pair = withReport(running(), 'pg2', { workers: [] });
    const edited = withSpec(pair, placed(BOTH));

    it('keeps the old location until a reclone, even if the service is recreated', () => {
      expect(decide(edited)).to.deep.include({ rule: 'storage-differs', steps: [] });
      expect(sourcesOf(settled(withSwarm(edited, { services: [] })))).to.deep.equal(DEFAULT);
      expect(sourcesOf(settled(withSpec(running(placed(BOTH)), spec())))).to.deep.equal(ON_DISK);
    });

    it('exports the locations that hold the data for disaster recovery', () => {
      const pinned = document({
        servers: [server('pg1', 'n1'), { ...server('pg2', 'n2'), storage: BOTH }],
      });
      expect(withRecordedStorage(pinned, pair.state!)).to.deep.equal(document());
      expect(withRecordedStorage(document(), running(placed(BOTH)).state!)).to.deep.equal(pinned);
    });

    it('clones to the new location with a new volume ID', async () => {
      const { situation, decision } = settle((await reclone(edited, 'pg2')).after);
      expect(decision.rule).to.equal('steady');
      expect(sourcesOf(situation)).to.deep.equal(ON_DISK);
      expect(situation.state!.volumes['pg2']!.volumeId).to.not.equal(
        pair.state!.volumes['pg2']!.volumeId,
      );
    });

    it('keeps the data if only the archive moves', async () => {
      const after = settled(
        (await reclone(withSpec(pair, placed({ archive: DISK })), 'pg2')).after,
      );
      expect(sourcesOf(after)).to.deep.equal([DEFAULT[0], ON_DISK[1]]);
      expect(after.state!.volumes).to.deep.equal(pair.state!.volumes);
    });

    it('waits for copies of the files that only the old archive has, and only warns if an archive is failing', async () => {
      const only = withReport(withSpec(pair, placed({ archive: DISK })), 'pg2', {
        backups: [BACKUP],
      });
      const { text, after } = await reclone(only, 'pg2');
      expect(text).to.include(`backup ${BACKUP.id} has not been copied`);
      expect(sourcesOf(settled(after))[1]).to.equal(ON_DISK[1]);
      const silent = withReport(withSpec(pair, placed({ archive: DISK })), 'pg2', null);
      expect((await reclone(silent, 'pg2')).text).to.include('could not be checked');
      const copying = await reclone(
        withReport(withReport(only, 'pg2', { archive: ARCHIVE }), 'pg1', { archive: ARCHIVE }),
        'pg2',
      );
      expect(copying.text).to.include('repeat the command later');
      expect(copying.after.state.storageMove).to.equal(null);
      const copied = withReport(withReport(only, 'pg2', { archive: ARCHIVE }), 'pg1', {
        backups: [BACKUP],
        archive: { ...ARCHIVE, hasWalOf: ['pg2'] },
      });
      expect((await reclone(copied, 'pg2')).text).not.to.include('warning');
    });

    for (const [name, changes, options] of [
      ['a reclone', {}, []],
      ['--replace-data', {}, ['--replace-data']],
      ['a move of the data', { storage: { data: DISK } }, []],
    ] as const) {
      it(`waits for the same copies if ${name} changes the node`, async () => {
        const servers = spec().servers.map((each) =>
          each.name === 'pg2' ? { ...each, ...changes, node: { hostname: 'n3' } } : each,
        );
        const holding = { backups: [BACKUP], archive: { ...ARCHIVE, hasWalOf: ['pg2'] } };
        const moving = withReport(withSpec(pair, { servers }), 'pg2', holding);
        const copying = await reclone(
          withReport(moving, 'pg1', { archive: ARCHIVE }),
          'pg2',
          ...options,
        );
        expect(copying.text).to.include('repeat the command later');
        expect(copying.after.state).to.deep.equal(pair.state);
        const copied = await reclone(withReport(moving, 'pg1', holding), 'pg2', ...options);
        expect(copied.after.state).not.to.deep.equal(pair.state);
      });
    }

    it('warns about the only copy of a backup from before a major upgrade', async () => {
      const earlierBackups = [{ ...BACKUP, systemIdentifier: '1', postgresVersion: '16.5' }];
      const majorUpgrade = { version: 17, installed: [17], earlierBackups };
      const only = withReport(withSpec(pair, placed({ archive: DISK })), 'pg2', { majorUpgrade });
      expect((await reclone(only, 'pg2')).text).to.include(BACKUP.id);
      const both = withReport(only, 'pg1', { majorUpgrade });
      expect((await reclone(both, 'pg2')).text).not.to.include(BACKUP.id);
    });

    it('does not recreate a cluster from the location that a server has left', async () => {
      const moved = settled((await reclone(edited, 'pg2')).after);
      const identity = deletedClusterIdentity(moved.state!);
      /** The servers of `disks` are stopped, and report the volumes that they had there. */
      const recreate = (disks: ClusterSnapshot, declared: Partial<Spec>) => {
        const state = withIdentity(createInitialClusterState('orders', 'second', 1), identity);
        const stopped = withReport(withSpec({ ...disks, state }, declared), 'pg1', {
          postgres: stoppedReport('shut down'),
        });
        const situation = withReport(stopped, 'pg2', {
          postgres: stoppedReport('shut down in recovery'),
        });
        const decisions: Decision[] = [];
        settle(situation, (_, decision) => decisions.push(decision));
        return decisions.find(({ rule }) => rule.includes('kept-volumes'));
      };
      expect(recreate(pair, spec())?.because).to.include(`pg2 used ${ON_DISK[0]!}`);
      expect(recreate(moved, placed(BOTH))?.rule).to.equal('adopt-kept-volumes');
      expect(recreate(moved, spec())?.rule, 'files copied by hand').to.equal('adopt-kept-volumes');
    });

    it('never accepts or promotes existing data in the new location, and can cancel', async () => {
      const { after } = await reclone(edited, 'pg2');
      const updated = decide(after).steps.reduce(simulateStep, after);
      const stale = settled(withReport(updated, 'pg2', pair.observation.reports['pg2']!.report));
      expect(decide(stale).because).to.include('must be empty');
      expect(
        evaluateFailoverCandidates(buildClusterView(stale, stale.state!)).eligible,
      ).to.deep.equal([]);
      expect(decide(withSpec(stale, { primary: 'pg2' })).steps).to.deep.equal([]);
      const cancelled = settled((await reclone(stale, 'pg2', '--cancel')).after);
      expect(sourcesOf(cancelled)).to.deep.equal(DEFAULT);
      expect(cancelled.state!.volumes).to.deep.equal(pair.state!.volumes);
    });

    it('does not mistake an empty old volume for the new location', async () => {
      const { after } = await reclone(
        withReport(edited, 'pg2', { volume: { kind: 'empty' } }),
        'pg2',
      );
      expect(decide(after).rule).to.equal('service-update');
    });

    it('never moves the primary, or a standby whose primary is down', async () => {
      expect((await reclone(withSpec(pair, placed(BOTH, 'pg1')), 'pg1')).text).to.include(
        'it is the primary',
      );
      expect((await reclone(withReport(edited, 'pg1', null), 'pg2')).text).to.include(
        'the primary is not running',
      );
      const after = settled(withState(pair, { storageMove: { server: 'pg1', to: BOTH } }));
      expect(after.state!.storageMove).to.equal(null);
      expect(serviceOf(after, 'pg1')).to.deep.equal(serviceOf(pair, 'pg1'));
    });
  });
});
