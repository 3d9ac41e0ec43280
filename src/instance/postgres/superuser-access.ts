/**
 * Gives a user a temporary superuser login, valid only from the operators' networks. The password
 * expires after ten minutes, but established sessions continue.
 */
import pLimit from 'p-limit';
import { deriveSuperuserPassword } from '../../adapters/keys';
import {
  withLocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { buildScramVerifier } from '../../adapters/postgres/scram';
import { type Log } from '../../adapters/log';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { SUPERUSER_PASSWORD_LIFETIME_MS, SUPERUSER_ROLE } from '../../core/base/names';
import { type ServerSecrets } from '../cluster-keys';

const TIMEOUT_MS = 5_000;

export interface SuperuserLoginRequest {
  /** The password is derived from this ID. Repeating an ID extends its password's validity. */
  readonly id: string;
  /** The requesting user, for the log. */
  readonly by: string;
  /** Only admits the login. A standby receives the role and its password from the primary. */
  readonly isForStandby?: boolean;
  /** Keeps a password that is still valid, whose ID a new operator leader cannot know. */
  readonly keepsPassword?: boolean;
}

export interface SuperuserAccessOptions {
  readonly address: LocalPostgresAddress;
  readonly secrets: Pick<ServerSecrets, 'control'>;
  readonly log: Log;
}

export class SuperuserAccess {
  readonly #options: SuperuserAccessOptions;
  readonly #inTurn = pLimit(1);
  #granted = { id: '', untilMs: -Infinity };
  /** Updates pg_hba.conf to allow the login. */
  #updateHba: () => Promise<void> = async () => {
    await Promise.resolve();
  };

  constructor(options: SuperuserAccessOptions) {
    this.#options = options;
  }

  setHbaUpdater(updateHba: () => Promise<void>): void {
    this.#updateHba = updateHba;
  }

  /**
   * Returns the password's ID. Handles one request at a time, because they change the same role and
   * the same file.
   */
  async open(request: SuperuserLoginRequest): Promise<string> {
    return await this.#inTurn(() => this.#grant(request)).catch((error: unknown) => {
      if (error instanceof OperatingError) throw error;
      const message = `Could not grant temporary superuser access: ${errorMessage(error)}`;
      throw new OperatingError('transient', 'QueryFailed', message, error);
    });
  }

  async #grant({ by, isForStandby, ...request }: SuperuserLoginRequest): Promise<string> {
    if (isForStandby === true) {
      await this.#updateHba();
      return request.id;
    }
    const isKept = request.keepsPassword === true && performance.now() < this.#granted.untilMs;
    const { id } = isKept ? this.#granted : request;
    const { address, secrets, log } = this.#options;
    return await withLocalConnection(address, async (connection) => {
      const query = async (text: string): Promise<readonly object[]> =>
        await connection.query(text, { timeoutMs: TIMEOUT_MS });
      if ((await query('select where pg_is_in_recovery()')).length > 0) {
        const message =
          'Could not grant temporary superuser access because this server is not the primary.';
        throw new OperatingError('transient', 'NotPrimary', message);
      }
      const existingRoles = await query(`select from pg_roles where rolname = '${SUPERUSER_ROLE}'`);
      const verifier = buildScramVerifier(deriveSuperuserPassword(secrets.control, id));
      const [end] = (await query("select (now() + interval '10 min')::text as at")) as [
        { readonly at: string },
      ];
      await query(
        `${existingRoles.length > 0 ? 'alter' : 'create'} role ${SUPERUSER_ROLE} superuser login
          connection limit -1 password '${verifier}' valid until '${end.at}'`,
      );
      this.#granted = { id, untilMs: performance.now() + SUPERUSER_PASSWORD_LIFETIME_MS };
      await this.#updateHba();
      log.warn('Granted temporary superuser access for ten minutes', { by });
      return id;
    });
  }
}
