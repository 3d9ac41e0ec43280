/** Runs one benchmark phase: a series of switchovers with a writer and an optional load. */
import { note } from '../lab/progress';
import { pause } from '../lab/shell';
import { Writer } from '../support/writer';
import { prepareLoad, startLoad, type Load, type LoadOptions, type Place } from './load';

/** A cluster under test that supports switchovers. */
export interface Subject<T> {
  readonly name: string;
  /** A URI that always connects to the current primary. */
  readonly uri: string;
  /**
   * Performs a switchover and resolves with its details once the cluster is healthy again. `isOver`
   * resolves when the new primary acknowledges its first write.
   */
  readonly switchOver: (isOver: Promise<unknown>) => Promise<T>;
}

export interface PhaseOptions {
  /** The number of switchovers. */
  readonly n: number;
  readonly load: LoadOptions | null;
  readonly place: Place;
  /** Whether the tables for the load exist already. */
  readonly isPrepared?: boolean;
  /** How long the load runs before each switchover. */
  readonly warmUpMs?: number;
}

export interface Phase<T> {
  readonly subject: string;
  readonly load: LoadOptions | null;
  readonly changes: readonly Change<T>[];
  readonly acknowledged: number;
  /** The number of writes whose connection was lost before the response arrived. */
  readonly unknown: number;
  /** The number of acknowledged writes that are missing. This must be zero. */
  readonly lost: number;
}

export interface Change<T> {
  /** The longest interval between acknowledged writes, up to the first write on the new primary. */
  readonly gapMs: number;
  readonly detail: T;
}

/** The number of writes to wait for before each switchover and after the last switchover. */
const settleWrites = 200;

export async function runPhase<T>(subject: Subject<T>, options: PhaseOptions): Promise<Phase<T>> {
  const { load: wanted, place, n, isPrepared = false, warmUpMs = 0 } = options;
  if (wanted !== null && !isPrepared) await prepareLoad(place, subject.uri, wanted);
  const load = wanted === null ? null : await startLoad(place, subject.uri, wanted);
  const writer = new Writer(subject.uri);
  try {
    await writer.start();
    const changes: Change<T>[] = [];
    for (let left = n; left > 0; left -= 1) {
      await settle(writer, load);
      await pause(warmUpMs);
      changes.push(await measureChange(subject, writer));
      note(`${subject.name}: ${describe(changes)}`);
    }
    await writer.waitForWrites(settleWrites);
    await writer.stop();
    const { acknowledged, unknown } = writer;
    const lost = (await writer.missingOnPrimary()).length;
    return { subject: subject.name, load: wanted, changes, acknowledged, unknown, lost };
  } finally {
    await load?.stop();
    await writer.stop();
  }
}

async function settle(writer: Writer, load: Load | null): Promise<void> {
  await load?.busy();
  await writer.waitForWrites(settleWrites);
}

async function measureChange<T>(subject: Subject<T>, writer: Writer): Promise<Change<T>> {
  const sinceMs = writer.now();
  const elsewhere = writer.waitForOtherServer(writer.server);
  const [firstWrite, detail] = await Promise.all([elsewhere, subject.switchOver(elsewhere)]);
  return { gapMs: writer.longestGap(sinceMs, firstWrite.endedAtMs).durationMs, detail };
}

const describe = (changes: readonly Change<unknown>[]): string =>
  `write downtime ${changes.at(-1)?.gapMs.toFixed(0) ?? ''} ms (${changes.length})`;
