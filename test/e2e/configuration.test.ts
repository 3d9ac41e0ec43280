/**
 * Changes the settings of three servers under write load. Covers rolling restarts, lowered limits
 * and rollback of invalid settings. No acknowledged write may be lost.
 */
import { expect } from 'chai';
import { productImage } from '../lab/images';
import { waitFor } from '../lab/shell';
import { Writer } from '../support/writer';
import { Deployment } from './deployment';

const CLUSTER = 'settings';
const SERVERS = ['pg1', 'pg2', 'pg3'];
const ROLLOUT_MS = 180_000;

const NEXT_IMAGE = 'pgswarm:next';

const spec = (parameters: string, update = 'automatic', more = ''): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17, parameters: ${parameters} }
  network: { subnet: 10.0.224.0/24 }
  update: { primary: ${update} }
${more}  primary: pg1
  servers:
${SERVERS.map((name) => `    - { name: ${name}, node: { hostname: n${name.slice(2)} }, port: 5457 }`).join('\n')}
`;

describe('settings of three servers', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let writer: Writer;

  const apply = async (parameters: string, update?: string, more?: string): Promise<void> => {
    const file = deployment.directFile('settings.yaml', spec(parameters, update, more));
    await deployment.mustPgswarm('apply', '-f', file);
  };
  const show = async (name: string): Promise<string[]> =>
    Promise.all(
      SERVERS.map(async (server) => deployment.asSuperuser(CLUSTER, server, `show ${name}`)),
    );
  const startOf = async (server: string): Promise<string> =>
    deployment.asSuperuser(CLUSTER, server, 'select pg_postmaster_start_time()');
  const conditionOf = async (reason: string): Promise<string> => {
    const { conditions } = await deployment.until(CLUSTER, reason, (status) =>
      status.conditions.some((each) => each.reason === reason),
    );
    return conditions.find((each) => each.reason === reason)!.message;
  };
  /** Waits until all servers use the value and the declared primary is back in place. */
  const rolledOut = async (name: string, value: string): Promise<void> => {
    await waitFor(`${name} ${value} everywhere`, ROLLOUT_MS, async () => {
      // The query fails while a server is restarting.
      const values = await show(name).catch(() => []);
      const isEverywhere = values.length > 0 && values.every((each) => each === value);
      return isEverywhere ? true : undefined;
    });
    await deployment.ready(CLUSTER, 'pg1');
  };
  const expectWritesContinue = async (): Promise<void> => writer.waitForWrites(20, 120_000);

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await apply('{ max_connections: 60 }');
    await deployment.ready(CLUSTER, 'pg1');
    const uri = await deployment.mustPgswarm('connect', CLUSTER, '--with-password');
    writer = new Writer(uri.trim());
    await writer.start();
  });

  afterEach(async function () {
    if (this.currentTest?.state === 'failed') await deployment.keepLogs(CLUSTER, 'configuration');
  });

  after(async () => {
    await writer.stop();
    await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
  });

  it('raises a limit on the standbys first, then switches over to restart the primary', async () => {
    const before = (await deployment.status(CLUSTER))!.term;
    await apply('{ max_connections: 80 }');
    await rolledOut('max_connections', '80');
    const { term, lastChange } = (await deployment.status(CLUSTER))!;
    expect(term).to.equal(before + 2);
    expect(lastChange).to.include({ kind: 'switchover', to: 'pg1', lostBytes: 0 });
    await expectWritesContinue();
  });

  it('lowers a limit by restarting the primary first, in place', async () => {
    const before = (await deployment.status(CLUSTER))!.term;
    await apply('{ max_connections: 50 }');
    await rolledOut('max_connections', '50');
    expect((await deployment.status(CLUSTER))!.term).to.equal(before);
    await expectWritesContinue();
  });

  it('reloads parameters that need no restart', async () => {
    const before = await Promise.all(SERVERS.map(startOf));
    await apply('{ max_connections: 50, work_mem: 7MB }');
    await rolledOut('work_mem', '7MB');
    expect(await Promise.all(SERVERS.map(startOf))).to.deep.equal(before);
  });

  it("reports PostgreSQL's error for an invalid parameter without restarting a server", async () => {
    const before = await Promise.all(SERVERS.map(startOf));
    await apply('{ max_connections: 50, shared_preload_libraries: no_such_library }');
    expect(await conditionOf('ParameterRefused')).to.match(
      /could not access file "no_such_library"/,
    );
    expect(await Promise.all(SERVERS.map(startOf))).to.deep.equal(before);
    await expectWritesContinue();
  });

  it('rolls back settings that keep a standby from starting, without restarting the primary', async () => {
    const before = await startOf('pg1');
    await apply('{ max_connections: 50, huge_pages: "on" }');
    expect(await conditionOf('SettingsRolledBack')).to.match(/shared memory/);
    await deployment.until(CLUSTER, 'every standby streaming', ({ servers }) =>
      servers.slice(1).every(({ state }) => state === 'streaming'),
    );
    expect(await startOf('pg1')).to.equal(before);
    await expectWritesContinue();
    await apply('{ max_connections: 50 }');
    await rolledOut('huge_pages', 'try');
  });

  it('waits for a manual restart of a supervised primary', async () => {
    const before = await startOf('pg1');
    await apply('{ max_connections: 70 }', 'supervised');
    await waitFor('the standbys to be restarted', ROLLOUT_MS, async () => {
      const values = await show('max_connections').catch(() => []);
      return values.join() === '50,70,70' ? true : undefined;
    });
    const { conditions } = await deployment.until(CLUSTER, 'a pending manual restart', (status) =>
      status.conditions.some(({ message }) => message.includes('requires a manual restart')),
    );
    expect(conditions.find(({ type }) => type === 'UpToDate')?.message).to.include(
      `pgswarm restart ${CLUSTER} pg1`,
    );
    expect(await startOf('pg1')).to.equal(before);
    await deployment.mustPgswarm('restart', CLUSTER, 'pg1');
    await rolledOut('max_connections', '70');
    await expectWritesContinue();
  });

  it('updates the image on the standbys, then on the primary after a switchover', async () => {
    for (const node of deployment.lab.nodes()) {
      await deployment.lab.exec(node, ['docker', 'tag', productImage, NEXT_IMAGE]);
    }
    const before = (await deployment.status(CLUSTER))!.term;
    await apply('{ max_connections: 70 }', 'automatic', `  image: ${NEXT_IMAGE}\n`);
    await waitFor('every server on the new image', ROLLOUT_MS, async () => {
      const services = SERVERS.map((server) => `pgswarm-${CLUSTER}-${server}`);
      const images = await Promise.all(services.map((each) => deployment.imageOf(each)));
      return images.every((image) => image === NEXT_IMAGE) ? true : undefined;
    });
    const { term, lastChange } = await deployment.ready(CLUSTER, 'pg1');
    expect(term).to.equal(before + 2);
    expect(lastChange).to.include({ kind: 'switchover', to: 'pg1', lostBytes: 0 });
    await expectWritesContinue();
  });

  // The table prevents every later switchover for an update.
  it('keeps unlogged rows by restarting the primary and replacing its container in place', async () => {
    const image = 'pgswarm:in-place';
    for (const node of deployment.lab.nodes()) {
      await deployment.lab.exec(node, ['docker', 'tag', productImage, image]);
    }
    const { term } = await deployment.ready(CLUSTER, 'pg1');
    const onPrimary = (sql: string): Promise<string> => deployment.asSuperuser(CLUSTER, 'pg1', sql);
    await onPrimary('create unlogged table cache as select generate_series(1, 50) id');
    await apply('{ max_connections: 90 }', 'automatic', `  image: ${image}\n`);
    await rolledOut('max_connections', '90');
    expect(await deployment.imageOf(`pgswarm-${CLUSTER}-pg1`)).to.equal(image);
    expect((await deployment.status(CLUSTER))!.term).to.equal(term);
    expect(await onPrimary('select count(*) from cache')).to.equal('50');
    await expectWritesContinue();
  });

  it('loses no acknowledged writes', async () => {
    await writer.stop();
    expect(await writer.missingOnPrimary()).to.deep.equal([]);
  });
});
