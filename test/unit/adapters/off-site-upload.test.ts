/** The off-site workers: what reaches the store, and what the report claims about it. */
import { randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import { restore, spy, stub } from 'sinon';
import { OffSiteRepository } from '../../../src/adapters/stores/off-site-repository';
import { encryptPart, decryptPart } from '../../../src/adapters/stores/encryption';
import { formatWalFileName } from '../../../src/core/backups/archive/wal-files';
import { errorMessage } from '../../../src/core/base/errors';
import { type OffSiteReport } from '../../../src/core/model/protocol';
import { buildCorruptionReport } from '../../../src/core/backups/off-site/damage';
import { parsePartName, UPLOAD_PART_SIZE_BYTES } from '../../../src/core/backups/off-site/parts';
import { WalCatalogue } from '../../../src/instance/archive/catalogue';
import { MAX_CONCURRENT_PART_UPLOADS } from '../../../src/instance/off-site/item-writer';
import { LongRunningTransfer } from '../../../src/instance/off-site/pacing';
import { listUploadParts, OffSiteStoreReader } from '../../../src/instance/restore/store-reader';
import { BASE, lsnAt, MemoryObjects, Uploader } from '../../support/off-site-uploader';
import { permit } from '../../../src/core/backups/retention/permit';
import { RemoteFileCollector } from '../../../src/core/backups/off-site/item-collector';

const KEY = randomBytes(32);
const NEW_KEY = randomBytes(32);
const { signal } = new AbortController();
const HOUR_MS = 3_600_000;
const WHOLE_LOCATION = new RegExp(`^${BASE}/$`);

describe('off-site uploads', () => {
  afterEach(() => restore());

  let store: MemoryObjects;
  let server: Uploader;
  let other: Uploader;

  /** The decrypted content of every complete item, as a restore reads it. */
  const contentsAt = async (base: string, ...keys: Buffer[]): Promise<Record<string, string>> => {
    const remote = new OffSiteRepository(store, keys);
    const found: Record<string, string> = {};
    const collector = new RemoteFileCollector();
    for await (const page of remote.parts(base, '', signal)) {
      for (const part of page) collector.add(part);
    }
    for (const [item, { completeUpload, alternatives = [] }] of collector.finish()) {
      if (completeUpload === null || /^(owner|replaced)\//.test(item)) continue;
      const current = alternatives.find(({ run }) => remote.keyOfRun(run) === 'current');
      const parts = listUploadParts(item, current ?? completeUpload).map(
        async (part) => await remote.getPart(base, part, signal),
      );
      found[item] = Buffer.concat(await Promise.all(parts)).toString('latin1');
    }
    return found;
  };
  const contents = async (...keys: Buffer[]): Promise<Record<string, string>> =>
    await contentsAt(BASE, ...keys);
  const openWal = (key = KEY): string =>
    store
      .names(/\/open\//)
      .map((name) => gunzipSync(decryptPart([key], name, store.objects.get(name)!)).toString())
      .join('');
  const hasBackup = async (id: string, data: Buffer): Promise<boolean> =>
    (await contents(KEY))[`backups/${id}`]?.includes(data.toString('latin1')) === true;
  const forgetLocalWal = async (): Promise<void> => {
    for (const { file } of [...server.archive.files()]) {
      if (file.kind === 'segment') await server.archive.remove(permit(file));
    }
  };
  /** Version 0.2.0 wrote no owner marker, and its run ids do not identify the key. */
  const downgrade = (keyFor: (name: string) => Buffer = () => KEY): void => {
    server.stop();
    store.expire(/\/owner\//);
    for (const [name, sealed] of [...store.objects]) {
      const legacy = name.replace(/\/\w{8}(\w{8}\/\d{6}(\.end)?)$/, '/00000000$1');
      store.objects.delete(name);
      store.objects.set(
        legacy,
        encryptPart(keyFor(name), legacy, decryptPart([KEY], name, sealed)),
      );
    }
    store.requests.length = 0;
  };

  beforeEach(async () => {
    store = new MemoryObjects();
    [server, other] = [new Uploader(), new Uploader()];
    await server.promote(lsnAt(1));
    server.backUp(1);
    await server.completeSegment(1);
    server.append(2, 'one');
    server.start(store, [KEY]);
    await server.untilCurrent();
  });

  afterEach(() => {
    server.dispose();
    other.dispose();
  });

  for (const listsTier of [true, false]) {
    for (const pattern of [/backups\//, /(backups|about)\//]) {
      it(`continue and delete nothing if ${pattern.source} is in ${listsTier ? 'a listed' : 'an unlisted'} archive tier`, async () => {
        server.stop();
        Object.assign(store, { listsTier, archived: store.names(pattern) });
        server.offSiteKeep = 2;
        server.backups.clear();
        const id = server.backUp(2);
        await server.completeSegment(2);
        server.start(store, [KEY]);
        await server.untilCurrent();
        await server.untilListed();
        const report = await server.untilListed();
        expect(report.backups).to.equal(1);
        expect(report.store?.warnings.join()).to.include('archive tier');
        expect(report.store?.damagedParts).to.be.empty;
        const remote = new OffSiteRepository(store, [KEY]);
        const [reader] = await OffSiteStoreReader.openAll({
          remote,
          cluster: 'orders',
          directory: other.directory,
          signal,
        });
        expect(reader?.backups.at(-1)?.id).to.equal(id);
        expect(reader?.damagedObjects()).to.be.empty;
        store.archived = [];
        await server.until(({ backups }) => backups === 2);
      });
    }
  }

  it('skip a damaged local segment and upload its replacement', async () => {
    server.stop();
    await server.completeSegment(2);
    const { stored, path } = server.archive.locationOf([...server.archive.files()][1]!);
    const intact = readFileSync(path);
    writeFileSync(path, randomBytes(intact.length));
    await server.completeSegment(3);
    server.start(store, [KEY]);
    await server.until((report) => report.store?.obstacle?.reason === 'WalMissing');
    expect(store.names(new RegExp(stored.hash))).to.deep.equal([]);
    writeFileSync(`${server.directory}/intact`, intact);
    await server.archive.put(stored.file, `${server.directory}/intact`);
    await server.untilCurrent();
    expect(Object.values(await contents(KEY)).includes(intact.toString('latin1'))).to.equal(true);
  });

  it('look up only the new segment between listings', async () => {
    for (let number = 2; number < 30; number += 1) await server.completeSegment(number);
    server.start(store, [KEY], HOUR_MS);
    await server.untilCurrent();
    await server.until(({ waiting }) => waiting === 0);
    const find = spy(WalCatalogue.prototype, 'find');
    const files = spy(WalCatalogue.prototype, 'files');
    try {
      await server.completeSegment(30);
      await server.untilCurrent();
      const names = find.args.map(([file]) => formatWalFileName(file));
      expect([...new Set(names)]).to.deep.equal(['00000002000000000000001E']);
      expect(files.callCount).to.equal(0);
    } finally {
      restore();
    }
  });

  describe('damaged objects', () => {
    const damage = (pattern: RegExp, change: (bytes: Buffer) => Buffer): string => {
      const name = store.names(pattern)[0]!;
      store.objects.set(name, change(store.objects.get(name)!));
      return name.slice(BASE.length + 1);
    };
    const reportByDrill = (name: string): void => {
      server.drill = {
        id: 'd1',
        parts: buildCorruptionReport(new Map([[name, parsePartName(name)!]])).parts,
      };
    };
    const changes = {
      empty: () => Buffer.alloc(0),
      truncated: (bytes: Buffer) => bytes.subarray(0, -1),
      overwritten: (bytes: Buffer) => randomBytes(bytes.length),
    };
    for (const folder of ['wal/0', 'wal/histories', 'backups', 'about']) {
      for (const [kind, change] of Object.entries(changes)) {
        it(`replaces ${kind} objects in ${folder} although deletions are refused`, async () => {
          const before = await contents(KEY);
          store.refuse('put');
          const name = damage(new RegExp(folder), change);
          if (kind === 'overwritten') reportByDrill(name);
          const report = await server.untilListed();
          expect(report.store).to.include({
            restorableUntil: null,
            checkedDrill: server.drill?.id,
          });
          expect(report.store?.obstacle?.reason).to.equal('RemoteDamaged');
          expect(report.store?.obstacle?.message).to.include(name);
          store.refuse('remove');
          await server.untilCurrent();
          const remote = new OffSiteRepository(store, [KEY]);
          const reader = (
            await OffSiteStoreReader.openAll({
              remote,
              cluster: 'orders',
              directory: other.directory,
              signal,
            })
          )[0]!;
          const { item } = parsePartName(name)!;
          let restored = '';
          await reader.withRun(item, async (run) => {
            for await (const bytes of reader.read(item, run)) restored += bytes.toString('latin1');
          });
          expect(restored === before[item]).to.equal(true);
          expect(reader.damagedObjects()).to.deep.equal([]);
          store.heal();
          await server.until(() => !store.objects.has(`${BASE}/${name}`));
        });
      }
    }

    for (const content of ['', 'wrong']) {
      it(`replaces a segment that was uploaded with the content "${content}"`, async () => {
        const before = await contents(KEY);
        server.stop();
        const object = store.names(/wal\/0/)[0]!;
        const name = damage(/wal\/0/, () => encryptPart(KEY, object, Buffer.from(content)));
        if (content !== '') reportByDrill(name);
        server.start(store, [KEY]);
        await server.until(() => !store.objects.has(object));
        expect(await contents(KEY)).to.deep.equal(before);
      });
    }

    it('marks a damaged open segment as replaced only after catching up', async () => {
      store.refuse('remove');
      server.commit(lsnAt(2, 6));
      const name = damage(/open/, changes.empty);
      await server.until(() => store.names(/open/).length === 2);
      expect((await server.untilListed()).store?.obstacle?.message).to.include(name);
      server.append(2, 'two');
      await server.untilCurrent();
      expect(store.names(/replaced/).join()).to.include(`-${parsePartName(name)!.run}-6/`);
      store.heal();
      await server.completeSegment(2);
      await server.until(() => store.names(/open|replaced/).length === 0);
    });

    it('checks a finding without waiting for the next listing, and keeps an intact object', async () => {
      server.start(store, [KEY], HOUR_MS);
      await server.untilCurrent();
      reportByDrill(damage(/backups/, (bytes) => bytes));
      const report = await server.until((each) => each.store?.checkedDrill === 'd1');
      expect(report.store?.obstacle).to.equal(null);
      expect([store.count('get', /backups/), store.count('put', /backups/)]).to.deep.equal([2, 1]);
    });

    it('verifies a final part of unknown size once', async () => {
      const id = server.backUp(2, randomBytes(100), 'dump');
      await server.until(({ backups }) => backups === 2);
      server.stop();
      // Copy the store, so that requests still in flight from the stopped uploader are not counted.
      const { objects } = store;
      store = new MemoryObjects();
      for (const [key, bytes] of objects) store.objects.set(key, bytes);
      const name = damage(new RegExp(`backups/${id}`), () => randomBytes(4096));
      store.refuse('put');
      server.start(store, [KEY]);
      const report = await server.untilListed();
      expect(report.backups).to.equal(1);
      expect(report.store?.warnings.join()).to.include(name);
      await server.untilListed();
      expect(store.count('get', /backups/)).to.equal(2);
    });

    it('finds and repairs damage inside a dump without reading physical backups', async () => {
      const data = randomBytes(UPLOAD_PART_SIZE_BYTES);
      const id = server.backUp(2, data, 'dump');
      await server.until(({ backups }) => backups === 2);
      const name = damage(new RegExp(`backups/${id}`), changes.overwritten);
      store.refuse('put');
      server.scrubIntervalMs = 0;
      server.start(store, [KEY]);
      const report = await server.until(({ backups }) => backups === 1);
      expect(report.store?.warnings.join()).to.include(name);
      store.heal();
      await server.until(() => !store.objects.has(`${BASE}/${name}`));
      expect(store.count('get', /backups.*01Z/)).to.equal(1);
      expect(await hasBackup(id, data)).to.equal(true);
    });
  });

  describe('recovery point', () => {
    it('advances on an idle cluster without further uploads', async () => {
      const puts = store.count('put');
      server.commit();
      await server.untilCurrent();
      expect([store.count('put'), openWal()]).to.deep.equal([puts, 'one']);
    });

    it('does not advance while the local archive lags behind the primary', async () => {
      const { at } = server.primary;
      server.commit(lsnAt(2, 4));
      const report = await server.untilListed();
      expect([report.waiting, report.store?.restorableUntil]).to.deep.equal([0, at]);
    });

    it('is withdrawn if the history file of the current timeline is missing', async () => {
      store.refuse('put');
      store.expire(/history/);
      const report = await server.untilListed();
      expect(report.store?.obstacle?.reason).to.equal('HistoryMissing');
      expect(report.store?.restorableUntil).to.equal(null);
    });

    it('is withdrawn if a segment is lost, until a newer backup arrives', async () => {
      await forgetLocalWal();
      store.expire(/\/wal\/0/);
      const report = await server.untilListed();
      expect(report.store?.obstacle?.reason).to.equal('WalMissing');
      expect(report.store?.restorableUntil).to.equal(null);
      server.backUp(2);
      await server.untilCurrent();
    });

    it('is withdrawn if the open segment loses a part, until it is uploaded again', async () => {
      server.append(2, 'two');
      await server.untilCurrent();
      store.refuse('put');
      store.expire(/\/open\/.*000000$/);
      expect((await server.untilListed()).store?.restorableUntil).to.equal(null);
      store.heal();
      await server.until(() => openWal() === 'onetwo');
    });

    it('is withdrawn while an incomplete backup proves that later WAL exists', async () => {
      store.refuse('put', /backups/);
      server.backUp(3);
      const report = await server.until(({ problem }) => problem !== null);
      expect(report.store?.restorableUntil).to.equal(null);
    });

    it('is withdrawn if the only backup is lost', async () => {
      server.backups.clear();
      store.expire(/\/backups\//);
      const report = await server.untilListed();
      expect([report.backups, report.store?.obstacle?.reason]).to.deep.equal([0, 'NoBackup']);
    });
  });

  describe('store failures', () => {
    for (const part of [0, 1, 2]) {
      it(`replaces deleted part ${part} of the open segment without a full listing`, async () => {
        server.stop();
        store.expire(/\/open\//);
        server.confirmIntervalMs = 20;
        server.start(store, [KEY], HOUR_MS);
        await server.untilCurrent();
        for (const content of ['two', 'three']) {
          server.append(2, content);
          await server.untilCurrent();
        }
        const listings = store.count('list', WHOLE_LOCATION);
        store.refuse('put');
        store.objects.delete(store.names(/\/open\//)[part]!);
        await server.until((report) => report.store?.restorableUntil !== server.primary.at);
        store.heal();
        await server.untilCurrent();
        await server.until(() => store.names(/\/open\//).length === 1);
        expect(openWal()).to.equal('onetwothree');
        expect(store.count('list', WHOLE_LOCATION)).to.equal(listings);
      });
    }

    it("leaves its predecessor's upload of the open segment alone during the handover", async () => {
      server.handoverMs = HOUR_MS;
      server.start(store, [KEY]);
      await server.until(() => store.names(/\/open\//).length === 2);
      await server.untilListed();
      await server.untilListed();
      expect(store.names(/\/open\//)).to.have.length(2);
    });

    it('reports refused writes continuously, without listing the store again', async () => {
      server.start(store, [KEY], HOUR_MS);
      await server.untilCurrent();
      const { at } = server.primary;
      const listings = store.count('list', WHOLE_LOCATION);
      store.refuse('put');
      server.append(2, 'two');
      const report = await server.until(({ problem }) => (problem?.forMs ?? 0) > 150);
      expect(report.problem?.reason).to.equal('RemoteDenied');
      expect(report.store?.restorableUntil).to.equal(at);
      expect(report.behindMs).to.be.above(100);
      expect(store.count('list', WHOLE_LOCATION)).to.equal(listings);
    });

    it('keeps the open segment intact if the response to a PUT is lost', async () => {
      server.start(store, [KEY], HOUR_MS);
      await server.until(() => store.count('remove') === 1);
      store.refuse('stored');
      server.append(2, 'two');
      await server.until(({ problem }) => problem !== null);
      server.append(2, 'three');
      store.heal();
      await server.untilCurrent();
      expect(openWal()).to.equal('onetwothree');
    });

    it('leaves no gap in the store while a segment cannot be uploaded', async () => {
      store.refuse('put', /\/wal\/.*02-/);
      for (const number of [2, 3]) await server.completeSegment(number);
      server.append(4, 'later');
      await server.until(({ problem }) => (problem?.forMs ?? 0) > 50);
      expect([openWal(), store.names(/\/wal\/0/).length]).to.deep.equal(['one', 1]);
    });

    it('continues uploading if deletions are refused', async () => {
      store.refuse('remove');
      await server.completeSegment(2);
      await server.until((report) => report.store?.warnings.length === 1);
      server.append(3, 'two');
      server.backUp(3);
      await server.untilCurrent();
      expect((await server.until(({ backups }) => backups === 2)).problem).to.equal(null);
      store.heal();
      await server.until((report) => report.store?.warnings.length === 0);
      expect(openWal()).to.equal('two');
    });

    it('uploads objects again that have disappeared', async () => {
      const before = await contents(KEY);
      store.expire(/./);
      await server.untilListed();
      await server.untilCurrent();
      expect(await contents(KEY)).to.deep.equal(before);
      expect(openWal()).to.equal('one');
      await server.until(() => store.names(/\/owner\//).length === 1);
    });

    it('remembers uploads that finish during a listing', async () => {
      let finish: ((value?: unknown) => void) | null = null;
      store.intercept = (operation, name) =>
        operation === 'list' && name === `${BASE}/` && new Promise((resolve) => (finish = resolve));
      await server.until(() => finish !== null);
      await server.completeSegment(2);
      await server.untilCurrent();
      const first = finish!;
      first();
      await server.until(() => finish !== first);
      await server.untilCurrent();
      expect(store.count('put', /\/wal\/0/)).to.equal(2);
    });

    it('keeps the longer open segment of the previous uploader', async () => {
      server.stop();
      await other.promote(lsnAt(1));
      other.append(2, 'on');
      other.commit(server.primary.lsn);
      other.start(store, [KEY]);
      await other.untilCurrent();
      await other.until(() => store.count('stored', /\/open\//) === 2);
      await other.untilListed();
      expect(openWal()).to.include('one');
      other.append(2, 'e more');
      await other.until(() => openWal() === 'one more');
    });
  });

  describe('backups', () => {
    it('reports a damaged backup until a newer one is stored, and uploads the others', async () => {
      const [intact, damaged] = [randomBytes(100), randomBytes(100)];
      const id = server.backUp(2, intact);
      server.backUp(3, damaged);
      damaged.fill(0);
      const report = await server.until(({ problem }) => problem !== null);
      expect([report.problem?.reason, report.backups]).to.deep.equal(['BackupDamaged', 2]);
      expect(await hasBackup(id, intact)).to.equal(true);
      server.backUp(4);
      const later = await server.until(({ problem }) => problem === null);
      expect(later.store?.warnings.join()).to.include('000003Z is damaged');
    });

    it('uploads a damaged backup after its repair', async () => {
      const data = randomBytes(100);
      const id = server.backUp(2, data);
      data[0]! ^= 1;
      await server.until(({ problem }) => problem?.reason === 'BackupDamaged');
      data[0]! ^= 1;
      server.repairedAtMs = performance.now();
      await server.until(({ backups }) => backups === 2);
      expect(await hasBackup(id, data)).to.equal(true);
    });

    it('limits the parts in flight, and uploads WAL while they hang', async () => {
      store.intercept = (_, name) => name.includes('/backups/') && new Promise(() => undefined);
      const id = server.backUp(
        2,
        Buffer.alloc((MAX_CONCURRENT_PART_UPLOADS + 2) * UPLOAD_PART_SIZE_BYTES),
      );
      const puts = (): number => store.count('put', new RegExp(`backups/${id}`));
      await server.until(() => puts() >= MAX_CONCURRENT_PART_UPLOADS);
      await server.completeSegment(2);
      await server.untilCurrent();
      expect(puts()).to.equal(MAX_CONCURRENT_PART_UPLOADS);
    });

    it('resumes after a part in the middle of a large backup has failed', async () => {
      store.refuse('put', /backups.*000001$/);
      const data = randomBytes((2 * MAX_CONCURRENT_PART_UPLOADS + 1) * UPLOAD_PART_SIZE_BYTES);
      const id = server.backUp(2, data);
      await server.until(({ problem }) => problem?.reason === 'RemoteDenied');
      store.heal();
      await server.until(({ backups }) => backups === 2);
      expect(store.count('put', new RegExp(`backups/${id}/.*000000$`))).to.equal(1);
      expect(await hasBackup(id, data)).to.equal(true);
    });

    it('reports the progress of an upload until it is complete', async () => {
      const gate = new EventEmitter();
      const isReleased = once(gate, 'open');
      store.intercept = (_, name) => /backups.*00000[5-9]/.test(name) && isReleased;
      const id = server.backUp(2, Buffer.alloc(10 * UPLOAD_PART_SIZE_BYTES));
      await server.until(() => store.count('put', /backups.*000008$/) === 1);
      const { progress } = await server.until(() => true);
      expect(progress).to.match(new RegExp(`^uploading backup ${id}: 5\\d% of 41 MB`));
      const now = performance.now.bind(performance);
      stub(performance, 'now').callsFake(() => now() + 40_000);
      await server.until((report) => /41 MB, no progress for 4\d s$/.test(report.progress ?? ''));
      gate.emit('open');
      await server.until((report) => report.backups === 2 && report.progress === undefined);
    });

    it('resumes an interrupted upload after a restart', async () => {
      store.refuse('put', /backups.*end$/);
      const data = randomBytes(UPLOAD_PART_SIZE_BYTES);
      const id = server.backUp(2, data);
      await server.until(({ problem }) => problem !== null);
      server.start(store, [KEY]);
      store.heal();
      await server.until(({ backups }) => backups === 2);
      expect(store.count('put', /backups.*000000$/)).to.equal(1);
      expect(await hasBackup(id, data)).to.equal(true);
    });

    it('does not complete an upload that started from a damaged copy', async () => {
      const data = randomBytes(1.5 * UPLOAD_PART_SIZE_BYTES);
      const id = server.backUp(2, data);
      data[0]! ^= 1;
      await server.until(({ problem }) => problem?.reason === 'BackupDamaged');
      data[0]! ^= 1;
      server.start(store, [KEY]);
      await server.until(({ backups }) => backups === 2);
      expect(await hasBackup(id, data)).to.equal(true);
    });

    it('deletes WAL only after the backup that needs it', async () => {
      await server.completeSegment(2);
      server.backups.clear();
      server.backUp(2);
      await server.untilCurrent();
      await forgetLocalWal();
      store.refuse('remove', /backups/);
      server.keep = 1;
      await server.until(() => store.count('remove', /backups/) > 1);
      expect(store.names(/\/wal\/0/)).to.have.length(2);
      store.heal();
      await server.until(() => store.names(/\/wal\/0/).length === 1);
      expect((await server.untilCurrent()).backups).to.equal(1);
    });
  });

  describe('what only the store retains', () => {
    const OLD = /backups\/20200101T000002Z/;

    beforeEach(async () => {
      [server.keep, server.offSiteKeep] = [1, 3];
      server.backUp(2, randomBytes(2.5 * UPLOAD_PART_SIZE_BYTES));
      await server.completeSegment(2);
      await server.completeSegment(3);
      await server.until(({ backups }) => backups === 2);
      server.backups.clear();
      server.backUp(4);
      await server.completeSegment(4);
      await server.until(({ backups, waiting }) => backups === 3 && waiting === 0);
      for (const { file } of [...server.archive.files()]) {
        if (file.kind === 'segment' && !file.segment.endsWith('4')) {
          await server.archive.remove(permit(file));
        }
      }
    });

    const untilWarned = (pattern: RegExp): Promise<unknown> =>
      server.until(
        ({ store: found }) => found?.warnings.some((each) => pattern.test(each)) === true,
      );

    for (const part of ['000001', '000002.end']) {
      it(`is kept if part ${part} of a backup is missing, until the backup expires`, async () => {
        store.expire(new RegExp(`${OLD.source}.*/${part}$`));
        if (part === '000001') await untilWarned(/a part of backup 20200101T000002Z is missing/);
        await server.untilListed();
        await server.untilListed();
        expect(store.names(OLD)).to.have.length(2);
        server.offSiteKeep = 1;
        await server.until(() => store.names(OLD).length === 0);
      });
    }

    it('is reported if its WAL has a gap', async () => {
      expect((await server.untilListed()).store?.warnings).to.eql([]);
      store.expire(/\/wal\/.*0{7}3-/);
      await untilWarned(/recovery from backup 20200101T000001Z ends early/);
      expect((await server.untilListed()).store?.loss).to.include('ends early');
    });
  });

  describe('key changes', () => {
    for (const version of ['this version', '0.2.0']) {
      it(`re-encrypts a copy written by ${version}, despite an interruption`, async () => {
        const before = await contents(KEY);
        if (version === '0.2.0') downgrade();
        server.backups.clear();
        await forgetLocalWal();
        store.refuse('put', /backups/);
        server.handoverMs = HOUR_MS;
        server.start(store, [NEW_KEY, KEY]);
        const interrupted = await server.until(({ problem }) => problem !== null);
        expect(interrupted.store?.oldKeyItems).to.be.above(0);
        // Let pending requests fail. A late PUT would leave a second copy, which is never deleted.
        server.stop();
        await nextTurn();
        server.handoverMs = 0;
        server.start(store, [NEW_KEY, KEY]);
        store.refuse('remove');
        await server.until((report) => report.store?.oldKeyItems === 0);
        expect(await contents(NEW_KEY)).to.deep.equal(before);
        expect(store.names(/\/replaced\/\w+-\w+-3\//)).to.have.length(1);
        store.heal();
        await server.until(() => store.names(/\/(wal|about|backups|open)\//).length === 5);
        expect(await contents(NEW_KEY)).to.deep.equal(before);
        expect(openWal(NEW_KEY)).to.equal('one');
      });
    }

    describe('after a major upgrade', () => {
      const RETIRED = 'orders/6';
      /** Stores everything under a second system identifier too, as written by this cluster ID. */
      const retire = (owner: string): void => {
        server.stop();
        for (const [name, sealed] of [...store.objects]) {
          const copy = name.replace(BASE, RETIRED).replace('/owner/first/', `/owner/${owner}/`);
          store.objects.set(copy, encryptPart(KEY, copy, decryptPart([KEY], name, sealed)));
        }
      };
      const retiredNames = (): string[] => store.names(/^orders\/6\/(?!owner)/);
      const retiredOpenWal = (key: Buffer): string[] => {
        const remote = new OffSiteRepository(store, [key]);
        return store
          .names(/^orders\/6\/open\//)
          .filter((name) => remote.keyOfRun(parsePartName(name)!.run) === 'current')
          .map((name) => gunzipSync(decryptPart([key], name, store.objects.get(name)!)).toString());
      };
      const untilOldKeyIsUnused = async (): Promise<OffSiteReport> =>
        await server.until((report) => report.store?.oldKeyItems === 0);

      for (const uid of ['first', 'recreated']) {
        it(`re-encrypts the old system's copy for the ${uid} cluster`, async () => {
          retire('first');
          const [before, names] = [await contentsAt(RETIRED, KEY), retiredNames()];
          server.clusterUid = uid;
          server.start(store, [NEW_KEY, KEY]);
          await untilOldKeyIsUnused();
          expect(await contentsAt(RETIRED, NEW_KEY)).to.deep.equal(before);
          expect(retiredOpenWal(NEW_KEY)).to.deep.equal(['one']);
          await server.until(() => names.every((name) => !store.objects.has(name)));
          expect(await contentsAt(RETIRED, NEW_KEY)).to.deep.equal(before);
          expect(retiredOpenWal(NEW_KEY)).to.deep.equal(['one']);
        });
      }

      for (const [operation, pattern] of [
        ['list', /^orders\/$/],
        ['list', /^orders\/6/],
        ['put', /^orders\/6\/backups/],
        ['put', /^orders\/6\/open/],
      ] as const) {
        it(`does not release the key while the store refuses to ${operation} ${pattern.source}`, async () => {
          retire('first');
          store.refuse(operation, pattern);
          const refusals = store.count(operation, pattern);
          server.start(store, [NEW_KEY, KEY]);
          await server.until((report) => {
            expect(report.store?.oldKeyItems).not.to.equal(0);
            return store.count(operation, pattern) > refusals + 2;
          });
          store.heal();
          await untilOldKeyIsUnused();
        });
      }

      it('deletes nothing that a different cluster with the same name has uploaded', async () => {
        retire('stranger');
        const before = await contentsAt(RETIRED, KEY);
        server.start(store, [NEW_KEY, KEY]);
        await untilOldKeyIsUnused();
        await server.untilListed();
        await server.untilListed();
        expect(store.count('remove', /^orders\/6/)).to.equal(0);
        expect(await contentsAt(RETIRED, KEY)).to.deep.equal(before);
        expect(await contentsAt(RETIRED, NEW_KEY)).to.deep.equal(before);
      });
    });

    it('re-encrypts the open segment of an abandoned timeline that cannot be deleted', async () => {
      server.stop();
      const [newest = ''] = store.names(/\/open\//);
      const abandoned = newest.replace('/open/00000002', '/open/00000001');
      const content = decryptPart([KEY], newest, store.objects.get(newest)!);
      store.objects.set(abandoned, encryptPart(KEY, abandoned, content));
      store.refuse('remove');
      server.start(store, [NEW_KEY, KEY]);
      await server.until((report) => report.store?.oldKeyItems === 0);
      const [copy = ''] = store.names(/\/open\/00000001/).filter((name) => name !== abandoned);
      expect(copy).not.to.equal('');
      expect(
        gunzipSync(decryptPart([NEW_KEY], copy, store.objects.get(copy)!)).toString(),
      ).to.equal('one');
    });

    it('reports a key that was removed too early, and uploads the local files again', async () => {
      const before = await contents(KEY);
      store.refuse('put');
      server.start(store, [NEW_KEY]);
      expect((await server.untilListed()).store?.obstacle?.reason).to.equal('RemoteKeyMissing');
      store.heal();
      await server.untilCurrent();
      expect(await contents(NEW_KEY)).to.deep.equal(before);
    });

    it('finds the segment at which 0.2.0 changed the key', async () => {
      for (const number of [2, 3, 4, 5]) await server.completeSegment(number);
      await server.untilCurrent();
      downgrade((name) => (/0[12]-/.test(name) ? KEY : NEW_KEY));
      server.start(store, [NEW_KEY, KEY]);
      await server.until((report) => report.store?.oldKeyItems === 0);
      expect(store.count('put', /\/wal\//)).to.equal(2);
      expect(Object.keys(await contents(NEW_KEY))).to.have.length(8);
    });
  });

  describe('ownership', () => {
    it('continues a copy written by 0.2.0 without uploading it again', async () => {
      downgrade();
      server.append(2, 'two');
      server.start(store, [KEY]);
      await server.untilCurrent();
      expect(store.count('put', /\/(wal|backups)\//)).to.equal(0);
    });

    it('continues after the cluster is recreated from its volumes', async () => {
      server.clusterUid = 'second';
      server.append(2, 'two');
      server.start(store, [KEY]);
      await server.untilCurrent();
      expect(store.names(/\/owner\/second\//)).to.have.length(1);
    });

    const conflicts: Record<string, () => unknown> = {
      'less WAL': () => other.append(1, 'real'),
      'a different open segment': () => other.append(2, 'real'),
      'a different complete segment': async () => {
        store.expire(/\/open\//);
        await other.completeSegment(1);
      },
      'no WAL left to compare': () => other.append(9, 'real'),
      'different WAL than 0.2.0 stored': () => {
        downgrade();
        other.append(2, 'real');
      },
    };
    for (const [what, diverge] of Object.entries(conflicts)) {
      it(`refuses a cluster with the same history file and ${what}`, async () => {
        server.stop();
        other.clusterUid = 'second';
        await other.promote(lsnAt(1));
        await diverge();
        const before = store.names();
        other.start(store, [KEY]);
        const report = await other.until(({ problem }) => (problem?.forMs ?? 0) > 30);
        expect([report.problem?.reason, report.store]).to.deep.equal([
          'HistoryConflict',
          undefined,
        ]);
        expect(store.names()).to.deep.equal(before);
        store.expire(/./);
        await other.until(() => store.names(/history/).length === 1);
      });
    }
  });
});

describe('a long off-site transfer', () => {
  it('succeeds while data is stored, and reports a later failure in the next run', async () => {
    let stored: (() => void) | undefined;
    let fail: ((error: Error) => void) | undefined;
    const transfer = new LongRunningTransfer(async (run) => {
      stored = run.stored;
      await new Promise((_, reject) => (fail = reject));
    }, 0);
    const work = { signal, progress: () => undefined };
    const first = transfer.run(work);
    stored!();
    await first;
    fail!(new Error('connection reset'));
    expect(await transfer.run(work).catch(errorMessage)).to.equal('connection reset');
  });
});
