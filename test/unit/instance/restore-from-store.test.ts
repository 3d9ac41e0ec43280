/** Tests downloading and listing a directory store with various kinds of damage. */
import { createHash, randomBytes } from 'node:crypto';
import {
  existsSync,
  lstatSync,
  promises as files,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { stub } from 'sinon';
import { pack } from 'tar-stream';
import { createLogger } from 'winston';
import { FileSystemStore } from '../../../src/adapters/stores/file-system-store';
import { OffSiteRepository } from '../../../src/adapters/stores/off-site-repository';
import { runCli } from '../../../src/cli/main';
import {
  formatSegmentName,
  DEFAULT_WAL_SEGMENT_BYTES,
} from '../../../src/core/backups/archive/wal-files';
import { OperatingError } from '../../../src/core/base/errors';
import { type StoreListing } from '../../../src/core/backups/off-site/listing';
import { type UploadPart } from '../../../src/core/backups/off-site/parts';
import { timelineHistoryFileName } from '../../../src/core/postgres/timelines';
import { buildBootstrapRestoreConfig } from '../../../src/core/backups/restore/bootstrap';
import { verifyDrillEndLsn } from '../../../src/core/backups/restore/drill-position';
import { type Reason } from '../../../src/core/base/reasons';
import { downloadOffSiteArchive } from '../../../src/instance/off-site/fetch-archive';
import { pruneDirectory } from '../../../src/instance/restore/download';
import { downloadDump } from '../../../src/instance/restore/download-dump';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { failureOf } from '../../support/failure';
import { FileSteps } from '../../support/file-steps';
import { HOUR_MS, timelineEnd, MORNING_MS, position } from '../core/backups/archive-world';
import { listObjectNames } from '../../../src/adapters/stores/object-store';

const [KEY, OTHER_KEY] = [randomBytes(32), randomBytes(32)];
const { signal } = new AbortController();
const DATA = randomBytes(20_000);
const hash = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32);
const nameOf = (timeline: number, number: number): string =>
  formatSegmentName({ timeline, number }, DEFAULT_WAL_SEGMENT_BYTES);

interface Upload {
  readonly key?: Buffer;
  readonly database?: string;
  readonly run?: string;
  readonly parts?: number;
  /** Index of a part that is not stored. */
  readonly omit?: number;
  readonly content?: string;
  readonly isDump?: true;
}

