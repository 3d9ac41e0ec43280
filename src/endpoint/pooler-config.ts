/**
 * Writes PgBouncer's configuration files and reloads them.
 *
 * A reload frees the TLS settings that a handshake with PostgreSQL still refers to, which can crash
 * PgBouncer (`sbuf_tls_setup`, up to at least 1.25.2). Most reloads therefore leave the TLS settings
 * in place. The few that must replace them run while PgBouncer opens no server connections.
 */
import { randomBytes } from 'node:crypto';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DatabaseError, type Client } from 'pg';
import {
  keepTlsSettings,
  renderPgBouncerConfig,
  serverAuthorityFile,
  type PoolerEnvironment,
  type PoolerLimits,
} from '../core/swarm/endpoint/pgbouncer';
import { type ServerRoutingReport } from '../core/swarm/endpoint/route';
import { OperatingError } from '../core/base/errors';

type WithoutHandshakes = (work: () => Promise<void>) => Promise<void>;

const CONFIG_FILE_ERROR = 'F0000';

/** Writes the configuration with which PgBouncer starts, and returns its path. */
export async function writeInitialConfig(environment: PoolerEnvironment): Promise<string> {
  const path = settingsFile(environment);
  await writeAtomically(path, renderPgBouncerConfig([], environment));
  return path;
}

export class PoolerConfig {
  readonly #environment: PoolerEnvironment;
  readonly #console: Client;
  readonly #withoutHandshakes: WithoutHandshakes;
  /** The configuration that PgBouncer last loaded, or null if it is unknown. */
  #loaded: string | null = null;
  /** The loaded TLS modes, or null if the TLS settings are unknown or outdated. */
  #tlsModes: string | null = describeTlsModes(undefined);

  constructor(environment: PoolerEnvironment, admin: Client, withoutHandshakes: WithoutHandshakes) {
    this.#environment = environment;
    this.#console = admin;
    this.#withoutHandshakes = withoutHandshakes;
  }

  get isLoaded(): boolean {
    return this.#loaded !== null;
  }

  /** Makes the next `load` read the certificate again. */
  invalidateCertificate(): void {
    this.#tlsModes = null;
  }

  /** Writes and loads the configuration, unless it is unchanged. */
  async load(to: readonly ServerRoutingReport[], limits: PoolerLimits): Promise<void> {
    const hba = to[0]?.settings.hba?.join('\n');
    const authority = to[0]?.authority;
    const settings = renderPgBouncerConfig(to, this.#environment, limits);
    const text = `${settings}${hba ?? ''}${authority ?? ''}`;
    if (text !== this.#loaded) {
      this.#loaded = null;
      if (hba !== undefined) await writeAtomically(this.#environment.files.hba, `${hba}\n`);
      if (authority !== undefined) {
        await writeAtomically(serverAuthorityFile(this.#environment.files), authority);
      }
      await this.#reload(settings, { keepsTls: true });
      this.#loaded = text;
    }
    const tlsModes = describeTlsModes(to[0]);
    if (tlsModes === this.#tlsModes) return;
    this.#tlsModes = null;
    await this.#withoutHandshakes(async () => await this.#reload(settings, { keepsTls: false }));
    this.#tlsModes = tlsModes;
  }

  async #reload(settings: string, { keepsTls }: { keepsTls: boolean }): Promise<void> {
    // PgBouncer stops reading at the first invalid line. Versions up to 1.24 still report success,
    // and later ones also report an error if they keep their TLS settings. An unused setting on
    // the last line shows whether the whole file was read.
    const marker = `pgswarm-${randomBytes(8).toString('hex')}`;
    const text = keepsTls ? keepTlsSettings(settings) : settings;
    await writeAtomically(settingsFile(this.#environment), `${text}syslog_ident = ${marker}\n`);
    await this.#console.query('RELOAD').catch((error: unknown) => {
      const isConfigError = error instanceof DatabaseError && error.code === CONFIG_FILE_ERROR;
      if (!isConfigError || !keepsTls) throw error;
    });
    const { rows } = await this.#console.query<{ value: string | null }>('SHOW CONFIG');
    if (rows.some(({ value }) => value === marker)) return;
    const message = 'PgBouncer rejected the configuration; its log shows the invalid line';
    throw new OperatingError('transient', 'ProgramFailed', message);
  }
}

const describeTlsModes = (server: ServerRoutingReport | undefined): string =>
  [server?.settings.isTlsRequired === true, server?.authority !== undefined].join();

const settingsFile = ({ files }: PoolerEnvironment): string =>
  join(files.directory, 'pgbouncer.ini');

async function writeAtomically(path: string, text: string): Promise<void> {
  await writeFile(`${path}.new`, text, { mode: 0o600 });
  await rename(`${path}.new`, path);
}
