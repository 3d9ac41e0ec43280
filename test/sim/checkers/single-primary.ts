/** S1: at most one instance can acknowledge a write at any moment. */
import { type WorldEvent, type ServerTruth } from '../world/journal';
import { type Checker, type Truth } from './checker';

/**
 * The time that the watchdog needs to kill PostgreSQL after a frozen or suspended machine resumes.
 */
export const THAW_MS = 60;

export class SinglePrimary implements Checker {
  readonly invariant = 'S1';
  readonly #truth: Truth;

  constructor(truth: Truth) {
    this.#truth = truth;
  }

  see(happening: WorldEvent, atMs: number): string | null {
    const { kind } = happening;
    if (kind !== 'writable' && kind !== 'acknowledged' && kind !== 'thawed') return null;
    const able = this.#truth.servers().filter((server) => isAble(server, atMs));
    if (able.length < 2) return null;
    return `${able.map(({ name }) => name).join(' and ')} can acknowledge writes at the same time`;
  }
}

const isAble = ({ canAcknowledge, thawedAtMs }: ServerTruth, atMs: number): boolean =>
  canAcknowledge && atMs - thawedAtMs > THAW_MS;
