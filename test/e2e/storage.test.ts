/** Moves a standby to disks that are initially not mounted, and later takes its archive disk away. */
import { expect } from 'chai';
import { eventually } from '../support/eventually';
import { Deployment } from './deployment';

const CLUSTER = 'pinned';
const DISK = '/mnt/fast disk';
const ARCHIVE_DISK = '/mnt/bulk';
const ARCHIVE = `${ARCHIVE_DISK}/pgswarm.${CLUSTER}.pg2.archive`;
const DIRECTORIES = `'${DISK}/pgswarm.${CLUSTER}.pg2.data' ${ARCHIVE}`;
const PREPARE = `install -d -m 700 -o 999 -g 999 ${DIRECTORIES}`;
const LAYERS = '/var/lib/docker/test-disks';
const CLEAN_UP = `for disk in '${DISK}' ${ARCHIVE_DISK}; do umount --lazy "$disk" || true; rm -rf "$disk"; done
  rm -rf ${LAYERS}; docker volume rm --force pgswarm.${CLUSTER}.pg2.data pgswarm.${CLUSTER}.pg2.archive`;

/** An overlay stands in for a disk: it is a file system of its own, and keeps its files when unmounted. */
const mountDisk = (path: string, name: string): string =>
  `cd /; mkdir -p ${LAYERS}/${name}/lower ${LAYERS}/${name}/upper ${LAYERS}/${name}/work
  mount -t overlay -o lowerdir=${LAYERS}/${name}/lower,upperdir=${LAYERS}/${name}/upper,workdir=${LAYERS}/${name}/work overlay '${path}'`;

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
    deployment.mustPgswarm(
      'apply',
      '-f',
      deployment.directFile('pinned.yaml', spec(storage)),
      ...args,
    );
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
    await apply(`data: { path: ${DISK} }, archive: { path: ${ARCHIVE_DISK} }`);
    await untilShown('still uses its previous storage');
    await deployment.mustPgswarm('reclone', CLUSTER, 'pg2', '--yes');
    await untilShown('bind source path does not exist');

    await onNode(PREPARE);
    await untilShown(`No disk is mounted at ${DISK}`);
    expect(await onNode(`find ${DIRECTORIES} -mindepth 1`)).to.equal('');

    await onNode(`mount -t tmpfs -o size=60G,mode=755 tmpfs '${DISK}'; ${PREPARE}`);
    await untilShown('A tmpfs, which loses its contents');
    expect(await onNode(`find ${DIRECTORIES} -mindepth 1`)).to.equal('');

    const disks = [mountDisk(DISK, 'data'), mountDisk(ARCHIVE_DISK, 'archive')];
    await onNode(`umount --lazy '${DISK}'; ${disks.join('\n')}; ${PREPARE}`);
    await deployment.until(CLUSTER, 'pg2 streaming', ({ conditions }) =>
      conditions.some(({ type, status }) => type === 'ServersReady' && status === 'True'),
    );
    await deployment.mustPgswarm('promote', CLUSTER, 'pg2');
    await deployment.until(CLUSTER, 'pg2 as primary', ({ primary }) => primary === 'pg2');
    expect(await deployment.sql(CLUSTER, 'select sum(id) from marks')).to.equal('5050');
    await onNode(`test -f '${DISK}/pgswarm.${CLUSTER}.pg2.data/pgdata/PG_VERSION'
      test -f "$(docker volume inspect -f '{{.Mountpoint}}' pgswarm.${CLUSTER}.pg2.data)/pgdata/PG_VERSION"`);
  });

  it('runs without its archive disk, and archives the retained WAL when the disk returns', async () => {
    const untilHealthy = (primary: string, types: readonly string[]): Promise<unknown> =>
      deployment.until(
        CLUSTER,
        `${primary} as primary with ${types.join()}`,
        (status) =>
          status.primary === primary &&
          types.every((type) =>
            status.conditions.some((each) => each.type === type && each.status === 'True'),
          ),
      );
    await deployment.mustPgswarm('promote', CLUSTER, 'pg1', '--wait=120');
    await onNode(`umount --lazy ${ARCHIVE_DISK}; rmdir ${ARCHIVE}
      docker kill $(docker ps --quiet --filter label=dev.pgswarm.cluster=${CLUSTER})`);
    await untilShown('pg2 is running without its archive');
    await untilHealthy('pg1', ['Ready', 'ServersReady']);
    await deployment.mustPgswarm('promote', CLUSTER, 'pg2', '--wait=120');
    await deployment.sql(CLUSTER, 'insert into marks values (1000)');
    const query = ['--superuser', '--', '-Atc', 'select pg_walfile_name(pg_switch_wal() - 1)'];
    const segment = (await deployment.mustPgswarm('psql', CLUSTER, ...query)).trim();

    await onNode(mountDisk(ARCHIVE_DISK, 'archive'));
    // The rolling update ends on the declared primary.
    await untilHealthy('pg1', [
      'Ready',
      'ServersReady',
      'ArchiveVolume',
      'WalArchived',
      'UpToDate',
    ]);
    expect(await deployment.sql(CLUSTER, 'select sum(id) from marks')).to.equal('6050');
    await eventually(async () =>
      expect(await onNode(`find ${ARCHIVE} -name '${segment}*'`)).to.include(segment),
    );
  });
});
