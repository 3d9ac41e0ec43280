import { expect } from 'chai';
import { running, settle, spec, withSpec } from '../../../support/world';

const SERVERS = [1, 2, 3].map((n) => ({ name: `pg${n}`, node: { hostname: `n${n}` }, port: 5432 }));

describe('the removal of a standby beside one with priority 0', () => {
  for (const priority of [0, 100]) {
    it(`finishes if the removed standby has priority ${priority}`, () => {
      const failover = {
        ...spec().failover,
        mode: 'automatic' as const,
        priorities: { pg2: 0, pg3: priority },
      };
      const before = running({ servers: SERVERS, failover });
      const { state } = settle(withSpec(before, { servers: SERVERS.slice(0, 2) })).situation;
      expect(state?.members?.map(({ name }) => name)).to.deep.equal(['pg1', 'pg2']);
    });
  }
});
