/**
 * Issues the server's TLS certificate for the host names that clients use, and renews it before it
 * expires.
 */
import { join } from 'node:path';
import {
  CERTIFICATE_VALIDITY_DAYS,
  generateKeyAndCertificate,
  type TlsFiles,
} from '../adapters/tls/certificates';
import { loadCustomCertificate } from '../adapters/tls/custom-certificate';
import { findTrustAnchor, type TrustAnchor } from '../adapters/tls/trust-anchor';
import { deriveEndpointKey } from '../adapters/keys';
import { type Log } from '../adapters/log';
import { errorMessage } from '../core/base/errors';
import { CERTIFICATE_FILE } from '../core/base/names';
import { type Report } from '../core/model/protocol';
import { type ClusterKeys } from './cluster-keys';
import { type InstanceEnvironment } from './environment';
import { type SupervisedWorker } from './workers/supervised-worker';
import { type WorkerSupervisor } from './workers/supervisor';

const DAY_MS = 24 * 60 * 60_000;
/** Renew when a third of the validity period remains. */
const RENEW_AFTER_MS = (CERTIFICATE_VALIDITY_DAYS * DAY_MS * 2) / 3;
/** Expiry is checked daily, because Node's timers do not support delays of several months. */
const CHECK_INTERVAL_MS = DAY_MS;
/** An expired certificate must not lock out the endpoints, whose clocks may be ahead. */
const EXPIRY_MARGIN_MS = 60 * 60_000;

export class ServerCertificate {
  readonly #write: (names: readonly string[]) => Promise<TlsFiles>;
  readonly #server: string;
  readonly #log: Log;
  #names: readonly string[] = [];
  #writtenAtMs = 0;
  #loadedNames: readonly string[] = [];
  #expiresAt: string | null = null;
  #isOffered = false;
  #anchor: TrustAnchor | null = null;
  #problem: string | null = null;
  #worker: SupervisedWorker | null = null;

  constructor(
    { cluster, server, memoryDirectory, secretsDirectory }: InstanceEnvironment,
    keys: Pick<ClusterKeys, 'certificateKey'>,
    log: Log,
  ) {
    const secret = deriveEndpointKey(keys.certificateKey);
    const directory = join(memoryDirectory, 'tls');
    this.#server = server;
    this.#log = log;
    const own = join(secretsDirectory, CERTIFICATE_FILE);
    this.#write = async (names) => {
      const files =
        (await this.#loadUserCertificate(own, directory)) ??
        (await generateKeyAndCertificate({ cluster, secret, directory, names }));
      this.#anchor = await findTrustAnchor(files).catch((error: unknown) => {
        log.warn('Pooling endpoints cannot verify the TLS certificate', {
          error: errorMessage(error),
        });
        return null;
      });
      return files;
    };
  }

  /** The certificate with which pooling endpoints verify this server, for as long as they can. */
  get authority(): string | undefined {
    const anchor = this.#anchor;
    return anchor !== null && Date.now() < anchor.untilMs - EXPIRY_MARGIN_MS
      ? anchor.pem
      : undefined;
  }

  /**
   * Creates the initial certificate for the server's own name. If that fails, for example because
   * the image lacks OpenSSL, the result is null and TLS is disabled.
   */
  async prepare(): Promise<TlsFiles | null> {
    this.#names = [this.#server];
    this.#loadedNames = this.#names;
    this.#writtenAtMs = performance.now();
    try {
      const files = await this.#write(this.#names);
      this.#isOffered = true;
      return files;
    } catch (error) {
      this.#log.warn('Could not create a TLS certificate; connections will not be encrypted', {
        error: errorMessage(error),
      });
      return null;
    }
  }

  report(): Pick<
    Report,
    'isEncrypted' | 'isVerifiable' | 'certificateProblem' | 'certificateExpiresAt'
  > {
    return {
      ...(this.#isOffered ? { isEncrypted: true } : {}),
      ...(this.authority === undefined ? {} : { isVerifiable: true }),
      ...(this.#problem === null ? {} : { certificateProblem: this.#problem }),
      ...(this.#expiresAt === null ? {} : { certificateExpiresAt: this.#expiresAt }),
    };
  }

  /** Loads the user-supplied certificate. Returns null if there is none or it is unusable. */
  async #loadUserCertificate(file: string, directory: string): Promise<TlsFiles | null> {
    try {
      const files = await loadCustomCertificate(file, directory);
      this.#problem = null;
      this.#expiresAt = files?.expiresAt ?? null;
      return files;
    } catch (error) {
      this.#problem = errorMessage(error);
      this.#log.error('Could not load the TLS certificate specified in the cluster file', {
        error: this.#problem,
      });
      return null;
    }
  }

  /**
   * Starts periodic certificate renewal. `reload` is called to make PostgreSQL load the renewed
   * certificate.
   */
  startRenewal(supervisor: WorkerSupervisor, reload: () => Promise<void>): void {
    this.#worker = supervisor.start({
      name: 'certificate',
      intervalMs: CHECK_INTERVAL_MS,
      isEnabled: () => this.#isOffered,
      run: () => this.#renewIfDue(reload),
    });
  }

  /** Sets the host names that clients use, and reissues the certificate if they changed. */
  follow(names: readonly string[]): void {
    const all = [...new Set([this.#server, ...names])];
    if (all.join() === this.#names.join()) return;
    this.#names = all;
    this.#worker?.wake();
  }

  async #renewIfDue(reload: () => Promise<void>): Promise<void> {
    const names = this.#names;
    const isOld = performance.now() - this.#writtenAtMs > RENEW_AFTER_MS;
    if (!isOld && names === this.#loadedNames) return;
    await this.#write(names);
    await reload();
    this.#writtenAtMs = performance.now();
    this.#loadedNames = names;
    this.#log.info('Installed a new TLS certificate', { names });
  }
}
