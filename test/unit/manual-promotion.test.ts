/** No path into the archive may store the timeline of a standby that was promoted by hand. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { parseWalFileName } from '../../src/core/archive/wal-files';
import { type ControlData } from '../../src/core/protocol';
import { Archive } from '../../src/instance/archive/archive';
import { recordPrimaryTerm } from '../../src/instance/volume/volume';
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
const STANDBY: ControlData = {
  ...{ systemIdentifier: '7', timeline: 1, clusterState: 'in archive recovery' },
  ...{ checkpointLsn: '0/100028', endLsn: '0/100090' },
};

describe('the archive of a standby that was promoted by hand', () => {
  const log = createLogger({ silent: true });
  let root: string;
  let archive: Archive;
  let supervisor: WorkerSupervisor;
  let control: ControlData;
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
      readControl: () => Promise.resolve(control),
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
    control = STANDBY;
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
      if (isRestarted) {
        archive.close();
        await startManager();
      }
      await archive.manualPromotions.inspectStopped(control);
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

  it('suspects no promotion if an earlier release has made it the primary', async () => {
    await recordPrimaryTerm(root, 2);
    promote();
    expect(await submit()).to.deep.equal(['0', '0', '0']);
  });

  it('watches a standby again after its promotion by pgswarm has failed', async () => {
    const guard = archive.manualPromotions;
    await guard.expectRole('primary');
    await guard.inspectStopped(STANDBY);
    const found = await guard.inspectStopped({ ...STANDBY, clusterState: 'shut down' });
    expect(found).to.deep.equal({ timeline: 1, fromLsn: STANDBY.endLsn });
  });

  it('suspects a standby that has advanced since its clean shutdown, unless pgswarm started it', async () => {
    const guard = archive.manualPromotions;
    const stoppedAt = (endLsn: string): Promise<unknown> =>
      guard.inspectStopped({ ...STANDBY, clusterState: 'shut down in recovery', endLsn });
    await stoppedAt('0/100090');
    expect(await stoppedAt('0/100090')).to.equal(null);
    await guard.expectRole('standby');
    expect(await stoppedAt('0/200090')).to.equal(null);
    const suspicion = { timeline: 1, fromLsn: '0/200090', isUnverified: true };
    expect(await stoppedAt('0/300090')).to.deep.equal(suspicion);
    expect(await stoppedAt('0/300090')).to.deep.equal(suspicion);
  });

  const STATES = [
    'in archive recovery',
    'shut down in recovery',
    'in crash recovery',
    'in production',
    'shut down',
  ];
  for (const clusterState of STATES) {
    for (const hasSignal of [true, false]) {
      for (const wasSeen of [true, false]) {
        // A former primary has the signal file before and during its first recovery.
        const hasRun = hasSignal
          ? wasSeen && !clusterState.includes('recovery')
          : !['in archive recovery', 'shut down in recovery'].includes(clusterState);
        it(`${hasRun ? 'finds a' : 'suspects no'} run on the same timeline: ${JSON.stringify({ clusterState, hasSignal, wasSeen })}`, async () => {
          const guard = archive.manualPromotions;
          if (wasSeen) await guard.inspectStopped(STANDBY);
          if (!hasSignal) rmSync(join(root, 'pgdata/standby.signal'));
          const found = await guard.inspectStopped({
            ...STANDBY,
            clusterState,
            endLsn: '0/200090',
          });
          const start = wasSeen ? { fromLsn: STANDBY.endLsn } : {};
          expect(found).to.deep.equal(hasRun ? { timeline: 1, ...start } : null);
        });
      }
    }
  }
});
