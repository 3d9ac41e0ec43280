/** Writes the record fixtures with the code of this checkout. See ../README.md. */
import { writeFileSync } from 'node:fs';
import { format, resolveConfig } from 'prettier';
import { specRecordName, stateRecordName } from '../../../src/core/base/names';
import {
  buildScratchRestoreRequest,
  ZERO_RESTORE_DURATIONS,
  DRILL_RECOVERY_TARGET,
} from '../../../src/core/backups/restore/scratch-restore';
import { type Spec } from '../../../src/core/model/spec/spec';
import { IDENTITY_DEFAULTS, type ClusterState } from '../../../src/core/model/state';
import { running } from '../../support/cli-ports';
import { specsRead } from '../spec';
import { encodeSnapshot, recordsFile, storeOn, type Configs } from './records';
import { buildBackupRequest } from '../../../src/core/backups/backup';

const at = '2026-01-01T00:05:00.000Z';
const FAILED_BACKUP = {
  ...{ id: '20260101T000400Z', server: 'pg2', at, problem: 'the disk is full' },
  schedule: 'nightly',
  method: 'base',
} as const;
const ONE_STANDBY = { number: 1, names: ['pg2'] };
const DUMP_PREVIEW = {
  kind: 'preview',
  target: DRILL_RECOVERY_TARGET,
  backup: null,
  isRemote: false,
  upgrade: null,
  isForDump: true,
} as const;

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
      isCancelled: true,
    },
    scratchRestore: {
      request: buildScratchRestoreRequest({ isRemote: true, by: 'ada', at }),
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
      stopEvidence: null,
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
    losses: [
      { term: 1, server: 'pg2', at, estimatedBytes: 112, measured: null, isDiscarded: true },
    ],
  },
  recreated: {
    incarnation: 'second',
    predecessor: {
      ...IDENTITY_DEFAULTS,
      uid: 'first',
      systemIdentifier: '7',
      logins: { clerk: { number: 2, isOverlapping: false } },
      recovery: { formerBootstrap: null },
    },
    inheritedPasswords: 'pending',
  },
  rollback: {
    term: 3,
    lineage: {
      revision: 9,
      terms: [
        { term: 1, id: `pg1@${at}` },
        { term: 3, id: `pg2@${at}`, afterRevision: 8 },
      ],
      discarded: [`pg3@${at}`],
    },
    rollback: { reason: 'StaleRecord', evidence: 'the cluster state is stale', forkAbove: 2 },
    reclones: { pg3: { id: 'c2', by: 'ada', isRequired: true } },
  },
  storage: {
    storage: [{ name: 'pg1', storage: { data: { path: '/mnt/fast' } } }],
    storageMove: { server: 'pg2', to: { archive: { driver: 'plugin', options: { size: '50' } } } },
  },
  assessed: {
    term: 4,
    primaryPosition: { term: 4, lsn: '0/5000060', at },
    subscribersAwait: { term: 4, slots: ['pgswarm_pg2'] },
    restoredTimeline: 2,
    synchronousTerms: [2],
    change: {
      id: '4.5',
      kind: 'failover',
      from: 'pg1',
      to: 'pg2',
      phase: 'promoting',
      reason: 'its lease expired',
      stopEvidence: 'its lease expired',
      knownLsn: '0/5000060',
      generation: 1,
      startedAt: at,
      stoppedAt: at,
      shutdownLsn: '0/5000000',
      assessedTerm: 3,
      earlierTerms: [2],
    },
    abortedSwitchover: {
      ...{ generation: 1, to: 'pg2', because: 'it did not catch up', at, attempts: 1 },
      ...{ hasCausedDowntime: true, stoppedAt: at, writeGapMs: 900 },
    },
    lastChange: {
      ...{ kind: 'failover', from: 'pg2', to: 'pg1', writeGapMs: null, at },
      ...{ lostBytes: 0, loss: 'unknown', terms: [1, 2] },
    },
    losses: [
      { term: 1, server: 'pg2', at, estimatedBytes: null, measured: null, isUnacknowledged: true },
    ],
  },
  findings: {
    backup: {
      request: buildBackupRequest({ by: 'ada', schedule: 'nightly', retries: 2, at }),
      begun: null,
    },
    lastBackup: FAILED_BACKUP,
    scheduleFailures: [{ ...FAILED_BACKUP, incremental: false }],
    offSiteFinding: {
      id: 'd2',
      at,
      damage: { parts: ['0123abcd'], count: 1, message: 'one object is damaged' },
      failure: 'the query returned false',
    },
  },
  cutover: {
    import: {
      ...{ secret: 'old-shop', network: 'legacy', phase: 'following', since: at },
      notes: ['the source has no superuser'],
      cutover: { id: 'c2', timeoutMs: 30_000, begun: { server: 'pg1', bootId: 'b1', term: 1 } },
      lastCutover: { id: 'c1', problem: 'the rows differ' },
      differedIn: 'c1',
      mayLackRows: true,
    },
  },
  imported: {
    import: {
      ...{ secret: 'old-shop', phase: 'opened', since: at, notes: [] },
      openedAt: { timeline: 1, lsn: '0/3000060' },
    },
  },
  undoing: {
    postgresVersion: 18,
    majorUpgrade: {
      ...{ from: 17, to: 18, phase: 'undoing', generation: 2, hasRequestedBackup: true },
      rehearsal: { problem: null, downtimeMs: 4000, dataBytes: 30_000_000, warnings: [] },
      confirmedBy: 'ada',
      failure: 'the primary restarted',
      attempt: {
        ...{ id: 'u1', server: 'pg1', bootId: 'b1', method: 'link' },
        ...{ startedAt: at, stoppedAt: at },
      },
      original: { systemIdentifier: '7', holders: ['pg2'], hasDumps: false },
      downtimeMs: 5000,
      warnings: ['could not update the extension hstore'],
      undo: { id: 'u2', by: 'ada', primaryIsDead: false },
    },
    retiredSystems: [{ systemIdentifier: '6', at, hasDumps: true }],
  },
  upgraded: {
    postgresVersion: 18,
    systemChanges: [{ from: '6', to: '7', atMs: Date.parse(at), timeline: 2 }],
    recomputedSystem: '7',
    recomputedAt: at,
    loadedColumns: { count: 2, names: ['shop.public.item.words'] },
    unconfirmedColumns: { count: 1, names: ['shop.public.item.words'] },
  },
  edited: {
    term: 2,
    members: [
      { name: 'pg1', port: 5432, priority: 200 },
      {
        name: 'late',
        port: 5433,
        delayed: { replication: 'archive', hotStandby: true, applyDelayMs: 3_600_000 },
        hasOnlyCopies: true,
      },
    ],
    durability: { mode: 'any', number: 1, durability: 'required' },
    volumes: { pg1: { volumeId: 'v1', nodeId: 'n1' } },
    primaryPosition: { term: 2, lsn: '0/5000060', at, confirmed: { pg2: '0/5000000' } },
    restart: {
      id: '2.3',
      servers: ['pg1'],
      rollout: { because: 'ada requested it', primary: 'switchover', isRequested: true },
    },
    lastChange: {
      kind: 'failover',
      from: 'pg2',
      to: 'pg1',
      reason: 'its lease expired',
      writeGapMs: 5000,
      lostBytes: 0,
      at,
    },
    earlierDivergences: ['20260101T000100Z'],
  },
  requests: {
    load: {
      request: {
        backup: '20260101T000100Z',
        database: 'shop',
        replace: true,
        requiresAllRows: false,
        by: 'ada',
        at,
      },
      begun: { server: 'pg1', bootId: 'b1' },
      cancelledBy: 'ada',
    },
    fileLoads: [{ id: 'f1', by: 'ada', hasBegun: true, checkedAt: at }],
    cancelled: [{ kind: 'switchover', id: '1.1', because: 'a failover began' }],
    backup: {
      request: buildBackupRequest({ by: 'pgswarm', isAutomatic: true, delayMs: 60_000, at }),
      begun: null,
    },
    import: { secret: 'old-shop', phase: 'opened', since: at, notes: [], isBackupDue: true },
    offSiteDamage: {
      parts: ['0123abcd'],
      reports: ['d2'],
      earlierDumps: ['20260101T000100Z'],
      unchecked: '20260101T000200Z',
    },
    recoveryFile: { at, contents: { servers: '0123abcd', rootKey: '4567cdef' } },
  },
  handshake: {
    contract: { ttlMs: 5000, peers: ['pg2', 'pg3'], maySkip: 1, revision: 1 },
    contractHandshake: {
      term: 1,
      revision: 2,
      offer: { ttlMs: 8000, peers: ['pg2'], revision: 2 },
    },
    overrideNotice: { term: 1, timeline: 1, lsn: '0/4000060', afterRevision: 7 },
    request: { to: 'pg2', at, by: 'ada', acceptsLoss: false, primaryIsDead: false, waitMs: 60_000 },
    abortedSwitchover: {
      ...{ generation: 1, to: 'pg2', because: 'it stopped reporting', at, attempts: 1 },
      ...{ hasCausedDowntime: true, isDueToFailure: true, stoppedAt: at },
    },
  },
  promoting: {
    term: 3,
    promotion: {
      term: 3,
      start: { timeline: 2, lsn: '0/5000060' },
      acknowledged: { timeline: 2, lsn: '0/5000000' },
      ...{ reservedTimeline: 3, fallback: 'pg2', isStopped: false, hasAmbiguousWal: true },
    },
    sync: { wanted: ONE_STANDBY, guaranteed: null, barrier: null, isInitial: true },
  },
  promoted: {
    term: 3,
    sync: { wanted: null, guaranteed: null, barrier: null, termHolders: ONE_STANDBY },
    primaryPosition: { term: 3, timeline: 3, lsn: '0/5000060', at },
    losses: [
      {
        ...{ term: 2, server: 'pg2', at, estimatedBytes: null },
        measured: {
          ...{ term: 2, timeline: 2, fromLsn: '0/5000000', toLsn: '0/5000060', bytes: 96 },
          ...{ transactions: 1, isManual: true, firstCommitAt: at, lastCommitAt: at },
          keptIn: 'diverged/20260101T000500Z',
        },
      },
    ],
  },
  repeated: {
    backup: {
      request: buildBackupRequest({ by: 'ada', interrupted: ['20260101T000400Z'], at }),
      begun: {
        ...{ server: 'pg2', term: 1, isOnStandby: true },
        order: {
          ...{ id: '20260101T000500Z', method: 'base', parent: null, format: 'tar' },
          ...{ compression: 'zstd', bytesPerSecondMax: null, because: 'ada requested it' },
        },
      },
    },
    lastBackup: { ...FAILED_BACKUP, requestedAt: at },
    scheduleFailures: [{ ...FAILED_BACKUP, incremental: false, requestedAt: at }],
    scratchRestore: {
      request: { ...DUMP_PREVIEW, server: null, by: 'ada', at },
      begun: { server: 'pg2', term: 1, at, order: { ...DUMP_PREVIEW, id: 'p1', query: null } },
    },
  },
};

/** Places the cluster on the three nodes of the model, with an empty database. */
function inModel({ bootstrap: _, endpoint, servers, ...spec }: Spec): Spec {
  return {
    ...spec,
    servers: servers.slice(-3).map(({ name, port, storage }, index) => ({
      ...{ name, port, node: { hostname: `n${index + 1}` } },
      ...(storage === undefined ? {} : { storage }),
    })),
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
  const text = JSON.stringify({ configs, values, clusters: clusters.map(encodeSnapshot) });
  writeFileSync(
    recordsFile(version),
    await format(text, { ...(await resolveConfig(__filename)), parser: 'json' }),
  );
}

void main(process.argv[2]!);
