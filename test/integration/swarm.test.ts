/** Tests the Swarm adapter against the real manager that DOCKER_HOST points to. */
import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { deriveSecrets, computeSecretFingerprints } from '../../src/adapters/keys';
import {
  createDockerClient,
  requireSwarmManager,
  type Docker,
} from '../../src/adapters/swarm/docker';
import { removeLocalVolume } from '../../src/adapters/swarm/local-volumes';
import { createSwarmAdapter } from '../../src/adapters/swarm/swarm';
import { buildDesiredSwarmObjects } from '../../src/core/swarm/services/desired';
import { diffServiceSpec } from '../../src/core/swarm/services/diff';
import { CLUSTER_LABEL, CONTROL_NETWORK, dataVolumeName } from '../../src/core/base/names';
import {
  type ObservedService,
  type ObservedSwarm,
  type ObservedTask,
} from '../../src/core/model/observation';
import { type DesiredService, type DesiredSwarmObjects } from '../../src/core/model/steps';
import { type Swarm } from '../../src/core/model/ports';
import { spec } from '../support/swarm-objects';
import { eventually } from '../support/eventually';
import { failureOf } from '../support/failure';

describe('Swarm', () => {
  const cluster = `test-${randomBytes(3).toString('hex')}`;
  const secrets = deriveSecrets(randomBytes(32), cluster, 'uid');
  const declared = spec({
    cluster,
    network: { subnet: '10.213.77.0/24' },
    servers: [{ name: 'pg1', node: { hostname: 'any' }, port: 15_999 }],
  });
  let docker: Docker;
  let swarm: Swarm;
  let objects: DesiredSwarmObjects;
  let service: DesiredService;
  let isControlNetworkOurs = false;

  before(async function () {
    if (process.env['DOCKER_HOST'] === undefined) {
      console.log('    skipped: DOCKER_HOST is not set to a Swarm manager');
      this.skip();
    }
    docker = createDockerClient();
    await requireSwarmManager(docker);
    const clock = { monotonicMs: () => performance.now(), now: () => new Date() };
    swarm = createSwarmAdapter(docker, clock, ({ purpose }) =>
      purpose === 'next' ? null : secrets[purpose],
    );
    const { nodes, networks } = await swarm.observe(cluster);
    objects = buildDesiredSwarmObjects(declared, {
      uid: 'uid',
      image: 'pgswarm:dev',
      nodeIds: { pg1: nodes[0]!.id },
      first: null,
      fingerprints: computeSecretFingerprints(secrets),
    });
    service = objects.services[0]!;
    if (networks.some(({ name }) => name === CONTROL_NETWORK)) return;
    const body = { Name: CONTROL_NETWORK, Driver: 'overlay', Attachable: true };
    await docker.post('/networks/create', { body });
    isControlNetworkOurs = true;
  });

  after(async () => {
    if (process.env['DOCKER_HOST'] === undefined) return;
    const seen = await swarm.observe(cluster);
    for (const { id, name } of seen.services) {
      await swarm.apply({ kind: 'remove-service', id, name });
    }
    for (const { id, name } of seen.secrets) await swarm.apply({ kind: 'remove-secret', id, name });
    await removeVolumesWhereTheTaskRan();
    const ours = seen.networks.filter((each) => each.cluster === cluster);
    for (const { id, name } of ours) {
      await eventually(() => swarm.apply({ kind: 'remove-network', id, name }));
    }
    if (isControlNetworkOurs) {
      await eventually(() => docker.delete(`/networks/${CONTROL_NETWORK}`));
    }
  });

  /** Removes the task's volumes. There are none if the daemon lacks the image. */
  async function removeVolumesWhereTheTaskRan(): Promise<void> {
    const { Volumes: left } = (await docker.get('/volumes')) as { Volumes: { Name: string }[] };
    const volumes = left.map(({ Name: name }) => name).filter((name) => name.includes(cluster));
    if (volumes.length === 0) return;
    const { id: nodeId } = (await swarm.observe(cluster)).nodes[0]!;
    const server = 'pg1';
    // The first image does not exist, which simulates a mistake in the cluster file.
    const images = ['pgswarm:none', 'pgswarm:dev'];
    await swarm.apply({ kind: 'remove-volumes', server, nodeId, images, volumes });
    const { Volumes: after } = (await docker.get('/volumes')) as { Volumes: { Name: string }[] };
    expect(after.map(({ Name: name }) => name)).to.not.include.members(volumes);
  }

  const seenService = async (): Promise<ObservedService> =>
    (await swarm.observe(cluster)).services[0]!;
  const differencesNow = (seen: ObservedSwarm): readonly string[] => {
    const ids = Object.fromEntries(seen.networks.map(({ name, id }) => [name, id]));
    return diffServiceSpec(service.spec, seen.services[0]!.spec, ids);
  };
  const update = async (spec: DesiredService['spec']): Promise<void> => {
    const { id, version } = await seenService();
    await swarm.apply({
      kind: 'update-service',
      service: { ...service, spec },
      id,
      version,
      differences: [],
    });
  };

  describe('removing a volume that a stopped container uses', () => {
    const volume = dataVolumeName(cluster, 'crashed');
    const task = { 'com.docker.swarm.task.id': 'forgotten' };
    const listVolumes = async (): Promise<unknown> =>
      await docker.get('/volumes', { query: { filters: { name: [volume] } } });

    async function leaveContainer(labels: Readonly<Record<string, string>>): Promise<string> {
      const body = {
        Image: 'pgswarm:dev',
        Labels: labels,
        HostConfig: { Binds: [`${volume}:/v`] },
      };
      return ((await docker.post('/containers/create', { body })) as { Id: string }).Id;
    }

    for (const [owner, labels] of [
      ['a user', { [CLUSTER_LABEL]: cluster }],
      ['another cluster', { ...task, [CLUSTER_LABEL]: cluster.slice(0, -1) }],
    ] as const) {
      it(`fails if the container belongs to ${owner}`, async () => {
        const id = await leaveContainer(labels);
        const { message } = await failureOf(removeLocalVolume(docker, volume, 1));
        expect(message).to.include('volume is in use');
        await docker.delete(`/containers/${id}`);
      });
    }

    it('removes the container if it belongs to a forgotten task of the cluster', async () => {
      await leaveContainer({ ...task, [CLUSTER_LABEL]: cluster });
      await removeLocalVolume(docker, volume, 1);
      expect(await listVolumes()).to.deep.include({ Volumes: [] });
    });
  });

  it('lists nodes with their addresses', async () => {
    const { nodes } = await swarm.observe(cluster);
    expect(nodes).to.not.be.empty;
    for (const node of nodes) {
      expect(node).to.include({ state: 'ready', availability: 'active' });
      expect(node.address)
        .to.match(/^\d+\.\d+\.\d+\.\d+$/)
        .and.to.not.equal('0.0.0.0');
    }
  });

  it("returns a stale error if a service's network and secrets do not exist yet", async () => {
    const error = await failureOf(swarm.apply({ kind: 'create-service', service }));
    expect(error).to.include({ kind: 'stale', code: 'ReferenceMissing' });
  });

  it("creates a cluster's objects so that they match the desired state", async () => {
    await swarm.apply({ kind: 'create-network', network: objects.network });
    for (const secret of objects.secrets) await swarm.apply({ kind: 'create-secret', secret });
    await swarm.apply({ kind: 'create-service', service });
    const seen = await swarm.observe(cluster);
    const network = seen.networks.find(({ name }) => name === objects.network.name);
    expect(network).to.deep.include({ cluster, driver: 'overlay', subnets: ['10.213.77.0/24'] });
    expect(seen.secrets.map(({ name }) => name)).to.deep.equal(
      objects.secrets.map(({ name }) => name),
    );
    expect(differencesNow(seen)).to.deep.equal([]);
  });

  it('returns a stale error if an object already exists', async () => {
    const again = [
      { kind: 'create-network', network: objects.network },
      { kind: 'create-secret', secret: objects.secrets[0]! },
      { kind: 'create-service', service },
    ] as const;
    for (const step of again) {
      expect(await failureOf(swarm.apply(step))).to.include({ kind: 'stale' });
    }
  });

  it("does not create a secret whose name does not match its value's fingerprint", async () => {
    const secret = { ...objects.secrets[0]!, name: `pgswarm.${cluster}.control.00000000` };
    const error = await failureOf(swarm.apply({ kind: 'create-secret', secret }));
    expect(error).to.include({ kind: 'stale', code: 'StaleSecret' });
  });

  it('shows the newest task with its node', async () => {
    const task = await taskWhere(({ nodeId }) => nodeId !== null);
    expect(task.service).to.equal(service.name);
  });

  it('does not restart tasks when only a service label changes', async () => {
    const before = (await taskWhere(() => true)).createdAt;
    const label = 'dev.pgswarm.note';
    await update({ ...service.spec, Labels: { ...service.spec.Labels, [label]: 'drift' } });
    expect(differencesNow(await swarm.observe(cluster))).to.deep.equal([
      `label ${label} not in the spec`,
    ]);
    await update(service.spec);
    const seen = await swarm.observe(cluster);
    expect(differencesNow(seen)).to.deep.equal([]);
    const newest = seen.tasks.map(({ createdAt }) => createdAt).toSorted();
    expect(seen.tasks.flatMap(({ error }) => error ?? [])).to.deep.equal([]);
    expect(newest.at(-1)).to.equal(before);
  });

  it('returns a stale error for an update based on an old version', async () => {
    const { id, version } = await seenService();
    const step = { kind: 'update-service', service, id, differences: [] } as const;
    const error = await failureOf(swarm.apply({ ...step, version: version - 1 }));
    expect(error).to.include({ kind: 'stale', code: 'StaleVersion' });
  });

  it('reports why a task cannot run', async () => {
    const broken = structuredClone(service.spec) as { TaskTemplate: { Placement: object } };
    broken.TaskTemplate.Placement = { Constraints: ['node.id==nowhere'] };
    await update(broken as unknown as DesiredService['spec']);
    const task = await taskWhere(({ state, error }) => state === 'pending' && error !== null);
    expect(task.error).to.match(/no suitable node/);
  });

  it('emits change events', async () => {
    const seen = new Set<string>();
    const announced = new Promise<void>((resolve) => {
      const stop = swarm.watch(({ type, name }) => {
        seen.add(`${type} ${name}`);
        if (type === 'connection') void update({ ...service.spec, Labels: service.spec.Labels });
        if (!seen.has(`service ${service.name}`)) return;
        stop();
        resolve();
      });
    });
    await announced;
  });

  it('succeeds when removing a service that no longer exists', async () => {
    const { id, name } = await seenService();
    await swarm.apply({ kind: 'remove-service', id, name });
    await swarm.apply({ kind: 'remove-service', id, name });
    expect((await swarm.observe(cluster)).services).to.deep.equal([]);
  });

  async function taskWhere(predicate: (task: ObservedTask) => boolean): Promise<ObservedTask> {
    return eventually(async () => {
      const { tasks } = await swarm.observe(cluster);
      const task = tasks.find(predicate);
      if (task === undefined) throw new Error(`no such task in ${JSON.stringify(tasks)}`);
      return task;
    });
  }
});
