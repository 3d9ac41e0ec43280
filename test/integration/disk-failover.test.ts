/** Runs a real operator and a pair of servers whose data disks hang or return I/O errors. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { dataVolumeName } from '../../src/core/base/names';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { LoopDisk } from '../lab/loop-disk';
import { CLUSTER, Place } from '../life/place/place';
import { eventually } from '../support/eventually';
import { POSTGRES_VERSION } from './support/postgres-version';

const SERVERS = ['pg1', 'pg2'];
const DOCUMENT = {
  apiVersion: 'pgswarm.dev/v1',
  kind: 'PostgresCluster',
  metadata: { name: CLUSTER },
  spec: {
    postgres: {
      version: POSTGRES_VERSION,
      parameters: { shared_buffers: '16MB', max_connections: 40 },
    },
    replication: { synchronous: { number: 1, durability: 'preferred' } },
    network: { subnet: '10.0.200.0/24' },
    primary: 'pg1',
    servers: SERVERS.map((name) => ({ name, node: { hostname: name.replace('pg', 'n') } })),
  },
};

describe('a cluster with a faulty data disk', function () {
  this.timeout(240_000);

  const disks = new Map<string, LoopDisk>();
  const acknowledged: number[] = [];
  let root: string;
  let place: Place;

  async function until(isReached: (status: ClusterStatus) => boolean): Promise<ClusterStatus> {
    return await eventually(async () => {
      const status = place.status();
      if (status !== null && isReached(status)) return status;
      throw new Error((await place.type('status', CLUSTER)).text);
    });
  }

  async function insert(server: string, id: number): Promise<void> {
    await place.sessions.query(server, 'app', `insert into orders values (${id})`);
    acknowledged.push(id);
  }

  async function expectAcknowledgedRows(server: string): Promise<void> {
    await eventually(async () => {
      const rows = await place.sessions.query(server, 'app', 'select id from orders order by id');
      expect(rows.map(({ id }) => id)).to.deep.equal(acknowledged);
    });
  }

  async function whileHung(server: string, act: () => Promise<void>): Promise<void> {
    try {
      await disks.get(server)!.hang();
      await act();
    } finally {
      await disks.get(server)!.thaw();
    }
  }

  /** The simulation checks the time limits, because they depend on the machine's load. */
  function printDowntime(sinceMs: number): void {
    console.log(`      write downtime: ${Math.round(performance.now() - sinceMs)} ms`);
  }

  before(async () => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-disks-'));
    const volumes: Record<string, string> = {};
    for (const server of SERVERS) {
      const disk = await LoopDisk.create(join(root, `${server}.img`));
      disks.set(server, disk);
      await disk.mount(join(root, server));
      volumes[dataVolumeName(CLUSTER, server)] = join(root, server);
    }
    place = await Place.open(join(__dirname, 'support/main-from-sources.cjs'), { volumes });
    const { code, text } = await place.apply(DOCUMENT, '--wait', '200');
    expect(code, text).to.equal(0);
    await place.sessions.query('pg1', 'app', 'create table orders (id int primary key)');
    await insert('pg1', 1);
  });

  beforeEach(async () => {
    await until(
      ({ servers, synchronous }) =>
        servers.some(({ eligible }) => eligible) && synchronous?.guaranteed != null,
    );
  });

  after(async () => {
    try {
      for (const disk of disks.values()) await disk.thaw();
      await place.close(join(__dirname, '../../.build/disk-failover'));
    } finally {
      for (const disk of disks.values()) await disk.remove();
      rmSync(root, { recursive: true });
    }
  });

  it('replaces a hung primary, which acknowledges nothing when its disk returns', async () => {
    // This session does not wait for a standby, so only fencing can prevent its acknowledgment.
    await place.sessions.query('pg1', 'app', 'set synchronous_commit = local');
    let outcome = 'blocked';
    let commit = Promise.resolve('');
    await whileHung('pg1', async () => {
      const sinceMs = performance.now();
      commit = insert('pg1', 2).then(
        () => (outcome = 'acknowledged'),
        () => (outcome = 'disconnected'),
      );
      const { conditions } = await until(
        ({ servers }) => servers[0]?.state === 'data disk stalled',
      );
      expect(conditions.find(({ type }) => type === 'Ready')).to.include({ status: 'False' });
      await until(({ servers }) => servers[1]?.role === 'primary');
      await insert('pg2', 3);
      printDowntime(sinceMs);
      expect(outcome).to.equal('blocked');
    });
    expect(await commit).to.equal('disconnected');
    await until(({ servers }) => servers[0]?.state === 'streaming');
    for (const server of SERVERS) await expectAcknowledgedRows(server);
  });

  it('stops waiting for a hung standby and names its disk', async () => {
    await whileHung('pg1', async () => {
      const sinceMs = performance.now();
      await insert('pg2', 4);
      printDowntime(sinceMs);
      await until(({ conditions }) => conditions.some(({ reason }) => reason === 'DiskStalled'));
      expect(place.status()?.servers[0]).to.include({
        state: 'data disk stalled',
        eligible: false,
      });
    });
    await expectAcknowledgedRows('pg1');
  });

  it('replaces a primary with I/O errors without waiting for its lease', async () => {
    await insert('pg2', 5);
    await disks.get('pg2')!.fail();
    const sinceMs = performance.now();
    await until(({ servers }) => servers[0]?.role === 'primary');
    await insert('pg1', 6);
    printDowntime(sinceMs);
    await expectAcknowledgedRows('pg1');
    expect(place.status()?.servers[1]?.state).to.equal('data disk failing');
    expect((await place.type('events', CLUSTER)).text).to.include('pg2 has stopped; promoting pg1');
  });
});
