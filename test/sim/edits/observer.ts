/** Records what the operator does for an edit, and checks that the durability is not lowered (E2). */
import { type RuleFinding } from '../../../src/core/reconcile/decide';
import { type ReconciliationPlan } from '../../../src/core/reconcile/plan/forecast';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type Spec } from '../../../src/core/model/spec/spec';
import { type Checker } from '../checkers/checker';
import { type WorldEvent } from '../world/journal';
import { type World } from '../world/world';

export const SWITCHOVER = 'switch over';
const PLANNED: Readonly<Record<string, RegExp>> = {
  clone: /^clone (\w+) /,
  restart: /^restart PostgreSQL on (\w+)$/,
  replace: /^update the service pgswarm-orders-(pg\d):/,
};

/** Lists a plan's switchovers, clones and restarts in the form of `EditObserver.work`. */
export const listPlannedWork = ({ lines }: ReconciliationPlan): readonly string[] =>
  lines
    .flatMap(({ rule, text }) => [
      ...(rule === 'switchover-stop' ? [SWITCHOVER] : []),
      ...Object.entries(PLANNED).flatMap(([verb, pattern]) =>
        (pattern.exec(text) ?? []).slice(1).map((server) => `${verb} ${server}`),
      ),
    ])
    .toSorted();

const countRequired = ({ replication: { synchronous } }: Spec): number =>
  synchronous?.durability === 'required' ? synchronous.number : 0;

const describe = (findings: readonly RuleFinding[]): string =>
  findings.map(({ because }) => because).join();

export class EditObserver implements Checker {
  readonly invariant = 'E2';
  /** The input of the last decision, and the problems that it found. */
  situation: ClusterSnapshot | null = null;
  findings: readonly RuleFinding[] = [];
  lastStepAtMs = 0;
  readonly #world: World;
  #work: string[] = [];
  #required = 0;
  #lastCommitAtMs = 0;
  #longestPauseMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Starts counting. `specs` are the files that have been or will be applied. */
  begin(specs: readonly Spec[]): void {
    this.#work = [];
    this.#required = Math.min(...specs.map(countRequired));
    this.#lastCommitAtMs = this.#world.scheduler.nowMs;
    this.#longestPauseMs = 0;
  }

  get work(): readonly string[] {
    return this.#work.toSorted();
  }

  get longestPauseMs(): number {
    return Math.max(this.#longestPauseMs, this.#world.scheduler.nowMs - this.#lastCommitAtMs);
  }

  see(event: WorldEvent, atMs: number): string | null {
    if (event.kind === 'acknowledged') {
      this.#longestPauseMs = this.longestPauseMs;
      this.#lastCommitAtMs = atMs;
    }
    if (event.kind === 'cloned') this.#work.push(`clone ${event.server}`);
    if (event.kind === 'restarted') this.#work.push(`restart ${event.server}`);
    if (event.kind === 'updated') this.#work.push(`replace ${event.server}`);
    if (event.kind === 'decided') {
      const { findings, steps } = event.decision;
      const hasProgressed = describe(findings) !== describe(this.findings);
      if (steps.length > 0 || hasProgressed) this.lastStepAtMs = atMs;
      this.situation = event.situation;
      this.findings = findings;
    }
    if (event.kind !== 'state') return null;
    const { before, after } = event;
    if (after.change?.phase === 'stopping' && before?.change?.phase !== 'stopping') {
      this.#work.push(SWITCHOVER);
    }
    const number = after.sync.wanted?.number ?? 0;
    return number < this.#required
      ? `commits wait for ${number} standbys, but every file requires ${this.#required}`
      : null;
  }
}
