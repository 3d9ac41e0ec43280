/**
 * Requests a superuser login from the primary. Both sides derive the password, so it is never sent
 * between them.
 */
import { randomUUID } from 'node:crypto';
import { SUPERUSER_API_PATH } from '../adapters/control/peer-server';
import { SignedHttpClient } from '../adapters/control/signed-client';
import { decodeControlKey, deriveSuperuserPassword } from '../adapters/keys';
import { errorMessage, OperatingError } from '../core/errors';
import { PEER_PORT, serviceName, SUPERUSER_ROLE } from '../core/names';

export interface SuperuserLoginRequest {
  readonly cluster: string;
  readonly primary: string;
  readonly control: string;
  readonly by: string;
  readonly id: string;
}

const TIMEOUT_MS = 4_000;
const PASSWORD_LIFETIME_MS = 10 * 60_000;

/**
 * Chooses the IDs from which passwords are derived. All logins share one role, so a new password
 * would lock out a concurrent command. An ID is therefore kept until its password has expired.
 */
export class SuperuserLoginIds {
  readonly #current = new Map<string, { readonly id: string; readonly untilMs: number }>();

  next(cluster: string, nowMs: number): string {
    for (const [name, { untilMs }] of this.#current) {
      if (untilMs <= nowMs) this.#current.delete(name);
    }
    const id = this.#current.get(cluster)?.id ?? randomUUID();
    this.#current.set(cluster, { id, untilMs: nowMs + PASSWORD_LIFETIME_MS });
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
  const key = decodeControlKey({ control });
  const exchange = new SignedHttpClient(cluster, key);
  const attempted = `could not request temporary superuser access from server ${primary}`;
  try {
    const at = { host: serviceName(cluster, primary), port: PEER_PORT };
    const body = JSON.stringify({ to: primary, id, by });
    const answer = await exchange.request(at, {
      path: SUPERUSER_API_PATH,
      body,
      timeoutMs: TIMEOUT_MS,
    });
    if (answer.status === 200) {
      return { role: SUPERUSER_ROLE, password: deriveSuperuserPassword(key, id) };
    }
    const { message } = JSON.parse(answer.body) as { readonly message: string };
    const remedy = answer.status === 404 ? `. Upgrade the servers: pgswarm upgrade ${cluster}` : '';
    throw new OperatingError('refused', 'NoSuperuserLogin', `${attempted}: ${message}${remedy}`);
  } catch (error) {
    if (error instanceof OperatingError && error.code === 'NoSuperuserLogin') throw error;
    const text = `${attempted}: ${errorMessage(error)}`;
    throw new OperatingError('transient', 'NoSuperuserLogin', text, error);
  } finally {
    exchange.close();
  }
}
