/** A primary, pg1, and its synchronous standby, pg2, under a fake operator leader. */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { slotName } from '../../../src/core/base/names';
import { type AssignedTask } from '../../../src/core/model/protocol';
import { primaryWith, settingsWith } from './assignments';
import { FakeLeader } from './fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './instance-process';
import { isPrimary, isStreaming } from './reports';

const CLUSTER = 'orders';
export const sync = { number: 1, names: ['pg2'] };
export const slots = [slotName('pg2')];

export interface SynchronousPair {
  readonly leader: FakeLeader;
  readonly pg1: InstanceProcess;
  readonly pg2: InstanceProcess;
  /** The task that is assigned to pg2. */
  readonly standby: AssignedTask;
}

/** Adds hooks to the current suite that start the pair, pass it to `onStarted`, and remove it. */
export function useSynchronousPair(onStarted: (pair: SynchronousPair) => Promise<void>): void {
  let remove: (() => Promise<void>) | undefined;

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    const root = mkdtempSync(join(tmpdir(), 'pgswarm-pair-'));
    chmodSync(root, 0o755);
    const leader = new FakeLeader(CLUSTER, randomBytes(32), settingsWith());
    const leaderPort = await leader.listen();
    const { key } = leader;
    const [pg1, pg2] = ['pg1', 'pg2'].map(
      (server) =>
        new InstanceProcess({ root, cluster: CLUSTER, server, key, leaderPort, binDirectory }),
    ) as [InstanceProcess, InstanceProcess];
    remove = async () => {
      for (const each of [pg1, pg2]) await each.die();
      leader.close();
      rmSync(root, { recursive: true, force: true });
    };
    await Promise.all([pg1.start(), pg2.start()]);
    await onStarted({ leader, pg1, pg2, standby: await replicate(leader, pg1) });
  });

  after(async () => await remove?.());
}

async function replicate(leader: FakeLeader, pg1: InstanceProcess): Promise<AssignedTask> {
  leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
  const { report } = await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
  if (report.volume.kind !== 'tagged') throw new Error('the volume was not initialised');
  const { systemIdentifier } = report.volume.tag;
  leader.assign('pg1', primaryWith({ slots }));
  await leader.until('pg1', isPrimary);
  const upstream = {
    ...{ server: 'pg1', host: '127.0.0.1', port: pg1.port },
    ...{ slot: slotName('pg2'), systemIdentifier },
  };
  leader.assign('pg2', { kind: 'clone', volumeId: 'v2', from: upstream });
  await leader.until('pg2', ({ volume }) => volume.kind === 'tagged');
  const standby = { kind: 'standby', upstream, slots: [], sync: null, restartFor: null } as const;
  leader.assign('pg2', standby);
  await leader.until('pg2', isStreaming);
  leader.assign('pg1', primaryWith({ slots, sync }));
  await leader.until(
    'pg1',
    ({ postgres }) => postgres.state === 'primary' && postgres.syncNames === 'ANY 1 ("pg2")',
  );
  return standby;
}
