import { expect } from 'chai';
import { decide } from '../../src/core/decide';
import { planReconciliation } from '../../src/core/forecast';
import { type ObservedImageCheck } from '../../src/core/observation';
import { type ClusterSnapshot } from '../../src/core/situation';
import { running, withReport, withSpec, withSwarm } from '../support/world';
import { buildFileCheck, describeMissingFile } from '../../src/core/swarm/image-requirements';
import { spawnSync } from 'node:child_process';

const SERVER = '/usr/lib/postgresql/17/bin/postgres';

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
    ...{ image: 'pgswarm:new', isRunning: true, error: null, files: [SERVER], ...changes },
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

  it("stops nothing if it lacks the data's version or the library of an extension", () => {
    const contents = {
      collations: [],
      slots: [],
      unlogged: { count: 0, names: [] },
      libraries: ['vector'],
    };
    const extended = withReport(changed, 'pg1', { contents });
    expect(stepsOf(extended, [checkOn(0)])).to.deep.equal(['remove-service check0']);
    const files = [SERVER, '/usr/lib/postgresql/17/lib/vector.so'];
    for (const [status, missing] of [
      [10, 'PostgreSQL 17,'],
      [11, 'the library vector.so'],
    ] as const) {
      const error = `task: non-zero exit (${status})`;
      const imageChecks = [checkOn(0, { files, isRunning: false, error }), checkOn(1, { files })];
      const { steps, because } = decide(withSwarm(extended, { imageChecks }));
      expect(steps).to.deep.equal([]);
      expect(because).to.include(`pgswarm:new on n1 lacks ${missing}`);
    }
  });

  it('is checked by a command whose exit status names the missing file', () => {
    const files = [__filename, '/no such "image"/17/lib/vector.so'];
    const { Command: command, Args: args } = buildFileCheck(files);
    const { status } = spawnSync(command[0]!, [...command.slice(1), ...args]);
    expect(describeMissingFile({ files, error: `task: non-zero exit (${status})` })).to.include(
      'vector.so',
    );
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
