import { expect } from 'chai';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { runCli } from '../../../../src/cli/main';
import { serviceName, stateRecordName } from '../../../../src/core/base/names';
import { type ClusterState } from '../../../../src/core/model/state';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import { isAwaitingImage } from '../../../../src/core/swarm/services/image-checks';
import { decide, type Decision } from '../../../../src/core/reconcile/decide';
import { planReconciliation } from '../../../../src/core/reconcile/plan/forecast';
import { type ObservedImageCheck } from '../../../../src/core/model/observation';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import {
  round,
  running,
  withoutContents,
  withReport,
  withSpec,
  withSwarm,
} from '../../../support/world';
import {
  buildFileCheck,
  describeMissingFile,
} from '../../../../src/core/swarm/services/image-requirements';
import { spawnSync } from 'node:child_process';

const SERVER = '/usr/lib/postgresql/17/bin/postgres';

describe('a new image', () => {
  const steady = running({
    endpoint: { port: 6432, readOnlyPort: null, pooling: 'session', clientsMax: 10, networks: [] },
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

  describe('with different collations', () => {
    const ICU = 'libicui18n.so.72';
    const contents = { collations: [], slots: [], unlogged: { count: 0, names: [] } };
    const sorted = withReport(changed, 'pg1', {
      contents: { ...contents, collationLibraries: [ICU] },
    });
    const files = [SERVER, ICU];
    const passed = [0, 1].map((index) => checkOn(index, { files }));
    const failed = passed.map((each) => ({
      ...each,
      isRunning: false,
      error: 'task: non-zero exit (11)',
    }));
    const accept = (situation: ClusterSnapshot, image = 'pgswarm:new'): ClusterSnapshot => ({
      ...situation,
      state: { ...situation.state!, collationChangeImage: image },
    });

    it('stops nothing until a user accepts that image', () => {
      expect(stepsOf(sorted, passed)).to.deep.equal(['update-service pg2']);
      expect(stepsOf(sorted, failed)).to.deep.equal([]);
      expect(decide(withSwarm(sorted, { imageChecks: failed })).because).to.match(
        /lacks libicui18n.so.72.*--accept-collation-change.*rebuild/,
      );
      expect(stepsOf(accept(sorted, 'pgswarm:other'), failed)).to.deep.equal([]);
      expect(stepsOf(accept(sorted), failed)).to.deep.equal([
        'remove-service check0',
        'remove-service check1',
      ]);
      expect(stepsOf(accept(sorted), [checkOn(0), checkOn(1)])).to.deep.equal([
        'update-service pg2',
      ]);
    });

    it('stays refused while a server is down or has just started', () => {
      expect(stepsOf(withReport(sorted, 'pg2', null), failed)).to.deep.equal([]);
      expect(stepsOf(withoutContents(sorted, 'pg1'), failed)).to.deep.equal([]);
    });

    it('stays refused if the node of a server is down', () => {
      const down = nodes.map((node, index) =>
        index === 1 ? { ...node, state: 'down' as const } : node,
      );
      const { state } = sorted;
      const situation = withSwarm(sorted, { nodes: down, imageChecks: failed.slice(0, 1) });
      expect(
        isAwaitingImage(buildClusterView(situation, state!), serviceName(state!.cluster, 'pg2')),
      ).to.equal(true);
    });

    it('is accepted by the command only while its update is pending', async () => {
      for (const [situation, image] of [
        [sorted, 'pgswarm:new'],
        [steady, null],
      ] as const) {
        const swarm = await world(situation);
        const argv = ['upgrade', 'orders', '--accept-collation-change'];
        await runCli(argv, portsOf(swarm, recordingOutput()));
        const state = await swarm.store.read<ClusterState>(stateRecordName('orders'));
        expect(state!.value.collationChangeImage).to.equal(image);
      }
    });

    it('is kept from a primary of 0.5.0 by what the updated standby finds', () => {
      let updated = withSpec(running(), { image: 'pgswarm:new' });
      for (let count = 0; count < 20 && decide(updated).rule !== 'update-begin'; count += 1) {
        updated = round(updated).situation;
      }
      const decideOn = (situation: ClusterSnapshot): Decision =>
        decide(withSwarm(situation, { imageChecks: [checkOn(0)] }));
      const mismatch = {
        database: 'app',
        changed: [{ collation: null, recorded: '2.36', actual: '2.41' }],
        indexes: { count: 1, names: ['public.item_name'] },
      };
      const report = { contents: { ...contents, collations: [mismatch] } };
      const differing = withReport(updated, 'pg2', report);
      expect(decideOn(updated).rule).to.equal('update-begin');
      expect(decideOn(withoutContents(updated, 'pg2')).steps).to.deep.equal([]);
      expect(decideOn(differing)).to.deep.include({ rule: 'image-changes-collations', steps: [] });
      expect(decideOn(withSpec(differing, { primary: 'pg2' })).steps).to.deep.equal([]);
      expect(decideOn(accept(differing)).rule).to.equal('update-begin');
      expect(decideOn(withReport(differing, 'pg1', report)).rule).to.equal('update-begin');
    });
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
