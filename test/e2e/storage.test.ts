/** Moves a standby from Docker volumes to a disk that is initially not mounted. */
import { expect } from 'chai';
import { Deployment } from './deployment';

const CLUSTER = 'pinned';
const DISK = '/mnt/fast disk';
const DIRECTORIES = ['data', 'archive']
  .map((kind) => `'${DISK}/pgswarm.${CLUSTER}.pg2.${kind}'`)
  .join(' ');
const PREPARE = `install -d -m 700 -o 999 -g 999 ${DIRECTORIES}`;
const CLEAN_UP = `umount --lazy '${DISK}' || true; rm -rf '${DISK}'
  docker volume rm --force pgswarm.${CLUSTER}.pg2.data pgswarm.${CLUSTER}.pg2.archive`;

const spec = (storage: string): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.239.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5479 }
    - { name: pg2, node: { hostname: n2 }, port: 5479, storage: { ${storage} } }
`;

describe('a server on a host path', function () {
  this.timeout(400_000);
  let deployment: Deployment;

  const onNode = async (script: string): Promise<string> => {
    const { code, stdout, stderr } = await deployment.lab.exec('n2', ['sh', '-ec', script]);
    expect(code, `${script}: ${stderr}`).to.equal(0);
    return stdout.trim();
  };
  const apply = (storage: string, ...args: string[]): Promise<string> =>
    deployment.mustPgswarm('apply', '-f', deployment.file('pinned.yaml', spec(storage)), ...args);
  const untilShown = (text: string): Promise<unknown> =>
    deployment.until(CLUSTER, text, ({ conditions }) =>
      conditions.some(({ message }) => message.includes(text)),
    );

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await onNode(CLEAN_UP);
    await apply('', '--wait=180');
  });

  afterEach(async function () {
    if (this.currentTest?.state === 'failed') await deployment.keepLogs(CLUSTER, 'storage');
  });

  after(async () => {
    await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
    await onNode(CLEAN_UP);
  });

  it('is recloned only to a mounted disk, and keeps its old data', async () => {
    await deployment.sql(CLUSTER, 'create table marks as select generate_series(1, 100) id');
    await apply(`data: { path: ${DISK} }, archive: { path: ${DISK} }`);
    await untilShown('still uses its previous storage');
    await deployment.mustPgswarm('reclone', CLUSTER, 'pg2', '--yes');
    await untilShown('bind source path does not exist');

    await onNode(PREPARE);
    await untilShown(`No disk is mounted at ${DISK}`);
    expect(await onNode(`find ${DIRECTORIES} -mindepth 1`)).to.equal('');

    await onNode(`mount -t tmpfs -o size=60G,mode=755 tmpfs '${DISK}'; ${PREPARE}`);
    await deployment.until(CLUSTER, 'pg2 streaming', ({ conditions }) =>
      conditions.some(({ type, status }) => type === 'ServersReady' && status === 'True'),
    );
    await deployment.mustPgswarm('promote', CLUSTER, 'pg2');
    await deployment.until(CLUSTER, 'pg2 as primary', ({ primary }) => primary === 'pg2');
    expect(await deployment.sql(CLUSTER, 'select sum(id) from marks')).to.equal('5050');
    await onNode(`test -f '${DISK}/pgswarm.${CLUSTER}.pg2.data/pgdata/PG_VERSION'
      test -f "$(docker volume inspect -f '{{.Mountpoint}}' pgswarm.${CLUSTER}.pg2.data)/pgdata/PG_VERSION"`);
  });
});
