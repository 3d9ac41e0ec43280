import { expect } from 'chai';
import { stub } from 'sinon';
import { applySpecDefaults } from '../../../src/core/reconcile/cluster-file/defaults';
import { PrivateNetworkMonitor } from '../../../src/operator/private-network-monitor';
import { document } from '../../support/documents';

describe('the check of a private network', () => {
  const postgres = { version: 17 as const, hba: ['host app app 10.1.0.0/16 scram-sha-256'] };
  const endpoint = { port: 6432 };
  const specOf = (changes: Parameters<typeof document>[0]) =>
    applySpecDefaults(document(changes), '10.0.200.0/24');

  it('is repeated by the operator, which keeps its warning while Docker fails', async () => {
    const [attachedTo, warn] = [stub().resolves(['shop_web']), stub()];
    const specs = () => [specOf({ postgres, endpoint })];
    const monitor = new PrivateNetworkMonitor({ specs, attachedTo, log: { warn } });
    const check = async (): Promise<string> => {
      await monitor.check();
      return monitor
        .warnings('orders')
        .map(({ message }) => message)
        .join();
    };
    expect(await check()).to.include('bypass postgres.hba: shop_web.');
    expect(monitor.warnings('other')).to.deep.equal([]);
    attachedTo.rejects(new Error('timeout'));
    expect(await check()).to.include('shop_web');
    expect(warn.callCount).to.equal(1);
    attachedTo.resolves([]);
    expect(await check()).to.equal('');
  });

  it('is reported as missing once it has failed for a minute', async () => {
    const [attachedTo, warn] = [stub().rejects(new Error('timeout')), stub()];
    const specs = () => [specOf({ postgres, endpoint })];
    const monitor = new PrivateNetworkMonitor({ specs, attachedTo, log: { warn } });
    const reasonsAfter = async (checks: number): Promise<readonly string[]> => {
      for (let count = 0; count < checks; count += 1) await monitor.check();
      return monitor.warnings('orders').map(({ reason }) => reason);
    };
    expect(await reasonsAfter(5)).to.deep.equal([]);
    expect(await reasonsAfter(1)).to.deep.equal(['PrivateNetworkUnchecked']);
    expect(monitor.warnings('other')).to.deep.equal([]);
    attachedTo.resolves([]);
    expect(await reasonsAfter(1)).to.deep.equal([]);
  });
});
