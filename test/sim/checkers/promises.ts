/** Tracks the WAL position on each branch up to which clients were guaranteed durability. */
import { type WorldEvent } from '../world/journal';
import { contains, type Branch, type Position } from '../world/wal';
import { type Truth } from './checker';

export class Promises {
  readonly #truth: Truth;
  readonly #ends = new Map<Branch, number>();
  /**
   * Whether every acknowledged commit was guaranteed to be on a standby when the current term
   * began.
   */
  #isGuaranteed = false;
  #isLossAccepted = false;

  constructor(truth: Truth) {
    this.#truth = truth;
  }

  see(happening: WorldEvent): void {
    switch (happening.kind) {
      case 'acknowledged':
        if (happening.isLocal !== true && this.#isBinding(happening)) this.#keep(happening.at);
        return;
      case 'state': {
        const { before, after } = happening;
        if (before !== null && after.term > before.term) {
          const isAccepted = before.request?.acceptsLoss === true;
          this.#isLossAccepted = isAccepted;
          this.#isGuaranteed = before.sync.guaranteed !== null && !isAccepted;
        }
        return;
      }
      case 'promoted':
        // Stop tracking commits that the failover was allowed to lose.
        if (this.#mayLose()) this.#forget(this.#missingIn(happening.from));
        return;
      default:
        return;
    }
  }

  /** Returns the positions that must not be lost. */
  all(): readonly Position[] {
    return [...this.#ends].map(([branch, lsn]) => ({ branch, lsn }));
  }

  /** Returns the guaranteed positions that a promotion at `from` would lose. */
  brokenBy(from: Position): readonly Position[] {
    return this.#mayLose() ? [] : this.#missingIn(from);
  }

  #keep({ branch, lsn }: Position): void {
    this.#ends.set(branch, Math.max(lsn, this.#ends.get(branch) ?? 0));
  }

  #forget(positions: readonly Position[]): void {
    for (const { branch } of positions) this.#ends.delete(branch);
  }

  #missingIn(from: Position): readonly Position[] {
    return this.all().filter((at) => !contains(from, at));
  }

  #mayLose(): boolean {
    return this.#isLossAccepted || (!this.#isGuaranteed && !this.#isRequired);
  }

  get #isRequired(): boolean {
    const { spec, state } = this.#truth;
    // A higher durability applies only once the operator has recorded that it is in force.
    const { durability = spec.replication.synchronous } = state ?? {};
    return [spec.replication.synchronous, durability].every(
      (each) => each?.durability === 'required',
    );
  }

  /**
   * The state record determines whether a commit is guaranteed, and PostgreSQL's behavior is
   * checked against it. Commits of a thawed, asynchronous former primary carry no guarantee in the
   * current term.
   */
  #isBinding({ server, isSynchronous }: Extract<WorldEvent, { kind: 'acknowledged' }>): boolean {
    const state = this.#truth.state;
    const isGuaranteed = state?.primary === server && state.sync.guaranteed !== null;
    return isGuaranteed || (this.#isRequired && isSynchronous);
  }
}
