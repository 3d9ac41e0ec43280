/** S8: on shared storage, no acknowledged commit is lost, regardless of which server takes over. */
import { type WorldEvent } from '../world/journal';
import { contains, positionText, type Position } from '../world/wal';
import { type Checker, type Truth } from './checker';
import { THAW_MS } from './single-primary';

export class SharedData implements Checker {
  readonly invariant = 'S8';
  readonly #truth: Truth;
  #latest: Position | null = null;

  constructor(truth: Truth) {
    this.#truth = truth;
  }

  see(happening: WorldEvent, atMs: number): string | null {
    switch (happening.kind) {
      case 'acknowledged':
        if (!this.#isJustThawed(happening.server, atMs)) this.#latest = happening.at;
        return null;
      case 'promoted':
        return this.#isKeptIn(happening.from)
          ? null
          : `${happening.server} was promoted at ${positionText(happening.from)} without all acknowledged commits`;
      case 'discarded': {
        const { server } = happening;
        const others = this.#truth.servers().filter(({ name }) => name !== server);
        const isThere = others.some(({ end }) => end !== null && this.#isKeptIn(end));
        return isThere ? null : `${server} discarded the only copy of acknowledged commits`;
      }
      default:
        return null;
    }
  }

  #isKeptIn(end: Position): boolean {
    return this.#latest === null || contains(end, this.#latest);
  }

  /** A thawed server may acknowledge in-flight commits before it is stopped. */
  #isJustThawed(server: string, atMs: number): boolean {
    const thawedAtMs = this.#truth.servers().find(({ name }) => name === server)?.thawedAtMs;
    return thawedAtMs !== undefined && atMs - thawedAtMs <= THAW_MS;
  }
}
