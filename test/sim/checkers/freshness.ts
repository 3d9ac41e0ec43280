/**
 * S7: decisions never rely on stale observations. A new primary is chosen only from reports that
 * were created after the role change began, regardless of when they arrived.
 */
import { type Report } from '../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type RoleChange } from '../../../src/core/model/state';
import { type WorldEvent } from '../world/journal';
import { type Checker } from './checker';

export class Freshness implements Checker {
  readonly invariant = 'S7';
  /** The creation time of each report. */
  readonly #madeAtMs = new Map<string, number>();
  /** The current phase of the role change, and when it was recorded. */
  #phase: { readonly id: string | null; readonly sinceMs: number } = { id: null, sinceMs: 0 };

  see(happening: WorldEvent, atMs: number): string | null {
    switch (happening.kind) {
      case 'reported':
        this.#madeAtMs.set(keyOf(happening.report), atMs);
        return null;
      case 'state': {
        const id = phaseOf(happening.after.change);
        if (id !== this.#phase.id) this.#phase = { id, sinceMs: atMs };
        return null;
      }
      case 'decided': {
        const named = newPrimary(happening);
        return named === null ? null : this.#named(named, happening);
      }
      default:
        return null;
    }
  }

  #named(
    primary: string,
    { situation, decision }: Extract<WorldEvent, { kind: 'decided' }>,
  ): string | null {
    const { id, sinceMs } = this.#phase;
    // Decisions based on an outdated state record are harmless, because their writes fail.
    if (id === null || id !== phaseOf(situation.state?.change ?? null)) return null;
    // On shared storage, the target has no WAL position of its own that could be stale.
    const isShared = situation.record.spec.sharedStorage !== undefined;
    if (isShared && situation.state?.change?.kind === 'switchover') return null;
    const madeAtMs = this.#ageOf(situation, primary);
    if (madeAtMs >= sinceMs) return null;
    const earlier = Math.round(sinceMs - madeAtMs);
    return `${decision.rule} chose ${primary} from a report created ${earlier} ms before the phase began`;
  }

  #ageOf({ observation }: ClusterSnapshot, server: string): number {
    const report = observation.reports[server]?.report;
    return report === undefined ? -Infinity : (this.#madeAtMs.get(keyOf(report)) ?? -Infinity);
  }
}

/** Returns the primary of the new term that a decision starts, or null. */
function newPrimary({
  situation,
  decision,
}: Extract<WorldEvent, { kind: 'decided' }>): string | null {
  for (const step of decision.steps) {
    const isNamed = step.kind === 'record' && step.next.term !== situation.state?.term;
    if (isNamed && situation.state !== null) return step.next.primary;
  }
  return null;
}

const phaseOf = (change: RoleChange | null): string | null =>
  change === null ? null : `${change.id} ${change.phase}`;

const keyOf = ({ bootId, sequence }: Report): string => `${bootId} ${String(sequence)}`;
