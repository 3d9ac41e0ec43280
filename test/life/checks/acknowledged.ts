/** Writes to every database that accepts writes, and checks the acknowledged rows afterwards. */
import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { eventually } from '../../support/eventually';
import { Difference, type Life } from '../life';
import { acceptsOwner } from './owner-login';

const TABLE = 'acknowledged';
export const CREATE_ACKNOWLEDGED = `create table ${TABLE} (id text primary key)`;
export const DROP_ACKNOWLEDGED = `drop table ${TABLE}`;

const VERSION = "current_setting('server_version_num')::int / 10000 as version";
const WRITE_INTERVAL_MS = 100;

export class AcknowledgedRows {
  readonly #life: Life;
  /** The socket of the import's source, or null if the cluster is not imported. */
  readonly #source: string | null;
  /** The major version that acknowledged each row, by ID. */
  readonly #rows = new Map<string, number>();
  #writers: readonly Promise<void>[] = [];
  #firstTerm = 0;
  #isStopped = false;
  /** Whether applications can connect to the cluster. The superuser's sessions always can. */
  #isOpen: boolean;

  constructor(life: Life, source: string | null = null) {
    this.#life = life;
    this.#source = source;
    this.#isOpen = source === null;
  }

  async start(servers = this.#life.wanted.servers): Promise<void> {
    const { place, primary } = this.#life;
    this.#firstTerm = place.status()!.term;
    this.#isStopped = false;
    await eventually(() => this.#insert(this.#isOpen ? primary : this.#source!));
    const targets = [...servers, ...(this.#source === null ? [] : [this.#source])];
    this.#writers = targets.map(async (target) => await this.#write(target));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }

  /**
   * A second writable database is detected too, because its rows do not reach the primary. Rows may be
   * missing only if `mayLose` is set and the status reports a loss.
   */
  async check({ mayLose }: { readonly mayLose: boolean }): Promise<void> {
    const life = this.#life;
    const { losses, import: task } = life.place.status()!;
    const [row] = await life.sql('app', `select ${VERSION}`);
    // An undo discards what the new major version has written.
    for (const [id, version] of this.#rows) {
      if (version > Number(row!['version'])) this.#rows.delete(id);
    }
    if (task?.phase === 'following') await this.#untilReceived(life.primary);
    const missing = await this.#findMissing(life.primary);
    life.say(`${this.#rows.size} rows were acknowledged, and ${missing.length} are missing`);
    const isReported = losses.some(
      (loss) => loss.term >= this.#firstTerm && loss.isUnacknowledged !== true,
    );
    if (missing.length > 0 && !(mayLose && isReported)) {
      const text = await life.statusText();
      throw new Difference(`${missing.length} acknowledged rows were lost:\n${text}`);
    }
    for (const id of missing) this.#rows.delete(id);
    if (task?.phase !== 'following') await this.#untilOwnerLogsIn();
    for (const standby of life.standbys) await this.#untilReceived(standby);
  }

  /** After a cancelled import, the source must have every row. */
  async checkSource(): Promise<void> {
    const missing = await this.#findMissing(this.#source!);
    if (missing.length > 0) throw new Difference(`the source lacks ${missing.length} rows`);
  }

  async #findMissing(target: string): Promise<readonly string[]> {
    const rows = await this.#life.place.sessions.query(target, 'app', `table ${TABLE}`);
    const found = new Set(rows.map(({ id }) => id));
    return [...this.#rows.keys()].filter((id) => !found.has(id));
  }

  /** A restore or an undo brings back old passwords until the primary has reconciled the roles. */
  async #untilOwnerLogsIn(): Promise<void> {
    const { place, primary } = this.#life;
    await eventually(async () => {
      if (!(await acceptsOwner(place, primary))) throw new Difference('the owner cannot log in');
    });
  }

  async #untilReceived(server: string): Promise<void> {
    await eventually(async () => {
      const { length } = await this.#findMissing(server);
      if (length > 0) throw new Difference(`${server} has not received ${length} rows`);
    });
  }

  async #write(target: string): Promise<void> {
    const { place } = this.#life;
    while (!this.#isStopped) {
      try {
        const isSource = target === this.#source;
        const [role] = await place.probes.query(target, 'app', 'select pg_is_in_recovery() as is');
        if (role?.['is'] === false) {
          if (!isSource) this.#isOpen ||= await acceptsOwner(place, target);
          if (isSource || this.#isOpen) await this.#insert(target);
        }
      } catch {
        // A failed write is not acknowledged, so its row may or may not exist.
      }
      await pause(WRITE_INTERVAL_MS);
    }
  }

  async #insert(target: string): Promise<void> {
    const id = randomUUID();
    const insert = `insert into ${TABLE} values ('${id}') returning ${VERSION}`;
    const [row] = await this.#life.place.probes.query(target, 'app', insert);
    this.#rows.set(id, Number(row!['version']));
  }
}
