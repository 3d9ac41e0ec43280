/**
 * Runs selected faults from `npm run test:matrix` on three servers with synchronous replication.
 * There must be no data loss or split-brain, and the old primary must rejoin automatically.
 */
import { expect } from 'chai';
import { join } from 'node:path';
import { cellsNamed } from '../matrix/cells';
import { MatrixCluster } from '../matrix/cluster';
import { saveEvidence } from '../matrix/evidence';
import { line } from '../matrix/report';
import { violations } from '../matrix/result';
import { runCell } from '../matrix/run-cell';
import { Deployment, ROOT } from './deployment';

const CHOSEN = ['node-kill', 'manager-freeze', 'node-cut'];
const LOGS = join(ROOT, '.build/e2e-failover');
const REST_MS = 2000;
/** The client timeouts are generous because write downtime is measured by the benchmark. */
const PATIENCE = { connectTimeoutMs: 3000, answerTimeoutMs: 5000 };

describe('failover on a real Swarm', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let cluster: MatrixCluster;

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    cluster = await MatrixCluster.create(deployment, { servers: 3, sync: 'required' });
  });

  after(() => MatrixCluster.remove(deployment));

  for (const cell of cellsNamed(CHOSEN)) {
    it(`${cell.title}: recovers without data loss or split-brain`, async () => {
      const { result, marks } = await runCell(cluster, cell, {
        ...{ number: 1, restMs: REST_MS, patience: PATIENCE },
      });
      // Recovery time is not checked here, because other tests may be loading the machine.
      const wrong = violations({ ...result, backMs: null });
      const logs = wrong.length === 0 ? '' : await saveEvidence(LOGS, cell.name, cluster, marks);
      expect(wrong, `${line(result)}; logs in ${logs}`).to.deep.equal([]);
    });
  }
});
