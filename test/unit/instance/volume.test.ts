/**
 * A crash can occur between any two steps of populating a volume. The volume must then be
 * classified as either empty or complete, and the cleanup must itself be crash-safe.
 */
import { existsSync, promises as files } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { hasNoDataDirectory } from '../../../src/core/swarm/servers/lost-volume';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import {
  removeStagingDirectory,
  createStagingDirectory,
  commitStagingDirectory,
  commitReclone,
  writeRewindMarker,
  EMPTY_VOLUME_MARKERS,
  recordPrimaryTerm,
  openDataVolume,
  readVolumeMarkers,
  readVolumeStatus,
  removeOldDataDirectory,
  markTermLossless,
} from '../../../src/instance/volume/volume';
import { addTablespace, tablespaceOf } from '../../support/fake-tablespace';
import { FileSteps } from '../../support/file-steps';

/** Use tmpfs if available, because syncing is slow and these tests do not simulate power loss. */
const MEMORY = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();

const OWNER = { cluster: 'orders', server: 'pg1' };
const TAG = { ...OWNER, systemIdentifier: '7', volumeId: 'v1' };
const tagText = (changes: object = {}): string => JSON.stringify({ ...TAG, ...changes });

describe('a data volume', () => {
  let volume: string;
  const sandbox = createSandbox();

  beforeEach(async () => {
    volume = await mkdtemp(join(MEMORY, 'pgswarm-volume-'));
  });
  afterEach(async () => {
    sandbox.restore();
    await rm(volume, { recursive: true });
  });

  for (const names of [['pgdata.new'], []]) {
    it(`forgets a restore whose copy was never installed, with [${names.join()}]`, async () => {
      for (const name of names) await mkdir(join(volume, name));
      await writeFile(join(volume, 'pgswarm.json'), tagText());
      await writeFile(
        join(volume, 'restore.json'),
        JSON.stringify({ id: 'r1', phase: 'restored', hasNoOriginal: true }),
      );
      expect(hasNoDataDirectory(await openDataVolume(volume, OWNER))).to.equal(true);
      expect((await readVolumeMarkers(volume)).restored).to.equal(null);
    });
  }

  it('cannot be filled by a restore if it has an earlier copy or a foreign tag', async () => {
    await writeFile(join(volume, 'pgswarm.json'), tagText({ server: 'pg2' }));
    expect(hasNoDataDirectory(await openDataVolume(volume, OWNER))).to.equal(false);
    await writeFile(join(volume, 'pgswarm.json'), tagText());
    await mkdir(join(volume, 'pgdata.before-restore'));
    expect(hasNoDataDirectory(await openDataVolume(volume, OWNER))).to.equal(false);
  });

  it('stays empty if a second attempt to initialize it is interrupted', async () => {
    await mkdir(join(volume, 'pgdata.new/base'), { recursive: true });
    await writeFile(join(volume, 'pgswarm.json'), tagText());
    const steps = new FileSteps({ step: 1, moment: 'after' });
    void createStagingDirectory(volume);
    await steps.reached;
    await steps.restore();
    expect(await openDataVolume(volume, OWNER)).to.deep.equal({ kind: 'empty' });
  });

  interface Row {
    readonly name: string;
    readonly directories?: readonly string[];
    readonly files?: Readonly<Record<string, string>>;
    readonly kind: string;
    readonly detail?: string;
    /** The entries expected after the volume has been opened. */
    readonly left: readonly string[];
  }
  const rows: readonly Row[] = [
    { name: 'nothing', kind: 'empty', left: [] },
    {
      name: 'only lost+found and the lock file',
      directories: ['lost+found'],
      files: { '.lock': '' },
      kind: 'empty',
      left: ['.lock', 'lost+found'],
    },
    {
      name: 'an interrupted initialization',
      directories: ['pgdata.new'],
      kind: 'empty',
      left: [],
    },
    {
      name: 'an initialization interrupted between writing the tag and the rename',
      directories: ['pgdata.new'],
      files: { 'pgswarm.json': tagText() },
      kind: 'empty',
      left: [],
    },
    {
      name: 'a partially written tag',
      directories: ['pgdata.new'],
      files: { 'pgswarm.json.new': '{"clus' },
      kind: 'empty',
      left: ['pgswarm.json.new'],
    },
    {
      name: 'a complete data directory',
      directories: ['pgdata'],
      files: { 'pgswarm.json': tagText() },
      kind: 'tagged',
      left: ['pgdata', 'pgswarm.json'],
    },
    {
      name: 'a complete data directory and a tablespace',
      directories: ['pgdata', 'fast', 'tablespaces'],
      files: { 'pgswarm.json': tagText() },
      kind: 'tagged',
      left: ['fast', 'pgdata', 'pgswarm.json', 'tablespaces'],
    },
    {
      name: 'a tablespace but no data directory',
      directories: ['tablespaces'],
      kind: 'foreign',
      detail: 'tablespaces',
      left: ['tablespaces'],
    },
    {
      name: 'a tag but no data directory',
      files: { 'pgswarm.json': tagText() },
      kind: 'foreign',
      detail: 'the data directory pgdata is missing',
      left: ['pgswarm.json'],
    },
    {
      name: 'a data directory without a tag',
      directories: ['pgdata'],
      kind: 'foreign',
      detail: 'pgswarm.json is missing',
      left: ['pgdata'],
    },
    {
      name: "another server's data",
      directories: ['pgdata', 'pgdata.new'],
      files: { 'pgswarm.json': tagText({ server: 'pg2' }) },
      kind: 'foreign',
      detail: 'the volume belongs to server pg2 of cluster orders',
      left: ['pgdata', 'pgdata.new', 'pgswarm.json'],
    },
    {
      name: 'an invalid tag',
      directories: ['pgdata'],
      files: { 'pgswarm.json': '[]' },
      kind: 'foreign',
      detail: 'pgswarm.json is invalid',
      left: ['pgdata', 'pgswarm.json'],
    },
    {
      name: 'only diverged WAL and markers',
      directories: ['diverged'],
      files: { 'primary-term': '4' },
      kind: 'empty',
      left: ['diverged', 'primary-term'],
    },
    {
      name: 'a rewind marker',
      directories: ['pgdata'],
      files: { 'pgswarm.json': tagText(), rewinding: 'to pg2' },
      kind: 'tagged',
      left: ['pgdata', 'pgswarm.json', 'rewinding'],
    },
    {
      name: 'an interrupted reclone',
      directories: ['pgdata', 'pgdata.new', 'pgdata.old'],
      files: { 'pgswarm.json': tagText() },
      kind: 'tagged',
      left: ['pgdata', 'pgdata.old', 'pgswarm.json'],
    },
    {
      name: 'an old copy but no current data directory',
      directories: ['pgdata.old', 'pgdata.new'],
      files: { 'pgswarm.json': tagText() },
      kind: 'foreign',
      detail:
        'the volume contains pgswarm.json and pgdata.old, but the data directory pgdata is missing',
      left: ['pgdata.new', 'pgdata.old', 'pgswarm.json'],
    },
    {
      name: 'an old copy and no tag',
      directories: ['pgdata.old'],
      kind: 'foreign',
      detail: 'the data directory pgdata is missing',
      left: ['pgdata.old'],
    },
    {
      name: 'a complete reclone and no tag',
      directories: ['pgdata.next'],
      kind: 'foreign',
      detail: 'pgswarm.json is missing',
      left: ['pgdata.next'],
    },
    {
      name: "another server's reclone",
      directories: ['pgdata', 'pgdata.next'],
      files: { 'pgswarm.json': tagText({ server: 'pg2' }) },
      kind: 'foreign',
      detail: 'the volume belongs to server pg2 of cluster orders',
      left: ['pgdata', 'pgdata.next', 'pgswarm.json'],
    },
    {
      name: 'an unrecognized file',
      directories: ['pgdata.new'],
      files: { 'holiday.jpg': '' },
      kind: 'foreign',
      detail: 'holiday.jpg',
      left: ['holiday.jpg', 'pgdata.new'],
    },
  ];
  for (const { name, directories = [], files = {}, kind, detail = '', left } of rows) {
    it(`with ${name} is ${kind}`, async () => {
      for (const directory of directories) await mkdir(join(volume, directory));
      for (const [file, text] of Object.entries(files)) await writeFile(join(volume, file), text);
      const report = await openDataVolume(volume, OWNER);
      expect(report.kind).to.equal(kind);
      if ('detail' in report) expect(report.detail).to.include(detail);
      expect((await readdir(volume)).toSorted()).to.deep.equal(left);
    });
  }

  it('is tagged once it has been populated', async () => {
    await writeFile(join(await createStagingDirectory(volume), 'PG_VERSION'), '17\n');
    await commitStagingDirectory(volume, TAG);
    expect(await openDataVolume(volume, OWNER)).to.deep.equal({ kind: 'tagged', tag: TAG });
    expect(await readdir(join(volume, 'pgdata'))).to.deep.equal(['PG_VERSION']);
  });

  /** Creates a data directory that can be identified by its contents. */
  async function place(name: string, copy: string): Promise<void> {
    await mkdir(join(volume, name, 'base'), { recursive: true });
    await writeFile(join(volume, name, 'base', 'copy'), copy);
    await addTablespace(volume, name, copy);
  }
  /** Identifies a data directory, and checks that its tablespace belongs to the same copy. */
  const copyIn = async (name: string): Promise<string> => {
    const copy = await readFile(join(volume, name, 'base', 'copy'), 'utf8');
    const rows = await tablespaceOf(volume, name);
    return rows === copy ? copy : `${copy} with the tablespace of ${rows}`;
  };

  const beginnings: readonly {
    readonly name: string;
    readonly directories: Readonly<Record<string, string>>;
    readonly oldCopy: string;
    readonly madeFor: string | null;
  }[] = [
    {
      name: 'the first reclone',
      directories: { pgdata: 'first', 'pgdata.new': 'clone' },
      oldCopy: 'first',
      madeFor: null,
    },
    {
      name: 'a reclone that replaces a failed reclone',
      directories: { 'pgdata.old': 'first', pgdata: 'useless', 'pgdata.new': 'clone' },
      oldCopy: 'first',
      madeFor: 'r7',
    },
  ];
  for (const { name, directories, oldCopy, madeFor } of beginnings) {
    it(`is consistent after one or two crashes at any step of ${name}`, async () => {
      // The volume changes only through renames and removals, so crash after each in turn.
      for (let [first, isOver] = [0, false]; !isOver; first += 1) {
        for (let [second, isOpened] = [0, false]; !isOpened; second += 1) {
          await rm(volume, { recursive: true });
          await mkdir(volume);
          for (const [path, copy] of Object.entries(directories)) await place(path, copy);
          await writeFile(join(volume, 'pgswarm.json'), tagText());
          await writeRewindMarker(volume, 'to pg2');

          isOver = await crashesAfter(first, async () => await commitReclone(volume, madeFor));
          isOpened = await crashesAfter(second, async () => await openDataVolume(volume, OWNER));
          expect((await readVolumeStatus(volume, OWNER)).kind).to.equal('tagged');
          expect((await openDataVolume(volume, OWNER)).kind).to.equal('tagged');

          // The first operation records the request, and the second commits the reclone.
          const isCommitted = first > 1;
          const noted = isCommitted && madeFor !== null ? { reclonedFor: madeFor } : {};
          const copy = isCommitted ? 'clone' : directories['pgdata'];
          expect(await copyIn('pgdata'), `${first}, ${second}`).to.equal(copy);
          const hasOldCopy = isCommitted || 'pgdata.old' in directories;
          const isRewindInterrupted = !isCommitted;
          const marks = { ...EMPTY_VOLUME_MARKERS, ...noted, hasOldCopy, isRewindInterrupted };
          expect(await readVolumeMarkers(volume)).to.deep.equal(marks);
          if (hasOldCopy) expect(await copyIn('pgdata.old')).to.equal(oldCopy);
          expect(await readdir(volume)).not.to.include.members(['pgdata.new']);
          expect(await readdir(volume)).not.to.include.members(['pgdata.next']);
        }
      }
    });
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

  it('keeps its data when a reclone is abandoned', async () => {
    await place('pgdata', 'first');
    await place('pgdata.new', 'clone');
    await removeStagingDirectory(volume);
    expect(await readdir(volume)).to.deep.equal(['pgdata', 'tablespaces']);
  });

  it('removes its old copy unless the removal is aborted', async () => {
    await place('pgdata', 'clone');
    await place('pgdata.old', 'first');
    const aborter = new AbortController();
    aborter.abort();
    const removal = removeOldDataDirectory(volume, aborter.signal).catch((error: unknown) => error);
    expect(await removal).to.have.property('name', 'AbortError');
    expect(await copyIn('pgdata.old')).to.equal('first');
    await removeOldDataDirectory(volume, new AbortController().signal);
    expect(await readdir(volume)).to.deep.equal(['pgdata', 'tablespaces']);
  });

  it('keeps the current data instead of a partly deleted old copy at a reclone', async () => {
    await place('pgdata', 'second');
    await place('pgdata.old', 'first');
    const { signal } = new AbortController();
    createSandbox().stub(signal, 'throwIfAborted').onThirdCall().throws();
    expect(await removeOldDataDirectory(volume, signal).catch(() => 'aborted')).to.equal('aborted');
    await place('pgdata.new', 'third');
    await commitReclone(volume, null);
    expect([await copyIn('pgdata.old'), await copyIn('pgdata')]).to.deep.equal(['second', 'third']);
  });

  it('remembers the last term as primary', async () => {
    expect(await readVolumeMarkers(volume)).to.deep.equal(EMPTY_VOLUME_MARKERS);
    await recordPrimaryTerm(volume, 12);
    expect(await readVolumeMarkers(volume)).to.deep.equal({
      ...EMPTY_VOLUME_MARKERS,
      primaryTerm: 12,
    });
  });

  it('remembers a lossless term until the server is primary again', async () => {
    await recordPrimaryTerm(volume, 12);
    const names = await readdir(volume);
    await markTermLossless(volume);
    expect(await readdir(volume), 'version 0.1.0 refuses unknown files').to.deep.equal(names);
    expect(await readVolumeMarkers(volume)).to.deep.equal({
      ...EMPTY_VOLUME_MARKERS,
      losslessTerm: 12,
    });
    await recordPrimaryTerm(volume, 14);
    expect(await readVolumeMarkers(volume)).to.deep.equal({
      ...EMPTY_VOLUME_MARKERS,
      primaryTerm: 14,
    });
  });

  it('clears the rewind marker when it is repopulated', async () => {
    await writeRewindMarker(volume, 'to pg2');
    await createStagingDirectory(volume);
    await commitStagingDirectory(volume, TAG);
    expect((await readVolumeMarkers(volume)).isRewindInterrupted).to.equal(false);
  });

  it('is read without being changed', async () => {
    await mkdir(join(volume, 'pgdata.new'));
    expect(await readVolumeStatus(volume, OWNER)).to.deep.equal({ kind: 'empty' });
    expect(await readdir(volume)).to.deep.equal(['pgdata.new']);
  });

  it('that cannot be read is unusable', async () => {
    expect((await openDataVolume(join(volume, 'absent'), OWNER)).kind).to.equal('unusable');
  });
});
