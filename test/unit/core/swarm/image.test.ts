/** Upgrading the operator must not restart any server. Servers adopt the new image on request. */
import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { isInUpdateWindow, isSameImage } from '../../../../src/core/swarm/services/image';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import {
  running,
  settle,
  withReport,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';

const NEWER = 'registry.example.com/pgswarm:2';
const pair = running();
/** The same cluster, led by an operator with a newer image. */
const upgraded: ClusterSnapshot = { ...pair, image: NEWER };

const imagesOf = ({ observation }: ClusterSnapshot): readonly unknown[] =>
  (observation.swarm?.services ?? []).map(
    ({ spec }) =>
      (spec as { TaskTemplate: { ContainerSpec: { Image: string } } }).TaskTemplate.ContainerSpec
        .Image,
  );

function rulesUntilSteady(situation: ClusterSnapshot): {
  rules: string[];
  situation: ClusterSnapshot;
} {
  const rules: string[] = [];
  const settled = settle(situation, (_, { rule }) => rules.push(rule));
  return { rules, situation: settled.situation };
}

describe('the server image', () => {
  it('is kept after an operator upgrade, which the status shows as available', () => {
    const { rules, situation } = rulesUntilSteady(upgraded);
    expect(rules).to.deep.equal(['steady']);
    expect(imagesOf(situation)).to.deep.equal(['pgswarm:test', 'pgswarm:test']);
    const status = buildClusterStatus(
      buildClusterView(upgraded, upgraded.state!),
      decide(upgraded),
    );
    expect(status).to.include({ phase: 'Ready', image: 'pgswarm:test', upgrade: NEWER });
  });

  it('is kept if a record from an earlier version does not include it', () => {
    const state = { ...pair.state!, image: null };
    const { rules, situation } = rulesUntilSteady({ ...upgraded, state });
    expect(rules).to.deep.equal(['record-image', 'steady']);
    expect(situation.state?.image).to.equal('pgswarm:test');
    expect(imagesOf(situation)).to.deep.equal(['pgswarm:test', 'pgswarm:test']);
  });

  it('is not rolled out before a new operator leader has received reports', () => {
    const { observation, nowMs } = upgraded;
    const unheard = { ...observation, reports: {}, leadingSinceMs: nowMs - 100 };
    const situation = withState({ ...upgraded, observation: unheard }, { image: NEWER });
    expect(decide(situation).rule).to.not.equal('service-update');
  });

  it('is not rolled out to a running primary that is not reporting', () => {
    const silent = withReport(withReport(upgraded, 'pg1', null), 'pg2', null);
    const tasks = ['pg1', 'pg2'].map((name) => ({
      ...{ id: name, service: `pgswarm-orders-${name}`, nodeId: 'id-n1', error: null },
      ...{ state: 'running', desiredState: 'running', createdAt: '2026-01-01T00:00:00Z' },
    }));
    const situation = withState(withSwarm(silent, { tasks }), { image: NEWER });
    const updated = situation.observation.swarm!.services.map((service) =>
      service.name === 'pgswarm-orders-pg2'
        ? {
            ...service,
            spec: JSON.parse(
              JSON.stringify(service.spec).replace('pgswarm:test', NEWER),
            ) as unknown,
          }
        : service,
    );
    expect(decide(withSwarm(situation, { services: updated })).rule).to.not.equal('service-update');
  });

  it('is rolled out to one server at a time on request', () => {
    const { rules, situation } = rulesUntilSteady(withState(upgraded, { image: NEWER }));
    expect(rules.filter((rule) => rule === 'service-update')).to.have.length(2);
    expect(imagesOf(situation)).to.deep.equal([NEWER, NEWER]);
    expect(situation.state?.primary).to.equal('pg1');
    const status = buildClusterStatus(
      buildClusterView(situation, situation.state!),
      decide(situation),
    );
    expect(status).to.include({ image: NEWER }).and.not.have.property('upgrade');
  });

  it('is taken from the cluster file if specified', () => {
    const declared = withSpec(upgraded, { image: 'mine:17' });
    const { situation } = rulesUntilSteady(declared);
    expect(imagesOf(situation)).to.deep.equal(['mine:17', 'mine:17']);
    const status = buildClusterStatus(
      buildClusterView(situation, situation.state!),
      decide(situation),
    );
    expect(status).to.include({ image: 'mine:17' }).and.not.have.property('upgrade');
  });

  it('matches the same name pinned to a digest', () => {
    expect(isSameImage('pgswarm:1', 'pgswarm:1@sha256:0a')).to.equal(true);
    expect(isSameImage('pgswarm:1@sha256:0a', 'pgswarm:1')).to.equal(true);
    expect(isSameImage('pgswarm:1@sha256:0a', 'pgswarm:1@sha256:0b')).to.equal(false);
    expect(isSameImage('pgswarm:1', 'pgswarm:10')).to.equal(false);
  });
});

describe('the update window', () => {
  // The window opens on Sundays at 03:00 in Berlin, which is 01:00 UTC in summer.
  const window = { schedule: '0 3 * * 0', timeZone: 'Europe/Berlin', forMs: 2 * 3_600_000 };
  for (const [now, isOpen] of [
    ['2026-07-05T00:59:59.000Z', false],
    ['2026-07-05T01:00:00.000Z', true],
    ['2026-07-05T02:59:59.000Z', true],
    ['2026-07-05T03:00:01.000Z', false],
    ['2026-07-06T01:30:00.000Z', false],
  ] as const) {
    it(`is ${isOpen ? 'open' : 'closed'} at ${now}`, () => {
      expect(isInUpdateWindow(window, now)).to.equal(isOpen);
    });
  }
});
