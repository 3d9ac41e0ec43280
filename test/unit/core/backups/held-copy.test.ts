/** A restored copy runs subscriptions and scheduled jobs only if it replaces the original. */
import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { collectWarnings } from '../../../../src/core/reporting/conditions/warnings';
import { clusterIdentity } from '../../../../src/core/availability/recovery-files/identity';
import { buildBootstrapRestoreConfig } from '../../../../src/core/backups/restore/bootstrap';
import { withCopyHold } from '../../../../src/core/backups/restore/held-copy';
import { renderScratchServerSettings } from '../../../../src/core/backups/restore/scratch-settings';
import { withLatestRecoveryTarget } from '../../../../src/core/backups/restore/target';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { running, settle, spec, withReport, withSpec } from '../../../support/world';

const restore = buildBootstrapRestoreConfig({ volume: 'source', target: { latest: true } });
const from = { hosts: ['shop:5432'], database: 'app', user: 'copy', passwordSecret: 'copy' };
const PARAMETERS = {
  shared_preload_libraries: 'timescaledb,pg_cron',
  'timescaledb.max_background_workers': '16',
};
const WORK: Partial<Spec> = {
  postgres: { ...spec().postgres, parameters: PARAMETERS },
  subscriptions: [
    { name: 'sales', database: 'app', publications: ['sales'], from: { ...from, tls: 'offered' } },
  ],
};
const RESUMED = { parameters: PARAMETERS, subscriptions: ['sales'], isReported: false };
const HELD = {
  parameters: {
    ...PARAMETERS,
    'cron.launch_active_jobs': 'off',
    'timescaledb.max_background_workers': '0',
  },
  subscriptions: [],
  isReported: true,
};

function workOf(situation: ClusterSnapshot, server = 'pg1'): object {
  const view = buildClusterView(situation, situation.state!);
  const { parameters, logical } = findAssignment(view, server)!.settings;
  return {
    parameters,
    subscriptions: logical?.subscriptions.map(({ name }) => name),
    isReported: collectWarnings(view).some(({ reason }) => reason === 'CopyHeld'),
  };
}

const edit = (situation: ClusterSnapshot, bootstrap: Spec['bootstrap'] = {}): ClusterSnapshot =>
  settle(withSpec(situation, { bootstrap })).situation;

describe('the subscriptions and jobs of a restored copy', () => {
  const copy = running({ ...WORK, bootstrap: { restore } });

  it('are held on every server, even after the restore source is removed from the file', () => {
    for (const server of ['pg1', 'pg2']) expect(workOf(copy, server)).to.deep.equal(HELD);
    expect(workOf(edit(copy))).to.deep.equal(HELD);
  });

  it('do not keep the cluster from becoming ready', () => {
    const situation = withReport(copy, 'pg1', { logical: undefined as never });
    const rules: string[] = [];
    settle(situation, (_, { rule }) => rules.push(rule));
    expect(rules).not.to.include('replication-of-tables');
  });

  it('resume permanently once the copy replaces the original', () => {
    const resumed = edit(copy, { replacesOriginal: true });
    expect(workOf(resumed)).to.deep.equal(RESUMED);
    expect(workOf(edit(resumed, { restore }))).to.deep.equal(RESUMED);
  });

  it('run from the start if the original is declared lost', () => {
    const lost = { ...restore, lostAt: '2026-11-21T17:14:59Z' };
    for (const bootstrap of [{ restore, replacesOriginal: true }, { restore: lost }]) {
      expect(workOf(running({ ...WORK, bootstrap }))).to.deep.equal(RESUMED);
    }
  });

  it('keep running in a copy that an earlier release restored', () => {
    expect(workOf(edit(running(WORK), { restore }))).to.deep.equal(RESUMED);
  });

  it('stay as they were when a deleted copy is recreated from its volumes', () => {
    const { state } = running(WORK);
    const adopted = { ...state!, lastChange: { ...state!.lastChange!, kind: 'adopted' as const } };
    const holds = [copy.state!, state!].map((former) => {
      const first = { ...adopted, predecessor: clusterIdentity(former) };
      return withCopyHold(first, copy.record.spec).isHeldCopy;
    });
    expect(holds).to.deep.equal([true, false]);
  });

  it('keep their worker slots in a paused copy, because hot standby requires them', () => {
    const settings = renderScratchServerSettings({
      ...{ socketDirectory: '/run', port: 5432, majorVersion: 17, restoreCommand: 'false' },
      ...{ minimums: { max_worker_processes: 8 }, isOpen: false, keepsData: false },
      target: { ...restore.target, point: { kind: 'lsn', lsn: '0/60' }, action: 'pause' },
      parameters: PARAMETERS,
    });
    expect(settings.split('\n')).to.include("max_worker_processes = '8'");
  });

  it('do not run in a preview whose target lies after the last commit', () => {
    const settings = renderScratchServerSettings({
      ...{ socketDirectory: '/run', port: 5432, majorVersion: 17, restoreCommand: 'false' },
      ...{ minimums: { max_worker_processes: 8 }, isOpen: true, keepsData: false },
      target: withLatestRecoveryTarget({ ...restore.target, action: 'pause' }),
      parameters: PARAMETERS,
    });
    expect(settings.split('\n')).to.include.members([
      "max_worker_processes = '0'",
      "max_logical_replication_workers = '0'",
    ]);
  });
});
