/**
 * Tests that each rule applies when it should. Each case changes one aspect of a healthy two-server
 * cluster and names the expected rule. A separate test checks that every rule has a case.
 */
import { expect } from 'chai';
import { recordBackupResult } from '../../../../src/core/reconcile/transitions/backups';
import { type RecoveryWindowReport } from '../../../../src/core/model/types/archive';
import {
  buildScratchRestoreRequest,
  DRILL_RECOVERY_TARGET,
} from '../../../../src/core/backups/restore/scratch-restore';
import {
  type InPlaceRestoreRequest,
  type RestoreProgress,
  type RestoreTask,
  type ScratchRestoreOutcome,
  type ScratchRestoreTask,
} from '../../../../src/core/model/types/restore';
import {
  type BackupSummary,
  type BackupTask,
  type DumpLoadRequest,
  type DumpLoadTask,
} from '../../../../src/core/model/types/backup';
import { type ObservedTask } from '../../../../src/core/model/observation';
import {
  type ArchiveReport,
  type PrimaryReport,
  type Report,
} from '../../../../src/core/model/protocol';
import { decide, RULES } from '../../../../src/core/reconcile/decide';
import { IDENTITY_DEFAULTS, type DataLoss } from '../../../../src/core/model/state';
import { volumeIdForTerm } from '../../../../src/core/swarm/storage/shared-storage';
import { unregisterVolume } from '../../../../src/core/reconcile/transitions/roles';
import {
  type ScheduleSpec,
  type Spec,
  type SubscriptionSpec,
} from '../../../../src/core/model/spec/spec';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { type VolumeSpace } from '../../../../src/core/model/types/storage';
import {
  afterRecord,
  empty,
  round,
  running,
  spec,
  stoppedReport,
  switchover,
  withReport,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';
import { ARCHIVE as HEALTHY_ARCHIVE } from '../../../support/healthy';
import { buildBackupRequest } from '../../../../src/core/backups/backup';
import { recordTaskRequest } from '../../../../src/core/reconcile/transitions/tasks';

const { pair, asked, checkpointing, stopping, promoting } = switchover();
/** pg2 has copied the shared data, but the state record still points to pg1's directory. */
const sharedTaken = withReport(
  withState(withSpec(promoting, { sharedStorage: { path: '/mnt' } }), {
    volumes: { pg1: { volumeId: 'v1' } },
  }),
  'pg2',
  {
    volume: {
      kind: 'tagged',
      tag: {
        cluster: promoting.record.spec.cluster,
        server: 'pg2',
        systemIdentifier: promoting.state!.systemIdentifier!,
        volumeId: volumeIdForTerm(promoting.state!, 'pg2'),
      },
    },
  },
);
const sharedUntaken = withReport(
  withState(withSpec(promoting, { sharedStorage: { path: '/mnt' } }), {
    volumes: { pg1: promoting.state!.volumes['pg1']! },
  }),
  'pg2',
  {
    currentAssignment: {
      ...promoting.observation.reports['pg2']!.report.currentAssignment!,
      task: 'take-over',
    },
    problem: { reason: 'ProgramFailed', message: 'no space left on device' },
    volume: { kind: 'empty' },
    postgres: { state: 'stopped', control: null, standbySignal: false },
  },
);
/** The lag is below `switchover.maxLag`, but too large to keep write downtime short. */
const behindBy2MB = withReport(checkpointing, 'pg1', {
  postgres: {
    ...checkpointing.observation.reports['pg1']!.report.postgres,
    lsn: '0/3200000',
  } as never,
});

function promised(): ClusterSnapshot {
  const leased = running({ failover: { ...spec().failover, mode: 'automatic' } });
  const wanted = withSpec(leased, { primary: 'pg2' });
  return withReport(wanted, 'pg2', { promiseLeftMs: 20_000 });
}

function withPausedReplay(situation: ClusterSnapshot): ClusterSnapshot {
  const { postgres } = situation.observation.reports['pg2']!.report;
  if (postgres.state !== 'standby') throw new Error('pg2 is not a standby');
  return withReport(situation, 'pg2', { postgres: { ...postgres, heldBy: 'it is paused' } });
}
const deleted = (situation: ClusterSnapshot, removeVolumes = false): ClusterSnapshot => ({
  ...situation,
  record: { ...situation.record, deletion: { removeVolumes } },
});
const LOAD: DumpLoadRequest = {
  backup: 'd1',
  database: 'app',
  replace: false,
  requiresAllRows: false,
  by: 'grace',
  at: '2026-01-01T00:09:00.000Z',
};
const LOADING: DumpLoadTask = {
  request: LOAD,
  begun: { server: 'pg1', bootId: 'model' },
  cancelledBy: null,
};
const SCHEDULE: ScheduleSpec = {
  name: 'nightly',
  schedule: '0 2 * * *',
  timeZone: 'UTC',
  method: 'base',
  incremental: false,
  server: null,
  suspend: false,
};
const scheduled = (situation: ClusterSnapshot, server = 'pg2'): ClusterSnapshot => {
  const { schedule, timeZone } = SCHEDULE;
  const nightly = { schedule, timeZone, nextDueAt: '2026-01-01T00:00:00.000Z', last: null };
  const backup = { ...situation.record.spec.backup, schedules: [{ ...SCHEDULE, server }] };
  return withState(withSpec(situation, { backup }), { schedules: { nightly } });
};
const later = (situation: ClusterSnapshot, ms: number): ClusterSnapshot => ({
  ...situation,
  observation: {
    ...situation.observation,
    reports: Object.fromEntries(
      Object.entries(situation.observation.reports).map(([name, { report }]) => [
        name,
        { report, seenAtMs: situation.nowMs + ms },
      ]),
    ),
    swarm: situation.observation.swarm && {
      ...situation.observation.swarm,
      seenAtMs: situation.nowMs + ms,
    },
  },
  nowMs: situation.nowMs + ms,
});

function withoutImage(situation: ClusterSnapshot): ClusterSnapshot {
  const state = { ...situation.state!, image: null };
  return { ...situation, state };
}
const withWindow = (situation: ClusterSnapshot, schedule: string): ClusterSnapshot =>
  withSpec(situation, {
    update: { primary: 'automatic', window: { schedule, timeZone: 'UTC', forMs: 3_600_000 } },
  });

/** Simulates cluster creation until `rule` applies. */
function onTheWay(rule: string): ClusterSnapshot {
  let now = empty();
  for (let count = 0; count < 50; count += 1) {
    if (decide(now).rule === rule) return now;
    now = round(now).situation;
  }
  throw new Error(`rule ${rule} never applied during cluster creation`);
}

const heard = onTheWay('initialise');

/** Simulates the state after `pgswarm reclone`, before the server's next report. */
function forgotten(situation: ClusterSnapshot, server: string): ClusterSnapshot {
  const { observation } = situation;
  const volumesForgottenAtMs = { [server]: observation.reports[server]!.seenAtMs };
  return {
    ...withState(situation, unregisterVolume(situation.state!, server)),
    observation: { ...observation, volumesForgottenAtMs },
  };
}
const fresh = (volume: 'pg1' | 'pg2' | 'both'): ClusterSnapshot => {
  const kept = ['pg1', 'pg2'].filter((name) => volume === 'both' || volume === name);
  return kept.reduce(
    (situation, server) =>
      withReport(situation, server, {
        volume: {
          kind: 'tagged',
          tag: { cluster: 'orders', server, systemIdentifier: '7', volumeId: `old-${server}` },
        },
        postgres: stoppedReport('shut down', server === 'pg1' ? '0/5000000' : '0/4000000'),
      }),
    heard,
  );
};
/** Simulates a killed server, whose control file records only the last checkpoint. */
const killed = (situation: ClusterSnapshot, server: string, lsn: string): ClusterSnapshot =>
  withReport(situation, server, { postgres: stoppedReport('in production', lsn) });
const services = pair.observation.swarm!.services;

/** Simulates pg2 failing to start because its node lacks the image. */
const unfetched = (situation: ClusterSnapshot): ClusterSnapshot =>
  withSwarm(withReport(situation, 'pg2', null), {
    tasks: [
      {
        id: 't2',
        service: 'pgswarm-orders-pg2',
        nodeId: 'id-n2',
        state: 'rejected',
        desiredState: 'shutdown',
        error: 'No such image: r.example.com/pg:1',
        createdAt: '2026-01-01T00:00:00Z',
      },
    ],
  });

const REQUEST = buildBackupRequest({ by: 'ann', at: '2026-01-01T00:00:00.000Z' });
const DRILL = buildScratchRestoreRequest({ by: 'ann', at: '2026-01-01T00:00:00.000Z' });

const BACKUP: BackupSummary = {
  ...{ id: 'b1', method: 'base', parent: null, format: 'tar', compression: 'zstd', server: 'pg1' },
  wal: { timeline: 1, startLsn: '0/1000028', stopLsn: '0/1000100' },
  ...{ startedAt: '2026-01-01T00:00:00.000Z', stoppedAt: '2026-01-01T00:00:01.000Z', bytes: 1 },
  ...{ because: 'a test', verification: null, retention: null },
};

const YOUNGER_BACKUP: BackupSummary = {
  ...BACKUP,
  id: 'b2',
  wal: { timeline: 1, startLsn: '0/2000028', stopLsn: '0/2000100' },
  stoppedAt: '2026-01-01T00:00:05.000Z',
};

/** A task that is still running after its service was removed. */
const STOPPING: ObservedTask = {
  ...{ id: 't1', service: 'pgswarm-orders-pg1', nodeId: 'id-n1', createdAt: '' },
  ...{ state: 'running', desiredState: 'remove', error: null },
};

/** Builds a drill or preview that, by default, started ten minutes ago. */
const withScratchRestore = (
  kind: 'drill' | 'preview',
  at = '2026-01-01T00:00:00.000Z',
): ScratchRestoreTask => ({
  request: { ...DRILL, kind },
  begun: {
    server: 'pg2',
    order: { ...DRILL, id: 'r1', kind, query: null },
    term: null,
    at,
  },
});

const SUNDAYS = { schedule: '0 5 * * 0', timeZone: 'UTC', query: null, server: null };

const OUTCOME: ScratchRestoreOutcome = {
  backup: 'b1',
  restoredTo: { lsn: '0/4000000', at: '2026-01-01T00:00:00Z', timeline: 2 },
  durations: { unpackMs: 1000, recoverMs: 3000, checkMs: 500 },
  problem: null,
};
const UNPROVEN = {
  ...OUTCOME,
  problem: { reason: 'WalMissing', message: 'WAL is missing' },
} as const;

const TAKING: BackupTask = {
  request: REQUEST,
  begun: {
    server: 'pg2',
    term: null,
    isOnStandby: true,
    order: {
      id: 'b1',
      method: 'base',
      parent: null,
      format: 'tar',
      compression: 'zstd',
      bytesPerSecondMax: null,
      because: 'asked for by ann',
    },
  },
};
const ARCHIVE: ArchiveReport = {
  last: null,
  failure: null,
  waiting: 0,
  pausedLeftMs: null,
  hasWalOf: [],
  room: null,
  window: null,
};
const OFF_SITE: Spec['archive'] = {
  ...pair.record.spec.archive,
  remote: { secret: 'off-site', volume: 'backups-nfs' },
};
const ROOM: VolumeSpace = {
  sizeBytes: 2048 * 1024 ** 2,
  freeBytes: 300 * 1024 ** 2,
  fullInMs: null,
  stage: 'ample',
};
const BROKEN: RecoveryWindowReport = {
  timeline: 1,
  points: null,
  because: 'cannot recover beyond a gap in the archived WAL',
  isDisturbed: true,
};

interface Case {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly rule: string;
  readonly because?: RegExp;
}

const ORDER: InPlaceRestoreRequest = {
  id: 'r1',
  target: {
    point: { kind: 'time', time: '2026-01-01T00:00:00Z' },
    isExclusive: false,
    timeline: 'latest',
    action: 'pause',
  },
  backup: null,
  by: 'ann',
  at: '2026-01-01T00:10:00.000Z',
};

/** Simulates an in-place restore on the primary. */
const restoring = (task: Partial<RestoreTask>, report: Partial<Report> = {}): ClusterSnapshot =>
  withReport(
    withState(pair, {
      restore: { server: 'pg1', wanted: null, current: null, decision: null, ...task },
    }),
    'pg1',
    report,
  );
const feasibility = (isPossible: boolean, words: string, id = 'r1'): Partial<Report> => ({
  restoreFeasibility: { id, isPossible, words },
});
const COPY: RestoreProgress = { id: 'r1', state: 'reached', lsn: '0/5000000', lastCommitAt: null };
const onCopy = (state: RestoreProgress['state'] = 'reached'): Partial<Report> => ({
  postgres: pair.observation.reports['pg2']!.report.postgres,
  restored: { ...COPY, state },
});
const asPrimary = (restored: RestoreProgress | null): Partial<Report> => ({
  currentAssignment: {
    ...pair.observation.reports['pg1']!.report.currentAssignment!,
    task: 'primary',
  },
  restored,
});

const RESTORES: readonly Case[] = [
  {
    name: 'a restore is requested',
    situation: restoring({ wanted: ORDER }),
    rule: 'restore-look',
    because: /pg1 is verifying the backup and WAL needed to restore to 2026-01-01T00:00:00Z/,
  },
  {
    name: 'the recovery target is unreachable',
    situation: restoring({ wanted: ORDER }, feasibility(false, 'it is before the first backup')),
    rule: 'restore-refused',
    because: /before the first backup/,
  },
  {
    name: 'the recovery target is reachable',
    situation: restoring({ wanted: ORDER }, feasibility(true, 'from backup b1')),
    rule: 'restore-begin',
  },
  {
    name: 'the report refers to a different request',
    situation: restoring({ wanted: ORDER }, feasibility(true, 'from backup b1', 'r0')),
    rule: 'restore-look',
  },
  {
    name: 'stopping the primary for a restore causes no failover',
    situation: restoring({ current: ORDER }, { postgres: stoppedReport('shut down') }),
    rule: 'restore-wait',
    because: /about to be restored/,
  },
  {
    name: "the target was reached and awaits the user's decision",
    situation: restoring({ current: ORDER }, onCopy()),
    rule: 'restore-wait',
    because: /--accept/,
  },
  {
    name: 'a restore that missed its target cannot be accepted',
    situation: restoring({ current: ORDER, decision: 'accept' }, onCopy('ended')),
    rule: 'restore-wait',
    because: /Choose a different recovery target/,
  },
  {
    name: 'accepted',
    situation: restoring({ current: ORDER, decision: 'accept' }, onCopy()),
    rule: 'restore-accept',
  },
  {
    name: 'promoted, but the original data is not yet deleted',
    situation: restoring({ current: ORDER, decision: 'accepted' }, asPrimary(COPY)),
    rule: 'restore-wait',
  },
  {
    name: 'promoted, and the original data is deleted',
    situation: restoring({ current: ORDER, decision: 'accepted' }, asPrimary(null)),
    rule: 'restore-finish',
  },
  {
    name: 'undo in progress',
    situation: restoring({ current: ORDER, decision: 'undo' }, asPrimary(COPY)),
    rule: 'restore-wait',
    because: /reverting to its original data/,
  },
  ...[
    { name: 'undo during a brief disk stall', stateAgeMs: 6000, rule: 'restore-wait' },
    { name: 'undo on a hung disk', stateAgeMs: 15_000, rule: 'restore-undone' },
  ].map(({ stateAgeMs, ...expected }) => ({
    ...expected,
    situation: withReport(restoring({ current: ORDER, decision: 'undo' }, asPrimary(COPY)), 'pg1', {
      dataDisk: { state: 'stalled', stateAgeMs },
    }),
  })),
  {
    name: 'undo complete',
    situation: restoring({ current: ORDER, decision: 'undo' }, asPrimary(null)),
    rule: 'restore-undone',
  },
];

const NO_CONTENTS = { collations: [], unlogged: { count: 0, names: [] }, slots: [] } as const;

function primaryOf({ observation }: ClusterSnapshot): PrimaryReport {
  const { postgres } = observation.reports['pg1']?.report ?? {};
  if (postgres?.state !== 'primary') throw new Error('pg1 is not a primary');
  return postgres;
}

const withMaps = running({
  databases: [{ name: 'maps', owner: 'app', connectionLimit: -1, extensions: ['postgis'] }],
});

const SALES: SubscriptionSpec = {
  ...{ name: 'sales', database: 'app', publications: ['sales'] },
  from: {
    ...{ hosts: ['192.0.2.1'], database: 'shop', user: 'copy', passwordSecret: 'copy' },
    tls: 'offered',
  },
};
const withSales = running({ subscriptions: [SALES] });
const SALES_OID = 16_400;
const logicalOf = (problem: string | null, isDone = true): Pick<Report, 'logical'> => ({
  logical: {
    ...{ isDone, problem: null },
    subscriptions: [
      {
        ...{ name: 'sales', database: 'app', oid: SALES_OID },
        ...{ tables: 1, copied: 1, copiedBytes: 0 },
        ...{ lagBytes: 0, errors: 0, problem },
      },
    ],
  },
});

const SALES_LOST: DataLoss = {
  ...{ term: 1, server: 'pg2', at: '2026-01-01T00:00:00.000Z' },
  ...{ estimatedBytes: 100, measured: null },
};

const TRANSPARENT = {
  port: 6432,
  readOnlyPort: null,
  pooling: 'none',
  clientsMax: 100,
  networks: [],
} as const;
const proxied = running({ endpoint: TRANSPARENT });

const STRAY_ARCHIVE = { ...HEALTHY_ARCHIVE, window: { ...HEALTHY_ARCHIVE.window!, timeline: 2 } };

const CASES: readonly Case[] = [
  { name: 'a spec without a record', situation: empty(), rule: 'declare' },
  {
    name: 'Swarm never answered',
    situation: { ...pair, observation: { ...pair.observation, swarm: null } },
    rule: 'swarm-unseen',
  },
  {
    name: 'Swarm answered a long time ago',
    situation: withSwarm(pair, { seenAtMs: pair.nowMs - 61_000 }),
    rule: 'swarm-unseen',
  },
  {
    name: 'a second server accepts writes in this term',
    situation: withReport(pair, 'pg2', {
      postgres: pair.observation.reports['pg1']!.report.postgres,
    }),
    rule: 'second-primary',
    because: /pg2 is accepting writes, but pg1 is the primary/,
  },
  {
    name: 'the primary was removed from the spec',
    situation: withSpec(pair, { primary: 'pg2', servers: pair.record.spec.servers.slice(1) }),
    rule: 'switchover-begin',
  },
  {
    name: 'the primary was removed from the spec and is not reporting',
    situation: withSpec(withReport(pair, 'pg1', null), {
      primary: 'pg2',
      servers: pair.record.spec.servers.slice(1),
    }),
    rule: 'primary-silent',
  },
  { name: 'nothing in Swarm', situation: round(empty()).situation, rule: 'network-create' },
  {
    name: 'the network has a different subnet',
    situation: withSwarm(pair, {
      networks: [
        {
          id: 'x',
          name: 'pgswarm-orders',
          cluster: 'orders',
          driver: 'overlay',
          subnets: ['10.9.9.0/24'],
        },
      ],
    }),
    rule: 'network-differs',
    because: /10\.9\.9\.0\/24.*10\.0\.200\.0\/24/,
  },
  {
    name: 'the subnet overlaps another network',
    situation: withSwarm(pair, {
      networks: [
        {
          id: 'n',
          name: 'shop_default',
          cluster: null,
          driver: 'overlay',
          subnets: ['10.0.200.0/25'],
        },
      ],
    }),
    rule: 'network-overlaps',
    because: /shop_default/,
  },
  { name: 'no secrets', situation: withSwarm(pair, { secrets: [] }), rule: 'secrets-create' },
  {
    name: 'a node that does not exist',
    situation: withSpec(pair, {
      servers: [
        pair.record.spec.servers[0]!,
        { name: 'pg2', node: { hostname: 'n9' }, port: 5432 },
      ],
    }),
    rule: 'node-unresolved',
    because: /n9/,
  },
  {
    name: 'two servers resolve to the same node and port',
    situation: running({
      servers: [pair.record.spec.servers[0]!, { name: 'pg2', node: { id: 'id-n1' }, port: 5432 }],
    }),
    rule: 'port-shared',
    because: /pg1 and pg2 both use port 5432 on n1/,
  },
  {
    name: 'a service removed by hand',
    situation: withSwarm(pair, { services: services.slice(0, 1) }),
    rule: 'services-create',
    because: /pg2 has no service/,
  },
  {
    name: 'a service edited by hand',
    situation: withSwarm(pair, {
      services: services.map((service) => ({
        ...service,
        spec: JSON.parse(
          JSON.stringify(service.spec).replace('"Replicas":1', '"Replicas":0'),
        ) as unknown,
      })),
    }),
    rule: 'service-update',
    because: /pg2 differs from the spec: replicas/,
  },
  {
    name: 'the state record has no image yet',
    situation: { ...withoutImage(pair), image: 'pgswarm:newer' },
    rule: 'record-image',
    because: /^the servers' current image pgswarm:test/,
  },
  {
    name: 'a new operator image outside the update window',
    situation: { ...withWindow(pair, '0 3 * * *'), image: 'pgswarm:newer' },
    rule: 'steady',
  },
  {
    name: 'a new operator image within the update window',
    situation: { ...withWindow(pair, '0 0 * * *'), image: 'pgswarm:newer' },
    rule: 'upgrade-window',
    because: /^the update window is open and image pgswarm:newer is available/,
  },
  {
    name: 'a node that could not fetch the image from a registry',
    situation: unfetched(running({ image: 'r.example.com/pg:1' })),
    rule: 'image-again',
    because: /^n2 could not pull the image for pg2/,
  },
  {
    name: 'an orphaned service',
    situation: withSwarm(pair, {
      services: [...services, { id: 'old', name: 'pgswarm-orders-pg9', version: 1, spec: {} }],
    }),
    rule: 'service-remove',
  },
  {
    name: 'a server has not reported',
    situation: withReport(heard, 'pg2', null),
    rule: 'await-servers',
  },
  { name: 'all volumes empty', situation: heard, rule: 'initialise' },
  {
    name: 'initdb under way',
    situation: withState(heard, { initializingServer: 'pg1' }),
    rule: 'await-initialise',
  },
  {
    name: 'a backup of a different major version',
    situation: withReport(
      withSpec(withState(heard, { initializingServer: 'pg1' }), {
        bootstrap: {
          restore: { volume: '', remoteOf: 'old', target: DRILL_RECOVERY_TARGET, backup: null },
        },
      }),
      'pg1',
      { problem: { reason: 'VersionDiffers', message: 'could not restore' } },
    ),
    rule: 'bootstrap-restore-refused',
    because: /^could not restore$/,
  },
  {
    name: 'a wrong image in a container that is being replaced',
    situation: withReport(
      withSpec(withState(heard, { initializingServer: 'pg1' }), {
        bootstrap: {
          restore: { volume: '', remoteOf: 'old', target: DRILL_RECOVERY_TARGET, backup: null },
        },
      }),
      'pg1',
      { problem: { reason: 'VersionMismatch', message: 'wrong image' }, isLeaving: true },
    ),
    rule: 'await-initialise',
  },
  {
    name: 'a restore under way',
    situation: withReport(withState(heard, { initializingServer: 'pg1' }), 'pg1', {
      busy: 'restoring: 40%',
    }),
    rule: 'await-initialise',
    because: /^pg1 is restoring: 40%$/,
  },
  {
    name: 'the server running initdb was removed from the spec',
    situation: withSpec(withState(heard, { initializingServer: 'pg9' }), { primary: 'pg2' }),
    rule: 'initialise',
  },
  {
    name: 'empty volumes of a cluster from a recovery file',
    situation: withState(heard, {
      predecessor: {
        ...IDENTITY_DEFAULTS,
        uid: 'lost',
        systemIdentifier: '7',
        recovery: { formerBootstrap: null },
      },
    }),
    rule: 'recovery-data-missing',
  },
  {
    name: 'a restored copy is declared to replace the original',
    situation: withSpec(withState(running(), { isHeldCopy: true }), {
      bootstrap: { replacesOriginal: true },
    }),
    rule: 'copy-replaces-original',
  },
  {
    name: 'the primary has reported the logins in adopted data',
    situation: withReport(withState(running(), { inheritedPasswords: 'pending' }), 'pg1', {
      workers: [],
      loginsInData: {},
    }),
    rule: 'passwords-inherit',
  },
  {
    name: 'the database has a later password than the state record',
    situation: withReport(
      withState(pair, { logins: { app: { number: 1, isOverlapping: false } } }),
      'pg1',
      {
        loginsInData: { app: { number: 2, isOverlapping: false } },
      },
    ),
    rule: 'passwords-catch-up',
  },
  {
    name: 'the primary has created a new owner',
    situation: withReport(pair, 'pg1', {
      loginsInData: { app: { number: 0, isOverlapping: false } },
    }),
    rule: 'passwords-catch-up',
  },
  {
    name: 'an older server has left a replaced database behind',
    situation: withReport(pair, 'pg1', { closedDatabases: ['pgswarm_kept_1'] }),
    rule: 'load-interrupted',
  },
  {
    name: 'a load of a file has been renewed',
    situation: withState(pair, { fileLoads: [{ id: 'f', by: 'ann', hasBegun: true }] }),
    rule: 'file-load-check',
  },
  {
    name: 'a load of a file has not been renewed for three minutes',
    situation: withState(pair, {
      fileLoads: [{ id: 'f', by: 'ann', hasBegun: true, checkedAt: '2026-01-01T00:07:00.000Z' }],
    }),
    rule: 'file-load-expire',
  },
  { name: 'initdb done', situation: onTheWay('initialised'), rule: 'initialised' },
  {
    name: 'a foreign volume before the first primary',
    situation: withReport(heard, 'pg2', {
      volume: { kind: 'foreign', detail: 'it holds PG_VERSION' },
    }),
    rule: 'volume-unusable',
    because: /could not use the data volume for pg2 on n2: it holds PG_VERSION/,
  },
  {
    name: 'retained volumes, declared primary ahead',
    situation: fresh('both'),
    rule: 'adopt-kept-volumes',
  },
  {
    name: 'retained volumes, other server ahead',
    situation: withSpec(fresh('both'), { primary: 'pg2' }),
    rule: 'kept-volumes-refused',
    because: /pg1 has newer data/,
  },
  {
    name: 'retained volumes, declared primary crashed with an outdated control file',
    situation: killed(fresh('both'), 'pg1', '0/3000000'),
    rule: 'adopt-kept-volumes',
  },
  {
    name: 'retained volumes, other server crashed as primary and may be ahead',
    situation: withSpec(killed(fresh('both'), 'pg1', '0/3000000'), { primary: 'pg2' }),
    rule: 'kept-volumes-refused',
    because:
      /pg1 was the primary and did not shut down cleanly, so it may have newer data .* 0\/3000000 or later/,
  },
  {
    name: 'retained volumes with an unaccepted restore',
    situation: withReport(fresh('both'), 'pg1', { restored: COPY }),
    rule: 'await-servers',
    because:
      /^pg1 is reverting to its original data because an earlier in-place restore was not accepted$/,
  },
  {
    name: 'a retained volume on the standby only',
    situation: fresh('pg2'),
    rule: 'kept-volumes-refused',
    because: /has no data, but pg2 does/,
  },
  {
    name: 'a retained volume of another server',
    situation: withReport(fresh('pg1'), 'pg2', {
      volume: {
        kind: 'tagged',
        tag: { cluster: 'orders', server: 'pg9', systemIdentifier: '7', volumeId: 'x' },
      },
    }),
    rule: 'kept-volumes-refused',
    because: /belongs to server pg9/,
  },
  { name: 'a clone is complete', situation: onTheWay('record-volume'), rule: 'record-volume' },
  {
    name: "a reclone was requested after the standby's last report",
    situation: forgotten(pair, 'pg2'),
    rule: 'steady',
  },
  {
    name: 'a known volume is empty',
    situation: withReport(pair, 'pg2', {
      volume: { kind: 'empty' },
      postgres: stoppedReport('shut down'),
    }),
    rule: 'volume-refused',
    because: /pgswarm\.orders\.pg2\.data on n2 is empty.*pgswarm reclone orders pg2/,
  },
  {
    name: "the primary's disk hangs in manual failover mode",
    situation: withReport(pair, 'pg1', { dataDisk: { state: 'stalled', stateAgeMs: 60_000 } }),
    rule: 'primary-disk-fault',
    because: /pg1 on n1 has stalled; automatic failover is disabled/,
  },
  {
    name: "a standby's disk hangs",
    situation: withReport(pair, 'pg2', { dataDisk: { state: 'stalled', stateAgeMs: 60_000 } }),
    rule: 'data-disk-fault',
  },
  {
    name: 'the primary is not reporting',
    situation: withReport(pair, 'pg1', null),
    rule: 'primary-silent',
  },
  {
    name: 'a standby cannot follow its declared upstream yet',
    situation: running({
      servers: [
        ...pair.record.spec.servers,
        { name: 'pg3', node: { hostname: 'n3' }, port: 5432, upstream: 'pg2' },
      ],
    }),
    rule: 'upstream-passed-over',
    because:
      /pg3 is replicating from pg1 instead of pg2: pg2 must stream for 20 s without interruption/,
  },
  {
    name: 'the standby is not reporting',
    situation: withReport(pair, 'pg2', null),
    rule: 'standby-not-streaming',
    because: /pg2 on n2 has not/,
  },
  {
    name: 'archiving fails persistently',
    situation: withReport(pair, 'pg2', {
      archive: {
        ...ARCHIVE,
        waiting: 3,
        failure: {
          file: '000000010000000000000003',
          reason: 'ArchiveVolumeFull',
          message: 'disk full',
          forMs: 20_000,
        },
      },
    }),
    rule: 'archive-failing',
    because: /archiving on pg2 has been failing for 20s \(3 files are waiting\): disk full/,
  },
  {
    name: 'off-site uploads are failing',
    situation: withReport(running({ archive: OFF_SITE }), 'pg2', {
      remote: {
        ...{ waiting: 3, behindMs: 90_000, backups: 1 },
        problem: { reason: 'RemoteDenied', message: 'no entry', forMs: 90_000 },
      },
    }),
    rule: 'off-site-behind',
    because: /^off-site uploads from pg2 have been failing for 90s: no entry$/,
  },
  {
    name: 'a download found a damaged off-site object',
    situation: withReport(
      running({
        archive: { ...pair.record.spec.archive, remote: { secret: 'keys', volume: 'nfs' } },
      }),
      'pg1',
      { offSiteDamage: { id: 'r', parts: ['a/0'], count: 1, message: 'object a is damaged' } },
    ),
    rule: 'off-site-damage',
    because: /^object a is damaged$/,
  },
  {
    name: 'archiving fails briefly',
    situation: withReport(pair, 'pg2', {
      archive: {
        ...ARCHIVE,
        failure: { file: 'x', reason: 'ArchiveVolumeFull', message: 'disk full', forMs: 14_999 },
      },
    }),
    rule: 'steady',
  },
  {
    name: 'archiving is paused',
    situation: withReport(pair, 'pg1', { archive: { ...ARCHIVE, pausedLeftMs: 60_000 } }),
    rule: 'archive-paused',
    because: /archiving on pg1 was paused and will resume in 1m/,
  },
  {
    name: 'a data volume is about to be full',
    situation: withReport(pair, 'pg2', {
      dataVolume: { ...ROOM, fullInMs: 1_800_000, stage: 'tight' },
    }),
    rule: 'data-volume-filling',
    because:
      /^data volume pgswarm\.orders\.pg2\.data on n2: 300MB of 2GB free, full in about 30m at the current rate$/,
  },
  {
    name: "Docker's disk is low on space",
    situation: withReport(pair, 'pg1', { dockerDisk: { ...ROOM, stage: 'short' } }),
    rule: 'docker-disk-filling',
    because: /^Docker's root directory on n1: 300MB of 2GB free$/,
  },
  {
    name: 'an archive volume is low on disk space',
    situation: withReport(pair, 'pg1', {
      archive: { ...ARCHIVE, room: { ...ROOM, stage: 'short' } },
    }),
    rule: 'archive-volume-filling',
    because: /^archive volume pgswarm\.orders\.pg1\.archive on n1: 300MB of 2GB free$/,
  },
  {
    name: "the primary's disk is full, and no standby has more space",
    situation: withReport(pair, 'pg1', { dataVolume: { ...ROOM, stage: 'full' } }),
    rule: 'volume-full',
    because: /data on n1 is full/,
  },
  {
    name: 'the last backup has failed',
    situation: withState(pair, {
      lastBackup: { id: 'b1', server: 'pg2', at: pair.now, problem: 'disk full' },
    }),
    rule: 'backup-not-recent',
    because: /disk full; to take a backup, run: pgswarm backup orders/,
  },
  {
    name: 'the last dump has failed',
    situation: withState(
      pair,
      recordBackupResult(recordTaskRequest(pair.state!, { ...REQUEST, method: 'dump' }), {
        id: 'b1',
        server: 'pg1',
        at: pair.now,
        problem: 'disk full',
      }),
    ),
    rule: 'backup-not-recent',
    because: /run: pgswarm backup orders --method dump$/,
  },
  {
    name: 'the primary is back after an aborted switchover',
    situation: withState(pair, {
      abortedSwitchover: {
        generation: 1,
        to: 'pg2',
        because: '',
        at: pair.now,
        attempts: 1,
        stoppedAt: pair.now,
      },
    }),
    rule: 'switchover-writes-resumed',
    because: /pg1 is acknowledging commits again/,
  },
  {
    name: 'a transparent endpoint has been declared',
    situation: withSpec(pair, { endpoint: TRANSPARENT }),
    rule: 'proxy-network-create',
    because: /pgswarm-orders_proxy does not exist/,
  },
  {
    name: 'the proxy network has no subnet',
    situation: withSwarm(proxied, {
      networks: proxied.observation.swarm!.networks.map((each) =>
        each.name.endsWith('_proxy') ? { ...each, subnets: [] } : each,
      ),
    }),
    rule: 'proxy-network-waits',
  },
  {
    name: 'a checkpoint is stalled',
    situation: withReport(pair, 'pg2', { isCheckpointStalled: true }),
    rule: 'checkpoint-stalled',
    because: /CHECKPOINT on pg2 has made no progress/,
  },
  {
    name: 'an archiving pause has expired',
    situation: withState(pair, { archivePauses: { pg1: { until: pair.now, by: 'ada' } } }),
    rule: 'archive-pause-over',
    because: /on pg1 has expired$/,
  },
  {
    name: 'archiving was paused by a known user',
    situation: withReport(
      withState(pair, { archivePauses: { pg1: { until: '2126-01-01', by: 'ada' } } }),
      'pg1',
      { archive: { ...ARCHIVE, pausedLeftMs: 60_000 } },
    ),
    rule: 'archive-paused',
    because:
      /pg1 was paused by ada and will resume in 1m; to resume now, run: pgswarm archive resume orders/,
  },
  {
    name: 'every archive has a gap in its recovery window',
    situation: withReport(pair, 'pg1', { archive: { ...ARCHIVE, window: BROKEN } }),
    rule: 'recovery-window-broken',
    because:
      /cannot recover beyond a gap in the archived WAL\. To start a new recovery window, run: pgswarm backup/,
  },
  {
    name: 'one archive has a gap, and the other one has none',
    situation: withReport(
      withReport(pair, 'pg1', { archive: { ...ARCHIVE, window: BROKEN } }),
      'pg2',
      { archive: { ...ARCHIVE, window: { ...BROKEN, because: null, isDisturbed: false } } },
    ),
    rule: 'steady',
  },
  {
    name: 'the retention policy has become stricter',
    situation: withSpec(pair, {
      backup: { retention: { keep: 1, maxAgeMs: null }, schedules: [] },
    }),
    rule: 'retention-record',
    because: /takes effect in 24 hours \(retained: everything → the newest 1\)/,
  },
  {
    name: 'a new leader finds a pending retention policy',
    situation: {
      ...afterRecord(
        withSpec(pair, { backup: { retention: { keep: 1, maxAgeMs: null }, schedules: [] } }),
      ),
      leaderEpoch: 2,
    },
    rule: 'retention-count',
  },
  {
    name: 'a cluster with a schedule has no backup',
    situation: withReport(
      withState(withSpec(pair, { backup: { ...pair.record.spec.backup, schedules: [SCHEDULE] } }), {
        schedules: { [SCHEDULE.name]: { ...SCHEDULE, nextDueAt: null, last: null } },
      }),
      'pg1',
      {
        archive: { ...ARCHIVE, window: { ...BROKEN, isDisturbed: false } },
      },
    ),
    rule: 'backup-missing',
  },
  {
    name: 'the newest backup depends on an abandoned timeline',
    situation: withReport(pair, 'pg1', {
      archive: { ...ARCHIVE, window: { ...BROKEN, isDisturbed: false } },
      backups: [null, { at: '', problem: 'abandoned', hasAbandonedParent: true } as const].map(
        (verification, index) => ({
          ...({ id: `b${index}`, method: 'base', format: 'tar', compression: 'none' } as const),
          ...{ parent: null, server: 'pg1', bytes: 1, because: '', retention: null, verification },
          ...{ startedAt: pair.now, stoppedAt: pair.now },
          wal: { timeline: 1, startLsn: '0/1', stopLsn: '0/2' },
        }),
      ),
    }),
    rule: 'backup-missing',
  },
  {
    name: 'WAL after the newest backup is damaged on every server',
    situation: withReport(pair, 'pg1', {
      archive: { ...ARCHIVE, window: BROKEN, damagedSegment: '000000010000000000000005' },
    }),
    rule: 'backup-missing',
  },
  {
    name: 'a requested backup runs on the standby',
    situation: withState(pair, { backup: { request: REQUEST, begun: null } }),
    rule: 'backup-begin',
    because: /pg2 is available to run base backup 20260101T001000Z/,
  },
  {
    name: 'a backup is requested on a stopped server',
    situation: withReport(
      withState(pair, { backup: { request: { ...REQUEST, server: 'pg2' }, begun: null } }),
      'pg2',
      { postgres: stoppedReport('shut down in recovery') },
    ),
    rule: 'standby-not-streaming',
  },
  {
    name: 'a schedule is new',
    situation: withSpec(pair, { backup: { ...pair.record.spec.backup, schedules: [SCHEDULE] } }),
    rule: 'schedules-follow',
    because: /nightly, next run 2026-01-01T02:00:00.000Z/,
  },
  { name: 'a schedule is due', situation: scheduled(pair), rule: 'schedule-due' },
  {
    name: 'a schedule is due on a stopped server',
    situation: withReport(scheduled(pair), 'pg2', {
      postgres: stoppedReport('shut down in recovery'),
    }),
    rule: 'standby-not-streaming',
  },
  {
    name: 'a schedule is due on an unknown server',
    situation: scheduled(pair, 'pg9'),
    rule: 'schedule-waits',
    because: /nightly has been due since 2026-01-01T00:00:00.000Z and is waiting for pg9/,
  },
  {
    name: 'a backup is being taken',
    situation: withReport(withState(pair, { backup: TAKING }), 'pg2', {
      backup: { id: 'b1', state: 'running', words: '40 % are written' },
    }),
    rule: 'backup-waits',
    because: /base backup b1 on pg2: 40 % are written/,
  },
  {
    name: 'a report about an earlier backup is ignored',
    situation: withReport(withState(pair, { backup: TAKING }), 'pg2', {
      backup: { id: 'b0', state: 'done', words: '' },
    }),
    rule: 'backup-waits',
    because: /not started yet/,
  },
  {
    name: 'a requested load starts on the primary',
    situation: withState(pair, { load: { ...LOADING, begun: null } }),
    rule: 'load-begin',
    because: /pg1 is available to run a load of database app from backup d1/,
  },
  {
    name: 'a dump is being loaded',
    situation: withState(pair, { load: LOADING }),
    rule: 'load-waits',
    because: /a load of database app from backup d1 on pg1: not started yet/,
  },
  {
    name: 'a dump has been loaded',
    situation: withReport(withState(pair, { load: LOADING }), 'pg1', {
      load: { id: LOAD.at, state: 'done', words: 'loaded' },
    }),
    rule: 'load-end',
    because: /a load of database app from backup d1 on pg1 completed/,
  },
  {
    name: 'a role change has interrupted a backup',
    situation: withReport(
      withState(pair, { backup: { ...TAKING, begun: { ...TAKING.begun!, term: 0 } } }),
      'pg2',
      {
        backup: { id: 'b1', state: 'failed', words: 'disconnected' },
      },
    ),
    rule: 'backup-again',
    because: /backup b1 on pg2 was interrupted and will be repeated: the primary changed/,
  },
  {
    name: 'a backup has failed',
    situation: withReport(withState(pair, { backup: TAKING }), 'pg2', {
      backup: { id: 'b1', state: 'failed', words: 'disk full' },
    }),
    rule: 'backup-end',
    because: /backup b1 on pg2 failed: disk full/,
  },
  ...RESTORES,
  {
    name: 'a requested drill runs on the standby',
    situation: withState(pair, { scratchRestore: { request: DRILL, begun: null } }),
    rule: 'rehearsal-begin',
    because: /pg2 is available to run a restore drill/,
  },
  ...[
    { name: 'time', point: { kind: 'time', time: '2026-01-01T00:00:02Z' } } as const,
    { name: 'WAL position', point: { kind: 'lsn', lsn: '0/1000200' } } as const,
  ].map(({ name, point }) => ({
    name: `a preview runs on the primary if its ${name} precedes the standby's only backup`,
    situation: withReport(
      withReport(
        withState(pair, {
          scratchRestore: {
            request: { ...DRILL, kind: 'preview', target: { ...DRILL_RECOVERY_TARGET, point } },
            begun: null,
          },
        }),
        'pg1',
        { backups: [BACKUP] },
      ),
      'pg2',
      { backups: [YOUNGER_BACKUP] },
    ),
    rule: 'rehearsal-begin',
    because: /pg1 is available to run a preview/,
  })),
  ...[
    { server: 'pg2', problem: null, next: 'pg3' },
    { server: 'pg3', problem: null, next: 'pg2' },
    { server: 'pg3', problem: UNPROVEN.problem, next: 'pg3' },
    { server: 'removed', problem: UNPROVEN.problem, next: 'pg2' },
  ].map(({ server, problem, next }) => ({
    name: `a drill runs on ${next} after a ${problem === null ? 'success' : 'failure'} on ${server}`,
    situation: withState(
      running({
        servers: [1, 2, 3].map((n) => ({
          name: `pg${n}`,
          node: { hostname: `n${n}` },
          port: 5432,
        })),
      }),
      {
        scratchRestore: { request: DRILL, begun: null },
        lastDrill: { ...UNPROVEN, id: 'r1', server, problem, at: pair.now },
      },
    ),
    rule: 'rehearsal-begin',
    because: new RegExp(`${next} is available to run a restore drill`),
  })),
  {
    name: 'a drill runs on the primary if the standby has no backups',
    situation: withReport(
      withState(pair, { scratchRestore: { request: DRILL, begun: null } }),
      'pg1',
      {
        backups: [BACKUP],
      },
    ),
    rule: 'rehearsal-begin',
    because: /pg1 is available to run a restore drill/,
  },
  {
    name: 'an off-site drill needs no local backup',
    situation: withState(pair, {
      scratchRestore: { request: { ...DRILL, isRemote: true }, begun: null },
    }),
    rule: 'rehearsal-begin',
    because: /pg2 is available to run an off-site restore drill/,
  },
  {
    name: 'a server is older than 0.5.0',
    situation: withReport(pair, 'pg2', { protocol: 18 }),
    rule: 'servers-too-old',
  },
  {
    name: 'a drill is running',
    situation: withReport(withState(pair, { scratchRestore: withScratchRestore('drill') }), 'pg2', {
      scratchRestore: { id: 'r1', state: 'running', words: 'unpacking b1', outcome: null },
    }),
    rule: 'rehearsal-waits',
    because: /a restore drill on pg2: unpacking b1/,
  },
  {
    name: 'a drill succeeded',
    situation: withReport(withState(pair, { scratchRestore: withScratchRestore('drill') }), 'pg2', {
      scratchRestore: { id: 'r1', state: 'ended', words: '', outcome: OUTCOME },
    }),
    rule: 'rehearsal-end',
    because: /a restore drill on pg2 restored the data in 4s from backup b1, up to LSN 0\/4000000/,
  },
  {
    name: 'a report about an earlier drill is ignored',
    situation: withReport(withState(pair, { scratchRestore: withScratchRestore('drill') }), 'pg2', {
      scratchRestore: { id: 'r0', state: 'ended', words: '', outcome: OUTCOME },
    }),
    rule: 'rehearsal-waits',
    because: /not started yet/,
  },
  {
    name: 'a drill was cancelled for higher-priority work',
    situation: withReport(withState(pair, { scratchRestore: withScratchRestore('drill') }), 'pg2', {
      scratchRestore: {
        id: 'r1',
        state: 'given up',
        words: 'the server is to be stopped',
        outcome: null,
      },
    }),
    rule: 'rehearsal-again',
    because:
      /a restore drill on pg2 was interrupted and will be repeated: the server is to be stopped/,
  },
  {
    name: 'a preview is ready',
    situation: withReport(
      withState(pair, { scratchRestore: withScratchRestore('preview') }),
      'pg2',
      {
        scratchRestore: { id: 'r1', state: 'ready', words: 'restored', outcome: OUTCOME },
      },
    ),
    rule: 'rehearsal-waits',
    because: /a preview of the end of the WAL on pg2: restored/,
  },
  {
    name: 'a preview expires after two hours',
    situation: withReport(
      withState(pair, {
        scratchRestore: withScratchRestore('preview', '2025-12-31T22:00:00.000Z'),
      }),
      'pg2',
      { scratchRestore: { id: 'r1', state: 'ready', words: 'restored', outcome: OUTCOME } },
    ),
    rule: 'rehearsal-end',
    because: /a preview of the end of the WAL on pg2 has ended/,
  },
  {
    name: "restore time does not count toward a preview's lifetime",
    situation: withReport(
      withState(pair, {
        scratchRestore: withScratchRestore('preview', '2025-12-31T20:00:00.000Z'),
      }),
      'pg2',
      {
        scratchRestore: {
          ...{ id: 'r1', state: 'ready', words: 'restored' },
          outcome: {
            ...OUTCOME,
            durations: { unpackMs: 2 * 3_600_000, recoverMs: 3_600_000, checkMs: 0 },
          },
        },
      },
    ),
    rule: 'rehearsal-waits',
    because: /a preview of the end of the WAL on pg2: restored/,
  },
  {
    name: 'a preview does not expire while it is being restored',
    situation: withReport(
      withState(pair, {
        scratchRestore: withScratchRestore('preview', '2025-12-31T20:00:00.000Z'),
      }),
      'pg2',
      { scratchRestore: { id: 'r1', state: 'running', words: 'unpacking b1', outcome: null } },
    ),
    rule: 'rehearsal-waits',
    because: /a preview of the end of the WAL on pg2: unpacking b1/,
  },
  {
    name: 'a preview does not expire before a new operator leader receives a report',
    situation: withState(pair, {
      scratchRestore: withScratchRestore('preview', '2025-12-31T20:00:00.000Z'),
    }),
    rule: 'rehearsal-waits',
    because: /not started yet/,
  },
  {
    name: 'a drill schedule is added',
    situation: withSpec(pair, { backup: { ...pair.record.spec.backup, drill: SUNDAYS } }),
    rule: 'drill-schedule',
    because: /next run 2026-01-04T05:00:00.000Z/,
  },
  {
    name: 'a drill is due',
    situation: withState(
      withSpec(pair, { backup: { ...pair.record.spec.backup, drill: SUNDAYS } }),
      { drillSchedule: { ...SUNDAYS, nextDueAt: '2025-12-28T05:00:00.000Z', last: null } },
    ),
    rule: 'drill-due',
    because: /a restore drill has been due since 2025-12-28T05:00:00.000Z/,
  },
  {
    name: 'the last drill failed',
    situation: withState(pair, {
      lastDrill: { ...UNPROVEN, id: 'r1', server: 'pg2', at: '2026-01-01T00:00:00.000Z' },
    }),
    rule: 'drill-failed',
    because: /the last restore drill failed on pg2 at 2026-01-01T00:00:00.000Z: WAL is missing/,
  },
  {
    name: "the primary's archive has a higher timeline",
    situation: withReport(pair, 'pg1', { archive: STRAY_ARCHIVE }),
    rule: 'timeline-overtake',
    because: /contains timeline 2, but the cluster is on timeline 1/,
  },
  {
    name: 'a higher timeline, and no standby to switch over to',
    situation: withReport(running({ servers: pair.record.spec.servers.slice(0, 1) }), 'pg1', {
      archive: STRAY_ARCHIVE,
    }),
    rule: 'timeline-stray',
    because: /restores need --timeline 1/,
  },
  {
    name: 'a user fenced the standby',
    situation: withState(pair, { fenced: ['pg2'] }),
    rule: 'fenced-server',
  },
  {
    name: 'fencing the primary causes no failover',
    situation: withReport(withState(pair, { fenced: ['pg1'] }), 'pg1', {
      postgres: stoppedReport('shut down'),
    }),
    rule: 'primary-fenced',
  },
  {
    name: 'a user requested a restart',
    situation: withState(pair, { restart: { id: 'r1', servers: ['pg2', 'pg1'] } }),
    rule: 'restart-waits',
  },
  {
    name: 'a standby has been restarted',
    situation: withReport(
      withState(pair, { restart: { id: 'r1', servers: ['pg2', 'pg1'] } }),
      'pg2',
      { restartedFor: 'r1' },
    ),
    rule: 'restart-next',
    because: /pg1 is next/,
  },
  { name: 'the declared primary changed', situation: asked, rule: 'switchover-begin' },
  {
    name: 'the switchover target is not reporting',
    situation: withReport(asked, 'pg2', null),
    rule: 'standby-not-streaming',
  },
  {
    name: 'the switchover target is lagging',
    situation: withReport(asked, 'pg1', {
      postgres: { ...pair.observation.reports['pg1']!.report.postgres, lsn: '0/5000000' } as never,
    }),
    rule: 'switchover-refused',
    because: /33554432 bytes behind/,
  },
  {
    name: 'replay is paused on the switchover target',
    situation: withPausedReplay(asked),
    rule: 'switchover-refused',
    because: /WAL replay on pg2 is blocked: it is paused/,
  },
  {
    name: 'the checkpoint is complete, but replay is paused on the target',
    situation: withPausedReplay(checkpointing),
    rule: 'switchover-await-checkpoint',
  },
  {
    name: 'replay stays paused on the target before shutdown',
    situation: later(withPausedReplay(checkpointing), 10_001),
    rule: 'switchover-give-up',
    because: /WAL replay on pg2 is blocked: it is paused/,
  },
  {
    name: 'the target has an active promise to the primary',
    situation: promised(),
    rule: 'switchover-begin',
  },
  {
    name: 'the certificate of the spec cannot be used',
    situation: withReport(pair, 'pg2', { certificateProblem: 'it has no private key' }),
    rule: 'certificate-unusable',
    because: /^pg2: it has no private key$/,
  },
  {
    name: 'the same switchover was recently abandoned',
    situation: withState(asked, {
      abortedSwitchover: {
        generation: 2,
        to: 'pg2',
        because: 'it was slow',
        at: asked.now,
        attempts: 1,
      },
    }),
    rule: 'switchover-refused',
    because: /it was slow\. The switchover will be retried at 2026-01-01T00:11:00/,
  },
  {
    name: 'the CHECKPOINT is not done',
    situation: withReport(checkpointing, 'pg1', { checkpointedFor: null }),
    rule: 'switchover-await-checkpoint',
  },
  { name: 'the CHECKPOINT is done', situation: checkpointing, rule: 'switchover-stop' },
  {
    name: 'the CHECKPOINT is done, but the target is 2 MB behind',
    situation: behindBy2MB,
    rule: 'switchover-await-checkpoint',
    because: /waiting for pg2 to catch up with pg1/,
  },
  {
    name: 'the CHECKPOINT was done long ago, and the target has stayed 2 MB behind',
    situation: later(behindBy2MB, 300_001),
    rule: 'switchover-give-up',
    because: /^pg2 did not catch up with pg1 within five minutes; the primary was not stopped/,
  },
  {
    name: 'the CHECKPOINT has not ended in five minutes',
    situation: later(withReport(checkpointing, 'pg1', { checkpointedFor: null }), 300_001),
    rule: 'switchover-give-up',
    because: /^the CHECKPOINT made no progress for five minutes/,
  },
  {
    name: 'the target fails before shutdown',
    situation: later(withReport(checkpointing, 'pg2', null), 10_001),
    rule: 'switchover-give-up',
  },
  {
    name: 'the target briefly stops reporting before shutdown',
    situation: later(withReport(checkpointing, 'pg2', null), 9_999),
    rule: 'switchover-await-checkpoint',
  },
  {
    name: 'a new operator leader has no report from the target yet',
    situation: {
      ...withReport(checkpointing, 'pg2', null),
      observation: {
        ...withReport(checkpointing, 'pg2', null).observation,
        leadingSinceMs: checkpointing.nowMs - 1_000,
      },
    },
    rule: 'switchover-await-checkpoint',
  },
  { name: 'stopped, and replayed by the target', situation: stopping, rule: 'switchover-promote' },
  {
    name: 'stopped, and the target has a higher LSN across timelines',
    situation: withReport(stopping, 'pg1', {
      postgres: stoppedReport('shut down', '0/2000000', 2),
    }),
    rule: 'switchover-await-stop',
  },
  {
    name: 'on shared storage, and the new primary cannot copy the data for 11 s',
    situation: later(sharedUntaken, 11_000),
    rule: 'failover-begin',
    because: /pg2 is unavailable: could not take over the data on shared storage: no space/,
  },
  {
    name: 'on shared storage, and the new primary has its copy',
    situation: sharedTaken,
    rule: 'shared-data-taken',
    because: /pg2 has copied the data directory from pg1/,
  },
  {
    name: 'stopped, but the target lacks the last byte',
    situation: withReport(stopping, 'pg2', {
      postgres: {
        ...stopping.observation.reports['pg2']!.report.postgres,
        ...{ receivedLsn: '0/2FFFFFF', replayedLsn: '0/2FFFFFF' },
      },
    }),
    rule: 'switchover-await-stop',
  },
  {
    name: 'stopped, and the target has received everything, but not replayed it',
    situation: withReport(stopping, 'pg2', {
      postgres: {
        ...stopping.observation.reports['pg2']!.report.postgres,
        replayedLsn: '0/2FFFFFF',
      } as never,
    }),
    rule: 'switchover-await-stop',
  },
  {
    name: 'the target lacks the last byte for too long',
    situation: later(
      withReport(stopping, 'pg2', {
        postgres: {
          ...stopping.observation.reports['pg2']!.report.postgres,
          ...{ receivedLsn: '0/2FFFFFF', replayedLsn: '0/2FFFFFF' },
        },
      }),
      10_001,
    ),
    rule: 'switchover-undo',
    because: /pg2 did not catch up within 10 s; pg1 remains the primary/,
  },
  {
    name: 'the caught-up target has become a delayed standby',
    situation: withSpec(stopping, {
      servers: stopping.record.spec.servers.map((each) =>
        each.name === 'pg2'
          ? {
              ...each,
              delayed: { replication: 'streaming', hotStandby: true, applyDelayMs: 60_000 },
            }
          : each,
      ),
    }),
    rule: 'switchover-undo',
    because: /^pg2 has become a delayed standby; pg1 remains the primary/,
  },
  {
    name: 'the old primary crashed instead of stopping',
    situation: withReport(stopping, 'pg1', { postgres: stoppedReport('in production') }),
    rule: 'switchover-undo',
    because: /did not shut down cleanly \(in production\)/,
  },
  {
    name: 'promotion is pending',
    situation: withReport(promoting, 'pg2', {
      postgres: pair.observation.reports['pg2']!.report.postgres,
    }),
    rule: 'promotion-await',
  },
  { name: 'promoted', situation: promoting, rule: 'promotion-finish' },
  {
    name: 'the former primary is streaming and unblocks waiting commits',
    situation: withState(pair, {
      lastChange: {
        ...{ kind: 'switchover', from: 'pg2', to: 'pg1', writeGapMs: 700, lostBytes: 0 },
        ...{ areCommitsWaiting: true, at: '2026-01-01T00:00:00.000Z' },
      },
    }),
    rule: 'promotion-answered',
    because: /^pg1 is acknowledging commits$/,
  },
  { name: 'deleted', situation: deleted(pair), rule: 'delete-service', because: /pg1/ },
  {
    name: 'deleted, still stopping',
    situation: withSwarm(deleted(pair), { services: [], tasks: [STOPPING] }),
    rule: 'delete-await-stop',
    because: /^pgswarm-orders-pg1 is stopping on n1$/,
  },
  {
    name: 'deleted, on a node that is down',
    situation: withSwarm(deleted(pair), {
      services: [],
      tasks: [STOPPING],
      nodes: pair.observation.swarm!.nodes.map((node) => ({ ...node, state: 'down' })),
    }),
    rule: 'delete-await-stop',
    because:
      /^could not stop pgswarm-orders-pg1 because n1 is down\. .* docker node rm --force n1$/,
  },
  {
    name: 'deleted with its volumes while a node is down',
    situation: withNodeDown(withSwarm(deleted(pair, true), { services: [] }), 'n1'),
    rule: 'delete-volumes',
    because: /whose node is down.*run: pgswarm delete orders$/,
  },
  {
    name: 'retained volumes while a node is down',
    situation: withNodeDown(withReport(fresh('both'), 'pg1', null), 'n1'),
    rule: 'await-servers',
    because: /remove it from the cluster file/,
  },
  {
    name: "the node of a promotion's target is down",
    situation: withNodeDown(withReport(promoting, 'pg2', null), 'n2'),
    rule: 'promotion-await',
    because: /--accept-data-loss --primary-is-dead$/,
  },
  {
    name: 'deleted with its volumes',
    situation: withSwarm(deleted(pair, true), { services: [] }),
    rule: 'delete-volumes',
  },
  ...(
    [
      [59, 'delete-volumes'],
      [61, 'delete-volumes-expired'],
    ] as const
  ).map(([minutes, rule]) => {
    const situation = withSwarm(deleted(pair, true), { services: [] });
    const requestedAt = new Date(Date.parse(situation.now) - minutes * 60_000).toISOString();
    const record = { ...situation.record, deletion: { removeVolumes: true, requestedAt } };
    return {
      name: `deleted with its volumes ${minutes} minutes ago`,
      situation: { ...situation, record },
      rule,
    };
  }),
  {
    name: 'deleted, only the network is left',
    situation: withSwarm(deleted(pair), { services: [] }),
    rule: 'delete-network',
  },
  {
    name: 'deleted, only secrets are left',
    situation: withSwarm(deleted(pair), { services: [], networks: [] }),
    rule: 'delete-secrets',
  },
  {
    name: 'deleted, nothing is left',
    situation: withSwarm(deleted(pair), { services: [], networks: [], secrets: [] }),
    rule: 'delete-records',
  },
  {
    name: 'the initial database does not exist yet',
    situation: withReport(pair, 'pg1', { postgres: { ...primaryOf(pair), isProvided: false } }),
    rule: 'await-database',
    because: /^pg1 is creating the database app and its owner app$/,
  },
  {
    name: 'an image with another collation library',
    situation: withReport(pair, 'pg1', {
      contents: {
        ...NO_CONTENTS,
        collations: [
          {
            database: 'shop',
            changed: [{ collation: null, recorded: '1', actual: '2' }],
            indexes: { count: 1, names: ['public.item_name'] },
          },
        ],
      },
    }),
    rule: 'collations-differ',
    because: /REINDEX INDEX CONCURRENTLY public\.item_name; ALTER DATABASE shop REFRESH/,
  },
  ...(['indexes', 'columns'] as const).map((kind) => {
    const none = { count: 0, names: [] };
    const outdated = { indexes: none, columns: none, [kind]: { count: 1, names: ['app: words'] } };
    return {
      name: `${kind} from before a major upgrade`,
      situation: withReport(pair, 'pg1', { contents: { ...NO_CONTENTS, outdated } }),
      rule: `${kind}-outdated`,
      because: /can miss rows.*\(app: words\)/,
    };
  }),
  {
    name: 'an extension of the spec is not in the image',
    situation: withReport(withMaps, 'pg1', {
      declared: { isDone: true, problem: 'create extension "postgis"', passwordsChanged: [] },
    }),
    rule: 'databases-differ',
    because: /^reconciliation failed on pg1: create extension "postgis"$/,
  },
  {
    name: 'the primary has not reconciled a new database yet',
    situation: withReport(withMaps, 'pg1', {
      declared: { isDone: false, problem: null, passwordsChanged: [] },
    }),
    rule: 'databases-differ',
    because: /^pg1 is reconciling roles and databases$/,
  },
  {
    name: 'the primary reports that a declared database was dropped',
    situation: withReport(withMaps, 'pg1', {
      declared: {
        isDone: true,
        problem: null,
        passwordsChanged: [],
        missingDatabases: [{ name: 'maps' }],
      },
    }),
    rule: 'databases-record',
    because: /^database maps was dropped or renamed/,
  },
  {
    name: 'a new primary has not checked a missing database yet',
    situation: withState(pair, { missingDatabases: [{ name: 'app', dropLsn: '0/30' }] }),
    rule: 'databases-missing',
    because: /^database app was dropped or renamed\. To recover it .* --time TIME /,
  },
  {
    name: 'all declared databases exist',
    situation: withReport(withMaps, 'pg1', {
      declared: { isDone: true, problem: null, passwordsChanged: [] },
    }),
    rule: 'steady',
  },
  {
    name: 'a subscription hits a duplicate key',
    situation: withReport(withSales, 'pg1', logicalOf('duplicate key')),
    rule: 'replication-of-tables',
    because: /^subscription sales is stalled: duplicate key$/,
  },
  {
    name: 'the primary has not reconciled a new subscription yet',
    situation: withReport(withSales, 'pg1', logicalOf(null, false)),
    rule: 'replication-of-tables',
    because: /^pg1 is reconciling publications and subscriptions$/,
  },
  {
    name: 'the slot of a removed subscription cannot be dropped',
    situation: withReport(pair, 'pg1', {
      logical: { isDone: true, problem: 'dropping the subscription sales', subscriptions: [] },
    }),
    rule: 'replication-of-tables',
    because: /dropping the subscription sales$/,
  },
  {
    name: 'a failover lost changes that the publisher will not resend',
    situation: withReport(
      withState(withSales, { losses: [{ ...SALES_LOST, subscriptions: [SALES_OID] }] }),
      'pg1',
      logicalOf(null),
    ),
    rule: 'replication-of-tables',
    because:
      /^subscription sales may be missing changes: changes that pg2 had acknowledged .* may have been lost .* cannot be verified until pg2 rejoins.* connect to database app, run `ALTER SUBSCRIPTION "sales" DISABLE`, truncate the tables, and then run `DROP SUBSCRIPTION "sales"`\./,
  },
  {
    name: 'the tables of a subscription were copied again after a loss',
    situation: withReport(
      withState(withSales, { losses: [{ ...SALES_LOST, subscriptions: [SALES_OID - 1] }] }),
      'pg1',
      logicalOf(null),
    ),
    rule: 'steady',
  },
  {
    name: 'all declared subscriptions are replicating',
    situation: withReport(withSales, 'pg1', logicalOf(null)),
    rule: 'steady',
  },
  {
    name: 'a logical slot retains excessive WAL on a former primary',
    situation: withReport(pair, 'pg2', {
      dataVolume: { sizeBytes: 1e10, freeBytes: 5e9, fullInMs: null, stage: 'ample' },
      contents: {
        ...NO_CONTENTS,
        slots: [{ name: 'feed', active: false, keptBytes: 2 * 1024 ** 3 }],
      },
    }),
    rule: 'slot-left',
    because: /^pg2 is retaining 2GB of WAL for the inactive logical replication slot feed/,
  },
  {
    name: 'a phase of a later version',
    situation: withState(promoting, {
      change: { ...promoting.state!.change!, phase: 'draining' as 'stopping' },
    }),
    rule: 'change-unknown',
    because:
      /^this operator cannot continue the switchover from pg1 \(phase draining\), which was started by a newer pgswarm version/,
  },
  { name: 'a healthy pair', situation: pair, rule: 'steady' },
];

/** The beginnings of the IDs of the rules that are tested in separate files. */
const ELSEWHERE = [
  ...['major-', 'indexes-uninspected', 'record-version', 'record-earlier-upgrades'],
  ...['image-check-', 'settings-', 'image-unsuitable', 'image-changes-collations'],
  ...[
    'cutover-',
    'import-',
    'databases-adopt',
    'rollback-',
    'sync-',
    'endpoint-',
    'keys-',
    'secrets-remove',
  ],
  ...['failover-', 'promotion-expired', 'primary-position-store', 'subscriber-standbys-store'],
  ...['override-over', 'primary-diverged', 'promotion-terms-over', 'contract-'],
  ...['record-timeline', 'record-loss', 'record-no-loss', 'note-interruption'],
  ...['checkpoint-stalled', 'primary-fenced', 'fenced-server', 'restart-', 'reclone-', 'update-'],
  ...['certificate-', 'storage-', 'archive-disk-', 'member', 'node-differs', 'volume-full'],
];

function withNodeDown(situation: ClusterSnapshot, name: string): ClusterSnapshot {
  return withSwarm(situation, {
    nodes: situation.observation.swarm!.nodes.map((node) =>
      node.hostname === name ? { ...node, state: 'down' } : node,
    ),
  });
}

describe('decide', () => {
  for (const { name, situation, rule, because } of CASES) {
    it(`${rule}: ${name}`, () => {
      const decision = decide(situation);
      expect(decision.rule, decision.because).to.equal(rule);
      if (because !== undefined) expect(decision.because).to.match(because);
    });
  }

  it('does not claim that a backup has not started if its server is not reporting', () => {
    const later = { ...withState(pair, { backup: TAKING }), nowMs: pair.nowMs + 60_000 };
    const { findings } = decide(withReport(later, 'pg1', {}));
    expect(findings.find(({ rule }) => rule === 'backup-waits')?.because).to.include(
      'progress is unknown because the server is not reporting',
    );
  });

  it('has a case for every rule, and unique rule IDs', () => {
    const ids = RULES.map(({ id }) => id);
    expect(new Set(ids).size).to.equal(ids.length);
    const own = ids.filter((id) => !ELSEWHERE.some((start) => id.startsWith(start)));
    const missing = own.filter((id) => !CASES.some(({ rule }) => rule === id));
    expect(missing).to.deep.equal([]);
  });

  it("reports a waiting rule's condition even if another rule acts", () => {
    const [pg1] = pair.record.spec.servers;
    const pg2 = { name: 'pg2', node: { hostname: 'n9' }, port: 5432 };
    const lost = withSwarm(withSpec(pair, { servers: [pg1!, pg2] }), { services: [] });
    const { rule, findings } = decide(lost);
    expect(rule).to.equal('services-create');
    expect(findings.map(({ condition }) => condition?.reason)).to.deep.equal(['NodeUnresolved']);
  });

  it('removes volumes with any image that their node may have', () => {
    const { record } = pair;
    const spec = { ...record.spec, image: 'pgswarm:none' };
    const gone = withSwarm(deleted({ ...pair, record: { ...record, spec } }, true), {
      services: [],
    });
    const [step] = decide(gone).steps;
    const { images } = step as Extract<typeof step, { kind: 'remove-volumes' }>;
    expect(images).to.deep.equal(['pgswarm:none', ...new Set([pair.state!.image, pair.image])]);
  });

  it('retries an image pull once per operator leader and gives a hint', () => {
    const lacking = unfetched(running({ image: 'r.example.com/pg:1' }));
    const { observation, nowMs } = lacking;
    const updates = { pg2: { atMs: nowMs - 60_000, bootId: null } };
    const { rule, findings } = decide({ ...lacking, observation: { ...observation, updates } });
    expect(rule).not.to.equal('image-again');
    expect(JSON.stringify(findings)).to.include(
      'private registry, run `docker login r.example.com` and then `pgswarm install`. If you do not use a registry, run `pgswarm image load r.example.com/pg:1`',
    );
    // A registry login cannot help with an image that exists only locally.
    const local = decide(unfetched(pair));
    expect(local.rule).not.to.equal('image-again');
    expect(JSON.stringify(local.findings)).to.include(
      'to copy the image to n2, run: pgswarm image load pgswarm:',
    );
  });
});
