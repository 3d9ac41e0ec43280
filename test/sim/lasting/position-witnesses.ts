/**
 * Tracks whether any running process has seen the primary's WAL position. If none has, the lag of an
 * asynchronous standby is unknown, and its promotion needs the administrator's consent.
 */
import { type World } from '../world/world';

export class PositionWitnesses {
  /** Whether the primary has created a report since the current operator leader took over. */
  #hasPrimaryReported = false;
  /** The servers on which PostgreSQL has been down since the last acknowledged commit. */
  readonly #restarted = new Set<string>();

  constructor(world: World) {
    world.listen((event) => {
      if (event.kind === 'acknowledged') this.#restarted.clear();
      if (event.kind === 'state' && event.before?.leaderEpoch !== event.after.leaderEpoch) {
        this.#hasPrimaryReported = false;
      }
      if (event.kind !== 'reported') return;
      const { server, postgres } = event.report;
      if (server === world.state?.primary) this.#hasPrimaryReported = true;
      if (postgres.state === 'stopped') this.#restarted.add(server);
    });
  }

  /** Whether the leader or one of these standbys can know the position. */
  exist(standbys: readonly string[]): boolean {
    return this.#hasPrimaryReported || standbys.some((name) => !this.#restarted.has(name));
  }
}
