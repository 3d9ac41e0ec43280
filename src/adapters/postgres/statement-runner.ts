/** Runs the statements that reconcile a database with the spec, and records their outcome. */
import { errorMessage } from '../../core/base/errors';
import { type LocalConnection } from './local-connection';

const TIMEOUT_MS = 60_000;

/**
 * Runs SQL statements. Failures are collected in `problems` rather than thrown, so that unrelated
 * statements still run.
 */
export class StatementRunner {
  readonly #connection: LocalConnection;
  readonly done: string[];
  readonly problems: string[];

  constructor(connection: LocalConnection, { done, problems }: Partial<StatementRunner> = {}) {
    this.#connection = connection;
    this.done = done ?? [];
    this.problems = problems ?? [];
  }

  /** Returns an instance that uses a different connection but shares `done` and `problems`. */
  withConnection(connection: LocalConnection): StatementRunner {
    return new StatementRunner(connection, this);
  }

  async runEach(statements: readonly string[]): Promise<void> {
    for (const statement of statements) {
      if (await this.#run(statement)) this.done.push(statement);
    }
  }

  /**
   * Runs the statements in one transaction and returns whether it succeeded. `shown` is logged in
   * place of the statements, for example to hide a password.
   */
  async runInTransaction(statements: readonly string[], shown = statements): Promise<boolean> {
    if (statements.length === 0) return true;
    await queryRows(this.#connection, 'begin');
    for (const statement of statements) {
      if (await this.#run(statement, shown === statements ? statement : shown.join('; '))) continue;
      await queryRows(this.#connection, 'rollback');
      return false;
    }
    await queryRows(this.#connection, 'commit');
    this.done.push(...shown);
    return true;
  }

  async #run(statement: string, shown = statement): Promise<boolean> {
    try {
      await queryRows(this.#connection, statement);
      return true;
    } catch (error) {
      this.problems.push(`could not execute ${shown}: ${errorMessage(error)}`);
      return false;
    }
  }
}

export const queryRows = async <Row extends object>(
  connection: LocalConnection,
  text: string,
  values: readonly unknown[] = [],
): Promise<readonly Row[]> => await connection.query<Row>(text, { values, timeoutMs: TIMEOUT_MS });
