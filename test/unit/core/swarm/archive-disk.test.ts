import { spawnSync } from 'node:child_process';
import { expect } from 'chai';
import { collectWarnings } from '../../../../src/core/reporting/conditions/warnings';
import { decide } from '../../../../src/core/reconcile/decide';
import { simulateStep } from '../../../../src/core/reconcile/plan/model';
import { findOffSiteProblem } from '../../../../src/core/backups/off-site/status';
import { chooseOffSiteUploader } from '../../../../src/core/backups/off-site/uploader';
import { volumeSource } from '../../../../src/core/model/storage-location';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type DesiredService } from '../../../../src/core/model/steps';
import { MOUNTED_DISK_PATTERN } from '../../../../src/core/swarm/storage/archive-disk';
import { type ServerStorage } from '../../../../src/core/model/types/storage';
import { running, spec, withReport, withSwarm } from '../../../support/world';

const SOURCE = '/mnt/bulk/pgswarm.orders.pg2.archive';
const ERROR = `invalid mount config for type "bind": bind source path does not exist: ${SOURCE}`;

const placed = (storage: ServerStorage): ClusterSnapshot =>
  withSwarm(
    running({
      servers: spec().servers.map((each) => (each.name === 'pg2' ? { ...each, storage } : each)),
    }),
    { imageChecks: [] },
  );

/** Replaces the tasks of pg2, oldest first. A task without an error is being prepared. */
function withTasks(situation: ClusterSnapshot, ...errors: (string | null)[]): ClusterSnapshot {
  const { tasks, services } = situation.observation.swarm!;
  const service = services.find(({ name }) => name.endsWith('pg2'))!.name;
  const { pg2: _, ...reports } = situation.observation.reports;
  const own = errors.map((error, index) => ({
    ...{ id: `t${index}`, service, nodeId: null, desiredState: 'running', error },
    state: error === null ? 'preparing' : 'rejected',
    createdAt: `2030-01-01T00:00:0${index}Z`,
  }));
  return withSwarm(
    { ...situation, observation: { ...situation.observation, reports } },
    { tasks: [...tasks.filter((task) => task.service !== service), ...own] },
  );
}

const archiveMountOf = (situation: ClusterSnapshot): unknown => {
  const { services } = buildClusterView(situation, situation.state!).desired!;
  return (services[1]!.spec.TaskTemplate.ContainerSpec['Mounts'] as unknown[])[1];
};

describe('a missing archive disk', () => {
  const healthy = placed({ archive: { path: '/mnt/bulk' } });
  const failed = withTasks(healthy, ERROR);
  const detached = (): ClusterSnapshot => simulateStep(failed, decide(failed).steps[0]!);
  const withCheck = (situation: ClusterSnapshot, isRunning: boolean): ClusterSnapshot => {
    const { service } = decide(detached()).steps[0] as { service: DesiredService };
    const check = {
      id: 'c',
      name: service.name,
      nodeId: 'id-n2',
      image: 'i',
      isRunning,
      error: null,
    };
    return withSwarm(situation, { imageChecks: [check] });
  };

  it('is replaced with a placeholder if Docker or the entrypoint reports it', () => {
    const detail = 'No disk is mounted at /mnt/bulk (storage.archive.path).';
    const unmounted = withReport(healthy, 'pg2', { volume: { kind: 'unusable', detail } });
    expect(decide(failed).steps.map(({ kind }) => kind)).to.deep.equal(['update-service']);
    expect(archiveMountOf(failed)).to.include({ Type: 'tmpfs', ReadOnly: true });
    expect(archiveMountOf(unmounted)).to.include({ Type: 'tmpfs' });
  });

  it('is not replaced for an old error, or if the data is on the same disk', () => {
    const shared = placed({ data: { path: '/mnt/bulk' }, archive: { path: '/mnt/bulk' } });
    expect(archiveMountOf(withTasks(healthy, ERROR, null))).to.include({ Source: SOURCE });
    expect(archiveMountOf(withTasks(shared, ERROR))).to.include({ Source: SOURCE });
  });

  it('is reported until the disk check passes, and is then mounted again', () => {
    expect(decide(detached()).rule).to.equal('archive-disk-check');
    const waiting = withCheck(detached(), false);
    expect(decide(waiting).steps).to.deep.equal([]);
    expect(decide(waiting).findings.map(({ condition }) => condition)).to.deep.include({
      type: 'ArchiveVolume',
      reason: 'DiskMissing',
    });
    expect(archiveMountOf(waiting)).to.include({ Type: 'tmpfs' });
    expect(archiveMountOf(withCheck(detached(), true))).to.include({ Source: SOURCE });
    expect(decide(withCheck(healthy, true)).rule).to.equal('image-check-end');
  });

  it('counts as mounted only at the top level of a file system or subvolume', () => {
    const isMounted = (root: string, options: string): boolean =>
      spawnSync('grep', ['-Eq', MOUNTED_DISK_PATTERN], {
        input: `36 35 98:0 ${root} /disk ro,relatime - btrfs /dev/sda ${options}\n`,
      }).status === 0;
    expect([
      isMounted('/archive', 'rw'),
      isMounted('/@bulk/archive', 'rw,subvol=/@bulk'),
      isMounted('/mnt/bulk/archive', 'rw'),
      isMounted('/@/mnt/bulk/archive', 'rw,subvol=/@'),
    ]).to.deep.equal([true, true, false, false]);
  });
});

