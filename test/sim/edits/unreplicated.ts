/** E7: only a fault or a new declared primary empties an unlogged table or abandons a logical slot. */
import { type Random } from '../kernel/random';
import { type Checker } from '../checkers/checker';
import { type WorldEvent } from '../world/journal';
import { type World } from '../world/world';

/** The last hundred seeds of every thousand have data that is not replicated. */
export const hasUnreplicatedData = (seed: number): boolean => seed % 1000 >= 900;

/** Longer than a lease, so that the replacement of the primary's container looks like a failure. */
const SLOW_START_MS = 15_000;

export function createUnreplicatedData(world: World, random: Random): void {
  const primary = world.postgresOf(world.state?.primary ?? '');
  if (primary === null) throw new Error('the cluster has no primary');
  world.containerStartMs = random.pick([0, SLOW_START_MS]);
  if (random.chance(0.5)) world.hasUnloggedTable = true;
  else {
    const slot = { name: 'cdc', failover: false, synced: false, usable: true, active: true };
    primary.logicalSlots = [{ ...slot, confirmedLsn: null }];
  }
}

export class UnreplicatedData implements Checker {
  readonly invariant = 'E7';
  /** Set once a node has been lost or a different primary has been declared. */
  isLossExpected = false;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  see(event: WorldEvent): string | null {
    if (this.isLossExpected) return null;
    if (event.kind === 'emptied') return `the unlogged rows on ${event.server} were discarded`;
    if (event.kind !== 'promoted') return null;
    const holder = this.#world
      .servers()
      .find(({ name }) => this.#world.postgresOf(name)?.logicalSlots.length !== 0);
    return holder === undefined || holder.name === event.server
      ? null
      : `${event.server} was promoted without the logical slot of ${holder.name}`;
  }
}