describe('reading an off-site store', () => {
  let root: string;
  let store: FileSystemStore;

  const put = async (item: string, content: Buffer, upload: Upload = {}) => {
    const { key = KEY, database = '7', run = 'a', parts = 2, omit } = upload;
    const size = Math.ceil(content.length / parts);
    const isOpen = item.startsWith('open/');
    for (let index = 0; index < parts; index += 1) {
      if (index === omit) continue;
      const part = { item, run: run.repeat(16), index, isLast: !isOpen && index === parts - 1 };
      const bytes = content.subarray(index * size, (index + 1) * size);
      await new OffSiteRepository(store, [key]).putPart(
        `a/${database}`,
        part,
        isOpen ? gzipSync(bytes) : bytes,
        signal,
      );
    }
  };
  const segment = async (timeline: number, number: number, upload: Upload = {}) => {
    const name = nameOf(timeline, number);
    await put(
      `wal/${name.slice(0, 16)}/${name}-${hash(upload.content ?? name)}`,
      Buffer.from(name),
      upload,
    );
  };
  const open = (timeline: number, number: number, upload?: Upload) =>
    put(`open/${nameOf(timeline, number)}`, Buffer.alloc(0x300), upload);
  const history = async (timeline: number, forks: readonly number[], upload?: Upload) => {
    const text = forks.map((at, index) => `${index + 1}\t${position(at)}\treason\n`).join('');
    await put(
      `wal/histories/${timelineHistoryFileName(timeline)}-${hash(text)}`,
      Buffer.from(text),
      upload,
    );
  };
  /** Uploads backup `b<number>`, whose WAL lies within segment `number`. */
  const backup = async (
    timeline: number,
    number: number,
    upload: Upload = {},
    data: Upload = {},
  ) => {
    const [id, at] = [`b${number}`, new Date(MORNING_MS + number * HOUR_MS).toISOString()];
    const description = {
      ...{ id, method: 'base', parent: null, format: 'tar', compression: 'none', cluster: 'a' },
      ...{ server: 'pg1', systemIdentifier: upload.database ?? '7', postgresVersion: '17.6' },
      ...{
        startedAt: at,
        stoppedAt: at,
        bytes: DATA.length,
        because: 'requested; omitted data',
        spec: null,
      },
      wal: { timeline, startLsn: position(number), stopLsn: position(number + 0.25) },
      ...(upload.isDump && { method: 'dump', wal: null }),
    };
    await put(`about/${id}`, Buffer.from(JSON.stringify(description)), upload);
    const tar = pack();
    tar.entry({ name: 'data' }, DATA);
    tar.finalize();
    await put(`backups/${id}`, await buffer(tar), { ...upload, ...data });
  };
  const fetch = async (
    source: Partial<Parameters<typeof buildBootstrapRestoreConfig>[0]> = {},
    remote = new OffSiteRepository(store, [KEY]),
  ): Promise<string> => {
    const order = buildBootstrapRestoreConfig({
      remote: true,
      from: 'a',
      target: { latest: true },
      ...source,
    });
    const directory = join(root, 'fetched');
    const quiet = { onProgress: () => undefined, log: createLogger({ silent: true }) };
    const { systemIdentifier, end } = await downloadOffSiteArchive(order, {
      remote,
      directory,
      binDirectory: '',
      signal,
      ...quiet,
    });
    const folder = join(directory, systemIdentifier, 'backups');
    const ids = readdirSync(folder);
    for (const id of ids) {
      expect(readFileSync(join(folder, id, 'data')).equals(DATA)).to.equal(true);
    }
    return `${ids.join()} to ${end.lsn} on ${end.timeline}`;
  };

  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-store-'));
    mkdirSync(join(root, 'store'));
    store = new FileSystemStore(join(root, 'store'));
    await Promise.all([backup(1, 2), segment(1, 2), segment(1, 3)]);
  });

  afterEach(() => rmSync(root, { recursive: true }));

  it('tolerates several interrupted uploads at the end, but not a gap before one', async () => {
    await Promise.all([4, 5, 6].map((number) => segment(1, number, { omit: 1 })));
    expect(await fetch()).to.equal('b2 to 0/4000000 on 1');
    await segment(1, 8, { omit: 1 });
    expect((await failureOf(fetch())).code).to.equal('WalMissing');
  });

  it('downloads a backup again if a crash interrupted its deletion', async () => {
    await fetch();
    const backups = join(root, 'fetched/7/backups');
    const remove = stub(files, 'lstat').callsFake((path) => {
      const file = join(String(path), 'data');
      if (!existsSync(file)) return Promise.resolve(lstatSync(path));
      rmSync(file);
      return Promise.reject(new OperatingError('transient', 'Crash' as Reason, 'crash'));
    });
    await failureOf(pruneDirectory(backups, () => false)).finally(() => remove.restore());
    expect(await fetch()).to.equal('b2 to 0/4000000 on 1');
  });

  it('syncs a downloaded dump before and after giving it its name', async () => {
    await backup(1, 3, { isDump: true });
    const remote = new OffSiteRepository(store, [KEY]);
    const location = { remote, cluster: 'a', directory: join(root, 'fetched'), signal };
    const recorder = new FileSteps();
    await downloadDump(location, 'b3', join(root, 'dump')).finally(() => recorder.restore());
    const steps = recorder.steps
      .filter(({ name }) => name === 'sync' || name === 'rename')
      .map(({ name, path }) => `${name} ${path.replace(root, '.').replace(/\.partial-\w+/, '')}`);
    expect(steps).to.deep.equal(['sync ./dump/data', 'sync ./dump', 'rename ./dump', 'sync .']);
  });

  type Case = readonly [title: string, uploads: () => Promise<void>[], expected: string];
  const key = OTHER_KEY;
  const restorable: readonly Case[] = [
    [
      'an interrupted segment upload',
      () => [open(1, 4), segment(1, 4, { omit: 1 })],
      'b2 to 0/4000300 on 1',
    ],
    ['an interrupted backup upload', () => [backup(1, 3, {}, { omit: 1 })], 'b2 to 0/4000000 on 1'],
    [
      'unreadable data in the newest backup',
      () => [backup(1, 3, {}, { key })],
      'b2 to 0/4000000 on 1',
    ],
    [
      'an unreadable duplicate upload of a backup',
      () => [backup(1, 2, { key, run: '0' })],
      'b2 to 0/4000000 on 1',
    ],
    [
      'obsolete open segments',
      () => [
        open(1, 3, { key }),
        open(1, 4),
        open(1, 4, { key, run: '0' }),
        put(`replaced/${nameOf(1, 4)}-${'0'.repeat(16)}-768`, Buffer.alloc(0), { parts: 1 }),
      ],
      'b2 to 0/4000300 on 1',
    ],
    [
      'newer backups and WAL on an abandoned timeline',
      () => [
        backup(1, 5),
        backup(1, 6),
        segment(1, 6),
        open(1, 8),
        history(2, [3.5]),
        segment(2, 3),
      ],
      'b2 to 0/4000000 on 2',
    ],
    [
      'an unreadable older history file',
      () => [history(2, [4.25], { key }), history(3, [4.25, 4.5]), segment(3, 4)],
      'b2 to 0/5000000 on 3',
    ],
    ['expired history files', () => [backup(3, 6), segment(3, 6)], 'b6 to 0/7000000 on 3'],
    [
      'an unreadable older database',
      () => [backup(1, 1, { key, database: '6' })],
      'b2 to 0/4000000 on 1',
    ],
  ];
  for (const [title, uploads, expected] of restorable) {
    it(`restores to latest despite ${title}`, async () => {
      await Promise.all(uploads());
      expect(await fetch()).to.equal(expected);
    });
  }

  /** Replaces the upload of the open segment during the next full listing, which then shows neither. */
  const replaceDuringListing = async (): Promise<void> => {
    await open(1, 4);
    const listing = stub(store, 'listPages');
    const original = FileSystemStore.prototype.listPages.bind(store);
    listing.callsFake(async function* (prefix, ...rest) {
      const isFull = prefix === 'a/7/';
      if (isFull) {
        listing.restore();
        rmSync(join(root, 'store/a/7/open'), { recursive: true });
      }
      yield* original(prefix, ...rest);
      if (isFull) await open(1, 4, { run: 'b' });
    });
  };

  it('finds an open segment whose upload is replaced during the listing', async () => {
    await replaceDuringListing();
    expect(await fetch()).to.equal('b2 to 0/4000300 on 1');
  });

  const lossy: readonly Case[] = [
    ['a segment of a later timeline', () => [segment(2, 4)], '0/4000000'],
    ['an open segment of a later timeline', () => [open(2, 4)], '0/4000000'],
    ['an incomplete segment of a later timeline', () => [segment(2, 4, { omit: 1 })], '0/4000000'],
    ['an unreadable later history file', () => [history(2, [4], { key })], '0/4000000'],
    ['a history file without its WAL', () => [open(1, 4), history(2, [4.5])], '0/4000300'],
    ['a segment after a gap', () => [segment(1, 5)], '0/4000000'],
    ['an incomplete segment after a gap', () => [segment(1, 5, { omit: 1 })], '0/4000000'],
    ['two consecutive open segments', () => [open(1, 4), open(1, 5)], '0/4000300'],
    ['an unreadable last segment', () => [segment(1, 4, { key })], '0/4000000'],
    ['a last segment that lost a part', () => [segment(1, 4, { omit: 0 })], '0/4000000'],
    ['an unreadable open segment', () => [open(1, 4, { key })], '0/4000000'],
    ['an open segment that lost a part', () => [open(1, 4, { parts: 3, omit: 1 })], '0/4000100'],
    [
      'a short open segment beside a longer one that lost its start',
      () => [
        put(`open/${nameOf(1, 4)}`, DATA.subarray(0, 0x100), { run: 'b' }),
        put(`open/${nameOf(1, 4)}`, DATA.subarray(0, 0x300), { parts: 3, omit: 0 }),
      ],
      '0/4000100',
    ],
    [
      'an open segment that a server with another key has also uploaded',
      () => [open(1, 4), open(1, 4, { key, run: '0' })],
      '0/4000300',
    ],
    ['an incomplete backup after the WAL', () => [backup(1, 6, {}, { omit: 1 })], '0/4000000'],
  ];
  for (const [title, uploads, lsn] of lossy) {
    it(`refuses latest and suggests a reachable target, given ${title}`, async () => {
      await Promise.all(uploads());
      const { code, message } = await failureOf(fetch());
      expect(code).to.equal('WalMissing');
      expect(message).to.include(`target: { lsn: ${lsn}, timeline: 1, exclusive: true }`);
      expect(await fetch({ target: { lsn, timeline: 1, exclusive: true } })).to.equal(
        `b2 to ${lsn} on 1`,
      );
    });
  }

  it("takes the end of a timeline from its successor's first segment, open or complete", async () => {
    const first = { target: { latest: true, timeline: 1 } };
    await history(2, [4 + 0x200 / DEFAULT_WAL_SEGMENT_BYTES]);
    expect((await failureOf(fetch(first))).message).to.include('timeline 1 continued to 0/4000200');
    await open(2, 4);
    expect(await fetch(first)).to.equal('b2 to 0/4000200 on 1');
    await Promise.all([segment(2, 4), segment(2, 5)]);
    expect(await fetch(first)).to.equal('b2 to 0/4000200 on 1');
    const names = readdirSync(join(root, 'fetched/7/wal', nameOf(2, 4).slice(0, 16)));
    expect(names.map((name) => name.slice(0, 24))).to.deep.equal([nameOf(2, 4)]);
  });

  for (const [title, upload] of Object.entries({ readable: {}, unreadable: { key } })) {
    it(`asks for a backup if there is a newer ${title} database`, async () => {
      await backup(1, 5, { ...upload, database: '8' });
      const { code, message } = await failureOf(fetch());
      expect(code).to.equal('SourceAmbiguous');
      expect(message).to.include(
        'database 7 has b2 (2026-11-21T09:00:00.000Z) of PostgreSQL 17.6; database 8 has',
      );
      expect(await fetch({ backup: 'b2' })).to.equal('b2 to 0/4000000 on 1');
    });
  }

  const truncate = async (text: string): Promise<string> => {
    const name = (await listObjectNames(store, 'a/', new AbortController().signal)).find((each) =>
      each.includes(text),
    )!;
    writeFileSync(join(root, 'store', name), '');
    return name;
  };

  for (const text of ['about/', 'backups/', nameOf(1, 3)]) {
    it(`names an empty object in ${text}`, async () => {
      const name = await truncate(text);
      expect((await failureOf(fetch())).message).to.include(name);
      const listed = [];
      for await (const page of store.listPages(name)) listed.push(...page);
      expect(listed).to.deep.equal([{ name, bytes: 0 }]);
    });
  }

  it('reports damage to the last segment of a backup, which does not stop the download', async () => {
    const name = await truncate(nameOf(1, 2));
    const { damaged } = await downloadOffSiteArchive(
      buildBootstrapRestoreConfig({ remote: true, from: 'a', target: { latest: true } }),
      {
        remote: new OffSiteRepository(store, [KEY]),
        directory: join(root, 'fetched'),
        binDirectory: '',
        signal,
        onProgress: () => undefined,
        log: createLogger({ silent: true }),
      },
    );
    expect([...damaged.keys()]).to.deep.equal([name]);
  });

  it('ignores a damaged open segment upload only if its replacement is long enough', async () => {
    await open(1, 4);
    const name = await truncate('open/');
    await open(1, 4, { run: 'b' });
    const mark = (bytes: number) =>
      put(`replaced/${nameOf(1, 4)}-${'a'.repeat(16)}-${bytes}`, Buffer.alloc(0), { parts: 1 });
    await mark(0x301);
    expect((await failureOf(fetch())).message).to.include(name);
    await mark(0x300);
    expect(await fetch()).to.equal('b2 to 0/4000300 on 1');
  });

  it('refuses a folder to which two clusters wrote', async () => {
    await segment(1, 3, { content: 'other' });
    expect((await failureOf(fetch())).message).to.include(`versions of ${nameOf(1, 3)}`);
    await Promise.all([history(2, [3.25]), history(2, [3.5]), segment(2, 3)]);
    expect((await failureOf(fetch())).message).to.include('versions of 00000002.history');
  });

  it('downloads concurrently, and fetches no part twice after an outage', async () => {
    await backup(1, 3, {}, { parts: 20 });
    const fetched: string[] = [];
    let [running, peak, isDown] = [0, 0, true];
    class Unreliable extends OffSiteRepository {
      override async getPart(base: string, part: UploadPart): Promise<Buffer> {
        if (isDown && part.index >= 12) {
          throw new OperatingError('transient', 'RemoteFailed', '503');
        }
        if (!part.item.startsWith('about/')) fetched.push(`${part.item}/${part.index}`);
        peak = Math.max(peak, (running += 1));
        return await super.getPart(base, part, signal).finally(() => (running -= 1));
      }
    }
    const remote = new Unreliable(store, [KEY]);
    expect((await failureOf(fetch({}, remote))).message).to.equal('503');
    expect([fetched.length, peak]).to.deep.equal([12, 8]);
    isDown = false;
    await Promise.all([backup(1, 4), segment(1, 4)]);
    expect(await fetch({}, remote)).to.equal('b3 to 0/5000000 on 1');
    await fetch({}, remote);
    expect([fetched.length, new Set(fetched).size]).to.deep.equal([24, 24]);
  });

  describe('pgswarm backups --key-file', () => {
    const list = async (...options: readonly string[]) => {
      writeFileSync(join(root, 'key'), `encryption-key = ${KEY.toString('hex')}`);
      const output = recordingOutput();
      const source = ['--key-file', join(root, 'key'), '--directory', join(root, 'store')];
      const code = await runCli(
        ['backups', 'a', ...source, ...options],
        portsOf(await world(null), output),
      );
      return { code, text: output.text() };
    };

    it('lists the store again if the uploader has replaced an object', async () => {
      await replaceDuringListing();
      expect((await list()).text).to.include('recovered up to LSN 0/4000300');
    });

    it('shows times, the reachable position and unreadable items', async () => {
      await Promise.all([open(1, 4), backup(1, 1, { key })]);
      const { code, text } = await list();
      expect(code, text).to.equal(0);
      expect(text).to.match(/b2 +base .* 2026-11-21T09:00:00Z +1 +complete/);
      expect(text).to.match(/b1 .* unreadable/);
      expect(text).to.include('Backup b2 can be recovered up to LSN 0/4000300 on timeline 1.');
    });

    it('finds a corrupt dump with --verify, and does not download it', async () => {
      await backup(1, 3, { isDump: true });
      expect((await list('--verify')).code).to.equal(0);
      const path = join(root, 'store/a/7/backups/b3', 'a'.repeat(16), '000001.end');
      writeFileSync(path, readFileSync(path).fill(0, 100, 120));
      const { code, text } = await list('--verify');
      expect(code).to.equal(1);
      expect(text).to.match(/b3 +dump .* unreadable/);
      expect((await list('--download', 'b3', '--to', join(root, 'out'))).code).to.equal(1);
      expect(readdirSync(root)).to.have.members(['key', 'store']);
    });

    it('downloads a dump, but never into an existing directory', async () => {
      await backup(1, 3, { isDump: true });
      const download = (id: string) => list('--download', id, '--to', join(root, 'out'));
      expect((await download('b2')).text).to.include('no dump with this ID');
      const { code, text } = await download('b3');
      expect(code).to.equal(0);
      expect(text).to.include('b3: omitted data');
      expect((await list()).text).to.include('b3: omitted data');
      expect((await download('b3')).text).to.include('already exists');
      expect(readFileSync(join(root, 'out/data')).equals(DATA)).to.equal(true);
    });

    it('finds an unreadable segment with --verify', async () => {
      await Promise.all([segment(1, 4, { key }), segment(1, 5)]);
      const { code, text } = await list('--verify', '-o', 'json');
      const { problem, databases } = JSON.parse(text) as StoreListing;
      expect(code).to.equal(1);
      expect(problem).to.include(nameOf(1, 4));
      expect(databases[0]?.reaches).to.deep.equal({ timeline: 1, lsn: '0/4000000', backup: 'b2' });
    });

    it('finds a segment that was uploaded empty with --verify', async () => {
      await put(`wal/${nameOf(1, 4).slice(0, 16)}/${nameOf(1, 4)}-${hash('')}`, Buffer.alloc(0), {
        parts: 1,
      });
      const { code, text } = await list('--verify');
      expect(code).to.equal(1);
      expect(text).to.include(nameOf(1, 4));
    });

    it('finds a wrong checksum with --verify, and prefers an intact upload', async () => {
      const name = nameOf(1, 4);
      await put(`wal/${name.slice(0, 16)}/${name}-${hash(name)}`, Buffer.from('wrong'), {
        run: 'b',
      });
      expect((await list('--verify')).code).to.equal(1);
      expect((await failureOf(fetch())).message).to.include(`${'b'.repeat(16)}/000000 is damaged`);
      await segment(1, 4);
      expect(await fetch()).to.equal('b2 to 0/5000000 on 1');
    });

    it('rejects two locations', async () => {
      expect((await list('--file', 'a.yaml')).code).to.equal(2);
    });
  });
});

describe('the end of a drill', () => {
  const histories = { 2: [timelineEnd(1, 5)] };
  const at = (timeline: number, segments: number) => ({ timeline, lsn: position(segments) });
  for (const [title, reached, primary, isComplete] of [
    ['passes at the position of the primary', at(1, 4), at(1, 4), true],
    ['passes after a later switchover', at(2, 7), at(1, 4), true],
    ['fails before the position of the primary', at(1, 3.5), at(1, 4), false],
    ['fails on an earlier timeline', at(1, 9), at(2, 6), false],
    ['fails on a timeline that forked earlier', at(2, 9), at(1, 6), false],
  ] as const) {
    it(title, () => {
      expect(verifyDrillEndLsn(reached, primary, histories) === null).to.equal(isComplete);
    });
  }
});
