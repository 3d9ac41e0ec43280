/** Tests the timeline history cache and the history files that it provides to PostgreSQL. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { timelineHistoryDirectory } from '../../../src/core/databases/settings';
import { TimelineHistoryCache } from '../../../src/instance/archive/histories';

const STORE = { directory: '/archive/old' };
const FILE = { kind: 'history', timeline: 2 } as const;
const TEXT = '1\t0/5000000\tno recovery target specified\n';

describe('the timeline history cache', () => {
  let root: string;
  let socket: string;
  let path: string;
  let histories: TimelineHistoryCache;

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-histories-'));
    socket = join(root, 'wal');
    path = join(root, '00000002.history');
    writeFileSync(path, TEXT);
    histories = new TimelineHistoryCache({
      ...{ socket, spoolDirectory: root, peers: { walInventories: [] } },
      log: createLogger({ silent: true }),
    });
  });

  afterEach(() => rmSync(root, { recursive: true, force: true }));

  const given = (): string =>
    readFileSync(join(timelineHistoryDirectory(socket), '00000002.history'), 'utf8');

  it("caches a history only after writing PostgreSQL's copy, so that a failed write is retried", async () => {
    const failure = await histories.load(STORE, FILE, path).catch(String);
    expect(failure).to.include('ENOENT');
    expect(histories.own).to.deep.equal({});
    mkdirSync(timelineHistoryDirectory(socket));
    await histories.load(STORE, FILE, path);
    expect(given()).to.equal(TEXT);
    expect(Object.keys(histories.own)).to.deep.equal(['2']);
  });

  it('supports concurrent loads of the same file', async () => {
    mkdirSync(timelineHistoryDirectory(socket));
    await Promise.all([1, 2, 3].map(async () => await histories.load(STORE, FILE, path)));
    expect(given()).to.equal(TEXT);
  });

  it('drops the files of a previous system, even if background work loads them late', async () => {
    mkdirSync(timelineHistoryDirectory(socket));
    await histories.load(STORE, FILE, path);
    await Promise.all([histories.load(STORE, FILE, path), histories.discard(STORE)]);
    await histories.load(STORE, FILE, path);
    expect(readdirSync(timelineHistoryDirectory(socket))).to.deep.equal([]);
    expect(histories.own).to.deep.equal({});
    await histories.load({ directory: '/archive/new' }, FILE, path);
    expect(given()).to.equal(TEXT);
  });
});
