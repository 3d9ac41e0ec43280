import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { type ArchiveReport } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type DiskSpaceLevel } from '../../../../src/core/model/types/storage';
import { running, spec, withReport } from '../../../support/world';

const ARCHIVE: ArchiveReport = {
  last: null,
  failure: null,
  waiting: 0,
  pausedLeftMs: null,
  hasWalOf: [],
  room: null,
  window: null,
};

const trio = running({
  servers: [...spec().servers, { name: 'pg3', node: { hostname: 'n3' }, port: 5432 }],
});

interface Given {
  readonly stage: DiskSpaceLevel;
  readonly archive?: Partial<ArchiveReport> | null;
  /** The time since pg3 last reported. */
  readonly awayMs: number;
  /** Whether pg3 is still streaming. */
  readonly isConnected?: boolean;
}

/** Returns the slots that pg1 and pg2 keep at the given disk space stage. */
function slots({
  stage,
  archive = {},
  ...pg3
}: Given): Readonly<Record<string, readonly string[]>> {
  const dataVolume = { sizeBytes: 1000, freeBytes: 10, fullInMs: null, stage };
  const report = { dataVolume, archive: archive === null ? null : { ...ARCHIVE, ...archive } };
  const both = withReport(withReport(trio, 'pg1', report), 'pg2', report);
  const situation = without(both, pg3);
  const view = buildClusterView(situation, situation.state!);
  return Object.fromEntries(
    ['pg1', 'pg2'].map((server) => {
      const task = findAssignment(view, server)?.task;
      return [server, task !== undefined && 'slots' in task ? task.slots : []];
    }),
  );
}

function without(
  situation: ClusterSnapshot,
  { awayMs, isConnected = false }: Pick<Given, 'awayMs' | 'isConnected'>,
): ClusterSnapshot {
  const { reports } = situation.observation;
  const { pg1, pg3 } = reports;
  const { postgres } = pg1!.report;
  if (postgres.state !== 'primary') throw new Error('pg1 is not a primary');
  const standbys = postgres.standbys.filter(({ server }) => isConnected || server !== 'pg3');
  const left = { ...pg1!, report: { ...pg1!.report, postgres: { ...postgres, standbys } } };
  const gone = { ...pg3!, seenAtMs: situation.nowMs - awayMs };
  const observation = { ...situation.observation, reports: { ...reports, pg1: left, pg3: gone } };
  return { ...situation, observation };
}

describe('the replication slot of an absent server', () => {
  const kept = { pg1: ['pgswarm_pg2', 'pgswarm_pg3'], pg2: ['pgswarm_pg1', 'pgswarm_pg3'] };
  const givenUp = { pg1: ['pgswarm_pg2'], pg2: ['pgswarm_pg1'] };
  const rows: readonly (Given & { readonly name: string; readonly expected: typeof kept })[] = [
    {
      name: 'is kept while there is enough disk space',
      stage: 'tight',
      awayMs: 3_600_000,
      expected: kept,
    },
    {
      name: 'is dropped when disk space is low',
      stage: 'short',
      awayMs: 60_001,
      expected: givenUp,
    },
    {
      name: 'is dropped when the volume is full',
      stage: 'full',
      awayMs: 60_001,
      expected: givenUp,
    },
    { name: 'is kept for a minute', stage: 'full', awayMs: 60_000, expected: kept },
    {
      name: 'is kept if the standby streams although its instance manager is not reporting',
      stage: 'full',
      awayMs: 3_600_000,
      isConnected: true,
      expected: kept,
    },
    {
      name: 'is kept while archiving fails, because dropping it would free no space',
      stage: 'full',
      awayMs: 3_600_000,
      archive: {
        failure: { reason: 'ArchiveVolumeFull', message: 'full', file: 'x', forMs: 1 },
      },
      expected: kept,
    },
    {
      name: 'is kept while archiving is paused',
      stage: 'full',
      awayMs: 3_600_000,
      archive: { pausedLeftMs: 1000 },
      expected: kept,
    },
    {
      name: 'is kept while the archive status is unknown',
      stage: 'full',
      awayMs: 3_600_000,
      archive: null,
      expected: kept,
    },
  ];
  for (const { name, expected, ...given } of rows) {
    it(name, () => expect(slots(given)).to.deep.equal(expected));
  }
});
