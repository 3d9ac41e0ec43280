/**
 * Settings that must be at least as high on a standby as on its primary for replay to work (manual:
 * "Hot Standby", Administrator's Overview). Increases are applied to the standbys first, and
 * decreases to the primary first.
 */

/**
 * The default limits. These are PostgreSQL's defaults, except that pgswarm raises
 * `max_wal_senders`.
 */
const LIMITS: Readonly<Record<string, number>> = {
  max_connections: 100,
  max_locks_per_transaction: 64,
  max_prepared_transactions: 0,
  max_wal_senders: 16,
  max_worker_processes: 8,
};

/** The defaults that differ from `LIMITS` in a major version. */
export const changedDefaultLimits = (version: number): Readonly<Record<string, string>> =>
  version >= 19 ? { max_locks_per_transaction: '128' } : {};

export const HOT_STANDBY_LIMIT_NAMES: readonly string[] = Object.keys(LIMITS);

export type HotStandbyLimits = Readonly<Record<string, number>>;

/**
 * Returns the configured or default value of a limit. Returns null for a non-integer value, which
 * is left for PostgreSQL to interpret.
 */
export function effectiveHotStandbyLimit(
  parameters: Readonly<Record<string, string>>,
  name: string,
): number | null {
  const text = parameters[name];
  const value = text === undefined ? LIMITS[name] : Number(text);
  return value !== undefined && Number.isInteger(value) ? value : null;
}

/**
 * Returns the limits that are higher on the primary than in the spec. A standby must keep the
 * higher values until they have been lowered on the primary.
 */
export function findInsufficientStandbyLimits(
  parameters: Readonly<Record<string, string>>,
  primary: HotStandbyLimits,
): HotStandbyLimits {
  return Object.fromEntries(
    Object.entries(primary).filter(([name, value]) => {
      const wanted = effectiveHotStandbyLimit(parameters, name);
      return wanted !== null && wanted < value;
    }),
  );
}

/** The parameter that limits replication origins, of which each subscription needs one. */
export const replicationOriginLimit = (
  majorVersion: number,
): { readonly name: string; readonly byDefault: number } =>
  majorVersion >= 18
    ? { name: 'max_active_replication_origins', byDefault: 10 }
    : { name: 'max_replication_slots', byDefault: DEFAULT_REPLICATION_SLOTS };

export const DEFAULT_REPLICATION_SLOTS = 16;

/** A backup does not record its server's limit, and unused entries need little memory. */
const RECOVERY_ORIGINS = 1000;

/** Lets a recovery track the replication origins of the server that wrote the WAL. */
export function buildRecoveryOriginLimit(
  majorVersion: number,
  parameters: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  const { name } = replicationOriginLimit(majorVersion);
  return { [name]: String(Math.max(RECOVERY_ORIGINS, Number(parameters[name] ?? 0))) };
}
