/**
 * An earlier operator promotes after one roll call response, so it must never see a contract that
 * requires two.
 */
import { expect } from 'chai';
import { decodeStateRecord, encodeStateRecord } from '../../../../src/adapters/stored/state-record';
import { type LeaseContract } from '../../../../src/core/model/protocol';
import { type ClusterState } from '../../../../src/core/model/state';
import { running } from '../../../support/world';

const all: LeaseContract = { ttlMs: 5000, peers: ['pg2', 'pg3'] };
const butOne: LeaseContract = { ...all, maySkip: 1 };
const withContract = (contract: LeaseContract | null): ClusterState => ({
  ...running().state!,
  image: null,
  contract,
});
/** Serializes the state as the store would. */
const stored = (state: ClusterState): ClusterState =>
  JSON.parse(JSON.stringify(encodeStateRecord(state))) as ClusterState;
const read = (record: ClusterState): ClusterState => decodeStateRecord(record);

describe('a contract under which the primary may skip a peer', () => {
  it('appears as no contract to an earlier version', () => {
    expect(stored(withContract(butOne)).contract).to.equal(null);
    expect(stored(withContract(all)).contract).to.deep.equal(all);
  });

  it('survives a round trip', () => {
    for (const contract of [null, all, butOne]) {
      expect(read(stored(withContract(contract)))).to.deep.equal(withContract(contract));
    }
    expect(JSON.stringify(read(stored(withContract(butOne))).contract)).to.equal(
      JSON.stringify(butOne),
    );
  });

  it('is discarded after an earlier operator has been the leader', () => {
    const left = stored(withContract(butOne));
    // An earlier operator preserves unknown fields.
    const taken = { ...left, leaderEpoch: left.leaderEpoch + 1 };
    expect(read(taken)).to.deep.equal({ ...withContract(null), leaderEpoch: taken.leaderEpoch });
    expect(read({ ...taken, contract: all }).contract).to.deep.equal(all);
    expect(read({ ...left, contract: all }).contract).to.deep.equal(all);
  });

  it('is preserved when an earlier CLI writes a request', () => {
    const wish = { ...stored(withContract(butOne)), fenced: ['pg3'] };
    expect(read(wish).contract).to.deep.equal(butOne);
  });
});
