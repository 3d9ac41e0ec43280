/** The first release stored some facts as message text that are now stored as codes. */
import { expect } from 'chai';
import {
  toStoredRecord,
  upgradeStoredRecord,
} from '../../../../src/core/reconcile/earlier-records';
import { type ClusterState, type RoleChange } from '../../../../src/core/model/state';
import { running } from '../../../support/world';

const state = running().state!;
const change: RoleChange = {
  ...{ id: '1.1', kind: 'failover', from: 'pg1', to: null, phase: 'electing', generation: 1 },
  ...{ reason: '', harmless: null, knownLsn: null, shutdownLsn: null, startedAt: '' },
};
const causeOf = (changes: Partial<RoleChange>): RoleChange['cause'] =>
  (
    upgradeStoredRecord('pgswarm.orders.state', {
      ...state,
      change: { ...change, ...changes },
    }) as ClusterState
  ).change?.cause;
const backup = { id: 'b1', server: 'pg2', at: '2026-01-01T00:00:00.000Z' };
const isCalledOff = (problem: string | null): boolean | undefined =>
  (
    upgradeStoredRecord('pgswarm.orders.state', {
      ...state,
      lastBackup: { ...backup, problem },
    }) as ClusterState
  ).lastBackup?.isCalledOff;

describe('upgrading a record with legacy messages', () => {
  it('infers the cause of a role change', () => {
    expect(causeOf({ reason: 'it cannot run: no memory' })).to.equal('unusable');
    expect(causeOf({ reason: 'its lease is over' })).to.equal(undefined);
    const turn = { reason: 'pg1 has its turn: max_connections is to take effect' };
    expect(causeOf({ ...turn, kind: 'switchover' })).to.equal('turn');
    expect(causeOf({ reason: 'its lease is over', cause: 'unusable' })).to.equal('unusable');
  });

  it('stores the reason for a restart switchover in the wording of the first release', () => {
    const name = 'pgswarm.orders.state';
    const reason = 'pg1 must restart: shared_buffers changed';
    const current = { ...state, change: { ...change, kind: 'switchover', cause: 'turn', reason } };
    const stored = toStoredRecord(name, current) as ClusterState;
    expect(stored.change?.reason).to.equal('pg1 has its turn: shared_buffers changed');
    expect(upgradeStoredRecord(name, stored)).to.deep.equal(current);
  });

  it('infers whether a backup was cancelled', () => {
    expect(isCalledOff('called off by ada')).to.equal(true);
    expect(isCalledOff('no room')).to.equal(undefined);
    expect(isCalledOff(null)).to.equal(undefined);
  });

  it('leaves a record without role changes or backups unchanged', () => {
    const plain: ClusterState = { ...state, change: null, lastBackup: null };
    expect(upgradeStoredRecord('pgswarm.orders.state', plain)).to.deep.equal(plain);
  });
});
