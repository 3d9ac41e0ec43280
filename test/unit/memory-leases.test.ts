import { expect } from 'chai';
import { recordLeaseGrant, assumeOutstandingLease } from '../../src/core/memory/leases';

/** After an operator takeover, an unknown container may hold a lease for 5 s. */
const taken = assumeOutstandingLease(5000, 1000);

describe('lease tracking', () => {
  it('assumes an unknown lease after an operator takeover', () => {
    expect(taken).to.deep.equal([{ taskId: null, endsAtMs: 6000 }]);
  });

  it('attributes the unknown lease to a container that runs as primary', () => {
    const leases = recordLeaseGrant(taken, { taskId: 't1', leaseMs: 3000, isPrimary: true }, 1500);
    expect(leases).to.deep.equal([{ taskId: 't1', endsAtMs: 6000 }]);
  });

  it('does not attribute the unknown lease to a container that is still starting', () => {
    const leases = recordLeaseGrant(taken, { taskId: 't2', leaseMs: 5000, isPrimary: false }, 1500);
    expect(leases).to.deep.equal([
      { taskId: null, endsAtMs: 6000 },
      { taskId: 't2', endsAtMs: 6500 },
    ]);
  });

  it('never shortens a lease', () => {
    const longer = recordLeaseGrant(taken, { taskId: 't1', leaseMs: 5000, isPrimary: true }, 1000);
    const leases = recordLeaseGrant(longer, { taskId: 't1', leaseMs: 100, isPrimary: true }, 1500);
    expect(leases).to.deep.equal([{ taskId: 't1', endsAtMs: 6000 }]);
  });

  it('drops expired leases when granting a new one', () => {
    const leases = recordLeaseGrant(taken, { taskId: 't2', leaseMs: 1000, isPrimary: false }, 7000);
    expect(leases).to.deep.equal([{ taskId: 't2', endsAtMs: 8000 }]);
  });
});