const mountError = (volume: string): string =>
  `starting container failed: error while mounting volume '/var/lib/docker/volumes/${volume}/_data': failed to mount local volume: connection refused`;

describe('a volume that Docker cannot mount', () => {
  const storage = { archive: { driver: 'local', options: { type: 'nfs', device: ':/wal' } } };
  const archive = { ...spec().archive, remote: { secret: 'keys', volume: 'nas' } };
  const offSite = withSwarm(running({ archive }), { imageChecks: [] });
  const advance = (situation: ClusterSnapshot): ClusterSnapshot =>
    simulateStep(situation, decide(situation).steps[0]!);
  const mounts = (situation: ClusterSnapshot, volume: string): boolean =>
    JSON.stringify(buildClusterView(situation, situation.state!).desired!.services[1]).includes(
      `"Source":"${volume}"`,
    );

  for (const [title, healthy, volume] of [
    ['the archive', placed(storage), volumeSource('orders', { name: 'pg2', storage }, 'archive')],
    ['the off-site copy', offSite, 'nas'],
  ] as const) {
    it(`is left out until its check passes, if it holds ${title}`, () => {
      const failed = withTasks(healthy, mountError(volume), null);
      expect(mounts(failed, volume)).to.equal(false);
      const detached = advance(failed);
      const { service } = decide(detached).steps[0] as { service: DesiredService };
      expect(JSON.stringify(service)).to.include(`"Source":"${volume}"`);
      for (const isRunning of [false, true]) {
        const check = { id: 'c', name: service.name, nodeId: 'id-n2', image: 'i', error: null };
        const checked = withSwarm(detached, { imageChecks: [{ ...check, isRunning }] });
        expect(mounts(checked, volume)).to.equal(isRunning);
      }
    });

    it(`is not assumed to hold ${title} if the error is old or names a different one`, () => {
      expect(mounts(withTasks(healthy, mountError(volume), 'exit 1', null), volume)).to.equal(true);
      expect(mounts(withTasks(healthy, mountError('other')), volume)).to.equal(true);
    });
  }

  it('is left out if Docker keeps retrying a mount that has timed out', () => {
    const failed = withTasks(offSite, 'Post "/VolumeDriver.Mount": context deadline exceeded');
    const tasks = failed.observation.swarm!.tasks.map((task) =>
      task.error === null ? task : { ...task, state: 'starting' },
    );
    expect(mounts(withSwarm(failed, { tasks }), 'nas')).to.equal(false);
  });

  it('is left out if its plugin is disabled', () => {
    const error = 'error while checking if volume "nas" exists in driver "s3": found but disabled';
    expect(mounts(withTasks(offSite, error), 'nas')).to.equal(false);
  });

  it("is left out if its plugin is missing on the server's own node", () => {
    const mountFor = (explanation: string): unknown => {
      const onPlugin = placed({ archive: { driver: 's3', options: {} } });
      const failed = withTasks(onPlugin, `no suitable node (${explanation})`);
      const tasks = failed.observation.swarm!.tasks.map((task) =>
        task.error === null ? task : { ...task, state: 'pending' },
      );
      return archiveMountOf(withSwarm(failed, { tasks }));
    };
    expect(mountFor('missing plugin on 3 nodes')).to.include({ Type: 'tmpfs' });
    expect(
      mountFor('missing plugin on 2 nodes; host-mode port already in use on 1 node'),
    ).to.include({ Type: 'volume' });
  });

  it('gets a new check if the node or the volume has changed', () => {
    const detached = advance(withTasks(offSite, mountError('nas')));
    const { service } = decide(detached).steps[0] as { service: DesiredService };
    const check = { id: 'c', name: service.name, image: 'i', isRunning: false, error: null };
    const isEnded = (nodeId: string, volume: string): boolean =>
      decide(withSwarm(detached, { imageChecks: [{ ...check, nodeId, files: [volume] }] })).rule ===
      'image-check-end';
    expect([isEnded('id-n2', 'nas'), isEnded('old', 'nas'), isEnded('id-n2', 'old')]).to.deep.equal(
      [false, true, true],
    );
  });

  it('is reported, and its server does not upload', () => {
    const error = "error while mounting volume '': VolumeDriver.Mount: exit status 32";
    const { services } = advance(withTasks(offSite, error)).observation.swarm!;
    const view = buildClusterView(withSwarm(offSite, { services }), offSite.state!);
    expect(findOffSiteProblem(view)?.because).to.include('could not mount the volume nas');
    expect(chooseOffSiteUploader(view)).not.to.equal('pg2');
  });
});

describe('existing data on a tmpfs', () => {
  it('causes a warning, but no step', () => {
    const space = { sizeBytes: 9e9, freeBytes: 8e9, fullInMs: null, stage: 'ample' } as const;
    const situation = withReport(running(), 'pg2', { dataVolume: { ...space, isInMemory: true } });
    const warnings = collectWarnings(buildClusterView(situation, situation.state!));
    expect(warnings.find(({ reason }) => reason === 'DataInMemory')?.message).to.include('of pg2');
    expect(decide(situation).steps).to.deep.equal([]);
  });
});
