import { expect } from 'chai';
import { findRuleBypass } from '../../src/core/activity/logins';
import { buildEndpointSettings } from '../../src/core/endpoint/settings';
import { checkPrivateNetwork, hasBypassableRules } from '../../src/core/doctor/private-network';
import { applySpecDefaults } from '../../src/core/spec/defaults';
import { document } from '../support/documents';

describe("the doctor's check of a private network", () => {
  const postgres = { version: 17 as const, hba: ['host app app 10.1.0.0/16 scram-sha-256'] };
  const endpoint = { port: 6432 };
  const specOf = (changes: Parameters<typeof document>[0]) =>
    applySpecDefaults(document(changes), '10.0.200.0/24');

  it('applies only if an endpoint enforces restrictive rules', () => {
    const specs = [{ postgres, endpoint }, { postgres }, { endpoint }].map(specOf);
    expect(specs.map(hasBypassableRules)).to.deep.equal([true, false, false]);
  });

  it('is suggested for sessions that come from no endpoint', () => {
    const find = (changes: Parameters<typeof document>[0], endpoints: readonly string[] | null) => {
      const spec = specOf(changes);
      const settings = { endpoint: buildEndpointSettings(spec, spec.endpoint!) };
      const privateClients = ['10.0.200.5', '10.0.200.9'];
      return findRuleBypass({ privateClients }, settings, endpoints).map(({ message }) => message);
    };
    expect(find({ postgres, endpoint }, ['10.0.200.5'])[0]).to.match(/^clients at 10.0.200.9 by/);
    expect(find({ postgres, endpoint }, ['10.0.200.5', '10.0.200.9'])).to.deep.equal([]);
    expect(find({ postgres, endpoint }, null)).to.deep.equal([]);
    expect(find({ endpoint }, [])).to.deep.equal([]);
  });

  it('names the services that bypass the rules', () => {
    const spec = specOf({ postgres, endpoint });
    expect(checkPrivateNetwork(spec, [])).to.deep.equal([]);
    expect(checkPrivateNetwork(spec, ['shop_web'])[0]).to.include({
      severity: 'warning',
      what: 'Applications on pgswarm-orders bypass postgres.hba: shop_web.',
    });
  });
});
