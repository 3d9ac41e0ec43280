/**
 * A write can take effect although its response is lost. No lease may be granted until the record
 * has been read and rewritten, which invalidates any write still in flight. Simulation seed 19
 * found a split-brain in this case.
 */
import { expect } from 'chai';
import { OperatingError } from '../../../src/core/base/errors';
import { specRecordName, stateRecordName } from '../../../src/core/base/names';
import { type StoredRecord } from '../../../src/core/model/ports';
import { createInitialClusterState, type ClusterState } from '../../../src/core/model/state';
import { ClusterRecords } from '../../../src/operator/cluster/records';
import { MemoryStore } from '../../support/memory-store';
import { empty } from '../../support/world';

const CLUSTER = 'orders';

describe('the records of a cluster', () => {
  let store: MemoryStore;
  let records: ClusterRecords;
  let isLeading: boolean;
  const before = createInitialClusterState(CLUSTER, 'uid', 1);
  const after: ClusterState = { ...before, term: 7 };

  beforeEach(async () => {
    store = new MemoryStore();
    isLeading = true;
    await store.create(specRecordName(CLUSTER), empty().record);
    await store.create(stateRecordName(CLUSTER), before);
    records = new ClusterRecords({
      cluster: CLUSTER,
      store,
      assertLeading: () => {
        if (!isLeading) {
          throw new OperatingError('refused', 'NotLeading', 'another operator is the leader');
        }
      },
      onRecordsUpdated: () => undefined,
    });
    await records.refresh();
  });

  /** Performs a write that takes effect but whose response is lost. */
  async function losingTheAnswer(): Promise<StoredRecord<unknown>> {
    const known = (await store.read(stateRecordName(CLUSTER)))!;
    const update = store.update.bind(store);
    store.update = async (record, value) => {
      await update(record, value);
      throw new OperatingError('transient', 'StoreTimeout', 'no answer');
    };
    const failure = await records.write(after).catch((error: unknown) => error);
    store.update = update;
    expect(failure).to.be.instanceOf(OperatingError);
    return known;
  }

  it('are known to be current after an acknowledged write', async () => {
    await records.write(after);
    expect(records.areWritesConfirmed).to.equal(true);
    expect(records.state!.term).to.equal(7);
  });

  it('are uncertain after a lost response until they are rewritten', async () => {
    const version = (await losingTheAnswer()).version;
    expect(records.areWritesConfirmed).to.equal(false);
    await records.refresh();
    expect(records.areWritesConfirmed).to.equal(true);
    expect(records.state!.term).to.equal(7);
    const now = (await store.read(stateRecordName(CLUSTER)))!;
    expect(now.version, 'any in-flight write must refer to an outdated version').to.be.greaterThan(
      version + 1,
    );
  });

  it('are not rewritten by an operator that is no longer the leader', async () => {
    await losingTheAnswer();
    isLeading = false;
    const failure = await records.refresh().catch((error: unknown) => error);
    expect(failure).to.be.instanceOf(OperatingError);
    expect(records.areWritesConfirmed).to.equal(false);
  });

  it('are reloaded after a Docker event, except during an urgent refresh', async () => {
    const known = (await store.read(stateRecordName(CLUSTER)))!;
    await store.update(known, { ...before, term: 3 });
    records.markPossiblyStale();
    await records.refresh(true);
    expect(records.state!.term).to.equal(before.term);
    await records.refresh();
    expect(records.state!.term).to.equal(3);
  });

  it('are reloaded after a failed write, even during an urgent refresh', async () => {
    await losingTheAnswer();
    await records.refresh(true);
    expect(records.state!.term).to.equal(7);
  });

  it('need no rewrite after a version conflict', async () => {
    const known = (await store.read(stateRecordName(CLUSTER)))!;
    const other = await store.update(known, { ...before, term: 3 });
    await records.write(after).catch(() => undefined);
    await records.refresh();
    expect(records.state!.term).to.equal(3);
    expect((await store.read(stateRecordName(CLUSTER)))!.version).to.equal(other.version);
  });
});
