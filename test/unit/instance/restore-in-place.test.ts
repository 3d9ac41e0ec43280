/**
 * An in-place restore, and the recovery from a crash, can be interrupted between any two steps. The
 * original data must survive until the restore is accepted, and pgdata must always be complete.
 */
import { existsSync, promises as files } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import {
  nextRestoreStep,
  RESTORE_FILE_NAMES,
  type RestorePhase,
} from '../../../src/core/backups/restore/in-place';
import { type RestoreTarget } from '../../../src/core/model/types/restore';
import {
  acceptRestore,
  clearRecoveryTarget,
  rollBackRestore,
  prepareRecovery,
  restoreInPlace,
  listUnarchivedWal,
} from '../../../src/instance/restore/in-place';
import { openDataVolume } from '../../../src/instance/volume/volume';
import { failureOf } from '../../support/failure';
import { addTablespace, tablespaceOf } from '../../support/fake-tablespace';
import { RESTORE_JOURNAL } from '../../../src/adapters/stored/restore-journal';

/** Use tmpfs if available, because syncing is slow and these tests do not simulate power loss. */
const MEMORY = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();
const OWNER = { cluster: 'orders', server: 'pg1' };
const TAG = { ...OWNER, systemIdentifier: '7', volumeId: 'v1' };
const TARGET: RestoreTarget = {
  point: { kind: 'name', name: 'a' },
  isExclusive: false,
  timeline: 'latest',
  action: 'pause',
};
const noteOf = (id: string) => ({
  id,
  backup: 'b1',
  target: TARGET,
  replay: null,
  caveat: null,
  isBehindAll: false,
  hasNoOriginal: false,
  startedAt: '2026-11-21T18:00:00Z',
});

