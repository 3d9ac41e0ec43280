/** A dump load must start at most once, even after a restart or a change of primary. */
import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { type DumpLoadRequest } from '../../../../src/core/model/types/backup';
import { decide } from '../../../../src/core/reconcile/decide';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { afterRecord, running, switchover, withReport, withState } from '../../../support/world';
import { recordTaskRequest } from '../../../../src/core/reconcile/transitions/tasks';

const REQUEST: DumpLoadRequest = {
  backup: '20261121T050000Z',
  database: 'app',
  replace: true,
  requiresAllRows: false,
  by: 'grace',
  at: '2026-11-21T18:00:00.000Z',
};
const ORDER = { id: REQUEST.at, backup: REQUEST.backup, database: 'app', replace: true };

const wanted = (situation: ClusterSnapshot): ClusterSnapshot =>
  withState(situation, { load: recordTaskRequest(situation.state!, REQUEST).load });
const begun = (): ClusterSnapshot => afterRecord(wanted(running()));
const told = (situation: ClusterSnapshot, server: string): unknown =>
  findAssignment(buildClusterView(situation, situation.state!), server)?.load;
const working = (state: 'running' | 'done' | 'failed', words: string): ClusterSnapshot =>
  withReport(begun(), 'pg1', { load: { id: REQUEST.at, state, words } });

describe('loading a dump', () => {
  it('starts only on the primary', () => {
    expect(decide(wanted(running())).rule).to.equal('load-begin');
    expect(begun().state?.load?.begun).to.deep.equal({ server: 'pg1', bootId: 'model' });
    expect(told(begun(), 'pg1')).to.deep.equal(ORDER);
    expect(told(begun(), 'pg2')).to.equal(null);
  });

  it('waits while the primary changes', () => {
    for (const situation of [switchover().stopping, switchover().promoting]) {
      const { findings } = decide(wanted(situation));
      expect(findings.map(({ rule }) => rule)).to.not.include('load-begin');
      expect(told(wanted(situation), 'pg1')).to.equal(null);
    }
  });

  it('reports its progress', () => {
    const { rule, because } = decide(working('running', 'running pg_restore'));
    expect(rule).to.equal('load-waits');
    expect(because).to.equal(
      `a load of database app from backup 20261121T050000Z on pg1: running pg_restore (requested at ${REQUEST.at})`,
    );
  });

  for (const [state, words, problem] of [
    ['done', 'loaded', null],
    ['failed', 'no such role', 'no such role'],
  ] as const) {
    it(`records the result "${state}"`, () => {
      const { state: after } = afterRecord(working(state, words));
      expect(after?.load).to.equal(null);
      expect(after?.lastLoad).to.deep.equal({ id: REQUEST.at, server: 'pg1', problem });
    });
  }

  it('is not repeated after an instance manager restart, because clients may have written since', () => {
    const rebooted = withReport(begun(), 'pg1', { bootId: 'another', load: null });
    expect(told(rebooted, 'pg1')).to.equal(null);
    const { lastLoad } = afterRecord(rebooted).state!;
    expect(lastLoad?.problem).to.match(/restarted; check database app, and load the dump again/);
  });

  it('is not repeated by a new primary', () => {
    const situation = withState(begun(), { primary: 'pg2' });
    expect(told(situation, 'pg1')).to.equal(null);
    expect(told(situation, 'pg2')).to.equal(null);
    expect(afterRecord(situation).state?.lastLoad?.problem).to.include('no longer the primary');
  });

  it('does not end when the primary stops reporting', () => {
    const silent = withReport(begun(), 'pg1', null);
    expect(decide(silent).findings.map(({ rule }) => rule)).to.not.include('load-end');
  });

  it('is cancelled through the primary, which reports whether the swap had begun', () => {
    const { load } = begun().state!;
    const cancelled = withState(begun(), { load: { ...load!, cancelledBy: 'ada' } });
    expect(told(cancelled, 'pg1')).to.include({ id: REQUEST.at, isCancelled: true });
    expect(told(begun(), 'pg1')).to.not.have.property('isCancelled');
  });

  it('fails a condition while an older server has left the replaced database behind', () => {
    const reasons = (closedDatabases: string[]): unknown[] =>
      decide(withReport(running(), 'pg1', { closedDatabases })).findings.map(
        ({ condition }) => condition?.reason,
      );
    expect(reasons(['pgswarm_kept_20261121t180000000z'])).to.include('LoadInterrupted');
    expect(reasons(['archived'])).to.not.include('LoadInterrupted');
  });
});
