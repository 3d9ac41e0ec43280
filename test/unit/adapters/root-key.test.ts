/** Checks that root key rotation keeps its Docker secrets consistent if it is interrupted. */
import { expect } from 'chai';
import { Docker } from '../../../src/adapters/swarm/docker';
import {
  ensureNextRootKey,
  ensureRootKey,
  mountRootKey,
  finishRootKeyRotation,
} from '../../../src/adapters/swarm/root-key';
import { buildInitialOperatorService } from '../../../src/core/swarm/installation/initial-service';
import {
  findNextRootKeySecret,
  findRootKeySecret,
  withNextRootKey,
  withSingleRootKey,
  withRootKey,
} from '../../../src/core/swarm/installation/service-spec';
import { NEXT_ROOT_KEY_SECRET, ROOT_KEY_SECRET } from '../../../src/core/base/names';
import { DockerService } from '../../support/docker-service';

describe('the root key in Docker', () => {
  let service: DockerService;
  let docker: Docker;

  beforeEach(async () => {
    service = new DockerService();
    await service.start();
    docker = new Docker({ address: service.address, certificates: null });
    service.spec = withRootKey(
      buildInitialOperatorService('pgswarm:dev'),
      await ensureRootKey(docker),
    );
  });
  afterEach(() => service.stop());

  const valueOf = (name: string): Buffer =>
    Buffer.from(Buffer.from(service.made.get(name)?.Data ?? '', 'base64').toString(), 'hex');

  /** Returns the root key that a container of the current service would read. */
  const keyInFile = (): Buffer => valueOf(findRootKeySecret(service.spec!)?.SecretName ?? '');

  /** Reproduces the state after `pgswarm root-key --rotate` and `--finish`. */
  async function replace(): Promise<Buffer> {
    const id = await ensureNextRootKey(docker);
    service.spec = withNextRootKey(service.spec!, id);
    service.spec = withSingleRootKey(service.spec, { id, name: NEXT_ROOT_KEY_SECRET });
    return valueOf(NEXT_ROOT_KEY_SECRET);
  }

  const settle = async (key: Buffer): Promise<void> => {
    while (!(await finishRootKeyRotation(docker, key, 'self')));
  };

  for (const changes of [0, 1, 2, 3, 4]) {
    it(`gets its regular name even if interrupted after ${changes} changes`, async () => {
      const next = await replace();
      service.changesLeft = changes;
      await settle(next).catch(() => undefined);
      expect(keyInFile()).to.deep.equal(next);
      service.changesLeft = Infinity;
      await settle(next);
      expect(keyInFile()).to.deep.equal(next);
      expect(findRootKeySecret(service.spec!)?.SecretName).to.equal(ROOT_KEY_SECRET);
      expect(Object.keys(service.secrets)).to.deep.equal([ROOT_KEY_SECRET]);
    });
  }

  it('is kept while Swarm may still roll back', async () => {
    const next = await replace();
    await docker.post('/services/s1/update', { query: { version: 1 }, body: service.spec });
    service.fate = () => ({ tasks: [], update: 'updating' });
    expect(await finishRootKeyRotation(docker, next, 'self')).to.equal(false);
    expect(Object.keys(service.secrets)).to.deep.equal([ROOT_KEY_SECRET, NEXT_ROOT_KEY_SECRET]);
  });

  it('is not removed during a rotation', async () => {
    const present = keyInFile();
    const id = await ensureNextRootKey(docker);
    await settle(present);
    service.spec = withNextRootKey(service.spec!, id);
    await settle(present);
    expect(Object.keys(service.secrets)).to.deep.equal([ROOT_KEY_SECRET, NEXT_ROOT_KEY_SECRET]);
    expect(findNextRootKeySecret(service.spec)?.SecretID).to.equal(id);
  });

  it('is remounted with the next key after a stack deployment removes both', async () => {
    await ensureNextRootKey(docker);
    service.spec = buildInitialOperatorService('pgswarm:dev');
    await mountRootKey(docker, 'self');
    expect(findRootKeySecret(service.spec)?.SecretName).to.equal(ROOT_KEY_SECRET);
    expect(findNextRootKeySecret(service.spec)?.SecretName).to.equal(NEXT_ROOT_KEY_SECRET);
  });

  it('regains the next key after a deployment with root-key.yaml', async () => {
    const id = await ensureNextRootKey(docker);
    await settle(keyInFile());
    expect(findNextRootKeySecret(service.spec!)?.SecretID).to.equal(id);
  });

  it('falls back to the next key if the previous key was already deleted', async () => {
    const next = await replace();
    const { [ROOT_KEY_SECRET]: _, ...left } = service.secrets;
    service.secrets = left;
    service.spec = buildInitialOperatorService('pgswarm:dev');
    await mountRootKey(docker, 'self');
    expect(keyInFile()).to.deep.equal(next);
  });

  it('cannot be rotated again until the last rotation has finished', async () => {
    const next = await replace();
    service.changesLeft = 3;
    await settle(next).catch(() => undefined);
    service.changesLeft = Infinity;
    const error = await ensureNextRootKey(docker).then(
      () => null,
      (refused: unknown) => refused,
    );
    expect(error).to.include({ code: 'KeyNotSettled' });
  });
});
