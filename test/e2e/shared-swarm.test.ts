/** A user with only Docker runs a private cluster beside other services. Every command runs on a node. */
import { expect } from 'chai';
import { productImage } from '../lab/images';
import { waitFor } from '../lab/shell';
import { Deployment } from './deployment';

const DEPLOY =
  'docker stack deploy --prune --resolve-image never -c manifests/pgswarm.yaml -c manifests/root-key.yaml pgswarm';
const PSQL = 'pgswarm psql shop --superuser -- -qAt -v ON_ERROR_STOP=1';
/** The application logs each row that was acknowledged. */
const APPLICATION = `
version: '3.8'
services:
  web:
    image: ${productImage}
    entrypoint: [tini, --, sh, -c]
    command:
      - export PGPASSWORD=$$(cat /run/secrets/shop-password) PGCONNECT_TIMEOUT=2;
        while sleep 0.3; do psql -h shop -U app -qAtc 'insert into visits default values returning id'; done
    networks: [shop]
    secrets: [shop-password]
    deploy: { endpoint_mode: dnsrr, placement: { constraints: [node.hostname == HOME_NODE] } }
networks: { shop: { external: true, name: pgswarm-shop_apps } }
secrets: { shop-password: { external: true } }
`;

describe('pgswarm on a Swarm that runs other services', function () {
  this.timeout(900_000);
  let deployment: Deployment;
  /** The Swarm leader, which runs the commands, the control panel and the application. */
  let home: string;
  let panel: string;

  async function shell(script: string, node = home): Promise<string> {
    const prelude = `mkdir -p /opt/pgswarm; cd /opt/pgswarm; export PGSWARM_IMAGE=${productImage}`;
    const { code, stdout, stderr } = await deployment.lab.exec(node, [
      'bash',
      '-eo',
      'pipefail',
      '-c',
      `${prelude}\n${script}`,
    ]);
    expect(code, `${script}: ${stderr}${stdout}`).to.equal(0);
    return stdout.trim();
  }
  const sql = (text: string) => shell(`${PSQL} <<'END'\n${text}\nEND`);
  const tasksOf = (service: string) =>
    shell(`docker service ps -q -f desired-state=running ${service} | sort`);
  const acknowledged = async () =>
    (await shell('docker logs $(docker ps -qf name=app_web)')).split('\n').filter(Boolean);
  const listeners = async () =>
    (
      await Promise.all(
        deployment.lab
          .nodes()
          .map((node) => shell("ss -Hltn '( sport = 5432 or sport = 6432 )'", node)),
      )
    ).join('');

  async function expectEveryRow(): Promise<void> {
    const { length } = await acknowledged();
    const ids = await waitFor('the application to write', 120_000, async () => {
      const now = await acknowledged();
      return now.length > length + 2 ? now : undefined;
    });
    expect((await sql('select id from visits')).split('\n')).to.include.members(ids);
  }

  before(async () => {
    deployment = await Deployment.open();
    home = /(\w+) Leader/.exec(
      await deployment.docker(['node', 'ls', '--format', '{{.Hostname}} {{.ManagerStatus}}']),
    )![1]!;
    await shell(`docker stack rm pgswarm
      while docker network inspect pgswarm_control > /dev/null; do docker network rm pgswarm_control || sleep 1; done
      docker secret rm pgswarm.root-key || true
      docker service create -q --name panel --endpoint-mode dnsrr --no-resolve-image --mount source=panel,target=/data \
        --constraint node.role==manager --constraint node.hostname==${home} --entrypoint tini $PGSWARM_IMAGE -- sleep infinity
      docker service update -q --constraint-rm node.hostname==${home} panel`);
    panel = await tasksOf('panel');
  });

  after(async () => {
    await deployment.lab.repair();
    await shell(
      'docker stack rm app; docker service rm panel; docker secret rm shop-password || true',
    );
    await deployment.clear();
    await shell(DEPLOY);
  });

  it('installs from the image, and creates a cluster that publishes no port', async () => {
    expect(await shell('command -v node || true')).to.equal('');
    await shell(`docker run --rm --entrypoint tar $PGSWARM_IMAGE -c manifests | tar -x
      install manifests/pgswarm.sh /usr/local/bin/pgswarm
      docker run --rm --entrypoint openssl $PGSWARM_IMAGE rand -hex 32 | docker secret create pgswarm.root-key -
      ${DEPLOY}
      pgswarm init shop > /etc/shop.yaml
      pgswarm apply -f /etc/shop.yaml --wait
      pgswarm psql shop -- -c 'create table visits (id serial)'
      pgswarm connect shop --secret shop-password --format password
      docker stack deploy --resolve-image never -c - app <<'END'${APPLICATION.replace('HOME_NODE', home)}END`);
    await waitFor(
      'the application',
      60_000,
      async () => (await shell('docker ps -qf name=app_web')) || undefined,
    );
    await expectEveryRow();
    expect(await listeners()).to.equal('');
  });

  it('passes on standard input, exit codes and the terminal', async () => {
    await shell('PGSWARM_IMAGE= pgswarm plan -f - < /etc/shop.yaml');
    expect(await shell('echo kept | (pgswarm fence shop || echo $?; cat)')).to.equal('2\nkept');
    const typed = await shell(
      `(sleep 15; echo no) | script -qc 'pgswarm fence shop --all' /dev/null`,
    );
    expect(typed).to.include('Type shop to continue').and.include('No changes were made');
  });

  it("restarts nothing in ten deployments, and fails over when the primary's node is lost in one", async () => {
    const { primary, servers } = await deployment.ready('shop');
    const lost = servers.find(({ name }) => name === primary)!.node!;
    const survivors = async () =>
      (await deployment.containers('pgswarm_operator')).filter(({ node }) => node !== lost);
    const before = await survivors();
    for (let count = 1; count <= 10; count += 1) {
      await Promise.all([shell(DEPLOY), count === 5 ? deployment.lab.kill(lost) : null]);
      expect(await shell('docker service inspect -f "{{json .Spec}}" pgswarm_operator')).to.include(
        'pgswarm.root-key',
      );
    }
    await expectEveryRow();
    await deployment.lab.start(lost);
    const { primary: successor } = await deployment.until(
      'shop',
      'the rejoin',
      (status) => status.servers.filter(({ streaming }) => streaming).length === 2,
    );
    await shell(
      `sed -i 's/primary: .*/primary: ${successor}/' /etc/shop.yaml; pgswarm apply -f /etc/shop.yaml --wait`,
    );
    expect(await survivors()).to.have.deep.members(before);
  });

  it('recovers a dropped table with its indexes and grants, and a database', async () => {
    await shell('pgswarm backup shop');
    await sql(
      'create table coupons as select generate_series(1, 1000) n; create index on coupons (n); grant select on coupons to app;',
    );
    const time = new Date().toISOString();
    await sql('drop table coupons');
    await shell(`pgswarm dump shop --time ${time} --table coupons --transaction | ${PSQL}`);
    const facts =
      "select sum(n), to_regclass('coupons_n_idx'), has_table_privilege('app', 'coupons', 'select') from coupons";
    expect(await sql(facts)).to.equal('500500|coupons_n_idx|t');
    await shell(
      `pgswarm dump shop --time ${time} --format custom | pgswarm load shop - --database earlier --yes`,
    );
    expect(await sql(`\\c earlier\n${facts}`)).to.equal('500500|coupons_n_idx|t');
    expect(await shell('pgswarm dump shop --table missing -o a.sql || echo $?; ls')).to.equal(
      '1\nmanifests',
    );
    await expectEveryRow();
  });

  it("keeps Swarm's leadership where a demotion would evict a service", async () => {
    const { name } = (await deployment.ready('shop')).servers.find(({ node }) => node === home)!;
    await shell(`sed -i 's/primary: .*/primary: ${name}/' /etc/shop.yaml; pgswarm apply -f /etc/shop.yaml --wait
      pgswarm install --move-swarm-lead`);
    await deployment.until(
      'shop',
      'the advice',
      ({ swarmLeadAdvice }) => swarmLeadAdvice?.includes('evict panel') === true,
    );
    expect(await tasksOf('panel')).to.equal(panel);
  });

  it("stops and starts with the same primary and timeline, although the servers' containers are lost", async () => {
    const { primary, term, timeline } = await deployment.ready('shop');
    expect(await shell('pgswarm fence shop --all --yes')).to.include('shop is stopped');
    for (const node of deployment.lab.nodes()) {
      await shell('docker kill $(docker ps -qf name=pgswarm-shop)', node);
    }
    await shell('pgswarm unfence shop --all');
    expect(await deployment.ready('shop')).to.include({ primary, term, timeline });
    await expectEveryRow();
  });

  it('opens and closes its ports in rolling updates', async () => {
    for (const isPublic of [true, false]) {
      await shell(
        `{ cat /etc/shop.yaml; echo '  network: { publishPorts: ${isPublic} }'; } | pgswarm apply -f - --wait`,
      );
      expect((await listeners()) !== '').to.equal(isPublic);
      expect((await shell('pgswarm doctor || true')).includes('ports 5432 and 6432')).to.equal(
        isPublic,
      );
    }
    await expectEveryRow();
  });

  it("survives the removal of the application's stack, and has never moved the other service", async () => {
    const services = '$(docker service ls -qf name=pgswarm-shop)';
    const before = await tasksOf(services);
    await shell('docker stack rm app');
    await deployment.ready('shop');
    expect([await tasksOf(services), await tasksOf('panel')]).to.deep.equal([before, panel]);
  });
});
