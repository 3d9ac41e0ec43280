/** Tests the steps of a root key rotation and the conditions that block it. */
import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { decide } from '../../../../src/core/reconcile/decide';
import { type KeyFingerprints } from '../../../../src/core/base/names';
import { type LoginRotation } from '../../../../src/core/postgres/types';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type RoleSpec } from '../../../../src/core/model/spec/spec';
import { running, settle, withReport, withState } from '../../../support/world';

const role = (name: string, changes: Partial<RoleSpec> = {}): RoleSpec => ({
  ...{ name, password: 'generated', connectionLimit: -1, memberOf: [], settings: {} },
  ...changes,
});
const endpoint = {
  port: 6432,
  readOnlyPort: null,
  pooling: 'session',
  clientsMax: 9,
  networks: [],
} as const;
const pair = running({
  endpoint,
  roles: [role('web'), role('people', { password: 'none' }), role('own', { passwordSecret: 'x' })],
});
const OLD = { control: 'c1', replication: 'r1', owner: 'o1', endpoint: 'e1' };
const NEW = { control: 'c2', replication: 'r2', owner: 'o2', endpoint: 'e2' };

const withKeys = (situation: ClusterSnapshot, fingerprints: KeyFingerprints): ClusterSnapshot => ({
  ...situation,
  fingerprints,
});

/** Returns the IDs of the rules that acted, in order, and the final state. */
function walk(situation: ClusterSnapshot): {
  readonly rules: readonly string[];
  readonly end: ClusterSnapshot;
} {
  const rules: string[] = [];
  const { situation: end } = settle(situation, (_, { rule, steps }) => {
    if (steps.length > 0) rules.push(rule);
  });
  return { rules, end };
}

const before = walk(withKeys(pair, OLD)).end;
const both = walk(withKeys(before, { ...OLD, next: 'c2' }));
const over = walk(withKeys(both.end, NEW));

const activeKey = (situation: ClusterSnapshot): string | undefined =>
  findAssignment(buildClusterView(situation, situation.state!), 'pg1')?.settings.activeKey;

const secretsOf = (situation: ClusterSnapshot, service: string): readonly string[] => {
  const seen = situation.observation.swarm?.services.find(({ name }) => name === service);
  return [...JSON.stringify(seen?.spec).matchAll(/"SecretName":"pgswarm\.orders\.([^"]+)"/g)]
    .map(([, name = '']) => name)
    .toSorted();
};

const waiting = settle(
  withState(withKeys(before, { ...OLD, next: 'c2' }), {
    logins: { web: { number: 1, isOverlapping: true } },
  }),
).situation;
/** Every server has the next keys, and nothing blocks the rotation. */
const ready = withState(waiting, { logins: {} });

describe('a root key rotation', () => {
  it('gives every server the next keys, and only then uses them', () => {
    const { rules, end } = both;
    expect(rules.filter((rule) => rule === 'keys-use')).to.have.length(1);
    expect(rules.indexOf('keys-use')).to.be.greaterThan(rules.lastIndexOf('service-update'));
    for (const service of ['pgswarm-orders-pg1', 'pgswarm-orders-pg2']) {
      const expected = ['control.c1', 'next.c2', 'owner.o1', 'replication.r1'];
      expect(secretsOf(end, service)).to.deep.equal(expected);
    }
    expect(secretsOf(end, 'pgswarm-orders-pg1_rw')).to.deep.equal(['endpoint.e1']);
    expect(activeKey(before)).to.equal(undefined);
    expect(activeKey(end)).to.equal('c2');
    expect(end.state?.key).to.equal('c2');
  });

  it('rotates only the passwords that pgswarm generated', () => {
    const login: LoginRotation = { number: 1, isOverlapping: true };
    expect(both.end.state?.logins).to.deep.equal({ app: login, web: login });
    const { isPasswordChanged: _, ...unseen } = { ...ready.observation.reports['pg1']!.report };
    const { observation } = ready;
    const reports = { ...observation.reports, pg1: { report: unseen, seenAtMs: ready.nowMs } };
    expect(decide({ ...ready, observation: { ...observation, reports } }).because).to.match(
      /pg1 has not reconciled its database roles yet$/,
    );
    const changed = withReport(ready, 'pg1', { isPasswordChanged: true });
    const [step] = decide(changed).steps;
    expect(step?.kind === 'record' ? step.next.logins : null).to.deep.equal({ web: login });
  });

  it('removes the old keys from endpoints, then from servers, and finally deletes their secrets', () => {
    const { rules, end } = over;
    expect(rules.indexOf('endpoint-update')).to.be.greaterThan(-1);
    expect(rules.indexOf('endpoint-update')).to.be.lessThan(rules.indexOf('service-update'));
    expect(rules.filter((rule) => /^keys|^secrets/.test(rule))).to.deep.equal([
      ...['secrets-create', 'keys-over', 'secrets-remove'],
    ]);
    const left = end.observation.swarm?.secrets.map(({ name }) => name).toSorted();
    expect(left).to.deep.equal([
      'pgswarm.orders.control.c2',
      'pgswarm.orders.endpoint.e2',
      'pgswarm.orders.owner.o2',
      'pgswarm.orders.replication.r2',
    ]);
    expect(end.state?.key).to.equal(null);
  });

  it('keeps the active key if another rotation starts before the servers are updated', () => {
    const overlapping = withKeys(both.end, { ...NEW, next: 'c3' });
    const view = buildClusterView(overlapping, overlapping.state!);
    expect(findAssignment(view, 'pg1')?.settings.activeKey).to.equal('c2');
  });

  it('changes nothing if the operator has only the old key', () => {
    const decision = decide(withKeys(both.end, OLD));
    expect(decision.rule).to.equal('keys-unknown');
    expect(decision.steps).to.deep.equal([]);
    expect(activeKey(withKeys(both.end, OLD))).to.equal('c2');
  });

  for (const { name, situation, because } of [
    {
      name: 'an unfinished password rotation',
      situation: waiting,
      because:
        /password rotation for web is in progress; run: pgswarm password orders web --finish$/,
    },
  ]) {
    it(`waits for ${name}`, () => {
      const decision = decide(situation);
      expect(decision.rule, decision.because).to.equal('keys-wait');
      expect(decision.because).to.match(because);
    });
  }
});
