/** Cases in which one operation must take account of another, beyond the table of conflicts. */
import { expect } from 'chai';
import { decide } from '../../../src/core/reconcile/decide';
import { type WalDivergence } from '../../../src/core/model/protocol';
import { inheritTermHistory } from '../../../src/core/availability/outdated-state/adoption';
import { chooseTaskServer } from '../../../src/core/reconcile/task-servers';
import { type ClusterSnapshot, type ClusterView } from '../../../src/core/model/situation';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { running, withReport, withState } from '../../support/world';
import { stateRecordName } from '../../../src/core/base/names';
import { mayRestartOperators } from '../../../src/operator/restart-gate';
import { MemoryStore } from '../../support/memory-store';
import { RUNNING } from '../../support/operations';

const pair = running();
const viewOf = (situation: ClusterSnapshot): ClusterView =>
  buildClusterView(situation, situation.state!);

describe('operations that meet', () => {
  it('do not place a backup on a standby that is about to be recloned', () => {
    const recloning = withState(pair, { reclones: { pg2: { id: 'r', by: 'ann' } } });
    const chosen = [pair, recloning].map(
      (each) => chooseTaskServer(viewOf(each), { server: null })?.name,
    );
    expect(chosen).to.deep.equal(['pg2', 'pg1']);
  });

  it('record the result of a load that ends during a pause', () => {
    const request = {
      backup: 'b',
      database: 'app',
      replace: true,
      requiresAllRows: false,
      by: 'ann',
      at: pair.now,
    };
    const load = { request, begun: { server: 'pg1', bootId: 'model' }, cancelledBy: null };
    const paused = withState(pair, { load, paused: { by: 'ann', since: pair.now } });
    const done = withReport(paused, 'pg1', { load: { id: request.at, state: 'done', words: '' } });
    expect(decide(done).rule).to.equal('load-end');
  });

  it('keep the operators from restarting for a key rotation while a file is being loaded', async () => {
    const store = new MemoryStore();
    const record = await store.create(stateRecordName('orders'), pair.state!);
    expect(await mayRestartOperators(store)).to.equal(true);
    const loading = RUNNING.fileLoad.at(-1)!.state!;
    await store.update(record, loading);
    expect(await mayRestartOperators(store)).to.equal(false);
  });

  it('report only the diverged WAL that is found after volumes were adopted', () => {
    const divergence = (keptIn: string): WalDivergence => ({
      ...{ term: 1, timeline: 1, fromLsn: '0/1', toLsn: '0/2', bytes: 1, transactions: 1 },
      ...{ firstCommitAt: null, lastCommitAt: null, keptIn },
    });
    const ledger = { lineage: { revision: 1, terms: [], recordId: 'old' }, written: [] };
    const found = withReport(pair, 'pg2', { divergence: divergence('old'), ledger });
    const view = viewOf(found);
    const { earlierDivergences } = inheritTermHistory(view.state, view, view.primary!);
    const adopted = withState(withReport(pair, 'pg2', { divergence: divergence('old') }), {
      earlierDivergences,
    });
    expect(decide(adopted).rule).to.equal('steady');
    expect(decide(withReport(adopted, 'pg2', { divergence: divergence('new') })).rule).to.equal(
      'record-loss',
    );
  });
});
