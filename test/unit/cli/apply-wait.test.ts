/** `apply --wait` returns for a new, empty cluster only once it is protected. */
import { expect } from 'chai';
import { waitUntilReady } from '../../../src/cli/wait';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { findMissingProtection } from '../../../src/core/reporting/conditions/protection';
import { errorMessage } from '../../../src/core/base/errors';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type Spec } from '../../../src/core/model/spec/spec';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { ARCHIVE, BACKUP, healthy, withReports, WORKERS } from '../../support/healthy';
import { running, spec, withReport, withState } from '../../support/world';

const { retention, schedules } = healthy().record.spec.backup;
const window = { timeline: 1, points: null, because: 'there is no backup', isDisturbed: false };
const BACKED_UP = { backups: [BACKUP], archive: ARCHIVE };

const create = (changes: Partial<Spec> = {}): ClusterSnapshot =>
  withReports(running({ backup: { retention, schedules }, ...changes }), {
    workers: WORKERS,
    archive: { ...ARCHIVE, window },
  });

async function wait(cluster: ClusterSnapshot, isNew = true): Promise<string> {
  const output = recordingOutput();
  const options = { cluster: 'orders', generation: 1, hasNewSettings: false, seconds: 1, isNew };
  return await waitUntilReady(portsOf(await world(cluster), output), options).then(
    () => output.text(),
    errorMessage,
  );
}

describe('apply --wait for a new cluster', () => {
  const READY = /^orders is ready/;
  const pair = create({ failover: { ...spec().failover, mode: 'automatic' } });

  it('waits until two nodes can restore the first backup', async () => {
    expect(await wait(pair)).to.match(/^Timed out.*the first backup is not complete/);
    const single = withReport(pair, 'pg2', BACKED_UP);
    expect(await wait(single)).to.match(/^Timed out.*a second node/);
    const archive = { ...ARCHIVE, window: { ...ARCHIVE.window!, because: 'WAL is missing' } };
    const withoutWal = withReport(single, 'pg1', { ...BACKED_UP, archive });
    expect(await wait(withoutWal)).to.match(/^Timed out.*a second node/);
    expect(await wait(withReports(pair, BACKED_UP))).to.match(READY);
  });

  it('waits until a failover is possible', () => {
    const cluster = withState(withReports(pair, BACKED_UP), { contract: null });
    expect(findMissingProtection(buildClusterView(cluster, cluster.state!))?.message).to.include(
      'a failover is not possible yet',
    );
  });

  it('fails if the first backup has failed', async () => {
    const lastBackup = { id: 'a', server: 'pg2', at: pair.now, problem: 'the disk is full' };
    expect(await wait(withState(pair, { lastBackup }))).to.match(
      /^orders: the cluster is running, but its first backup failed: the disk is full/,
    );
  });

  it('does not wait for a second node or a backup that the file rules out', async () => {
    const alone = running({
      backup: { retention, schedules },
      servers: spec().servers.slice(0, 1),
    });
    expect(await wait(withReport(alone, 'pg1', { ...BACKED_UP, workers: WORKERS }))).to.match(
      READY,
    );
    expect(await wait(create({ backup: { retention, schedules: [] } }))).to.match(READY);
  });

  it('does not wait for the backup of existing data', async () => {
    expect(await wait(pair, false)).to.match(READY);
    const lastChange = { ...pair.state!.lastChange!, kind: 'adopted' } as const;
    expect(await wait(withState(pair, { lastChange }))).to.match(READY);
  });
});
