/**
 * S14: a promoted standby has every change that a logical subscriber has received. The subscriber
 * is as fast as `synchronized_standby_slots` allows.
 */
import { slotName } from '../../../src/core/base/names';
import { type WorldEvent } from '../world/journal';
import { contains, positionText, type Position } from '../world/wal';
import { type World } from '../world/world';
import { type Checker } from './checker';

export class Subscribers implements Checker {
  readonly invariant = 'S14';
  readonly #world: World;
  #received: Position | null = null;

  constructor(world: World) {
    this.#world = world;
  }

  see(event: WorldEvent): string | null {
    if (event.kind === 'acknowledged') this.#send(event.server, event.at);
    if (event.kind !== 'promoted' || this.#received === null) return null;
    return contains(event.from, this.#received)
      ? null
      : `${event.server} is promoted at ${positionText(event.from)}, but a subscriber is at ${positionText(this.#received)}`;
  }

  #send(primary: string, { branch, lsn }: Position): void {
    const slots = this.#world.postgresOf(primary)?.awaitedSlots ?? null;
    if (slots === null) return;
    const awaited = this.#world.servers().filter(({ name }) => slots.includes(slotName(name)));
    const allowed = Math.min(lsn, ...awaited.map(({ end }) => end?.lsn ?? 0));
    if (allowed > (this.#received?.lsn ?? 0)) this.#received = { branch, lsn: allowed };
  }
}
