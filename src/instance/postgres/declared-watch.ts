/**
 * Reconciles the spec's roles and databases on the primary, after spec changes and periodically to
 * catch manual changes. It runs as a worker, because creating an extension can be slow.
 */
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { rolePassword } from '../../adapters/keys';
import { ensureDeclared } from '../../adapters/postgres/declared';
import { ensureLogins } from '../../adapters/postgres/logins';
import { readText } from '../../adapters/postgres/durable-files';
import { type Log } from '../../adapters/log';
import { type Machine } from '../../core/postgres/settings';
import { type InstanceSettings } from '../../core/protocol';
import { passwordFile } from '../../core/names';
import { type RoleSpec } from '../../core/spec/spec';
import { type Secrets } from '../cluster-keys';
import { type LocalState } from '../local-state';
import { type LocalPostgres } from './local-postgres';
import { type Worker } from '../workers/worker';

const NEW_EVERY_MS = 500;
const LOOK_EVERY_MS = 20_000;

export interface DeclaredWatchOptions {
  readonly machine: Machine;
  readonly secrets: Secrets;
  readonly secretsDirectory: string;
  readonly state: LocalState;
  readonly postgres: LocalPostgres;
  readonly log: Log;
}

/**
 * Strips the trailing newline that editors and `echo` add, and normalizes as clients do (RFC 4013).
 */
export const passwordIn = (secret: string): string =>
  secret.replace(/\r?\n$/, '').normalize('NFKC');

export class DeclaredWatch implements Worker {
  readonly name = 'declared-objects';
  readonly intervalMs = NEW_EVERY_MS;
  readonly maxBackoffMs = 5000;
  /**
   * The stall timeout is long because no progress is reported while a database or extension is
   * created.
   */
  readonly stallAfterMs = 10 * 60_000;
  readonly #options: DeclaredWatchOptions;
  #dueAtMs = 0;

  constructor(options: DeclaredWatchOptions) {
    this.#options = options;
  }

  /** The owner role must exist first, because it may own declared databases. */
  isEnabled(): boolean {
    const { state, postgres } = this.#options;
    return postgres.report.state === 'primary' && state.values.rolesEnsured !== null;
  }

  isDue(): boolean {
    return !this.#options.state.areDeclaredMade || performance.now() >= this.#dueAtMs;
  }

  async run(): Promise<void> {
    const settings = this.#options.state.values.assignment?.settings;
    if (settings !== undefined) await this.#make(settings);
    this.#dueAtMs = performance.now() + LOOK_EVERY_MS;
  }

  async #make(settings: InstanceSettings): Promise<void> {
    const { machine, secrets, state, log } = this.#options;
    const { roles = [], databases = [], logins = {} } = settings;
    if (roles.length + databases.length + Object.keys(logins).length === 0) return;
    const own = await this.#ownPasswords(roles);
    const passwordOf = (role: string, number?: number): string =>
      own.get(role) ?? rolePassword(secrets.control, role, number);
    const isLeftAlone = ({ name, passwordSecret }: RoleSpec): boolean =>
      Object.hasOwn(logins, name) || (passwordSecret !== undefined && !own.has(name));
    const { done, ...declared } = await ensureDeclared(machine, {
      // Skip passwords that `pgswarm password` has changed, and those whose secret will be mounted
      // only in the next container.
      roles: roles.map((role) => (isLeftAlone(role) ? { ...role, password: 'none' } : role)),
      databases,
      passwordOf,
    });
    const changed = await ensureLogins(machine, logins, passwordOf);
    const problem = declared.problem ?? changed.problem;
    const passwordsChanged = [...declared.passwordsChanged, ...changed.passwordsChanged];
    if (done.length > 0)
      log.info('Updated roles and databases to match the cluster file', { done });
    if (problem !== null && problem !== state.values.declared?.problem) {
      log.warn('Could not reconcile a role or database declared in the cluster file', { problem });
    }
    state.set({ declared: { of: settings, problem, passwordsChanged } });
  }

  /** Passwords by role name, omitting roles whose secret is not yet mounted. */
  async #ownPasswords(roles: readonly RoleSpec[]): Promise<ReadonlyMap<string, string>> {
    const { secretsDirectory } = this.#options;
    const found = await Promise.all(
      roles
        .filter(({ passwordSecret }) => passwordSecret !== undefined)
        .map(async ({ name }) => {
          const text = (await readText(join(secretsDirectory, passwordFile(name)))) ?? '';
          return [name, passwordIn(text)] as const;
        }),
    );
    return new Map(found.filter(([, password]) => password !== ''));
  }
}
