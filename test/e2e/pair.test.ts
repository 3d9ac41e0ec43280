/**
 * Tests the life cycle of a pair on a real Swarm through the CLI. The tests share one cluster and
 * depend on their order. No acknowledged write may be lost.
 */
import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ClusterState } from '../../src/core/model/state';
import { findPrometheus } from '../integration/support/prometheus';
import { eventually } from '../support/eventually';
import { Writer } from '../support/writer';
import { Deployment } from './deployment';
import { openPage, openPageThroughTunnel } from './page-visitor';
import { deployPrometheus, removePrometheus } from './deploy-prometheus';

const PAIR = readFileSync(join(__dirname, '../../examples/pair.yaml'), 'utf8');
const CLUSTER = 'orders';
const PG2_VOLUME = 'pgswarm.orders.pg2.data';

/** Returns `examples/pair.yaml` with the given primary and optional extra spec fields. */
const pair = (primary: string, more = ''): string =>
  PAIR.replace(/^( {2}primary: ).*$/m, `$1${primary}`) + more;

describe('a pair on a real Swarm', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let uri: string;

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
  });

  after(() => removePrometheus(deployment));

  /** Applies the pair with this primary and waits until it is ready. */
  async function declare(primary: string, more = ''): Promise<void> {
    const file = deployment.directFile('pair.yaml', pair(primary, more));
    await deployment.mustPgswarm('apply', '-f', file, '--wait=120');
  }

  /** Runs `what` while a client writes; every acknowledged write must be there afterwards. */
  async function whileWriting(what: (writer: Writer) => Promise<void>): Promise<void> {
    const writer = new Writer(uri);
    await writer.start();
    try {
      await what(writer);
      await writer.waitForWrites(20, 120_000);
    } finally {
      await writer.stop();
    }
    expect(await writer.missingOnPrimary(), 'acknowledged writes that are missing').to.deep.equal(
      [],
    );
  }

  /** Returns the events and service versions, which change whenever the operator acts. */
  const steps = async (): Promise<readonly unknown[]> => [
    (await deployment.record<ClusterState>('pgswarm.orders.state')).events,
    await deployment.docker(
      'service inspect -f {{.Version.Index}} pgswarm-orders-pg1 pgswarm-orders-pg2'.split(' '),
    ),
  ];
  const rows = (): Promise<string> =>
    deployment.sql(CLUSTER, 'select count(*) from pgswarm_writer');

  describe('in normal operation', () => {
    it('is created from a cluster file', async () => {
      await declare('pg1');
      const status = await deployment.ready(CLUSTER, 'pg1');
      expect(status.servers.map(({ name, role, state }) => ({ name, role, state }))).to.deep.equal([
        { name: 'pg1', role: 'primary', state: 'running' },
        { name: 'pg2', role: 'standby', state: 'streaming' },
      ]);
      expect(status.synchronous).to.deep.equal({ wanted: 'pg2', guaranteed: 'pg2' });
      uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
      expect(await deployment.sql(CLUSTER, 'show password_encryption')).to.equal('scram-sha-256');
    });

    it('keeps its passwords out of labels, environments, logs and process lists', async () => {
      const password = /:([^:@/]+)@/.exec(uri)![1]!;
      const objects = await Promise.all([
        deployment.docker(['service', 'inspect', 'pgswarm-orders-pg1', 'pgswarm-orders-pg2']),
        deployment.docker(['config', 'inspect', 'pgswarm.orders.spec', 'pgswarm.orders.state']),
        deployment.logs('pgswarm-orders-pg1'),
        deployment.logs('pgswarm_operator'),
        ...deployment.lab.nodes().map(async (node) => {
          const { stdout } = await deployment.lab.exec(node, ['ps', 'axeww']);
          return stdout;
        }),
      ]);
      for (const text of objects) {
        expect(text).to.not.equal('');
        expect(text.includes(password)).to.equal(false);
      }
    });

    it('serves the web UI on its published port', async () => {
      const page = await openPage((await deployment.mustPgswarm('page')).trim());
      try {
        await page.shows(({ cluster }) => cluster?.primary === 'pg1');
      } finally {
        page.close();
      }
    });

    it('switches over and back without losing a write, and shows it live on the web UI', async () => {
      const { term } = await deployment.ready(CLUSTER, 'pg1');
      const page = await openPageThroughTunnel(await deployment.manager());
      try {
        await page.shows(({ cluster }) => cluster?.primary === 'pg1');
        await whileWriting(async () => {
          await declare('pg2');
          await page.shows(({ cluster }) => cluster?.primary === 'pg2');
          await declare('pg1');
        });
      } finally {
        page.close();
      }
      expect((await deployment.ready(CLUSTER, 'pg1')).term).to.equal(term + 2);
    });

    it('is discovered and scraped by Prometheus with the supplied configuration', async function () {
      const programs = findPrometheus();
      if (programs === null) this.skip();
      const prometheus = await deployPrometheus(deployment, programs);
      await eventually(async () => {
        expect(await prometheus.value('count(pgswarm_instance_up == 1)')).to.equal(2);
        expect(
          await prometheus.value('max(pgswarm_cluster_primary_up{cluster="orders"})'),
        ).to.equal(1);
        expect(await prometheus.value('count(up{job="pgswarm"} == 1)'), 'and no other').to.equal(5);
        expect(await prometheus.query('up{job="pgswarm"} == 0')).to.deep.equal([]);
      });
    });

    it('takes no step when the same file is applied again', async () => {
      const before = await steps();
      const file = deployment.directFile('pair.yaml', pair('pg1'));
      expect(await deployment.mustPgswarm('plan', '-f', file)).to.match(/nothing to do/i);
      expect(await deployment.mustPgswarm('apply', '-f', file, '--wait=30')).to.match(/unchanged/);
      expect(await steps()).to.deep.equal(before);
    });

    it('rejects an unknown primary without making changes', async () => {
      const file = deployment.directFile('pair.yaml', pair('pg9'));
      const { code, stderr } = await deployment.pgswarm('apply', '-f', file);
      expect(code).to.equal(1);
      expect(stderr)
        .to.match(/spec\.primary.*pg9/s)
        .and.to.match(/pg1/);
      expect((await deployment.ready(CLUSTER)).declaredPrimary).to.equal('pg1');
    });
  });

  describe('with a target that lags', () => {
    const LITTLE = '  switchover: { maxLag: 1MB, timeout: 5s }\n';

    it('blocks the switchover with a reason until the standby catches up', async () => {
      await declare('pg1', LITTLE);
      const release = await deployment.holdReplay(CLUSTER, 'pg2');
      await deployment.sql(CLUSTER, 'create table filler as select generate_series(1, 200000) n');
      const file = deployment.directFile('pair.yaml', pair('pg2', LITTLE));
      await deployment.mustPgswarm('apply', '-f', file);
      const refused = await deployment.until(CLUSTER, 'a refusal', ({ conditions }) =>
        conditions.some(({ reason }) => reason === 'TargetLagging'),
      );
      expect(refused.primary).to.equal('pg1');
      expect(await deployment.mustPgswarm('why', CLUSTER)).to.match(/pg2.*bytes behind/s);
      await release();
      await deployment.ready(CLUSTER, 'pg2');
    });

    it('starts the old primary again when the target does not catch up in time', async () => {
      const release = await deployment.holdReplay(CLUSTER, 'pg1');
      await whileWriting(async () => {
        const file = deployment.directFile('pair.yaml', pair('pg1', LITTLE));
        await deployment.mustPgswarm('apply', '-f', file);
        const status = await deployment.until(CLUSTER, 'an aborted switchover', ({ conditions }) =>
          conditions.some(({ reason }) => reason === 'SwitchoverGivenUp'),
        );
        expect(status.primary).to.equal('pg2');
        expect(
          status.conditions.find(({ type }) => type === 'PrimaryAsDeclared')!.message,
        ).to.match(/pg1 did not catch up within 5 s/);
        await deployment.until(CLUSTER, 'pg2 accepts writes', ({ servers }) =>
          servers.some(({ name, role }) => name === 'pg2' && role === 'primary'),
        );
      });
      await release();
      await declare('pg2', LITTLE);
    });
  });

  describe('with operator failures', () => {
    const PATIENT = '  switchover: { timeout: 2m }\n';

    // The simulation covers operator failures in the other phases.
    it('finishes a switchover whose leader is killed while promoting (a slow end of recovery)', async () => {
      const from = (await deployment.ready(CLUSTER)).primary!;
      const to = from === 'pg1' ? 'pg2' : 'pg1';
      await declare(from, PATIENT);
      await whileWriting(async () => {
        const release = await slowPromotion(deployment, to);
        const file = deployment.directFile('pair.yaml', pair(to, PATIENT));
        await deployment.mustPgswarm('apply', '-f', file);
        await deployment.untilPhase(CLUSTER, 'promoting');
        await deployment.killLeader();
        await release();
        await deployment.ready(CLUSTER, to);
      });
    });

    it('undoes a switchover whose leader is killed while stopping, when the target never catches up', async () => {
      const from = (await deployment.ready(CLUSTER)).primary!;
      const to = from === 'pg1' ? 'pg2' : 'pg1';
      const SHORT = '  switchover: { timeout: 10s }\n  failover: { mode: manual }\n';
      await declare(from, SHORT);
      await whileWriting(async () => {
        const release = await deployment.holdReplay(CLUSTER, to);
        try {
          const file = deployment.directFile('pair.yaml', pair(to, SHORT));
          await deployment.mustPgswarm('apply', '-f', file);
          await deployment.untilPhase(CLUSTER, 'stopping');
          await deployment.killLeader();
          await deployment.until(CLUSTER, 'an aborted switchover', ({ conditions }) =>
            conditions.some(({ reason }) => reason === 'SwitchoverGivenUp'),
          );
        } finally {
          await release();
        }
      });
      await declare(from);
      await deployment.ready(CLUSTER, from);
    });
  });

  describe('under faults, with default settings', () => {
    afterEach(() => deployment.lab.repair());

    const cutOff = async (): Promise<void> => {
      for (const from of ['n2', 'n3']) await deployment.lab.cut('n1', { from });
    };

    for (const [fault, inject] of [
      ['is cut off from the other nodes, but not from its client', cutOff],
      ['loses power', () => deployment.lab.kill('n1')],
    ] as const) {
      it(`loses no acknowledged row if the primary's node ${fault}`, async () => {
        await declare('pg1');
        await deployment.ready(CLUSTER, 'pg1');
        await whileWriting(async (writer) => {
          await writer.waitForWrites(100);
          await deployment.untilGuaranteed(CLUSTER, 'pg2');
          await inject();
          await deployment.until(CLUSTER, 'a failover', ({ primary }) => primary === 'pg2');
          await writer.waitForWrites(20, 120_000);
          await deployment.lab.repair();
          await deployment.untilGuaranteed(CLUSTER, 'pg1');
        });
        await declare('pg2');
      });
    }
  });

  describe('under faults, with manual failover', () => {
    const MANUAL = '  failover: { mode: manual }\n';

    it('recovers the standby after its container is killed', async () => {
      await declare('pg1', MANUAL);
      await whileWriting(async () => {
        await deployment.killContainer('pgswarm-orders-pg2');
        await deployment.ready(CLUSTER, 'pg1');
      });
    });

    it('recovers the primary with all data after its container is killed', async () => {
      await whileWriting(async () => {
        await deployment.killContainer('pgswarm-orders-pg1');
        await deployment.ready(CLUSTER, 'pg1');
      });
    });

    it('restarts without crash recovery after an orderly stop', async () => {
      await deployment.replacing('pgswarm-orders-pg1', async () => {
        await deployment.docker(['service', 'update', '--force', '-q', '-d', 'pgswarm-orders-pg1']);
      });
      await deployment.ready(CLUSTER, 'pg1');
      const [container] = await deployment.containers('pgswarm-orders-pg1');
      const { stdout } = await deployment.lab.exec(container!.node, [
        'docker',
        'logs',
        container!.id,
      ]);
      expect(stdout).to.match(/database system was shut down at/);
      expect(stdout).to.not.match(/automatic recovery in progress/);
    });

    it('recreates a manually removed service with its data', async () => {
      const before = await rows();
      await deployment.replacing('pgswarm-orders-pg1', async () => {
        await deployment.docker(['service', 'rm', 'pgswarm-orders-pg1']);
      });
      await deployment.ready(CLUSTER, 'pg1');
      expect(await rows()).to.equal(before);
    });

    it('reverts a manual change to a service', async () => {
      const edit = 'service update -d -q --env-add PGSWARM_SERVER=pg9 pgswarm-orders-pg2';
      await deployment.docker(edit.split(' '));
      await deployment.untilLogged(
        'pgswarm_operator',
        /update the service pgswarm-orders-pg2: env PGSWARM_SERVER/,
      );
      await deployment.ready(CLUSTER, 'pg1');
    });

    it('rejects an unexpectedly empty volume until the user runs reclone', async () => {
      // Empty the volume while the container is paused, because Swarm quickly replaces a killed
      // one.
      const empty = `rm -rf $(docker volume inspect -f '{{.Mountpoint}}' ${PG2_VOLUME})/*`;
      await eventually(async () => {
        const [container] = await deployment.containers('pgswarm-orders-pg2');
        const { node, id } = container!;
        const script = `docker pause ${id}; ${empty}; docker kill ${id}`;
        const { code, stderr } = await deployment.lab.exec(node, ['sh', '-ec', script]);
        expect(code, stderr).to.equal(0);
      });
      const status = await deployment.until(CLUSTER, 'a refusal', ({ conditions }) =>
        conditions.some(({ reason }) => reason === 'VolumeMissing'),
      );
      expect(status.conditions.find(({ reason }) => reason === 'VolumeMissing')!.message).to.match(
        /pgswarm\.orders\.pg2\.data on n2 is empty, but should contain the data for pg2.*pgswarm reclone orders pg2/,
      );
      await deployment.mustPgswarm('reclone', CLUSTER, 'pg2', '--yes');
      await deployment.ready(CLUSTER, 'pg1');
    });

    it('can be deleted and recreated on the retained volumes', async () => {
      const before = await rows();
      const said = await deployment.pgswarm('delete', CLUSTER, '--yes');
      expect(said.code, said.stderr).to.equal(0);
      expect(said.stdout + said.stderr).to.include(PG2_VOLUME);
      expect(
        await deployment.docker(['service', 'ls', '-q', '--filter', 'name=pgswarm-orders']),
      ).to.equal('');
      await declare('pg1', MANUAL);
      await deployment.ready(CLUSTER, 'pg1');
      expect(await rows()).to.equal(before);
      uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
      await whileWriting(() => declare('pg2', MANUAL));
    });

    it('is deleted together with its volumes with --volumes', async () => {
      const said = await deployment.pgswarm('delete', CLUSTER, '--volumes', '--yes');
      expect(said.code, said.stderr).to.equal(0);
      for (const node of deployment.lab.nodes()) {
        const { stdout } = await deployment.lab.exec(node, ['docker', 'volume', 'ls', '-q']);
        expect(stdout).to.not.include('pgswarm.orders');
      }
    });
  });
});

/** Slows down promotion, and returns a function that restores the settings. */
async function slowPromotion(deployment: Deployment, target: string): Promise<() => Promise<void>> {
  const file = '/var/lib/pgswarm/data/pgdata/postgresql.auto.conf';
  const slow = `cp ${file} /dev/shm/before && echo "recovery_end_command = 'sleep 15'" >> ${file}`;
  await deployment.inside(`pgswarm-orders-${target}`, ['sh', '-c', slow]);
  await deployment.asSuperuser(CLUSTER, target, 'select pg_reload_conf()');
  return async () => {
    await deployment.inside(`pgswarm-orders-${target}`, ['cp', '/dev/shm/before', file]);
  };
}
