/**
 * Requests a superuser login from the primary. Both sides derive the password, so it is never sent
 * between them.
 */
import { randomUUID } from 'node:crypto';
import { SUPERUSER_API_PATH } from '../adapters/control/peer-server';
import { decodeControlKey, deriveSuperuserPassword } from '../adapters/keys';
import { errorMessage } from '../core/base/errors';
import { SUPERUSER_PASSWORD_LIFETIME_MS, SUPERUSER_ROLE } from '../core/base/names';
import { askInstance } from './instance-request';

export interface SuperuserLoginRequest {
  readonly cluster: string;
  readonly primary: string;
  readonly control: string;
  readonly by: string;
  readonly id: string;
}

const TIMEOUT_MS = 4_000;

/**
 * Chooses the IDs from which passwords are derived. All logins share one role, so a new password
 * would lock out a concurrent command. An ID is therefore kept until its password has expired.
 * The primary does that too, which also covers a change of operator leader.
 */
export class SuperuserLoginIds {
  readonly #current = new Map<string, { readonly id: string; readonly untilMs: number }>();

  next(cluster: string, nowMs: number): string {
    for (const [name, { untilMs }] of this.#current) {
      if (untilMs <= nowMs) this.#current.delete(name);
    }
    const id = this.#current.get(cluster)?.id ?? randomUUID();
    this.#current.set(cluster, { id, untilMs: nowMs + SUPERUSER_PASSWORD_LIFETIME_MS });
    return id;
  }
}

export async function requestSuperuserLogin({
  cluster,
  primary,
  control,
  by,
  id,
}: SuperuserLoginRequest): Promise<{ readonly role: string; readonly password: string }> {
  const attempted = `could not request temporary superuser access from server ${primary}`;
  const granted = (await askInstance({
    cluster,
    control,
    server: primary,
    path: SUPERUSER_API_PATH,
    timeoutMs: TIMEOUT_MS,
    fields: { id, by, keepsPassword: true },
    failure: { code: 'NoSuperuserLogin', attempted },
  })) as { readonly id?: string };
  const password = deriveSuperuserPassword(decodeControlKey({ control }), granted.id ?? id);
  return { role: SUPERUSER_ROLE, password };
}

/** Asks the standbys to admit the login too. Returns the errors, which do not affect the primary. */
export async function admitSuperuserOnStandbys(
  { cluster, control, by, id }: SuperuserLoginRequest,
  standbys: readonly string[],
): Promise<readonly string[]> {
  const requests = standbys.map((server) =>
    askInstance({
      cluster,
      control,
      server,
      path: SUPERUSER_API_PATH,
      timeoutMs: TIMEOUT_MS,
      fields: { id, by, isForStandby: true },
      failure: { code: 'NoSuperuserLogin', attempted: `${server} does not admit the superuser` },
    }).then(
      () => [],
      (error: unknown) => [errorMessage(error)],
    ),
  );
  return (await Promise.all(requests)).flat();
}
