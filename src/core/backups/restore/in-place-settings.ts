/**
 * PostgreSQL settings for the data directory that an in-place restore creates from a backup (the
 * restored copy). They apply until the user accepts the restore.
 */
import {
  effectiveHotStandbyLimit,
  type HotStandbyLimits,
  buildRecoveryOriginLimit,
} from '../../postgres/limits';
import {
  renderParameterLines,
  GENERATED_FILE_HEADER,
  type ServerEnvironment,
  userParameters,
} from '../../databases/settings';
import { WITHOUT_WORKERS } from '../../databases/temporary-settings';
import { buildRecoveryTargetParameters } from './target';
import { type RestoreTarget } from '../../model/types/restore';

/**
 * Limits that may have to be raised, so that PostgreSQL can recover the prepared transactions in
 * the restored copy.
 */
const LIMIT_PARAMETERS = [
  'max_prepared_transactions',
  'max_locks_per_transaction',
  'max_connections',
];

export interface RestoreSettings {
  readonly target: RestoreTarget;
  readonly restoreCommand: string;
  readonly machine: ServerEnvironment;
  /** The parameters from the spec. */
  readonly parameters: Readonly<Record<string, string>>;
  /**
   * The values of `max_connections` and similar limits on the server that wrote the WAL, where
   * known.
   */
  readonly limits: HotStandbyLimits;
}

/**
 * Renders `pgswarm-restore.conf`, which sets the recovery target and isolates the copy. The copy's
 * timeline is not archived, so a discarded attempt leaves no trace. Background workers are
 * disabled, because subscriptions would advance the publisher's slots and extension jobs would run
 * twice.
 */
export function renderRestoreConfig(settings: RestoreSettings): string {
  const { target, machine } = settings;
  const parameters = {
    ...buildRecoveryTargetParameters(target),
    ...raisedLimits(settings),
    archive_cleanup_command: '',
    archive_mode: 'off',
    default_transaction_read_only: 'on',
    // Disable hot standby. Otherwise, recovery would wait for conflicting queries, and would pause
    // indefinitely if the WAL required a higher limit such as `max_connections`.
    hot_standby: 'off',
    ...WITHOUT_WORKERS,
    primary_conninfo: '',
    recovery_end_command: '',
    recovery_min_apply_delay: '0',
    restore_command: settings.restoreCommand,
    // Disable the WAL summarizer, because it needs the corrected timeline history file, which is
    // not written until the restore is accepted. The summarizer then catches up from the retained
    // WAL.
    ...(machine.majorVersion >= 17 ? { summarize_wal: 'off' } : {}),
    // Retain the WAL written while archiving is off, so that it can be archived once the user
    // accepts the restore.
    wal_keep_size: '1TB',
  };
  return `${[GENERATED_FILE_HEADER, ...renderParameterLines(parameters)].join('\n')}\n`;
}

/**
 * Extracts the raised limits from the restore settings. These limits must be kept after the restore
 * is accepted, because PostgreSQL may need them to start if the copy contains prepared
 * transactions.
 */
export const extractHotStandbyLimits = (text: string): string =>
  text
    .split('\n')
    .filter((line) => LIMIT_PARAMETERS.some((name) => line.startsWith(`${name} =`)))
    .map((line) => `${line}\n`)
    .join('');

function raisedLimits(settings: RestoreSettings): Readonly<Record<string, string>> {
  const parameters = userParameters(settings);
  const raised = LIMIT_PARAMETERS.flatMap((name) => {
    const [wanted, needed] = [effectiveHotStandbyLimit(parameters, name), settings.limits[name]];
    const isLow = wanted !== null && needed !== undefined && wanted < needed;
    return isLow ? [[name, String(needed)] as const] : [];
  });
  return {
    ...Object.fromEntries(raised),
    ...buildRecoveryOriginLimit(settings.machine.majorVersion, parameters),
  };
}
