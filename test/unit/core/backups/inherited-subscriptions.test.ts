/** Which subscriptions a restored cluster disables, and what it tells the user about them. */
import { expect } from 'chai';
import { collectWarnings } from '../../../../src/core/reporting/conditions/warnings';
import { type ObservedSubscription } from '../../../../src/core/databases/subscriptions';
import {
  isDisabledByRestore,
  listDisabledSubscriptions,
} from '../../../../src/core/backups/restore/inherited-subscriptions';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { running, withReport } from '../../../support/world';

const SEEN: ObservedSubscription = {
  ...{ oid: 7, name: 'sales', database: 'app', publications: ['sales'], slot: 'sales' },
  ...{ connection: 'host=production', isEnabled: true, hasWorker: false },
  ...{ synchronousCommit: 'off', errors: 0, rowVersion: '750' },
};
const INHERITED = [{ oid: 7, wasEnabled: true, rowVersion: '750' }];

describe('inherited subscriptions', () => {
  it('may be resumed only if nothing but the restore has disabled them', () => {
    const disabled = { ...SEEN, isEnabled: false };
    expect(isDisabledByRestore(disabled, INHERITED)).to.equal(true);
    expect(isDisabledByRestore({ ...disabled, rowVersion: '751' }, INHERITED)).to.equal(false);
    const neverEnabled = { oid: 7, wasEnabled: false, rowVersion: '750' };
    const ofEarlierRelease = { oid: 7, wasEnabled: true };
    expect(isDisabledByRestore(disabled, [neverEnabled, ofEarlierRelease])).to.equal(false);
  });

  it('are reported until they are enabled, detached from their slot or recreated', () => {
    const disabled = { ...SEEN, isEnabled: false };
    expect(listDisabledSubscriptions([disabled], INHERITED)).to.have.length(1);
    const handled = [SEEN, { ...disabled, slot: null }, { ...disabled, oid: 8 }];
    expect(listDisabledSubscriptions(handled, INHERITED)).to.deep.equal([]);
    expect(listDisabledSubscriptions([disabled], [{ oid: 7, wasEnabled: false }])).to.deep.equal(
      [],
    );
  });

  it('appear as warnings, with the statements that enable or remove them', () => {
    const disabledByRestore = [
      { name: 'manual', database: 'app', wasDeclared: false },
      { name: 'declared', database: 'app', wasDeclared: true },
    ];
    const logical = { isDone: true, problem: null, subscriptions: [], disabledByRestore };
    const situation = withReport(running(), 'pg1', { logical });
    const [manual, declared] = collectWarnings(buildClusterView(situation, situation.state!))
      .filter(({ reason }) => reason === 'SubscriptionDisabled')
      .map(({ message }) => message);
    expect(manual).to.include('ALTER SUBSCRIPTION "manual" ENABLE');
    expect(manual).to.include('SET (slot_name = NONE); DROP SUBSCRIPTION "manual"');
    expect(declared).to.include('declares it in spec.subscriptions').and.not.to.include('ENABLE');
  });
});
