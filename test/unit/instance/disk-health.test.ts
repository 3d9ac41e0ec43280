import { execFileSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, rmSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { createWriteProbe, type WriteProbe } from '../../../src/adapters/write-probe';
import { decide } from '../../../src/core/reconcile/decide';
import { evaluateFailoverCandidates } from '../../../src/core/availability/failover/candidates';
import { collectClusterSamples } from '../../../src/core/reporting/metrics/cluster';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { checkSpecValueRanges } from '../../../src/core/reconcile/cluster-file/bounds';
import { applySpecDefaults } from '../../../src/core/reconcile/cluster-file/defaults';
import { readSpecDraft } from '../../../src/core/model/spec/draft';
import { buildClusterStatus, type ClusterStatus } from '../../../src/core/reporting/status';
import { type DiskHealth } from '../../../src/core/model/types/storage';
import { DiskHealthMonitor } from '../../../src/instance/volume/disk-health-monitor';
import { document } from '../../support/documents';
import { running, spec, withReport } from '../../support/world';

const OK: DiskHealth = { state: 'ok', stateAgeMs: 60_000 };
const stalled = (stateAgeMs: number): DiskHealth => ({ state: 'stalled', stateAgeMs });
const failing = (stateAgeMs: number): DiskHealth => ({
  state: 'failing',
  stateAgeMs,
  error: 'EIO',
});

function pair(primary: DiskHealth, standby: DiskHealth | null, delayMs = 0): ClusterSnapshot {
  const cluster = running({ failover: { ...spec().failover, mode: 'automatic', delayMs } });
  const changed = withReport(cluster, 'pg1', { dataDisk: primary });
  return standby === null ? changed : withReport(changed, 'pg2', { dataDisk: standby });
}

const statusOf = (snapshot: ClusterSnapshot): ClusterStatus =>
  buildClusterStatus(buildClusterView(snapshot, snapshot.state!), decide(snapshot));
const condition = ({ conditions }: ClusterStatus, wanted: string): unknown =>
  conditions.find(({ type }) => type === wanted);
const metric = (status: ClusterStatus, wanted: string): readonly number[] =>
  collectClusterSamples(status)
    .filter(({ name }) => name === wanted)
    .map(({ value }) => value);

describe('failover for a disk fault', () => {
  const cases: readonly (readonly [string, Parameters<typeof pair>, boolean])[] = [
    ['just before the timeout', [stalled(14_999), OK], false],
    ['at the timeout', [stalled(15_000), OK], true],
    ['during failover.delay', [stalled(19_999), OK, 5000], false],
    ["if the standby's disk is unknown", [stalled(60_000), null], false],
    [
      "if the standby's disk has just recovered",
      [stalled(60_000), { ...OK, stateAgeMs: 14_999 }],
      false,
    ],
    ['for brief errors on an asynchronous primary', [failing(9999), OK], false],
    ['for lasting errors on an asynchronous primary', [failing(10_000), OK], true],
    ["if the standby's disk also fails", [failing(60_000), failing(0)], false],
  ];
  for (const [title, disks, starts] of cases) {
    it(`${starts ? 'starts' : 'does not start'} ${title}`, () => {
      expect(decide(pair(...disks)).rule).to.equal(
        starts ? 'failover-begin' : 'primary-disk-fault',
      );
    });
  }

  it('validates the timeout and converts it', () => {
    const files = ['0s', '9s', '15s', '1m'].map((diskTimeout) =>
      document({ failover: { diskTimeout } }),
    );
    expect(
      files.map((file) => checkSpecValueRanges(readSpecDraft(file.spec)).length),
    ).to.deep.equal([0, 1, 0, 0]);
    expect(files.map((file) => applySpecDefaults(file).failover.diskTimeoutMs)).to.deep.equal([
      0, 9000, 15_000, 60_000,
    ]);
  });
});

describe('the status during a disk fault', () => {
  it('shows a stalled primary as unavailable, and omits the metric of an unknown disk', () => {
    const status = statusOf(pair(stalled(6000), null));
    expect(status.phase).to.equal('Unavailable');
    expect(condition(status, 'Ready')).to.include({
      reason: 'WritesBlocked',
      message:
        'the data disk of pg1 on n1 has stalled; a failover will start if the fault persists for 15s',
    });
    expect(metric(status, 'pgswarm_server_data_disk_healthy')).to.deep.equal([0]);
    expect(metric(status, 'pgswarm_cluster_primary_up')).to.deep.equal([0]);
  });

  it("names a standby's disk and excludes the standby from promotion", () => {
    const snapshot = pair(OK, failing(0));
    const status = statusOf(snapshot);
    const because = 'the data disk of pg2 on n2 is returning errors (EIO)';
    expect(status.servers[1]).to.include({ state: 'data disk failing', eligible: false, because });
    expect(condition(status, 'Ready')).to.include({ status: 'True' });
    expect(condition(status, 'DataVolume')).to.include({ reason: 'DiskFailing', message: because });
    expect(
      evaluateFailoverCandidates(buildClusterView(snapshot, snapshot.state!)).eligible,
    ).to.deep.equal([]);
  });

  it('explains that a single server cannot be replaced', () => {
    const single = running({ servers: spec().servers.slice(0, 1) });
    expect(decide(withReport(single, 'pg1', { dataDisk: stalled(60_000) })).because).to.include(
      'the cluster has no standby',
    );
  });
});

describe('the disk health monitor', () => {
  const monitorWith = (probe: WriteProbe): DiskHealthMonitor =>
    new DiskHealthMonitor({
      probe,
      postgres: () => ({ state: 'unknown' }),
      log: createLogger({ silent: true }),
      onChange: () => undefined,
    });

  afterEach(() => sinon.restore());

  for (const [codes, state] of [
    [['ENOSPC'], 'ok'],
    [['EIO', 'EIO'], 'ok'],
    [['EIO', 'EROFS', 'EROFS'], 'failing'],
    [['EMFILE'], undefined],
  ] as const) {
    it(`reports ${state ?? 'no state'} after ${codes.join(', ')}`, async () => {
      const errors = codes.map((code) => ({ code, message: code }));
      const monitor = monitorWith(() => Promise.resolve(errors.shift() ?? null));
      const [result] = await Promise.allSettled([monitor.run()]);
      expect(result.status).to.equal(state === 'ok' ? 'fulfilled' : 'rejected');
      expect(monitor.report().dataDisk?.state).to.equal(state);
    });
  }

  it('does not count time during which the process could not run', () => {
    const clock = sinon.useFakeTimers({ toFake: ['setInterval'] });
    let pausedMs = 0;
    sinon.stub(performance, 'now').callsFake(() => clock.now + pausedMs);
    const monitor = monitorWith(() => new Promise(() => undefined));
    void monitor.run();
    pausedMs = 60_000;
    clock.tick(4000);
    expect(monitor.report()).to.deep.equal({});
    clock.tick(500);
    expect(monitor.report()).to.deep.equal({ dataDisk: stalled(5000) });
  });
});

describe('the write probe', () => {
  let directory: string;

  before(() => (directory = mkdtempSync(join(tmpdir(), 'pgswarm-probe-'))));
  after(() => rmSync(directory, { recursive: true }));

  it("completes while libuv's thread pool is exhausted", async () => {
    const fifo = join(directory, 'fifo');
    execFileSync('mkfifo', [fifo]);
    const blocked = Array.from({ length: 64 }, () => open(fifo, 'r'));
    try {
      const probe = createWriteProbe(join(directory, 'probe'));
      expect([await probe(), await probe()]).to.deep.equal([null, null]);
      expect(statSync(join(directory, 'probe')).size).to.equal(4096);
    } finally {
      const writer = openSync(fifo, 'r+');
      for (const file of await Promise.all(blocked)) await file.close();
      closeSync(writer);
    }
  });

  it('returns the error code', async () => {
    expect(await createWriteProbe(directory)()).to.include({ code: 'EISDIR' });
  });
});
