import { type Random } from '../../sim/kernel/random';
import { type Life } from '../life';
import { type Model } from '../model/model';

/** A type of step. */
export interface Verb {
  /** The relative probability of this step, or 0 if it is currently impossible. */
  readonly weight: (model: Model) => number;
  /** Performs the step. All choices depend only on `random` and the current state. */
  readonly act: (life: Life, random: Random) => Promise<void>;
}

/** Enables a step only while the primary runs, and no restore is waiting to be accepted or undone. */
export const ordinarily =
  (weight: number) =>
  ({ restored, unstartable }: Model): number =>
    restored === null && unstartable === undefined ? weight : 0;

export const whileRestored =
  (weight: number) =>
  ({ restored }: Model): number =>
    restored === null ? 0 : weight;
