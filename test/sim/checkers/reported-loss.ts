/** S9: an acknowledged commit never disappears without being reported as a known or unknown loss. */
import { isDataLoss, getDataLossStatus } from '../../../src/core/availability/failover/data-loss';
import { type ClusterState } from '../../../src/core/model/state';
import { type WorldEvent } from '../world/journal';
import { contains, positionText, type Branch, type Position } from '../world/wal';
import { type Checker } from './checker';

export class ReportedLoss implements Checker {
  readonly invariant = 'S9';
  /** The latest term for which each server was named primary. */
  readonly #named = new Map<string, number>();
  /** The position at which the primary of each term was promoted. */
  readonly #promoted = new Map<number, Position>();
  readonly #acknowledged = new Map<Branch, { readonly at: Position; readonly term: number }>();
  #state: ClusterState | null = null;

  see(happening: WorldEvent): string | null {
    switch (happening.kind) {
      case 'state':
        this.#state = happening.after;
        this.#named.set(happening.after.primary ?? '', happening.after.term);
        break;
      case 'promoted':
        this.#promoted.set(this.#named.get(happening.server) ?? 0, happening.from);
        break;
      case 'acknowledged':
        this.#acknowledge(happening.server, happening.at);
        break;
      default:
        return null;
    }
    return this.#state?.change === null ? this.#falseClaim(this.#state) : null;
  }

  #acknowledge(server: string, at: Position): void {
    const before = this.#acknowledged.get(at.branch);
    if (before !== undefined && before.at.lsn >= at.lsn) return;
    this.#acknowledged.set(at.branch, { at, term: this.#named.get(server) ?? 0 });
  }

  #falseClaim({ term: current, losses, lastChange }: ClusterState): string | null {
    const start = this.#promoted.get(current);
    if (start === undefined || lastChange === null) return null;
    for (const { at, term } of this.#acknowledged.values()) {
      if (term >= current || contains(start, at)) continue;
      const missing = `the commit at ${positionText(at)}, acknowledged in term ${term}, is missing`;
      if (!losses.some((loss) => loss.term >= term && isDataLoss(loss))) {
        return `${missing}, but no loss is listed`;
      }
      if (getDataLossStatus(lastChange) === 'none' && lastChange.terms?.includes(term) === true) {
        return `${missing}, but the status reports "no data lost"`;
      }
    }
    return null;
  }
}
