/** A client that makes transfers between accounts, and checks databases against the acknowledged ones. */
import { appendFileSync } from 'node:fs';
import { pause } from '../lab/shell';
import { parseLibpqUri } from '../support/libpq-uri';
import { raceForSession, type Session } from '../support/race';

const ACCOUNTS = 100;
const TIMEOUTS = { connectTimeoutMs: 3000, answerTimeoutMs: 5000, retryMs: 200 };
const PAUSE_MS = 100;

export const CREATE_LEDGER = `
  create table accounts (id int primary key, balance bigint not null default 0);
  insert into accounts select generate_series(0, ${ACCOUNTS - 1});
  create table transfers (id int primary key, payer int, payee int, amount int)`;

const TRANSFER = `
  with logged as (insert into transfers values ($1, $2, $3, $4))
  update accounts set balance = balance + case id when $2 then -$4::int else $4 end
  where id in ($2, $3)`;

/** Reads the contents in one snapshot. */
export const READ_LEDGER = `select json_build_object(
  'balances', array(select balance from accounts order by id),
  'transfers', array(select array[id, payer, payee, amount] from transfers))`;

export type Transfer = readonly [id: number, payer: number, payee: number, amount: number];

export interface Contents {
  readonly balances: readonly number[];
  readonly transfers: readonly Transfer[];
}

/** Unacknowledged transfers may be present, but the balances must include them. */
export function findDifferences(acknowledged: readonly Transfer[], contents: Contents): string[] {
  const present = new Set(contents.transfers.map(String));
  const expected = Array.from({ length: ACCOUNTS }, () => 0);
  for (const [, payer, payee, amount] of contents.transfers) {
    expected[payer]! -= amount;
    expected[payee]! += amount;
  }
  return [
    ...acknowledged
      .filter((transfer) => !present.has(String(transfer)))
      .map(([id]) => `transfer ${id} is missing or altered`),
    ...expected.flatMap((balance, id) =>
      contents.balances[id] === balance
        ? []
        : [`account ${id} has ${contents.balances[id]} instead of ${balance}`],
    ),
  ];
}

export class Ledger {
  readonly acknowledged: Transfer[] = [];
  readonly #log: string;
  readonly #stop = new AbortController();
  readonly #lastCommitMs: number[];
  readonly #writers: readonly Promise<void>[];
  #lastId = 0;

  /** Each host has its own writer, which therefore stays on one side of a partition. */
  constructor(text: string, log: string) {
    const uri = parseLibpqUri(text);
    const options = { ...TIMEOUTS, signal: this.#stop.signal };
    this.#log = log;
    this.#lastCommitMs = uri.hosts.map(() => 0);
    this.#writers = uri.hosts.map((host, index) =>
      this.#write(index, () => raceForSession({ ...uri, hosts: [host] }, options)),
    );
  }

  /** Whether every writer has committed since this `performance.now()` value. */
  hasWrittenSince(atMs: number): boolean {
    return this.#lastCommitMs.every((each) => each > atMs);
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#writers);
  }

  async #write(index: number, connect: () => Promise<Session>): Promise<void> {
    let session: Session | null = null;
    while (!this.#stop.signal.aborted) {
      const id = ++this.#lastId;
      const transfer = [id, id % ACCOUNTS, (id + 1 + (id % 97)) % ACCOUNTS, 1 + (id % 89)] as const;
      let outcome = 'acknowledged';
      try {
        session ??= await connect();
        await session.client.query(TRANSFER, [...transfer]);
        this.acknowledged.push(transfer);
        this.#lastCommitMs[index] = performance.now();
      } catch (error) {
        outcome = String(error);
        session?.close();
        session = null;
      }
      appendFileSync(this.#log, `${new Date().toISOString()} writer ${index} ${id} ${outcome}\n`);
      await pause(PAUSE_MS);
    }
    session?.close();
  }
}
