/**
 * Runs one repetition of a cell: arranges the cluster, injects the fault and evaluates the result.
 */
import { type ClusterState } from '../../src/core/model/state';
import { errorMessage } from '../../src/core/base/errors';
import { serviceName, stateRecordName } from '../../src/core/base/names';
import { productImage } from '../lab/images';
import { pause } from '../lab/shell';
import { WritingClient, type ClientProgramOptions } from '../support/client';
import { arrange } from './arrange';
import { breakAndHeal, timesOf, recoveryPeriod } from './fault-run';
import { type Cell } from './cells';
import { CLUSTER, type MatrixCluster } from './cluster';
import { type Mark } from './evidence';
import { heldUpMs } from './docker-stalls';
import { type Result } from './result';
import { assertSameRows } from './rows';

export interface Repetition {
  readonly number: number;
  /** The pause before the fault, which lets recently restarted servers stabilize. */
  readonly restMs: number;
  readonly patience?: NonNullable<ClientProgramOptions['patience']>;
}

export interface Run {
  readonly result: Result;
  readonly marks: readonly Mark[];
  /** The table that the client wrote to. */
  readonly table: string;
  /** Whether the cluster can be reused for the next repetition. */
  readonly isSettled: boolean;
}

const settleWrites = 50;
let tables = 0;

export async function runCell(
  cluster: MatrixCluster,
  cell: Cell,
  { number, restMs, patience = {} }: Repetition,
): Promise<Run> {
  const scene = await arrange(cluster, cell);
  await pause(restMs);
  tables += 1;
  const table = `writes_${process.pid}_${tables}`;
  const { lab, primary: old, term } = scene;
  const beside = lab.container(old.node);
  const stubborn = { daemon: lab.hostDocker, image: productImage, beside };
  const client = new WritingClient({ uri: cluster.uri, table, stubborn, patience });
  try {
    await client.start();
    await client.waitForWrites(settleWrites);
    const course = await breakAndHeal(scene, cell, client);
    await client.stop();
    const judgement = await client.judge();
    if (cluster.shape.hasLoopDisks === true) {
      const services = cluster.places.map(({ server }) => serviceName(CLUSTER, server));
      await assertSameRows(cluster.deployment, services, table).catch((error: unknown) =>
        course.problems.push(errorMessage(error)),
      );
    }
    const { primary, losses } = await stateOf(cluster);
    const way = recoveryPeriod(course);
    const loss = losses.find((each) => each.server === old.server && each.term === term);
    const result: Result = {
      ...{ cell, shape: cluster.shape, repetition: number, judgement, problems: course.problems },
      ...{ from: old.server, to: primary ?? 'none', ...timesOf(course, client) },
      heldUpMs: way === null ? 0 : await heldUpMs(lab, way),
      ledger: loss?.measured?.transactions ?? null,
    };
    return { result, marks: course.marks, table, isSettled: course.isSettled };
  } finally {
    await client.stop();
  }
}

const stateOf = ({ deployment }: MatrixCluster): Promise<ClusterState> =>
  deployment.record<ClusterState>(stateRecordName(CLUSTER));
