/**
 * S16: no acknowledged commit is lost, unless a user accepted that or the file asks for asynchronous
 * replication. Unlike S3, this does not depend on the guarantee in the state record.
 */
import { type WorldEvent } from '../world/journal';
import { contains, positionText, type Branch, type Position } from '../world/wal';
import { type Checker } from './checker';

type Event<Kind> = Extract<WorldEvent, { kind: Kind }>;

export class NoLoss implements Checker {
  readonly invariant = 'S16';
  readonly #ends = new Map<Branch, number>();
  /** The branches whose further commits a user gave up. A thawed primary can still add some. */
  readonly #givenUp = new Set<Branch>();
  /** The point at which each replaced branch was left. */
  readonly #forks = new Map<Branch, Position>();
  #mayLose = false;

  see(event: WorldEvent): string | null {
    if (event.kind === 'decided') this.#decided(event);
    if (event.kind === 'acknowledged') return this.#acknowledged(event);
    return event.kind === 'promoted' ? this.#promoted(event) : null;
  }

  #decided({ situation: { state, record }, decision }: Event<'decided'>): void {
    if (state?.primary == null) return;
    const isNewTerm = decision.steps.some(
      (step) => step.kind === 'record' && step.next.term > state.term,
    );
    const { replication, sharedStorage } = record.spec;
    const isAsynchronous =
      replication.isAsynchronous === true ||
      (replication.synchronous === null && !state.usesDefaultDurability);
    // S8 covers shared storage.
    const isExempt = isAsynchronous || sharedStorage !== undefined;
    const isAccepted = state.request?.acceptsLoss === true || state.rollback !== null;
    this.#mayLose ||= isNewTerm && (isExempt || isAccepted);
  }

  #acknowledged({ server, at, isLocal }: Event<'acknowledged'>): string | null {
    if (isLocal === true || this.#givenUp.has(at.branch)) return null;
    this.#ends.set(at.branch, Math.max(at.lsn, this.#ends.get(at.branch) ?? 0));
    const fork = this.#forks.get(at.branch);
    return fork === undefined || contains(fork, at)
      ? null
      : `${server} acknowledged ${positionText(at)} after it was replaced at ${positionText(fork)}`;
  }

  #promoted({ server, from }: Event<'promoted'>): string | null {
    const ends = [...this.#ends].map(([branch, lsn]) => ({ branch, lsn }));
    const lost = ends.filter((at) => !contains(from, at));
    if (!this.#mayLose) {
      this.#forks.set(from.branch, from);
      return lost.length === 0
        ? null
        : `${server} is promoted at ${positionText(from)} without commits up to ${lost.map(positionText).join(' and ')}`;
    }
    this.#mayLose = false;
    for (const { branch } of [from, ...lost]) this.#givenUp.add(branch);
    for (const { branch } of lost) this.#ends.delete(branch);
    return null;
  }
}
