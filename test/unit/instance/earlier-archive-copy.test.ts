/** Copies of a retired system's archive, with real files and the real peer protocol. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  mkdirSync,
  mkdtempSync,
  promises,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { PeerClient } from '../../../src/adapters/control/peer-client';
import { createPeerServer } from '../../../src/adapters/control/peer-server';
import { type Backup, type BackupSummary } from '../../../src/core/model/types/backup';
import { type WalArchiveReader } from '../../../src/instance/archive/archive';
import { BackupCatalogue } from '../../../src/instance/backup/catalogue';
import { listFilesWithChecksums } from '../../../src/instance/backup/list-files';
import { EarlierArchiveCopier } from '../../../src/instance/major-upgrade/earlier-archive-copier';
import { createEarlierArchiveFinder } from '../../../src/instance/major-upgrade/earlier-archive-reader';
import { Random } from '../../sim/kernel/random';
import { eventually } from '../../support/eventually';

const systemIdentifier = '7';
const key = Buffer.alloc(32, 1);
const log = createLogger({ silent: true });
const { signal } = new AbortController();
const OPEN = 'open/000000010000000000000009';
const segment = (number: number, content: string): string =>
  `wal/0000000100000000/00000001000000000000000${number}-${createHash('sha256').update(content).digest('hex').slice(0, 32)}`;

const pathOf = (volume: string, path: string): string => join(volume, systemIdentifier, path);
const read = (volume: string, path: string): string => readFileSync(pathOf(volume, path), 'utf8');

function write(volume: string, path: string, content: string): void {
  mkdirSync(dirname(pathOf(volume, path)), { recursive: true });
  writeFileSync(pathOf(volume, path), content);
}

async function dump(volume: string, id: string, bytes = 5): Promise<void> {
  const at = '2020-01-01T00:00:00.000Z';
  const backup: Backup = {
    ...({ method: 'dump', format: 'plain', compression: 'none', because: 'a test' } as const),
    ...{ id, cluster: 'orders', server: 'pg2', systemIdentifier, postgresVersion: '17.6' },
    ...{ parent: null, wal: null, spec: null, startedAt: at, stoppedAt: at, bytes },
  };
  const catalogue = await BackupCatalogue.open({ volume, systemIdentifier });
  await catalogue.withWorkDirectory('backup', id, async (directory) => {
    writeFileSync(join(directory, 'rows'), `rows ${id}`.padEnd(bytes));
    await catalogue.commit(
      directory,
      backup,
      await listFilesWithChecksums(directory, new Map(), signal),
    );
  });
}

const UNIT = 100_000;
const { statfs } = promises;

/** Metadata is too small to count. */
const countUsedUnits = (volume: string): number =>
  readdirSync(volume, { recursive: true, encoding: 'utf8' })
    .map((path) => Math.floor(statSync(join(volume, path)).size / UNIT))
    .reduce((sum, units) => sum + units, 0);

/** Simulates a volume of 50 GB, which has room for `units` above its reserves. */
function limitSpace(volume: string, units: number): void {
  const spareBytes = (): number => (units + 0.5 - countUsedUnits(volume)) * UNIT;
  const measure = () => ({ bsize: 1, blocks: 50e9, bavail: 5e9 + 64 * 1024 ** 2 + spareBytes() });
  Object.assign(promises, { statfs: () => Promise.resolve(measure()) });
}

