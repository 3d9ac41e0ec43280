import { expect } from 'chai';
import { parseOperatorArguments } from '../../../src/operator/arguments';

describe('pgswarm operator', () => {
  it('uses the environment if there are no arguments', () => {
    const call = parseOperatorArguments([], { PGSWARM_WATCH: '/etc/clusters' });
    expect(call).to.deep.equal({ kind: 'run', environment: { PGSWARM_WATCH: '/etc/clusters' } });
  });

  it('lets --watch override PGSWARM_WATCH', () => {
    const call = parseOperatorArguments(['--watch', '/srv'], {
      PGSWARM_WATCH: '/etc/clusters',
      A: 'b',
    });
    expect(call).to.deep.equal({ kind: 'run', environment: { PGSWARM_WATCH: '/srv', A: 'b' } });
  });

  it('only prints the usage for --help', () => {
    expect(parseOperatorArguments(['--help'], {})).to.deep.equal({ kind: 'usage' });
  });

  for (const args of [['--wach', '/srv'], ['--watch'], ['/srv']]) {
    it(`rejects ${args.join(' ')} and prints the usage`, () => {
      expect(() => parseOperatorArguments(args, {})).to.throw(
        /Usage: pgswarm operator \[--watch DIR\]/,
      );
    });
  }
});
