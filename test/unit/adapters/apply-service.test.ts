import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { ANONYMOUS_REGISTRY_AUTH } from '../../../src/adapters/registry-credentials';
import { applySwarmStep } from '../../../src/adapters/swarm/apply';
import { Docker } from '../../../src/adapters/swarm/docker';
import { imageRegistry } from '../../../src/core/swarm/services/image-name';
import { type DesiredServiceSpec } from '../../../src/core/model/steps';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { running } from '../../support/world';
import { failureOf } from '../../support/failure';
import { serviceSpec } from '../../support/swarm-objects';

const MTU = 'com.docker.network.driver.mtu';
const ROTATED = { Name: 'json-file', Options: { 'max-size': '20m', 'max-file': '5' } };

describe('creating and updating a service', () => {
  let server: Server;
  let docker: Docker;
  let driver: string;
  let engine = '26.1.5+dfsg1';
  let seen: DesiredServiceSpec;
  let written: DesiredServiceSpec;
  /** The X-Registry-Auth header of the last write. */
  let sent: string | undefined;

  /** Starts a minimal fake Swarm manager that uses names as IDs and records each write. */
  before(async () => {
    const named = (url: string): string =>
      (JSON.parse(new URL(url, 'http://x').searchParams.get('filters')!) as { name: string[] })
        .name[0]!;
    server = createServer((request, response) => {
      const { method, url = '' } = request;
      const path = url.replace(/^\/v[\d.]+/, '');
      const answer = (value: unknown): void => void response.end(JSON.stringify(value));
      if (method === 'POST') {
        sent = request.headers['x-registry-auth'] as string | undefined;
        void text(request).then((body) => {
          written = JSON.parse(body) as DesiredServiceSpec;
          answer({ ID: 's' });
        });
      } else if (path.startsWith('/networks')) {
        answer([{ Id: named(url), Name: named(url), Options: { [MTU]: '1420' } }]);
      } else if (path.startsWith('/secrets')) {
        const name = named(url);
        answer(name === 'nothing' ? [] : [{ ID: 'id', Spec: { Name: name } }]);
      } else if (path.startsWith('/info')) answer({ LoggingDriver: driver });
      else if (path.startsWith('/nodes/')) {
        answer({ Description: { Engine: { EngineVersion: engine } } });
      } else answer({ Spec: seen });
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    docker = new Docker({ address: `tcp://127.0.0.1:${port}`, certificates: null });
  });
  after(() => server.close());
  beforeEach(() => (driver = 'json-file'));

  const authFor = (image: string): string | null =>
    imageRegistry(image) === 'r.example.com' ? 'login' : null;
  const service = (spec: DesiredServiceSpec) => ({ name: spec.Name, server: 'pg1', spec });
  const create = (spec: DesiredServiceSpec): Promise<void> =>
    applySwarmStep(docker, { kind: 'create-service', service: service(spec) }, () => null, authFor);
  const update = async (spec: DesiredServiceSpec): Promise<void> => {
    const found = { id: 's', version: 1, differences: [] };
    await applySwarmStep(
      docker,
      { kind: 'update-service', service: service(spec), ...found },
      () => null,
      authFor,
    );
  };

  it('gives a server its runtime mount once, and only together with a new container', async () => {
    const { spec } = buildClusterView(running(), running().state!).desired!.services[0]!;
    const count = (): number => JSON.stringify(written).split('/run/pgswarm-memory').length - 1;
    const ContainerSpec = { ...spec.TaskTemplate.ContainerSpec, Image: 'pgswarm:next' };
    const next = { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
    await create(spec);
    expect(count()).to.equal(1);
    for (const [before, after, expected] of [
      [written, next, 1],
      [spec, next, 1],
      [spec, spec, 0],
    ] as const) {
      seen = before;
      await update(after);
      expect(count()).to.equal(expected);
    }
  });

  it('makes the root file system read-only, but only together with a new container', async () => {
    const { spec } = buildClusterView(running(), running().state!).desired!.services[0]!;
    const withContainer = (changes: object): DesiredServiceSpec => {
      const ContainerSpec = { ...spec.TaskTemplate.ContainerSpec, ...changes };
      return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
    };
    const result = (): readonly unknown[] => [
      written.TaskTemplate.ContainerSpec['ReadOnly'],
      JSON.stringify(written).includes('"/run/pgswarm"'),
    ];
    await create(spec);
    expect(result()).to.deep.equal([true, true]);
    expect(written.TaskTemplate.ContainerSpec['Mounts']).to.deep.include({
      Type: 'volume',
      Target: '/tmp',
    });
    await create(withContainer({ Args: ['endpoint'] }));
    expect(result()).to.deep.equal([true, false]);
    seen = spec;
    await update(spec);
    expect(result()).to.deep.equal([undefined, false]);
    await update(withContainer({ Image: 'pgswarm:next' }));
    expect(result()).to.deep.equal([true, true]);
    engine = '20.10.24';
    await create(spec);
    expect(result()).to.deep.equal([undefined, false]);
    engine = '26.1.5+dfsg1';
  });

  it("gives a network the installation's MTU, unless the cluster file sets one", async () => {
    for (const [options, expected] of [
      [{}, '1420'],
      [{ [MTU]: '1300' }, '1300'],
    ] as const) {
      const network = { name: 'pgswarm-orders', cluster: 'orders', options };
      await applySwarmStep(docker, { kind: 'create-network', network }, () => null, authFor);
      expect(written).to.deep.include({ Options: { [MTU]: expected } });
    }
  });

  it('fails if a referenced secret does not exist', async () => {
    const spec = serviceSpec();
    const container = { ...spec.TaskTemplate.ContainerSpec, Secrets: [{ SecretName: 'nothing' }] };
    const task = { ...spec.TaskTemplate, ContainerSpec: container };
    const failure = await failureOf(create({ ...spec, TaskTemplate: task }));
    expect(failure).to.include({ kind: 'refused', code: 'SecretMissing' });
    expect(failure.message).to.include('docker secret create nothing');
  });

  it('enables log rotation for a new service unless the daemon uses a different log driver', async () => {
    await create(serviceSpec());
    expect(written.TaskTemplate.LogDriver).to.deep.equal(ROTATED);
    driver = 'journald';
    await create(serviceSpec());
    expect(written.TaskTemplate).not.to.have.property('LogDriver');
  });

  it('preserves user settings and enables log rotation when the container is replaced', async () => {
    const own = serviceSpec();
    const Resources = { Limits: { MemoryBytes: 5 } };
    seen = { ...own, TaskTemplate: { ...own.TaskTemplate, Resources } };
    await update(serviceSpec({ image: 'new:1' }));
    expect(written.TaskTemplate.ContainerSpec['Image']).to.equal('new:1');
    expect(written.TaskTemplate).to.deep.include({ Resources, LogDriver: ROTATED });
  });

  it('does not replace the container for a label change', async () => {
    const own = serviceSpec();
    seen = { ...own, Labels: { ...own.Labels, 'dev.pgswarm.server': 'pg9' } };
    await update(own);
    expect(written.Labels).to.deep.equal(own.Labels);
    expect(written.TaskTemplate).not.to.have.property('LogDriver');
  });

  it("sends only the credentials for the image's registry", async () => {
    await create(serviceSpec({ image: 'r.example.com/pg:1' }));
    expect(sent).to.equal('login');
    await create(serviceSpec({ image: 'pgswarm:1' }));
    expect(sent).to.equal(undefined);
    seen = serviceSpec({ image: 'r.example.com/pg:1@sha256:1' });
    await update(serviceSpec({ image: 'r.example.com/pg:2' }));
    expect(sent).to.equal('login');
  });

  it('keeps the credentials stored in Swarm unless the registry changes', async () => {
    seen = serviceSpec({ image: 's.example.com/pg:1' });
    await update(serviceSpec({ image: 's.example.com/pg:2' }));
    expect(sent).to.equal(undefined);
    await update(serviceSpec({ image: 't.example.com/pg:1' }));
    expect(sent).to.equal(ANONYMOUS_REGISTRY_AUTH);
  });
});