describe("copies of a retired system's archive", () => {
  let [own, peer] = ['', ''];
  let current: string | undefined;
  let listed: BackupSummary[];
  let offered: BackupSummary[];
  let server: Server;
  let peers: PeerClient;
  let copier: EarlierArchiveCopier;
  const run = (progress = (): void => undefined): Promise<void> => copier.run({ signal, progress });
  const copiedFrom = (): unknown => copier.report().copiedArchives?.[0]?.from;

  beforeEach(async () => {
    own = mkdtempSync(join(tmpdir(), 'pgswarm-earlier-'));
    peer = mkdtempSync(join(tmpdir(), 'pgswarm-earlier-'));
    [current, listed, offered] = ['8', [], []];
    server = createPeerServer({
      ...{
        cluster: 'orders',
        server: 'pg2',
        key,
        log,
        backups: null as never,
        archive: null as never,
      },
      onPromise: () => ({ promised: true }),
      findEarlierArchive: createEarlierArchiveFinder(peer, () => current, log),
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const resolve = (name: string) => Promise.resolve(name === 'down' ? [] : ['127.0.0.1']);
    peers = new PeerClient({ cluster: 'orders', key, port, resolve });
    const stored = () => Promise.resolve({ systemIdentifier: '8' } as WalArchiveReader);
    copier = new EarlierArchiveCopier(
      {
        environment: { archiveVolume: own },
        archive: { stored, isPaused: false },
        backups: { listed, listOffered: () => Promise.resolve(offered) },
        peers,
        log,
      },
      () => undefined,
    );
    copier.follow([systemIdentifier], ['down', 'pg2']);
    await dump(peer, 'a');
    write(peer, segment(1, 'one'), 'one');
  });

  afterEach(() => {
    Object.assign(promises, { statfs });
    peers.close();
    server.closeAllConnections();
    server.close();
    for (const volume of [own, peer]) rmSync(volume, { recursive: true, force: true });
  });

  it('copies backups and WAL with its times, and later additions', async () => {
    utimesSync(pathOf(peer, segment(1, 'one')), 1000, 1000);
    write(peer, 'upgrades/1-6-1-7', '');
    await run();
    expect(copiedFrom()).to.deep.equal(['pg2']);
    expect(read(own, 'backups/a/rows')).to.equal('rows a');
    expect(read(own, 'upgrades/1-6-1-7')).to.equal('');
    expect(statSync(pathOf(own, segment(1, 'one'))).mtimeMs).to.equal(1_000_000);
    write(peer, segment(2, 'two'), 'two');
    await run();
    expect(read(own, segment(2, 'two'))).to.equal('two');
  });

  for (const [mine, theirs] of [
    ['ab', 'abc'],
    ['abc', 'ab'],
  ] as const) {
    it(`keeps the longer open segment if its own has ${mine.length} bytes`, async () => {
      write(own, OPEN, mine);
      write(peer, OPEN, theirs);
      await run();
      expect(read(own, OPEN)).to.equal('abc');
    });
  }

  it('quarantines corrupt WAL, and passes over a damaged backup', async () => {
    write(peer, segment(1, 'one'), 'two');
    write(peer, 'backups/a/rows', 'rows ?');
    await dump(peer, 'b');
    expect(await run().catch(String)).to.include('from pg2');
    expect(copiedFrom()).to.deep.equal([]);
    await eventually(() => run());
    expect(copiedFrom()).to.deep.equal(['pg2']);
    expect(readdirSync(pathOf(own, 'backups'))).to.deep.equal(['b']);
    expect(readdirSync(pathOf(own, 'corrupt'))).to.have.length(1);
    expect(readdirSync(pathOf(own, ''))).not.to.include('wal');
  });

  it('repairs a backup that is marked as damaged', async () => {
    await run();
    write(own, 'backups/a/rows', 'rows ?');
    await BackupCatalogue.view({ volume: own, systemIdentifier }).markDamaged('a', 'a test');
    await run();
    expect(read(own, 'backups/a/rows')).to.equal('rows a');
  });

  it('waits for a peer that is starting or still uses the system', async () => {
    for (current of [undefined, systemIdentifier]) {
      await run();
      expect([copiedFrom(), readdirSync(own)]).to.deep.equal([[], []]);
    }
  });

  it('leaves space for the next backup of the current system', async () => {
    listed.push({ bytes: 2 ** 52 } as BackupSummary);
    expect(await run().catch(String)).to.include('not enough disk space');
    expect(copiedFrom()).to.deep.equal([]);
  });

  for (let seed = 1; seed <= 12; seed += 1) {
    it(`uses space only if the archive fits beside the current backups (seed ${seed})`, async () => {
      const random = new Random(seed);
      const content = 'w'.repeat(UNIT);
      for (let number = random.integer(2, 8); number > 1; number -= 1) {
        write(peer, segment(number, content), content);
        if (random.chance(0.2)) write(own, segment(number, content), content);
      }
      await dump(peer, 'b', random.integer(1, 3) * UNIT);
      for (const id of ['x', 'y', 'z']) offered.push({ id, bytes: UNIT } as BackupSummary);
      listed.push(...offered.slice(0, random.integer(0, 3)));
      const [before, whole] = [countUsedUnits(own), countUsedUnits(peer)];
      const needed = whole + offered.length - listed.length + 1;
      limitSpace(own, needed - random.integer(1, 5));
      const failure = await run().catch(String);
      expect([countUsedUnits(own), copiedFrom()]).to.deep.equal([before, []]);
      expect(failure).to.include('not enough disk space');
      limitSpace(own, needed);
      await run();
      expect([countUsedUnits(own), copiedFrom()]).to.deep.equal([whole, ['pg2']]);
    });
  }

  it('stops as soon as the rest no longer fits', async () => {
    const content = 'w'.repeat(UNIT);
    for (const number of [2, 3, 4, 5]) write(peer, segment(number, content), content);
    limitSpace(own, 5);
    const discover = (): void => {
      if (countUsedUnits(own) > 0) offered = [{ id: 'x', bytes: UNIT } as BackupSummary];
    };
    expect(await run(discover).catch(String)).to.include('not enough disk space');
    expect(countUsedUnits(own)).to.equal(1);
  });

  it('stops when the archive expires', async () => {
    await run(() => copier.follow([], ['pg2']));
    expect(readdirSync(pathOf(own, 'backups'))).to.deep.equal([]);
  });

  it('does not recreate an archive that the peer has deleted', async () => {
    rmSync(pathOf(peer, ''), { recursive: true });
    await run();
    expect([copiedFrom(), readdirSync(own)]).to.deep.equal([['pg2'], []]);
  });
});
