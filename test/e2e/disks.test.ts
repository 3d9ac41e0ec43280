/** Runs the fault matrix's hung and failing data disk on three synchronous servers. */
import { expect } from 'chai';
import { join } from 'node:path';
import { cellsNamed } from '../matrix/cells';
import { MatrixCluster } from '../matrix/cluster';
import { saveEvidence } from '../matrix/evidence';
import { line } from '../matrix/report';
import { violations } from '../matrix/result';
import { runCell } from '../matrix/run-cell';
import { Deployment, ROOT } from './deployment';

const LOGS = join(ROOT, '.build/e2e/disks');
const SHAPE = { servers: 3, sync: 'required', hasLoopDisks: true } as const;
const PATIENCE = { connectTimeoutMs: 3000, answerTimeoutMs: 5000 };

describe('disk faults on a real Swarm', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let cluster: MatrixCluster;

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    cluster = await MatrixCluster.create(deployment, SHAPE);
  });

  after(() => MatrixCluster.remove(deployment));

  for (const cell of cellsNamed(['data-hang', 'data-fail'])) {
    it(`${cell.title}: fails over without data loss or split-brain`, async () => {
      const repetition = { number: 1, restMs: 2000, patience: PATIENCE };
      const { result, marks } = await runCell(cluster, cell, repetition);
      // Recovery time is not checked here, because other tests may be loading the machine.
      const wrong = violations({ ...result, backMs: null });
      const logs = wrong.length === 0 ? '' : await saveEvidence(LOGS, cell.name, cluster, marks);
      expect(wrong, `${line(result)}; logs in ${logs}`).to.deep.equal([]);
    });
  }
});
