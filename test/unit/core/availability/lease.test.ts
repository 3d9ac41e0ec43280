import { expect } from 'chai';
import {
  HEARTBEAT_LATENCY_ALLOWANCE_MS,
  checkLeaseTtl,
  clockDriftAllowanceMs,
  MAX_MISSED_HEARTBEATS,
  computeLeaseTimings,
  FENCING_SHUTDOWN_BUDGET_MS,
  MAX_LEASE_TTL_MS,
  requiredLeaseTtlMs,
} from '../../../../src/core/availability/failover/lease';
import { HEARTBEAT_INTERVAL_MS } from '../../../../src/core/model/protocol';
import fc from '../../../support/properties';

describe('lease', () => {
  it('lists the required margins if it is too short', () => {
    expect(checkLeaseTtl('spec.failover.ttl', 1000)).to.deep.equal([
      {
        path: 'spec.failover.ttl',
        severity: 'error',
        message:
          'a lease of 1s is too short to cover 2s for 2 missed heartbeats + 0.6s for a slow response + 0.4s for shutdown + 0.5s for forced termination + 0.1s for clock drift = 3.6s',
        hint: 'use 4s or more; the default is 5s',
      },
    ]);
  });

  for (const { name, ttlMs, findings } of [
    { name: 'nothing', ttlMs: 0, findings: 1 },
    { name: 'just below the minimum', ttlMs: 3599, findings: 1 },
    { name: 'the minimum', ttlMs: 3600, findings: 0 },
    { name: 'the default', ttlMs: 5000, findings: 0 },
    { name: 'the maximum', ttlMs: MAX_LEASE_TTL_MS, findings: 0 },
    { name: 'just above the maximum', ttlMs: MAX_LEASE_TTL_MS + 1, findings: 1 },
  ]) {
    it(`${name}: ${findings === 0 ? 'valid' : 'invalid'}`, () =>
      expect(checkLeaseTtl('ttl', ttlMs)).to.have.length(findings));
  }

  it('starts the shutdown after 4 s by default', () => {
    expect(computeLeaseTimings(5000)).to.deep.equal({
      stopAtMs: 4000,
      quitAtMs: 4400,
      killAtMs: 4650,
      exitDeadlineMs: 4900,
      endMs: 5000,
    });
  });

  it('survives missed heartbeats and stops PostgreSQL before expiry despite clock drift', () => {
    // Assume that the instance's clock is slow and the operator's clock is exact.
    const slow = 1 - 0.001;
    fc.assert(
      fc.property(fc.integer({ min: 1, max: MAX_LEASE_TTL_MS }), (ttlMs) => {
        fc.pre(checkLeaseTtl('ttl', ttlMs).length === 0);
        const times = computeLeaseTimings(ttlMs);
        expect(times.stopAtMs).to.be.at.least(MAX_MISSED_HEARTBEATS * HEARTBEAT_INTERVAL_MS);
        expect(times.quitAtMs - times.stopAtMs).to.equal(FENCING_SHUTDOWN_BUDGET_MS);
        expect(times.quitAtMs).to.be.below(times.killAtMs);
        expect(times.killAtMs).to.be.below(times.exitDeadlineMs);
        expect(times.exitDeadlineMs / slow).to.be.below(times.endMs);
      }),
    );
  });

  it('accepts exactly the durations that cover all margins', () => {
    fc.assert(
      fc.property(fc.integer({ min: 1, max: MAX_LEASE_TTL_MS }), (ttlMs) => {
        const needed =
          MAX_MISSED_HEARTBEATS * HEARTBEAT_INTERVAL_MS + HEARTBEAT_LATENCY_ALLOWANCE_MS;
        const holds = computeLeaseTimings(ttlMs).stopAtMs >= needed;
        expect(checkLeaseTtl('ttl', ttlMs).length === 0).to.equal(holds);
        expect(ttlMs >= requiredLeaseTtlMs(ttlMs)).to.equal(holds);
      }),
    );
  });

  it('allows more drift for a longer lease', () => {
    expect(clockDriftAllowanceMs(5000)).to.equal(100);
    expect(clockDriftAllowanceMs(MAX_LEASE_TTL_MS)).to.equal(600);
  });
});
