/** Writes the record fixtures with the code of this checkout. See ../README.md. */
import { writeFileSync } from 'node:fs';
import { format, resolveConfig } from 'prettier';
import { specRecordName, stateRecordName } from '../../../src/core/names';
import {
  ZERO_RESTORE_DURATIONS,
  DRILL_RECOVERY_TARGET,
} from '../../../src/core/restore/scratch-restore';
import { type Spec } from '../../../src/core/spec/spec';
import { type ClusterState } from '../../../src/core/state';
import { running } from '../../support/cli-ports';
import { specsRead } from '../spec';
import { recordsFile, storeOn, type Configs, type StoredRecords } from './records';

const at = '2026-01-01T00:05:00.000Z';

/** Values for the optional fields that a settled cluster lacks. Each group is one record. */
const STATES: Readonly<Record<string, Partial<ClusterState>>> = {
  settled: {},
  maintenance: {
    logins: { clerk: { number: 1, isOverlapping: true } },
    key: '0123abcd',
    reclones: { pg3: { id: 'c1', by: 'ada' } },
    interruptions: { pg2: 'i1' },
    lastBackup: {
      id: '20260101T000400Z',
      server: 'pg2',
      at,
      problem: 'called off by ada',
      isCalledOff: true,
    },
    rehearsal: {
      request: {
        kind: 'drill',
        target: DRILL_RECOVERY_TARGET,
        backup: null,
        server: null,
        isRemote: true,
        by: 'ada',
        at,
      },
      begun: null,
    },
    lastDrill: {
      id: 'd1',
      server: 'pg2',
      isRemote: true,
      at,
      backup: '20260101T000100Z',
      restoredTo: null,
      durations: ZERO_RESTORE_DURATIONS,
      problem: null,
    },
    lastChange: {
      kind: 'switchover',
      from: 'pg2',
      to: 'pg1',
      writeGapMs: 300,
      areCommitsWaiting: true,
      endsAt: '0/3000060',
      lostBytes: 0,
      at,
    },
  },
  failover: {
    term: 2,
    change: {
      id: '2.2',
      kind: 'failover',
      from: 'pg1',
      to: null,
      phase: 'electing',
      reason: 'the disk is full',
      cause: 'unusable',
      harmless: null,
      knownLsn: '0/4000060',
      generation: 1,
      startedAt: at,
      shutdownLsn: null,
      isUnguarded: true,
    },
    lastChange: {
      kind: 'failover',
      from: 'pg2',
      to: 'pg1',
      writeGapMs: 5000,
      isUnguarded: true,
      lostBytes: 224,
      at,
    },
    losses: [
      { term: 1, server: 'pg2', at, estimatedBytes: 224, measured: null, subscriptions: [16400] },
    ],
  },
  restore: {
    term: 2,
    restore: {
      server: 'pg1',
      wanted: null,
      current: { id: 'r2', target: DRILL_RECOVERY_TARGET, backup: null, by: 'ada', at },
      decision: null,
      stoppedAt: at,
    },
    restoredTerms: [1],
    losses: [{ term: 1, server: 'pg2', at, estimatedBytes: 112, measured: null, isGivenUp: true }],
  },
};

/** Places the cluster on the three nodes of the model, with an empty database. */
function inModel({ bootstrap: _, endpoint, servers, ...spec }: Spec): Spec {
  return {
    ...spec,
    servers: servers
      .slice(-3)
      .map(({ name, port }, index) => ({ name, port, node: { hostname: `n${index + 1}` } })),
    ...(endpoint === undefined ? {} : { endpoint: { ...endpoint, nodes: [{ hostname: 'n1' }] } }),
  };
}

async function main(version: string): Promise<void> {
  const clusters = Object.values(specsRead(version)).map((spec) => running(inModel(spec)));
  const configs: Configs = {};
  const values: Record<string, unknown> = {};
  const write = async (name: string, value: unknown): Promise<void> => {
    values[name] = (await storeOn(configs).create(name, value, {})).value;
  };
  for (const [index, { record }] of clusters.entries()) {
    await write(specRecordName(`cluster${index}`), record);
  }
  for (const [name, fields] of Object.entries(STATES)) {
    await write(stateRecordName(name), { ...clusters[0]!.state, ...fields });
  }
  const text = JSON.stringify({ configs, values, clusters } satisfies StoredRecords);
  writeFileSync(
    recordsFile(version),
    await format(text, { ...(await resolveConfig(__filename)), parser: 'json' }),
  );
}

void main(process.argv[2]!);
