/** No path into the archive may store the timeline of a standby that was promoted by hand. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { parseWalFileName } from '../../src/core/archive/wal-files';
import { Archive } from '../../src/instance/archive/archive';
import { WorkerSupervisor } from '../../src/instance/workers/supervisor';
import { eventually } from '../support/eventually';
import { buildWal } from '../support/wal-segments';

const DATABASE = { systemIdentifier: '7', segmentBytes: 1024 ** 2 };
const [OLD, NEW, OPEN] = [
  '000000010000000000000001',
  '000000020000000000000002',
  '000000020000000000000003',
];
const HISTORY = '00000002.history';

describe('the archive of a standby that was promoted by hand', () => {
  const log = createLogger({ silent: true });
  let root: string;
  let archive: Archive;
  let supervisor: WorkerSupervisor;
  const wal = (name: string): string => join(root, 'pgdata/pg_wal', name);
  const stored = (): string[] =>
    readdirSync(join(root, 'volume'), { recursive: true, encoding: 'utf8' })
      .flatMap((path) => /[0-9A-F]{24}|\w{8}\.history/.exec(path) ?? [])
      .toSorted();

  async function startManager(): Promise<void> {
    archive = new Archive({
      volume: join(root, 'volume'),
      socket: join(root, 'wal.sock'),
      walDirectory: wal(''),
      spoolDirectory: join(root, 'spool'),
      ...{ peers: {} as never, backups: () => [], log },
    });
    await archive.listen();
    archive.use(DATABASE);
    await archive.prepare();
  }

  function promote(): void {
    for (const [index, name] of [OLD, NEW, OPEN].entries()) {
      const segment = { timeline: index === 0 ? 1 : 2, number: index + 1 };
      writeFileSync(wal(name), buildWal(DATABASE, segment, [100]).segments[0]!);
    }
    rmSync(join(root, 'pgdata/standby.signal'));
    writeFileSync(wal(HISTORY), '1\t0/200000\tno recovery target specified\n');
    for (const name of [OLD, NEW, HISTORY]) writeFileSync(wal(`archive_status/${name}.ready`), '');
  }

  async function submit(): Promise<string[]> {
    const statuses: string[] = [];
    for (const name of [HISTORY, OLD, NEW]) {
      const socket = connect(join(root, 'wal.sock'));
      socket.write(`archive ${name} ${wal(name)}\n`);
      statuses.push((await text(socket)).charAt(0));
    }
    return statuses;
  }

  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-promotion-'));
    mkdirSync(wal('archive_status'), { recursive: true });
    writeFileSync(join(root, 'pgdata/standby.signal'), '');
    supervisor = new WorkerSupervisor(log);
    await startManager();
    await archive.manualPromotions.expectRole('standby');
  });
  afterEach(() => {
    supervisor.stop();
    archive.close();
    rmSync(root, { recursive: true, force: true });
  });

  it("declines PostgreSQL's requests for the new timeline, without reporting a failure", async () => {
    promote();
    expect(await submit()).to.deep.equal(['1', '0', '1']);
    expect(stored()).to.deep.equal([OLD]);
    expect(archive.report()?.failure).to.equal(null);
  });

  it('does not copy the open segment or the history', async () => {
    promote();
    let polls = 0;
    archive.startWorkers(supervisor, () => {
      polls += 1;
      return { timeline: 2, lsn: '0/300040' };
    });
    await eventually(() => Promise.resolve(expect(polls).to.be.above(1)));
    expect(stored()).to.deep.equal([]);
  });

  for (const isRestarted of [false, true]) {
    it(`saves only the old timeline of the stopped server${isRestarted ? ' after a restart' : ''}`, async () => {
      promote();
      await archive.manualPromotions.detectAfterStop();
      if (isRestarted) {
        archive.close();
        await startManager();
      }
      await archive.finish();
      for (const name of [OLD, NEW]) await archive.put(parseWalFileName(name)!, wal(name));
      await archive.putUnfinished({ timeline: 2, lsn: '0/300040' });
      expect(stored()).to.deep.equal([OLD]);
    });
  }

  const ACCEPTANCES: Readonly<Record<string, () => Promise<unknown>>> = {
    'starts it as the primary': () => archive.manualPromotions.expectRole('primary'),
    'promotes it too': () => archive.whilePromoting(() => Promise.resolve()),
    'has chosen it anyway': () =>
      Promise.resolve((archive.manualPromotions.isAssignedPrimary = true)),
  };
  for (const [name, accept] of Object.entries(ACCEPTANCES)) {
    it(`stores the new timeline once pgswarm ${name}`, async () => {
      promote();
      await submit();
      await accept();
      expect(await submit()).to.deep.equal(['0', '0', '0']);
      expect(stored()).to.have.members([OLD, HISTORY, NEW]);
    });
  }

  it('suspects no promotion if the data directory of a running standby is emptied', async () => {
    rmSync(join(root, 'pgdata/standby.signal'));
    rmSync(wal(''), { recursive: true });
    await archive.manualPromotions.detectAfterStop();
    expect(readdirSync(join(root, 'pgdata'))).to.deep.equal([]);
  });

  it('suspects no promotion if the data directory of a stopped standby is replaced', async () => {
    await archive.manualPromotions.detectAfterStop();
    promote();
    expect(await submit()).to.deep.equal(['0', '0', '0']);
  });
});
