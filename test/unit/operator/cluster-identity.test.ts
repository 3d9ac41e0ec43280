import { expect } from 'chai';
import { run as connect } from '../../../src/cli/commands/connect';
import { findAssignment } from '../../../src/core/reconcile/assignment';
import { evaluateConditions } from '../../../src/core/reporting/conditions/verdicts';
import { specRecordName } from '../../../src/core/base/names';
import { withIdentity } from '../../../src/core/availability/recovery-files/identity';
import {
  isPasswordUnverified,
  recordInheritedLogins,
} from '../../../src/core/reconcile/transitions/inherited-passwords';
import {
  buildUploadContext,
  chooseOffSiteUploader,
} from '../../../src/core/backups/off-site/uploader';
import { buildBootstrapRestoreConfig } from '../../../src/core/backups/restore/bootstrap';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { type Spec } from '../../../src/core/model/spec/spec';
import {
  IDENTITY_DEFAULTS,
  createInitialClusterState,
  type ClusterState,
  type ClusterIdentity,
} from '../../../src/core/model/state';
import { ClusterRecords } from '../../../src/operator/cluster/records';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { failureOf } from '../../support/failure';
import {
  afterRecord,
  empty,
  running,
  settle,
  spec,
  withReport,
  withState,
} from '../../support/world';

const viewOf = (situation: ClusterSnapshot) => buildClusterView(situation, situation.state!);
const logins = { app: { number: 2, isOverlapping: false } };

describe('the identity of a deleted cluster', () => {
  async function recreate(...deletions: readonly boolean[]): Promise<ClusterState> {
    const situation = withState(running(), { uid: 'first', logins });
    const { store } = await world(situation);
    const ports = {
      cluster: 'orders',
      store,
      assertLeading: () => undefined,
      onRecordsUpdated: () => undefined,
    };
    const records = new ClusterRecords(ports);
    for (const removeVolumes of deletions) {
      const stored = await store.read(specRecordName('orders'));
      await store.update(stored!, { ...situation.record, deletion: { removeVolumes } });
      records.markStale();
      await records.refresh();
      await records.remove();
      await store.create(specRecordName('orders'), situation.record);
      records.markStale();
      await records.refresh();
      await records.write(createInitialClusterState('orders', 'second', 1));
    }
    return records.state!;
  }

  it('is reused, even after a second deletion before the first start', async () => {
    const state = await recreate(false, false);
    expect(state).to.include({ uid: 'first', incarnation: 'second' });
    expect(state.predecessor?.logins).to.deep.equal(logins);
    expect(state.predecessor?.lastVolumes.map(({ name }) => name)).to.eql(['pg1', 'pg2']);
  });

  it('is discarded with the volumes', async () => {
    expect((await recreate(false, true)).uid).to.equal('second');
  });
});

describe('a cluster from a recovery file', () => {
  const archive = { ...spec().archive, remote: { secret: 'keys', volume: 'nfs' } };
  const restoreOf = (from: string) => ({
    restore: buildBootstrapRestoreConfig({ remote: true, from, target: { latest: true } }),
  });
  const identity: ClusterIdentity = {
    ...IDENTITY_DEFAULTS,
    uid: 'lost',
    systemIdentifier: running().state!.systemIdentifier,
    logins,
    recovery: { formerBootstrap: restoreOf('ancestor') },
  };
  function recover(changes: Partial<Spec>): ReturnType<typeof settle> {
    const declared = afterRecord(empty(changes));
    return settle(withState(declared, withIdentity(declared.state!, identity)));
  }

  it('is not initialized with initdb or from its original bootstrap', () => {
    for (const changes of [{}, { archive, bootstrap: restoreOf('ancestor') }]) {
      const { situation, decision } = recover(changes);
      expect(decision.rule).to.equal('recovery-data-missing');
      expect(situation.state).to.include({ initializingServer: null, systemIdentifier: null });
    }
  });

  it('does not run initdb if the bootstrap is removed during a restore', () => {
    const situation = withState(recover({}).situation, { initializingServer: 'pg1' });
    expect(findAssignment(viewOf(situation), 'pg1')?.task.kind).to.equal('wait');
  });

  it('restores its own off-site copy without writing to it or inheriting its ownership', () => {
    const { situation } = recover({ archive, bootstrap: restoreOf('orders') });
    expect(situation.state).to.deep.include({
      uid: 'lost',
      inheritedPasswords: 'recorded',
      logins,
    });
    const view = viewOf(situation);
    expect(chooseOffSiteUploader(view)).to.equal(null);
    expect(evaluateConditions(view, null).map(({ reason }) => reason)).to.include('RestoreSource');
    const resumed = { ...view, spec: spec({ archive }) };
    expect(chooseOffSiteUploader(resumed)).to.equal('pg2');
    expect(buildUploadContext(resumed).clusterUid).to.equal(empty().newUid);
  });

  it('keeps a recorded rotation or revocation that the data lacks', () => {
    const state = { ...running().state!, logins };
    for (const number of [1, 2]) {
      expect(
        recordInheritedLogins(state, { app: { number, isOverlapping: true } }).logins,
      ).to.deep.equal(logins);
    }
  });
});

describe('an unverified password', () => {
  it('is one that the primary has not checked since an adoption or a rotation', () => {
    const ordinary = running();
    const adopted = withState(ordinary, { inheritedPasswords: 'recorded' });
    const cases = {
      ordinary,
      adopted,
      ordinaryWithoutPrimary: withReport(ordinary, 'pg1', null),
      new: afterRecord(empty()),
      pending: withState(ordinary, { inheritedPasswords: 'pending' }),
      adoptedWithoutPrimary: withReport(adopted, 'pg1', null),
      rotated: withState(ordinary, { logins }),
      ownerChecked: withReport(ordinary, 'pg1', { checkedOwner: 'app' }),
      ownerNotCreated: withReport(ordinary, 'pg1', { checkedOwner: 'former' }),
      ownerNotRecorded: withReport(ordinary, 'pg1', {
        loginsInData: { app: { number: 0, isOverlapping: false } },
      }),
    };
    const unverified = Object.entries(cases).filter(([, each]) =>
      isPasswordUnverified(viewOf(each), 'app'),
    );
    expect(unverified.map(([name]) => name)).to.deep.equal([
      'new',
      'pending',
      'adoptedWithoutPrimary',
      'rotated',
      'ownerNotCreated',
      'ownerNotRecorded',
    ]);
  });

  it('is not printed by pgswarm connect', async () => {
    const credentials = () =>
      Promise.resolve({ owner: 'app', database: 'app', password: 'guess', isUnverified: true });
    const output = recordingOutput();
    const ports = portsOf({ ...(await world(running())), credentials }, output);
    const failure = await failureOf(connect(ports, 'orders', { role: 'rw', withPassword: true }));
    expect(failure.message).to.include('Could not verify the password for app');
    expect(output.text()).to.not.include('guess');
  });
});
