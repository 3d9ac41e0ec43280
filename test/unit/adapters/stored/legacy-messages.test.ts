/** The first release stored some facts as message text that are now stored as codes. */
import { expect } from 'chai';
import { decodeStateRecord, encodeStateRecord } from '../../../../src/adapters/stored/state-record';
import { type ClusterState, type RoleChange } from '../../../../src/core/model/state';
import { running } from '../../../support/world';

const state = running().state!;
const change: RoleChange = {
  ...{ id: '1.1', kind: 'failover', from: 'pg1', to: null, phase: 'electing', generation: 1 },
  ...{ reason: '', stopEvidence: null, knownLsn: null, shutdownLsn: null, startedAt: '' },
};
const causeOf = (changes: Partial<RoleChange>): RoleChange['cause'] =>
  decodeStateRecord({
    ...state,
    change: { ...change, ...changes },
  }).change?.cause;
const backup = { id: 'b1', server: 'pg2', at: '2026-01-01T00:00:00.000Z' };
const isCancelled = (problem: string | null): boolean | undefined =>
  decodeStateRecord({
    ...state,
    lastBackup: { ...backup, problem },
  }).lastBackup?.isCancelled;

describe('upgrading a record with legacy messages', () => {
  it('infers the cause of a role change', () => {
    expect(causeOf({ reason: 'it cannot run: no memory' })).to.equal('unusable');
    expect(causeOf({ reason: 'its lease is over' })).to.equal(undefined);
    const turn = { reason: 'pg1 has its turn: max_connections is to take effect' };
    expect(causeOf({ ...turn, kind: 'switchover' })).to.equal('restart');
    expect(causeOf({ reason: 'its lease is over', cause: 'unusable' })).to.equal('unusable');
  });

  it('shows the reason for a restart switchover in the current wording', () => {
    const reason = 'pg1 has its turn: shared_buffers changed';
    const stored = { ...state, change: { ...change, kind: 'switchover', cause: 'turn', reason } };
    expect(decodeStateRecord(stored).change).to.include({
      cause: 'restart',
      reason: 'pg1 must restart: shared_buffers changed',
    });
  });

  it('infers whether a backup was cancelled', () => {
    expect(isCancelled('called off by ada')).to.equal(true);
    expect(isCancelled('no room')).to.equal(undefined);
    expect(isCancelled(null)).to.equal(undefined);
  });

  it('leaves a record without role changes or backups unchanged', () => {
    const plain: ClusterState = { ...state, change: null, lastBackup: null };
    expect(decodeStateRecord(encodeStateRecord(plain))).to.deep.equal(plain);
  });
});
