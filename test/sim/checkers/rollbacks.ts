/** Invariants for rollbacks of the store or of a data volume. */
import { type WorldEvent } from '../world/journal';
import { contains, positionText, type Position } from '../world/wal';
import { type Checker, type Truth } from './checker';

/** R1: the operator never detects a rollback that did not happen. */
export class NoFalseRollback implements Checker {
  readonly invariant = 'R1';

  see(happening: WorldEvent): string | null {
    const event = happening.kind === 'state' ? happening.after.events.at(-1) : undefined;
    return event?.rule.startsWith('rollback-') === true ? event.message : null;
  }
}

/** R2: every server keeps the WAL that it had at the time of the rollback until a user decides. */
export class DataOutranksRecord implements Checker {
  readonly invariant = 'R2';
  readonly #truth: Truth;
  readonly #protected: ReadonlyMap<string, Position>;

  constructor(truth: Truth, positions: ReadonlyMap<string, Position>) {
    this.#truth = truth;
    this.#protected = positions;
  }

  see(): string | null {
    for (const { name, end } of this.#truth.servers()) {
      const had = this.#protected.get(name);
      if (had === undefined || (end !== null && contains(end, had))) continue;
      return `${name} no longer has its WAL up to ${positionText(had)}`;
    }
    return null;
  }
}
