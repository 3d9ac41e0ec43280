/** Writes to every server that accepts writes, and checks the acknowledged rows afterwards. */
import { setTimeout as pause } from 'node:timers/promises';
import { Difference, type Life } from '../life';

const TABLE = 'acknowledged';
const WRITE_INTERVAL_MS = 100;

export class AcknowledgedRows {
  readonly #life: Life;
  readonly #firstTerm: number;
  readonly #ids: number[] = [];
  readonly #writers: readonly Promise<void>[];
  #nextId = 0;
  #isStopped = false;

  private constructor(life: Life) {
    this.#life = life;
    this.#firstTerm = life.place.status()!.term;
    this.#writers = life.wanted.servers.map(async (server) => await this.#write(server));
  }

  static async start(life: Life): Promise<AcknowledgedRows> {
    await life.sql('app', `create table ${TABLE} (id int primary key)`);
    return new AcknowledgedRows(life);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }

  /** A second writable server is detected too, because its rows do not reach the primary. */
  async check(): Promise<void> {
    const life = this.#life;
    const found = new Set((await life.sql('app', `table ${TABLE}`)).map(({ id }) => id));
    const missing = this.#ids.filter((id) => !found.has(id));
    const isReported = life.place
      .status()!
      .losses.some((loss) => loss.term >= this.#firstTerm && loss.isUnacknowledged !== true);
    life.say(`${this.#ids.length} rows were acknowledged, and ${missing.length} are missing`);
    if (this.#ids.length === 0) throw new Difference('no server accepted a write');
    if (missing.length > 0 && !isReported) {
      const text = await life.statusText();
      throw new Difference(
        `acknowledged rows were lost without a report: ${missing.join()}\n${text}`,
      );
    }
    await life.sql('app', `drop table ${TABLE}`);
  }

  async #write(server: string): Promise<void> {
    while (!this.#isStopped) {
      const { probes } = this.#life.place;
      const id = (this.#nextId += 1);
      try {
        const [role] = await probes.query(server, 'app', 'select pg_is_in_recovery() as standby');
        if (role?.['standby'] === false) {
          await probes.query(server, 'app', `insert into ${TABLE} values (${id})`);
          this.#ids.push(id);
        }
      } catch {
        // A failed write is not acknowledged, so its row may or may not exist.
      }
      await pause(WRITE_INTERVAL_MS);
    }
  }
}
