/** Negotiates the Docker API version. */
import type Dockerode from 'dockerode';
import { OperatingError } from '../../core/base/errors';
import { isNewerVersion } from '../../core/base/versions';

/**
 * The API version that this code targets. Docker Engine supports it from 20.10 onward, except for
 * releases that have raised their minimum API version.
 */
const TARGET_API_VERSION = '1.41';

/**
 * Chooses the oldest API version that both pgswarm and Docker Engine support, to avoid depending on
 * later API changes.
 */
export const chooseApiVersion = (minimum: unknown): string =>
  typeof minimum === 'string' &&
  /^\d+\.\d+$/.test(minimum) &&
  isNewerVersion(minimum, TARGET_API_VERSION) === true
    ? minimum
    : TARGET_API_VERSION;

/** Queries the supported versions (`GET /version`) once per client. */
export class ApiVersionNegotiator {
  readonly #modem: Dockerode['modem'];
  #negotiation: Promise<void> | null = null;

  constructor(modem: Dockerode['modem']) {
    this.#modem = modem;
  }

  /**
   * Negotiates the API version for subsequent requests. If Docker is unreachable, the error is left
   * for the next request to report.
   */
  async negotiate(signal?: AbortSignal): Promise<void> {
    this.#negotiation ??= this.#queryVersion(signal);
    await this.#negotiation;
  }

  async #queryVersion(signal: AbortSignal | undefined): Promise<void> {
    const minimum = await new Promise((resolve, reject) => {
      const options = { method: 'GET', path: '/version', statusCodes: { 200: true } };
      const bounds = signal === undefined ? {} : { abortSignal: signal };
      this.#modem.dial({ ...options, ...bounds }, (error, answer) => {
        const hasAnswered = error === null || (error as { statusCode?: number }).statusCode != null;
        // If Docker did not respond, negotiate again on the next call.
        if (!hasAnswered) this.#negotiation = null;
        // An OperatingError means that the transport failed, for example because ssh rejected a
        // host key. Fail now instead of connecting again.
        if (error instanceof OperatingError) reject(error);
        resolve(hasAnswered ? (answer as Version | null)?.MinAPIVersion : null);
      });
    });
    if (minimum !== null) Object.assign(this.#modem, { version: `v${chooseApiVersion(minimum)}` });
  }
}

/** Corresponds to `SystemVersion` in the Docker API. */
interface Version {
  readonly MinAPIVersion?: string;
}
