/**
 * Tests mounting the root key in a service. DOCKER_HOST must point to a manager that has the image.
 */
import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import {
  type Docker,
  createDockerClient,
  requireSwarmManager,
} from '../../src/adapters/swarm/docker';
import { mountRootKey, findOperatorImage } from '../../src/adapters/swarm/root-key';
import { ROOT_KEY_SECRET } from '../../src/core/base/names';
import { eventually } from '../support/eventually';

const IMAGE = 'pgswarm:dev';

interface Container {
  readonly Id: string;
  readonly Created: number;
}

describe('the root key in Swarm', () => {
  const name = `test-root-key-${randomBytes(3).toString('hex')}`;
  let docker: Docker;

  before(async function () {
    if (process.env['DOCKER_HOST'] === undefined) {
      console.log('    skipped: DOCKER_HOST is not set to a Swarm manager');
      this.skip();
    }
    docker = createDockerClient();
    await requireSwarmManager(docker);
    const images = (await docker.get('/images/json', {
      query: { filters: { reference: [IMAGE] } },
    })) as unknown[];
    if (images.length === 0) {
      console.log(`    skipped: this Docker has no image ${IMAGE}`);
      this.skip();
    }
    await docker.post('/services/create', { body: sleepingOperator(name) });
  });

  after(async () => {
    if (process.env['DOCKER_HOST'] === undefined) return;
    await docker.delete(`/services/${name}`).catch(() => undefined);
  });

  /**
   * Returns the short ID of the service's newest running container, which is also its host name.
   */
  const container = async (): Promise<string> => {
    const filters = { label: [`com.docker.swarm.service.name=${name}`], status: ['running'] };
    const found = (await docker.get('/containers/json', { query: { filters } })) as Container[];
    const newest = found.toSorted((a, b) => a.Created - b.Created).at(-1);
    if (newest === undefined) throw new Error('the container is not running yet');
    return newest.Id.slice(0, 12);
  };

  const mounts = async (): Promise<readonly string[]> => {
    const service = (await docker.get(`/services/${name}`)) as {
      Spec: { TaskTemplate: { ContainerSpec: { Secrets?: { SecretName: string }[] } } };
    };
    const { Secrets: secrets = [] } = service.Spec.TaskTemplate.ContainerSpec;
    return secrets.map(({ SecretName: secret }) => secret);
  };

  it('is created and mounted once, which restarts the operator', async () => {
    const first = await eventually(container);
    expect(await findOperatorImage(docker, first)).to.equal(IMAGE);
    expect(await mountRootKey(docker, first)).to.equal('mounted');
    expect(await mountRootKey(docker, first)).to.equal('was mounted already');
    expect(await mounts()).to.deep.equal([ROOT_KEY_SECRET]);
    await eventually(async () => {
      expect(await container()).to.not.equal(first);
    });
  });

  it('is mounted again after a deployment removes it', async () => {
    const { Version, Spec } = (await docker.get(`/services/${name}`)) as {
      Version: { Index: number };
      Spec: object;
    };
    expect(Spec).to.not.equal(undefined);
    const body = sleepingOperator(name);
    await docker.post(`/services/${name}/update`, { query: { version: Version.Index }, body });
    expect(await mounts()).to.deep.equal([]);
    await mountRootKey(docker, await eventually(container));
    expect(await mounts()).to.deep.equal([ROOT_KEY_SECRET]);
  });

  it('cannot be mounted outside a service, and the error gives a hint', async () => {
    const body = { Image: IMAGE, Entrypoint: ['sleep', '60'] };
    const made = (await docker.post('/containers/create', { body })) as { Id: string };
    try {
      let message = '';
      await mountRootKey(docker, made.Id).catch((error: unknown) => (message = String(error)));
      expect(message).to.match(/is not part of a Swarm service.*pgswarm install/);
      expect(await findOperatorImage(docker, made.Id)).to.equal(null);
    } finally {
      await docker.delete(`/containers/${made.Id}`);
    }
  });
});

function sleepingOperator(name: string): unknown {
  return {
    Name: name,
    TaskTemplate: {
      ContainerSpec: { Image: IMAGE, Command: ['sleep', '3600'], StopGracePeriod: 1 },
      Placement: { Constraints: ['node.role==manager'] },
      RestartPolicy: { Condition: 'any', Delay: 1_000_000 },
    },
    Mode: { Global: {} },
  };
}
