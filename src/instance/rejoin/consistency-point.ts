/**
 * Makes an idle primary write the WAL that a rewound standby is waiting for. pg_rewind takes the consistency point
 * from its source's insert position (pg_rewind.c, `perform_rewind`). If the source crashes before it has flushed
 * that far, its WAL ends earlier. The standby then streams, but accepts no connections until a client writes.
 */
import { readControlFields } from '../../adapters/postgres/control-data';
import { advanceUpstreamWal, inspectUpstream } from '../../adapters/postgres/upstream-check';
import { hasReached, positionAt } from '../../core/postgres/position';
import { type ActionDependencies } from '../action-context';
import { dataDirectory } from '../volume/volume';
import { type Worker } from '../workers/worker';

const CHECK_INTERVAL_MS = 5000;

type Context = ActionDependencies<'environment' | 'log' | 'postgres' | 'secrets' | 'state'>;

export class ConsistencyPointMonitor implements Worker {
  readonly name = 'consistency-point';
  readonly intervalMs = CHECK_INTERVAL_MS;
  readonly #context: Context;
  /** A primary normally flushes the missing WAL within a moment, so the first observation does not count. */
  #wasBehind = false;

  constructor(context: Context) {
    this.#context = context;
  }

  isEnabled(): boolean {
    const { postgres, state } = this.#context;
    const isStandby = state.values.assignment?.task.kind === 'standby';
    return isStandby && postgres.report.state === 'starting' && !postgres.lacksWal;
  }

  async run(): Promise<void> {
    const { environment, log, secrets, state } = this.#context;
    const { upstream } = state.values;
    const wasBehind = this.#wasBehind;
    this.#wasBehind = false;
    const { backupEndLsn, minRecoveryTimeline } = await readControlFields(
      dataDirectory(environment.dataVolume),
      environment.binDirectory,
    );
    if (upstream === null || backupEndLsn === '0/0') return;
    const needed = positionAt({ timeline: Number(minRecoveryTimeline) }, backupEndLsn);
    const source = await inspectUpstream(upstream, secrets.replication);
    if (source.timeline !== needed.timeline) return;
    if (hasReached(source, needed, { diverged: true, unknown: true })) return;
    this.#wasBehind = !wasBehind;
    if (!wasBehind) return;
    log.info('Requesting the WAL that completes the rewind from the idle primary', {
      upstream: upstream.server,
      lsn: backupEndLsn,
    });
    await advanceUpstreamWal(upstream, secrets.replication);
  }
}
