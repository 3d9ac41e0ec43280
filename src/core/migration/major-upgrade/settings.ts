/** The settings of the temporary servers that pg_upgrade starts. */
import { buildSessionOptions, EVENT_TRIGGERS_SETTING_SINCE } from '../../postgres/session';
import { renderParameterLines } from '../../databases/settings';
import { selectLibraryParameters, WITHOUT_WORKERS } from '../../databases/temporary-settings';

type Parameters = Readonly<Record<string, string>>;

/**
 * The user's parameters that can be necessary to read or restore a schema, and the limits that a
 * linked standby finds in the control file and must match.
 */
const SCHEMA_PARAMETERS: readonly string[] = [
  'max_connections',
  'max_wal_senders',
  'max_prepared_transactions',
];

/**
 * Nothing may write to a table while pg_upgrade runs. The change would not reach the files that the
 * standbys link, and pg_upgrade has already read the next transaction ID.
 * These options disable login triggers, and override settings such as `statement_timeout`.
 */
export const buildUpgradeSessionOptions = (from: number): string =>
  buildSessionOptions(
    'user',
    from,
    from >= EVENT_TRIGGERS_SETTING_SINCE ? { event_triggers: 'off' } : {},
  );

/** Renders `postgresql.conf` for a data directory that only pg_upgrade uses. */
export function renderUpgradeSettings(user: Parameters, more: Parameters = {}): string {
  const needed = selectLibraryParameters(user, SCHEMA_PARAMETERS);
  const fixed = { jit: 'off', lc_messages: 'C', ...WITHOUT_WORKERS };
  return `${renderParameterLines({ ...needed, ...fixed, ...more }).join('\n')}\n`;
}

/**
 * Overrides for the old server, which otherwise keeps its configuration. An empty
 * `archive_command` retains the WAL for later archiving. pg_upgrade 17.0 to 17.5 fails with any
 * other `max_slot_wal_keep_size`.
 */
export const OLD_SERVER_OPTIONS = [
  "-c archive_command=''",
  "-c synchronous_standby_names=''",
  '-c max_slot_wal_keep_size=-1',
  ...Object.entries(WITHOUT_WORKERS).map(([name, value]) => `-c ${name}=${value}`),
].join(' ');

/** Returns the initdb options that match the old server, given its pg_controldata output. */
export function buildInitdbOptions(controlData: string, to: number): readonly string[] {
  const read = (label: string): number =>
    Number(new RegExp(`^${label}: +(\\d+)$`, 'm').exec(controlData)?.[1]);
  const withoutChecksums = to >= 18 ? ['--no-data-checksums'] : [];
  return [
    ...(read('Data page checksum version') > 0 ? ['--data-checksums'] : withoutChecksums),
    `--wal-segsize=${read('Bytes per WAL segment') / 1024 ** 2}`,
    // pg_upgrade 16 and later copy the encoding and locale from the old server.
    ...['--username=postgres', '--encoding=UTF8', '--locale=C.UTF-8', '--no-instructions'],
    ...['--auth-local=peer', '--auth-host=scram-sha-256'],
  ];
}
