import { expect } from 'chai';
import { decide } from '../../src/core/decide';
import { planReconciliation } from '../../src/core/forecast';
import { type ObservedImageCheck } from '../../src/core/observation';
import { type ClusterSnapshot } from '../../src/core/situation';
import { running, withReport, withSpec, withSwarm } from '../support/world';

describe('a new image', () => {
  const steady = running({
    endpoint: { port: 6432, readOnlyPort: null, pooling: 'session', clientsMax: 10 },
  });
  const changed = withSpec(steady, { image: 'pgswarm:new' });
  const { nodes } = steady.observation.swarm!;
  const checkOn = (
    index: number,
    changes: Partial<ObservedImageCheck> = {},
  ): ObservedImageCheck => ({
    ...{ id: `id${index}`, name: `check${index}`, nodeId: nodes[index]!.id },
    ...{ image: 'pgswarm:new', isRunning: true, error: null, ...changes },
  });
  const stepsOf = (
    situation: ClusterSnapshot,
    imageChecks: readonly ObservedImageCheck[],
  ): readonly string[] =>
    decide(withSwarm(situation, { imageChecks })).steps.map((step) =>
      [step.kind, 'service' in step ? step.service.server : (step as { name: string }).name].join(
        ' ',
      ),
    );
  const missing = [checkOn(0, { isRunning: false, error: 'No such image' }), checkOn(1)];

  it('is checked on each node that has a server', () => {
    expect(stepsOf(changed, [])).to.deep.equal(['create-service n1', 'create-service n2']);
  });

  it('stops no server or endpoint until every node has it', () => {
    expect(stepsOf(changed, missing)).to.deep.equal([]);
    expect(decide(withSwarm(changed, { imageChecks: missing })).because).to.match(
      /n1 could not start the image pgswarm:new: No such image.*pgswarm image load pgswarm:new/,
    );
    expect(stepsOf(changed, [checkOn(0), checkOn(1)])).to.deep.equal(['update-service pg2']);
  });

  it('is given to a server that is not running, because that may repair it', () => {
    const stopped = withReport(changed, 'pg2', null);
    expect(stepsOf(stopped, missing)).to.deep.equal(['update-service pg2']);
  });

  it('is no longer checked once it is not wanted', () => {
    const deleted = {
      ...changed,
      record: { ...changed.record, deletion: { removeVolumes: false } },
    };
    expect(stepsOf(steady, [checkOn(0)])).to.deep.equal(['remove-service check0']);
    expect(stepsOf(changed, [checkOn(0, { image: 'pgswarm:typo' })])).to.deep.equal([
      'remove-service check0',
    ]);
    expect(stepsOf(deleted, [checkOn(0)])).to.deep.equal(['remove-service check0']);
  });

  it('is assumed to be present in a plan', () => {
    const { lines } = planReconciliation(withSwarm(changed, { imageChecks: [] }));
    expect(lines).to.deep.equal(planReconciliation(changed).lines);
  });
});
