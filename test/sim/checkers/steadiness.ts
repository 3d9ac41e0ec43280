/**
 * L2: a healthy primary is not stopped by CPU starvation, or by the loss of one of two standbys
 * while there is no operator leader.
 */
import { type WorldEvent } from '../world/journal';
import { type Checker, type Truth } from './checker';

export class Steadiness implements Checker {
  readonly invariant = 'L2';
  readonly #truth: Pick<Truth, 'state'>;

  constructor(truth: Pick<Truth, 'state'>) {
    this.#truth = truth;
  }

  see(happening: WorldEvent): string | null {
    if (happening.kind !== 'not-writable') return null;
    return happening.server === this.#truth.state?.primary
      ? `${happening.server} was stopped although it was healthy`
      : null;
  }
}
