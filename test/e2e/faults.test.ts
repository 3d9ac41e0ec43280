/**
 * Tests infrastructure faults. Each must produce an error or condition with the cause and a fix,
 * and the cluster must recover without data loss once the cause is removed.
 */
import { expect } from 'chai';
import { attempt, waitFor } from '../lab/shell';
import { eventually } from '../support/eventually';
import { Deployment, ROOT } from './deployment';
import { join } from 'node:path';

const CLUSTER = 'faults';

interface Shape {
  readonly image?: string;
  readonly node?: string;
  readonly port?: number;
}

/** Returns the file of a pair on n1 and n2, with optional overrides that introduce a fault. */
const pair = ({ image = '', node = '{ hostname: n2 }', port = 5440 }: Shape = {}): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  ${image === '' ? '' : `image: ${image}`}
  postgres: { version: 17 }
  network: { subnet: 10.0.210.0/24 }
  failover: { mode: manual }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5440 }
    - { name: pg2, node: ${node}, port: ${port} }
`;

describe('infrastructure faults', function () {
  this.timeout(300_000);
  let deployment: Deployment;

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
  });

  const apply = async (shape: Shape = {}): Promise<void> => {
    await deployment.mustPgswarm('apply', '-f', deployment.directFile('faults.yaml', pair(shape)));
  };

  const remove = async (): Promise<void> => {
    await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
  };

  /** Waits for a false condition whose reason and message match the pattern. */
  const waitForFailedCondition = async (pattern: RegExp): Promise<void> => {
    await deployment.until(CLUSTER, `a condition like ${String(pattern)}`, ({ conditions }) =>
      conditions.some(
        ({ status, reason, message }) =>
          status === 'False' && pattern.test(`${reason}: ${message}`),
      ),
    );
  };

  describe('when connecting to Docker', () => {
    const pgswarmAt = (host: string) =>
      attempt([process.execPath, join(ROOT, 'dist/main.js'), 'status'], {
        env: { ...process.env, DOCKER_HOST: host },
      });

    it('reports that Docker is unreachable', async () => {
      const { code, stderr } = await pgswarmAt('tcp://127.0.0.1:9');
      expect(code).to.equal(1);
      expect(stderr)
        .to.match(/127\.0\.0\.1:9.*DOCKER_HOST/s)
        .and.to.not.match(/\n\s+at /);
    });

    it('reports that the node is not in a Swarm', async () => {
      const { code, stderr } = await pgswarmAt(deployment.lab.hostDocker.host ?? '');
      expect(code).to.equal(1);
      expect(stderr).to.match(/not a swarm manager.*Run `docker swarm init` first/s);
    });

    it('reports that the node is not a manager', async () => {
      await deployment.docker(['node', 'demote', 'n3']);
      try {
        const asked = ['docker', 'info', '--format', '{{.Swarm.ControlAvailable}}'];
        await waitFor('n3 to be a worker', 60_000, async () => {
          const { stdout } = await deployment.lab.exec('n3', asked);
          return stdout.trim() === 'false' ? true : undefined;
        });
        const { code, stderr } = await pgswarmAt(deployment.lab.docker('n3'));
        expect(code).to.equal(1);
        expect(stderr).to.match(/Worker nodes.*Connect to a Swarm manager/s);
      } finally {
        // Retry, because Swarm updates the node concurrently.
        await eventually(() => deployment.docker(['node', 'promote', 'n3']));
      }
    });
  });

  describe('before a server runs', () => {
    afterEach(remove);

    it('reports the node that lacks the image', async () => {
      await apply({ image: 'pgswarm:none' });
      await waitForFailedCondition(
        /pg1 on n1 is not running: .*pgswarm:none.*copy the image to n1/,
      );
      await apply();
      await deployment.ready(CLUSTER);
    });

    it('reports a label that matches no node or several nodes', async () => {
      await apply({ node: '{ labels: { rack: z } }' });
      await waitForFailedCondition(/NodeUnresolved: pg2: .*rack/);
      await deployment.docker(['node', 'update', '--label-add', 'rack=z', 'n2']);
      await deployment.docker(['node', 'update', '--label-add', 'rack=z', 'n3']);
      await waitForFailedCondition(/NodeUnresolved: pg2: .*n2.*n3/);
      await deployment.docker(['node', 'update', '--label-rm', 'rack', 'n3']);
      await deployment.ready(CLUSTER);
      await remove();
      await deployment.docker(['node', 'update', '--label-rm', 'rack', 'n2']);
      await apply();
    });

    it('reports that the port is in use', async () => {
      const listen = [
        'docker',
        'run',
        '-d',
        '--name',
        'taken',
        '--network',
        'host',
        '--entrypoint',
        'socat',
      ];
      await deployment.lab.exec('n2', [
        ...listen,
        'pgswarm:dev',
        'TCP-LISTEN:5441,fork',
        'EXEC:true',
      ]);
      await apply({ port: 5441 });
      await waitForFailedCondition(/pg2 on n2 is not running: .*port 5441 is already in use on n2/);
      await deployment.lab.exec('n2', ['docker', 'rm', '-f', 'taken']);
      await deployment.ready(CLUSTER);
    });

    it('rejects a volume that contains unrelated files', async () => {
      await onVolume('touch /v/precious && chown 999:999 /v');
      await apply();
      await waitForFailedCondition(/VolumeForeign: .*could not use .*pg2 on n2: .*precious/);
      await onVolume('rm /v/precious');
      await deployment.ready(CLUSTER);
    });

    it('reports a volume with the wrong owner', async () => {
      // The volume must not be empty, or Docker would change its owner to the image's user.
      await onVolume('mkdir /v/lost+found && chown 0:0 /v && chmod 700 /v');
      await apply();
      await waitForFailedCondition(/VolumeUnusable: .*could not use .*pg2 on n2: .*owner/i);
      await onVolume('chown 999:999 /v');
      await deployment.ready(CLUSTER);
    });

    it('reports that the data volume is full', async () => {
      const tmpfs = [
        '--opt',
        'type=tmpfs',
        '--opt',
        'device=tmpfs',
        '--opt',
        'o=size=24m,uid=999,gid=999,mode=0700',
      ];
      // Docker would reuse an existing volume and ignore the size limit.
      await eventually(async () => {
        const removed = await deployment.lab.exec('n2', ['docker', 'volume', 'rm', '-f', VOLUME]);
        expect(removed.code, removed.stderr).to.equal(0);
      });
      await deployment.lab.exec('n2', ['docker', 'volume', 'create', ...tmpfs, VOLUME]);
      await apply();
      await waitForFailedCondition(/DataVolumeFull: pg2: .*free (?:up )?disk space/s);
      expect((await deployment.status(CLUSTER))!.primary).to.equal('pg1');
    });

    /** Runs a shell on pg2's data volume before pgswarm sees it. */
    async function onVolume(script: string): Promise<void> {
      const shell = [
        'docker',
        'run',
        '--rm',
        '--user',
        'root',
        '-v',
        `${VOLUME}:/v`,
        '--entrypoint',
        'sh',
      ];
      const { code, stderr } = await deployment.lab.exec('n2', [
        ...shell,
        'pgswarm:dev',
        '-c',
        script,
      ]);
      if (code !== 0) throw new Error(stderr);
    }
    const VOLUME = `pgswarm.${CLUSTER}.pg2.data`;
  });

  it("keeps a server's runtime files off Docker's disk and /dev/shm, which can fill up", async () => {
    await apply();
    await deployment.ready(CLUSTER);
    const type = ['stat', '-f', '-c', '%T', '/run/pgswarm/'];
    expect(await deployment.inside(`pgswarm-${CLUSTER}-pg1`, type)).to.include('tmpfs');
    const mount = await deployment.inside(`pgswarm-${CLUSTER}-pg1`, ['df', '/dev/shm/pgswarm/']);
    expect(mount).to.include('/run/pgswarm-memory');
    const root = ['findmnt', '--noheadings', '--output', 'OPTIONS', '/'];
    expect(await deployment.inside(`pgswarm-${CLUSTER}-pg1`, root)).to.match(/^ro,/);
    await remove();
  });

  it("ends a server's container that is restarted outside Swarm", async () => {
    await apply();
    await deployment.ready(CLUSTER);
    const { node, id } = (await deployment.containers(`pgswarm-${CLUSTER}-pg2`))[0]!;
    // Whether `docker restart` reaches the entrypoint depends on the other containers on the node.
    const start = [
      'docker',
      'exec',
      id,
      'timeout',
      '10',
      '/usr/local/bin/pgswarm-entrypoint',
      'instance',
    ];
    const { code, stdout } = await deployment.lab.exec(node, start);
    expect(stdout).to.include('This container cannot be restarted');
    expect(code).to.equal(1);
    await remove();
  });

  it('recreates deleted services and secrets with the same passwords', async () => {
    const NOWHERE = 'node.labels.nowhere==true';
    const names = ['pg1', 'pg2'].map((server) => `pgswarm-${CLUSTER}-${server}`);
    await apply();
    await deployment.ready(CLUSTER);
    await deployment.sql(CLUSTER, 'create table kept as select 42 as answer');
    const uri = await deployment.mustPgswarm('connect', CLUSTER, '--with-password');
    const secrets = await deployment.docker([
      ...['secret', 'ls', '-q', '--filter', `name=pgswarm.${CLUSTER}.`],
    ]);
    expect(secrets.split('\n')).to.have.length(3);
    // Stop the operators so that they cannot recreate the services before the secrets are
    // removed.
    const update = ['service', 'update', '-q', '-d', 'pgswarm_operator'];
    await deployment.docker([...update, '--constraint-add', NOWHERE]);
    await eventually(async () => {
      expect(await deployment.containers('pgswarm_operator')).to.have.length(0);
    });
    await deployment.docker(['service', 'rm', ...names]);
    await eventually(() => deployment.docker(['secret', 'rm', ...secrets.split('\n')]));
    await deployment.docker([...update, '--constraint-rm', NOWHERE]);
    await eventually(async () => {
      expect(await deployment.sql(CLUSTER, 'select answer from kept')).to.equal('42');
    });
    await deployment.ready(CLUSTER);
    expect(await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).to.equal(uri);
    await remove();
  });
});
