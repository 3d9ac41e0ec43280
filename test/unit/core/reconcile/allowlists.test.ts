import { expect } from 'chai';
import { checkAllowlists } from '../../../../src/core/reconcile/cluster-file/allowlists';
import { restrictions } from '../../../support/restrictions';
import { type SpecDraft } from '../../../../src/core/model/spec/draft';

const messages = (spec: SpecDraft, images?: string, sources?: string): readonly string[] =>
  checkAllowlists(spec, restrictions({ images, sources }, [7780])).map(
    ({ path, hint }) => `${path} → ${hint}`,
  );
const restoredFrom = (volume: string): SpecDraft => ({ bootstrap: { restore: { volume } } });

describe('allowlists for cluster files from a repository', () => {
  it("allow only the repository of the operator's image by default", () => {
    for (const image of ['pgswarm', 'pgswarm:1.0.0-pg18', 'pgswarm:1@sha256:12']) {
      expect(messages({ image }), image).to.deep.equal([]);
    }
    for (const image of ['other:1', 'pgswarm2:1', 'pgswarm/x:1', 'pgswarm:5000/x', 'x/pgswarm']) {
      expect(messages({ image })).to.deep.equal([
        `spec.image → allow it with: pgswarm install --allow-images 'pgswarm:*,${image}'`,
      ]);
    }
    expect(messages({ image: 'other:1' }, '*')).to.deep.equal([]);
    expect(messages({ image: 'pgswarm:1' }, 'other:*')).to.have.length(1);
  });

  it('allow the volumes that match a pattern', () => {
    expect(messages(restoredFrom('pgswarm.orders.pg1.data'), '', 'copies.*, x')).to.have.length(1);
    expect(messages(restoredFrom('copies.1'), '', 'copies.*, x')).to.deep.equal([]);
  });

  it('apply to an archive that is named by its cluster and server', () => {
    const spec = { bootstrap: { restore: { from: 'billing', server: 'pg1' } } };
    expect(messages(spec, '', 'pgswarm.billing.*')).to.deep.equal([]);
    expect(messages(spec, '', 'pgswarm.orders.*')).to.deep.equal([
      "spec.bootstrap.restore.from → allow it with: pgswarm install --allow-sources 'pgswarm.orders.*,pgswarm.billing.pg1.archive'",
    ]);
  });

  it('keep quotes and patterns from the file out of the suggested command', () => {
    for (const path of ["/a';id'", '/a,cluster:orders', '/*']) {
      expect(messages({ sharedStorage: { path } }, '', 'x')).to.deep.equal([
        "spec.sharedStorage.path → allow it with: pgswarm install --allow-sources 'x,PATTERN'",
      ]);
    }
  });

  it('let a cluster keep its shared storage, but not change it', () => {
    const options = { type: 'nfs', device: ':/pg' };
    const own = { cluster: 'orders', subnet: '', sharedStorage: { driver: 'local', options } };
    const count = (sharedStorage: NonNullable<SpecDraft['sharedStorage']>): number =>
      checkAllowlists({ sharedStorage }, restrictions(), own).length;
    expect(count({ options: { device: ':/pg', type: 'nfs' } })).to.equal(0);
    expect(count({ options: { device: '/etc', type: 'none' } })).to.equal(1);
    expect(count({ path: '/etc' })).to.equal(1);
  });

  it('reject shared storage unless --allow-sources has a matching path or driver', () => {
    for (const [sharedStorage, pattern] of [
      [{ path: '/mnt/nfs/pg' }, 'path:/mnt/nfs/*'],
      [{ driver: 'rexray' }, 'driver:rexray'],
      [{ options: { type: 'nfs' } }, 'driver:local'],
    ] as const) {
      expect(messages({ sharedStorage })).to.have.length(1);
      expect(messages({ sharedStorage }, '', pattern)).to.deep.equal([]);
      expect(messages({ sharedStorage }, '', 'pgswarm.*.*.archive')).to.have.length(1);
      expect(messages({ sharedStorage }, '', 'x,path:/other')).to.have.length(1);
    }
    const sharedStorage = { path: '/mnt/nfs/../other' };
    expect(messages({ sharedStorage }, '', 'path:/mnt/nfs/*')).to.have.length(1);
  });

  it("reject secrets by default, and always reject pgswarm's own secrets", () => {
    const ask = (secret: string, secrets?: string): number =>
      checkAllowlists(
        { tls: { secret }, roles: [{ name: 'web', passwordSecret: secret }] },
        restrictions({ secrets }),
      ).length;
    expect(ask('orders-tls')).to.equal(2);
    expect(ask('orders-tls', 'orders-*')).to.equal(0);
    for (const own of ['pgswarm.root-key', 'pgswarm-git-token']) {
      expect(ask(own, '*'), own).to.equal(2);
    }
  });

  it("reject the operators' ports", () => {
    const spec = { servers: [{ port: 5432 }, { port: 7780 }], endpoint: { readOnlyPort: 7780 } };
    expect(messages(spec)).to.deep.equal([
      'spec.servers[1].port → use a different port',
      'spec.endpoint.readOnlyPort → use a different port',
    ]);
  });

  for (const [image, pattern, isAllowed] of [
    ['r.example/pg:17', 'r.example/*', true],
    ['r.example/pg:17', 'r.example/pg:17', true],
    ['r.example.evil/pg:17', 'r.example/*', false],
    ['r.example/pg:17', 'r.example/pg', false],
    ['r.example/team/pg:17', '*/team/*:17', true],
    ['r.example/team/pg:16', '*/team/*:17', false],
    ['aba', 'ab*ba', false],
    ['abba', 'ab*ba', true],
  ] as const) {
    it(`${isAllowed ? 'allow' : 'reject'} ${image} with the pattern ${pattern}`, () => {
      expect(messages({ image }, `other, ${pattern}`)).to.have.length(isAllowed ? 0 : 1);
    });
  }

  it('match a pattern that a backtracking matcher would never finish', () => {
    expect(messages({ image: 'a'.repeat(100_000) }, `${'a*'.repeat(5000)}b`)).to.have.length(1);
  });
});
