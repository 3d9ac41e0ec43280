/** Schedules periodic queries, which also run soon after each start or promotion. */
import { type PostgresReport } from '../../core/model/protocol';

export class RoleSchedule {
  readonly #postgres: { readonly report: PostgresReport };
  readonly #initialDelayMs: number;
  #role: PostgresReport['state'] = 'stopped';
  #dueAtMs = 0;

  /** The initial delay lets more urgent work finish first. */
  constructor(postgres: { readonly report: PostgresReport }, initialDelayMs: number) {
    this.#postgres = postgres;
    this.#initialDelayMs = initialDelayMs;
  }

  get role(): PostgresReport['state'] {
    return this.#role;
  }

  /** Whether PostgreSQL accepts queries. Call this regularly, because it notices changes of role. */
  isOpen(): boolean {
    const { report } = this.#postgres;
    if (report.state !== this.#role) {
      this.#role = report.state;
      this.dueIn(this.#initialDelayMs);
    }
    return report.state === 'primary' || (report.state === 'standby' && report.isWarm !== true);
  }

  isDue(): boolean {
    return performance.now() >= this.#dueAtMs;
  }

  dueIn(delayMs: number): void {
    this.#dueAtMs = performance.now() + delayMs;
  }
}
