import { expect } from 'chai';
import { operatorCall } from '../../src/operator/arguments';

describe('pgswarm operator', () => {
  it('uses the environment if there are no arguments', () => {
    const call = operatorCall([], { PGSWARM_WATCH: '/etc/clusters' });
    expect(call).to.deep.equal({ kind: 'run', environment: { PGSWARM_WATCH: '/etc/clusters' } });
  });

  it('lets --watch override PGSWARM_WATCH', () => {
    const call = operatorCall(['--watch', '/srv'], { PGSWARM_WATCH: '/etc/clusters', A: 'b' });
    expect(call).to.deep.equal({ kind: 'run', environment: { PGSWARM_WATCH: '/srv', A: 'b' } });
  });

  it('only prints the usage for --help', () => {
    expect(operatorCall(['--help'], {})).to.deep.equal({ kind: 'usage' });
  });

  for (const args of [['--wach', '/srv'], ['--watch'], ['/srv']]) {
    it(`rejects ${args.join(' ')} and prints the usage`, () => {
      expect(() => operatorCall(args, {})).to.throw(/Usage: pgswarm operator \[--watch DIR\]/);
    });
  }
});
