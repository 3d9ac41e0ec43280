/**
 * S5: a server is never promoted with a different system identifier, a diverged timeline or an
 * unknown position, and a standby never streams from a different timeline history.
 */
import { hasDelayedReplay } from '../../../src/core/model/delayed-standby';
import { type WorldEvent } from '../world/journal';
import { contains, positionText, type Branch, type Position } from '../world/wal';
import { type Checker, type Truth } from './checker';

export class Fitness implements Checker {
  readonly invariant = 'S5';
  readonly #truth: Truth;
  /**
   * The WAL branch of the most recent recorded primary, preceded by those of its predecessors until it has
   * acknowledged a commit. Until then, a failed promotion can return to the former primary.
   */
  #branches: readonly Branch[] = [];

  #isForced = false;

  constructor(truth: Truth) {
    this.#truth = truth;
  }

  see(happening: WorldEvent): string | null {
    switch (happening.kind) {
      case 'writable': {
        const { server } = happening;
        const branch = server === this.#truth.state?.primary ? this.#branchOf(server) : null;
        if (branch !== null) this.#branches = [...this.#branches, branch];
        return null;
      }
      case 'acknowledged': {
        const { branch } = happening.at;
        if (branch === this.#branches.at(-1)) this.#branches = [branch];
        return null;
      }
      case 'state': {
        const { before, after } = happening;
        if (before?.term !== after.term) this.#isForced = before?.request?.acceptsLoss === true;
        return null;
      }
      case 'promoted':
        return this.#promoted(happening.server, happening.from);
      case 'corrupted': {
        const { server, had, got } = happening;
        return `${server} is at ${positionText(had)} but streams ${positionText(got)} from a different timeline history`;
      }
      case 'decided':
        return unfitlyNamed(happening);
      default:
        return null;
    }
  }

  #branchOf(server: string): Branch | null {
    // A server that has moved leaves a volume of the same name on its former node.
    const volumes = this.#truth.servers().filter(({ name }) => name === server);
    return (
      (volumes.find(({ canAcknowledge }) => canAcknowledge) ?? volumes[0])?.end?.branch ?? null
    );
  }

  #promoted(server: string, from: Position): string | null {
    const { state } = this.#truth;
    const { systemIdentifier } = from.branch;
    if (systemIdentifier !== state?.systemIdentifier) {
      return `${server} is promoted with the system identifier ${systemIdentifier}, not ${String(state?.systemIdentifier)}`;
    }
    const isPart =
      this.#branches.length === 0 ||
      this.#branches.some((branch) => contains({ branch, lsn: Infinity }, from));
    return isPart || this.#isForced
      ? null
      : `${server} is promoted at ${positionText(from)}, which the primary never had`;
  }
}

/** A server chosen as primary must have reported the end of its WAL, and must not be delayed. */
function unfitlyNamed({
  situation,
  decision,
}: Extract<WorldEvent, { kind: 'decided' }>): string | null {
  for (const step of decision.steps) {
    if (step.kind !== 'record' || situation.state === null) continue;
    const { term, primary } = step.next;
    if (term === situation.state.term || situation.state.term === 0 || primary === null) continue;
    if (situation.record.spec.sharedStorage !== undefined) continue;
    const postgres = situation.observation.reports[primary]?.report.postgres;
    const isMeasured = situation.observation.reports[primary]?.report.walEndLsn !== undefined;
    if (postgres?.state !== 'standby' && !isMeasured) {
      return `${decision.rule} chose ${primary}, which is ${postgres?.state ?? 'unknown'}`;
    }
    // A synchronous standby becomes delayed only after another has taken its place.
    if (
      situation.state.sync.wanted?.names.includes(primary) !== true &&
      situation.record.spec.servers.some((each) => each.name === primary && hasDelayedReplay(each))
    ) {
      return `${decision.rule} chose ${primary}, which is a delayed standby`;
    }
  }
  return null;
}
