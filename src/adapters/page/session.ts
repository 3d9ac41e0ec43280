/**
 * Authentication for the web UI. A user logs in with the token and receives a signed cookie.
 * Sessions have no server-side state, so every operator accepts the cookie.
 */
import { createHmac } from 'node:crypto';
import { signatureMatches } from '../control/signing';

const SESSION_SECONDS = 7 * 24 * 3600;
const COOKIE = 'pgswarm-page';

export class WebSessionManager {
  readonly #token: string;

  constructor(token: string) {
    this.#token = token;
  }

  isToken(candidate: string): boolean {
    return signatureMatches(this.#sign(`token ${candidate}`), this.#sign(`token ${this.#token}`));
  }

  /** Starts a session and returns the value of its `set-cookie` header. */
  begin(nowMs: number, isEncrypted: boolean): string {
    const expiry = String(Math.floor(nowMs / 1000) + SESSION_SECONDS);
    const value = `${expiry}.${this.#sign(`session ${expiry}`)}`;
    const secure = isEncrypted ? '; Secure' : '';
    return `${COOKIE}=${value}; Path=/; Max-Age=${SESSION_SECONDS}; HttpOnly; SameSite=Strict${secure}`;
  }

  /** Whether the `cookie` header contains a valid, unexpired session. */
  isOpen(cookies: string | undefined, nowMs: number): boolean {
    return (cookies ?? '').split(';').some((each) => {
      const [, expiry = '', signature = ''] = SESSION.exec(each.trim()) ?? [];
      return (
        signatureMatches(signature, this.#sign(`session ${expiry}`)) &&
        Number(expiry) * 1000 > nowMs
      );
    });
  }

  #sign(text: string): string {
    return createHmac('sha256', this.#token).update(text).digest('hex');
  }
}

const SESSION = new RegExp(`^${COOKIE}=(\\d{1,12})\\.([0-9a-f]{64})$`);
