/** S12: on shared storage, a deleted copy's acknowledged commits survive, at least as saved WAL. */
import { compareLsn } from '../../../src/core/postgres/lsn';
import { type WorldEvent } from '../world/journal';
import { commonAncestor, contains, lsnText, positionText, type Position } from '../world/wal';
import { type Checker, type Truth } from './checker';

export class SavedWal implements Checker {
  readonly invariant = 'S12';
  readonly #truth: Truth;
  /** The last commit that each server acknowledged from its current copy. */
  readonly #acknowledged = new Map<string, Position>();

  constructor(truth: Truth) {
    this.#truth = truth;
  }

  see(event: WorldEvent): string | null {
    if (event.kind === 'acknowledged') this.#acknowledged.set(event.server, event.at);
    if (event.kind !== 'discarded') return null;
    const { server, savedFromLsn } = event;
    const last = this.#acknowledged.get(server);
    this.#acknowledged.delete(server);
    if (last === undefined) return null;
    const survivesWith = (end: Position): boolean =>
      contains(end, last) ||
      (savedFromLsn !== undefined &&
        compareLsn(savedFromLsn, lsnText(commonAncestor(end, last).lsn)) <= 0);
    const others = this.#truth.servers().filter(({ name }) => name !== server);
    return others.some(({ end }) => end !== null && survivesWith(end))
      ? null
      : `${server} deleted acknowledged commits up to ${positionText(last)} without saving their WAL`;
  }
}