describe('an in-place restore', () => {
  let volume: string;
  const sandbox = createSandbox();

  beforeEach(async () => {
    volume = await mkdtemp(join(MEMORY, 'pgswarm-in-place-'));
    await begin();
  });
  afterEach(async () => {
    sandbox.restore();
    await rm(volume, { recursive: true });
  });

  async function begin(): Promise<void> {
    await rm(volume, { recursive: true });
    await mkdir(volume);
    await writeFile(join(volume, 'pgswarm.json'), JSON.stringify(TAG));
    await place('pgdata', 'present');
  }

  /** Creates a data directory that can be identified by its contents. */
  async function place(name: string, copy: string): Promise<void> {
    await mkdir(join(volume, name));
    await writeFile(join(volume, name, 'PG_VERSION'), copy);
    await writeFile(join(volume, name, 'standby.signal'), '');
    await addTablespace(volume, name, copy);
  }

  /** Identifies a data directory, and checks that its tablespace belongs to the same copy. */
  const copyIn = async (name: string): Promise<string | null> => {
    const copy = await readFile(join(volume, name, 'PG_VERSION'), 'utf8').catch(() => null);
    if (copy === null) return null;
    const rows = await tablespaceOf(volume, name);
    return rows === copy ? copy : `${copy} with the tablespace of ${rows}`;
  };

  async function restore(id: string): Promise<void> {
    await place('pgdata.new', id);
    await restoreInPlace(volume, noteOf(id));
  }

  /** Opens the volume and summarizes its contents in one line. */
  async function opened(): Promise<string> {
    expect((await openDataVolume(volume, OWNER)).kind).to.equal('tagged');
    const phase = (await RESTORE_JOURNAL.read(volume))?.phase ?? 'none';
    const names = (await readdir(volume)).filter((name) => /^pgdata\./.test(name));
    const others = await Promise.all(
      names.map(async (name) => `${name.slice('pgdata.'.length)} ${(await copyIn(name)) ?? ''}`),
    );
    return [await copyIn('pgdata'), ...others, phase].join(', ');
  }

  /**
   * Simulates a crash after `changesMax` file operations. Returns true if `work` completed first.
   */
  async function crashesAfter(changesMax: number, work: () => Promise<unknown>): Promise<boolean> {
    let changes = 0;
    for (const name of ['rename', 'rm'] as const) {
      const real = files[name] as (...given: readonly unknown[]) => Promise<void>;
      sandbox.stub(files, name).callsFake(async (...given: readonly unknown[]) => {
        changes += 1;
        if (changes > changesMax) throw new Error('crash');
        await real(...given);
      });
    }
    const isDone = await work().then(
      () => changes <= changesMax,
      () => false,
    );
    sandbox.restore();
    return isDone;
  }

  const NONE = 'present, none';
  const RESTORED = (id: string): string => `${id}, before-restore present, restored`;

  interface Row {
    readonly name: string;
    readonly before: () => Promise<void>;
    readonly act: () => Promise<unknown>;
    /** The volume's contents before (`from`) and after (`to`) the operation. */
    readonly from: string;
    readonly to: string;
  }
  const rows: readonly Row[] = [
    {
      name: 'sets the current data aside',
      before: async () => await place('pgdata.new', 'first'),
      act: async () => await restoreInPlace(volume, noteOf('first')),
      from: NONE,
      to: RESTORED('first'),
    },
    {
      name: 'switches to a second target and keeps the original data',
      before: async () => {
        await restore('first');
        await place('pgdata.new', 'second');
      },
      act: async () => await restoreInPlace(volume, noteOf('second')),
      from: RESTORED('first'),
      to: RESTORED('second'),
    },
    {
      name: 'rolls back',
      before: async () => await restore('first'),
      act: async () => await rollBackRestore(volume),
      from: RESTORED('first'),
      to: NONE,
    },
    {
      name: 'rolls back after a second target',
      before: async () => {
        await restore('first');
        await restore('second');
      },
      act: async () => await rollBackRestore(volume),
      from: RESTORED('second'),
      to: NONE,
    },
    {
      name: 'is accepted',
      before: async () => await restore('first'),
      act: async () => await acceptRestore(volume),
      from: RESTORED('first'),
      to: 'first, none',
    },
  ];
  for (const { name, before, act, from, to } of rows) {
    it(`${name} atomically, despite a crash at any step`, async () => {
      const seen = new Set<string>();
      for (let [first, isOver] = [0, false]; !isOver; first += 1) {
        for (let [second, isOpened] = [0, false]; !isOpened; second += 1) {
          await begin();
          await before();
          isOver = await crashesAfter(first, act);
          isOpened = await crashesAfter(second, async () => await openDataVolume(volume, OWNER));
          const state = await opened();
          expect([from, to], `${first}, ${second}`).to.include(state);
          if (isOver) expect(state).to.equal(to);
          seen.add(state);
        }
      }
      expect([...seen].toSorted()).to.deep.equal([from, to].toSorted());
    });
  }

  it('does not move a shared tablespace if an earlier version started the restore', async () => {
    await mkdir(join(volume, 'pgdata.before-restore', 'pg_tblspc'), { recursive: true });
    const place = await files.readlink(join(volume, 'pgdata', 'pg_tblspc', '16400'));
    await files.symlink(place, join(volume, 'pgdata.before-restore', 'pg_tblspc', '16400'));
    const note = { ...noteOf('r1'), phase: 'restored' };
    await writeFile(join(volume, 'restore.json'), JSON.stringify(note));
    await rollBackRestore(volume);
    expect(await tablespaceOf(volume, 'pgdata')).to.equal('present');
  });

  it('requests archive recovery of the copy, and removes its settings afterwards', async () => {
    await begin();
    await place('pgdata.new', 'first');
    await prepareRecovery(join(volume, 'pgdata.new'));
    await restoreInPlace(volume, noteOf('first'));
    const names = await readdir(join(volume, 'pgdata'));
    expect(names.toSorted()).to.deep.equal(['PG_VERSION', 'pg_tblspc', 'recovery.signal']);
    await writeFile(join(volume, 'pgdata', 'pgswarm-restore.conf'), "archive_mode = 'off'\n");
    await mkdir(join(volume, 'pgdata', 'pg_twophase'));
    await clearRecoveryTarget(join(volume, 'pgdata'));
    expect(await readdir(join(volume, 'pgdata'))).not.to.include('pgswarm-restore.conf');
  });

  for (const [isExact, maxLsn] of [
    [true, '0/3000060'],
    [false, null],
  ] as const) {
    it(`reads the upper bound ${maxLsn} from a journal of version 0.5.0`, async () => {
      await begin();
      const end = { timeline: 1, lsn: '0/3000060' };
      const note = { ...noteOf('r1'), replay: { expected: { ...end, isExact } } };
      await writeFile(join(volume, 'restore.json'), JSON.stringify(note));
      const journal = await RESTORE_JOURNAL.read(volume);
      expect(journal?.replay?.expected).to.deep.equal({ ...end, maxLsn });
    });
  }

  it('can be retried immediately after an interruption', async () => {
    for (let changes = 0; ; changes += 1) {
      await begin();
      await place('pgdata.new', 'first');
      const isDone = await crashesAfter(changes, async () => {
        await restoreInPlace(volume, noteOf('first'));
      });
      if (isDone) {
        expect(changes).to.be.above(6);
        return;
      }
      await rm(join(volume, 'pgdata.new'), { recursive: true, force: true });
      await restore('second');
      expect(await opened(), String(changes)).to.equal(RESTORED('second'));
    }
  });

  it('deletes a restored copy that has no restore state', async () => {
    await place('pgdata.restored', 'stray');
    expect(await opened()).to.equal(NONE);
  });

  it('detects a data directory that was removed externally', async () => {
    await restore('first');
    await rm(join(volume, 'pgdata'), { recursive: true });
    expect((await openDataVolume(volume, OWNER)).kind).to.equal('foreign');
    expect(await copyIn('pgdata.before-restore')).to.equal('present');
  });

  it('cannot be accepted or rolled back unless it is in progress', async () => {
    expect((await failureOf(rollBackRestore(volume))).code).to.equal('NotRestoring');
    expect((await failureOf(acceptRestore(volume))).code).to.equal('NotRestoring');
    expect(await opened()).to.equal(NONE);
  });

  it('finds unarchived WAL before setting the data aside', async () => {
    const wal = join(volume, 'pgdata', 'pg_wal');
    const segment = (number: number): string => `0000000200000000000000${number}`;
    await mkdir(join(wal, 'archive_status'), { recursive: true });
    for (const [name, status] of [
      [segment(10), '.done'],
      [segment(11), '.ready'],
      ['00000002.history', '.ready'],
      // These are the open segment and a recycled segment.
      [segment(12), null],
      [segment(13), null],
    ] as const) {
      await writeFile(join(wal, name), '');
      if (status !== null) await writeFile(join(wal, 'archive_status', `${name}${status}`), '');
    }
    // This segment no longer exists, so it cannot be archived.
    await writeFile(join(wal, 'archive_status', `${segment(9)}.ready`), '');
    const found = await listUnarchivedWal(join(volume, 'pgdata'));
    expect(found.map(({ name }) => name)).to.deep.equal([
      '00000002.history',
      segment(11),
      `${segment(12)}.partial`,
    ]);
    expect(found.at(-1)?.path).to.equal(join(wal, segment(12)));
  });

  it('terminates from any state and never deletes the only copy of the data', () => {
    const { data, staging, restored, before, rewinding } = RESTORE_FILE_NAMES;
    const phases: readonly (RestorePhase | null)[] = [
      ...[null, 'swapping', 'restored', 'undoing', 'accepting'],
    ] as const;
    for (const phaseAtFirst of phases) {
      for (let bits = 0; bits < 32; bits += 1) {
        let names: readonly string[] = [data, staging, restored, before, rewinding].filter(
          (_, index) => (bits & (1 << index)) !== 0,
        );
        const hadData = names.includes(data);
        // The marker of an interrupted rewind must last exactly as long as the original data.
        const keepsMarker = names.includes(rewinding) && phaseAtFirst !== 'accepting';
        let phase = phaseAtFirst;
        for (let steps = 0; ; steps += 1) {
          expect(steps, `${String(phaseAtFirst)} ${names.join(' ')}`).to.be.below(10);
          const step = nextRestoreStep(names, phase);
          if (step === null) break;
          if (step.kind === 'finish-swap') phase = 'restored';
          if (step.kind === 'remove-journal') {
            expect(names.includes(rewinding)).to.equal(keepsMarker);
            phase = null;
          }
          if (step.kind === 'remove') {
            names = names.filter((name) => name !== RESTORE_FILE_NAMES[step.name]);
          }
          if (step.kind === 'rename') {
            // rename(2) fails if the target directory exists.
            expect(names).to.include(RESTORE_FILE_NAMES[step.from]);
            expect(names).not.to.include(RESTORE_FILE_NAMES[step.to]);
            names = [
              ...names.filter((name) => name !== RESTORE_FILE_NAMES[step.from]),
              RESTORE_FILE_NAMES[step.to],
            ];
          }
        }
        if (hadData) expect(names).to.include(data);
        expect(names.includes(rewinding)).to.equal(keepsMarker);
      }
    }
  });
});
