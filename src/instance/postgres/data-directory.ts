/** Reads and writes the files that pgswarm manages in the data directory. */
import { mkdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound, pathExists } from '../../adapters/files/missing';
import {
  readTextFileIfExists,
  removeFileDurably,
  writeFileDurably,
} from '../../adapters/postgres/durable-files';
import { listFallbackSettings } from '../../core/databases/fallback-settings';
import { type HotStandbyLimits } from '../../core/postgres/limits';
import { type SyncStandbySet } from '../../core/model/protocol';
import {
  MAIN_CONFIG_FILE,
  HBA_FILE,
  READ_ONLY_CONFIG_FILE,
  parseSynchronizedStandbySlots,
  parseUpstreamConfig,
  RECOVERY_CONFIG_FILE,
  renderMainConfig,
  renderRecoveryConfig,
  type RecoveryConfigOptions,
  renderSlotSyncConfig,
  renderWalSummaryConfig,
  renderSyncConfig,
  renderUpstreamConfig,
  SETTINGS_FILE,
  SLOT_SYNC_CONFIG_FILE,
  WAL_SUMMARY_CONFIG_FILE,
  SYNC_REPLICATION_CONFIG_FILE,
  UPSTREAM_CONFIG_FILE,
  applyRequiredStandbyLimits,
  type ServerEnvironment,
} from '../../core/databases/settings';
import { type Upstream } from '../../core/postgres/replication-types';

const STANDBY_SIGNAL = 'standby.signal';
const KEPT_HBA_FILE = `${HBA_FILE}.kept`;
/** A copy of the settings from the last successful start. */
const KEPT_SETTINGS_FILE = `${SETTINGS_FILE}.kept`;
/**
 * Written by ALTER SYSTEM and pg_basebackup. It is read last, so it would override generated files.
 */
const AUTO_FILE = 'postgresql.auto.conf';

/**
 * The configuration files that pgswarm generates, except the one with the upstream connection
 * settings.
 */
export const MANAGED_CONFIG_FILES: readonly string[] = [
  MAIN_CONFIG_FILE,
  SETTINGS_FILE,
  KEPT_SETTINGS_FILE,
  WAL_SUMMARY_CONFIG_FILE,
  READ_ONLY_CONFIG_FILE,
  RECOVERY_CONFIG_FILE,
  SYNC_REPLICATION_CONFIG_FILE,
  SLOT_SYNC_CONFIG_FILE,
  HBA_FILE,
  AUTO_FILE,
];

/**
 * Writes the settings, validating them with `check` if they changed. Does not reload the server.
 */
export async function writePostgresSettings(
  directory: string,
  text: string,
  check?: () => Promise<void>,
): Promise<void> {
  const path = join(directory, SETTINGS_FILE);
  if ((await readTextFileIfExists(path)) !== text) await check?.();
  await writeFileDurably(path, text);
  await discardConfigEdits(directory);
  await disableAlterSystem(directory);
  const summaries = join(directory, WAL_SUMMARY_CONFIG_FILE);
  if (!(await pathExists(summaries))) {
    await writeFileDurably(summaries, renderWalSummaryConfig(false));
  }
}

/** Resets the two files in which an edit takes precedence over the generated settings. */
export async function discardConfigEdits(directory: string): Promise<void> {
  await writeFileDurably(join(directory, MAIN_CONFIG_FILE), renderMainConfig());
  await writeFileDurably(join(directory, AUTO_FILE), '');
}

/**
 * PostgreSQL 15 and 16 lack `allow_alter_system`, so a directory takes the name of the command's temporary
 * file. Backups and pg_rewind exclude that name, whereas a read-only `AUTO_FILE` would make pg_rewind fail.
 */
async function disableAlterSystem(directory: string): Promise<void> {
  const version = await readTextFileIfExists(join(directory, 'PG_VERSION'));
  if (version === null || Number(version) >= 17) return;
  const path = join(directory, `${AUTO_FILE}.tmp`);
  if ((await stat(path).catch(fallbackIfNotFound(null)))?.isDirectory() === true) return;
  await rm(path, { force: true });
  await mkdir(path, { mode: 0o700 });
}

/**
 * Writes `pg_hba.conf`. Only PostgreSQL can validate the file, so the last valid version is kept
 * until the `use` callback succeeds. That callback either checks the new file or starts the server.
 */
export async function writeHbaFile(
  directory: string,
  text: string,
  use?: () => Promise<void>,
): Promise<void> {
  const path = join(directory, HBA_FILE);
  const kept = join(directory, KEPT_HBA_FILE);
  const before = await readTextFileIfExists(path);
  if (before !== null && before !== text && !(await pathExists(kept))) {
    await writeFileDurably(kept, before);
  }
  await writeFileDurably(path, text);
  await use?.();
  await removeFileDurably(kept);
}

/** Edits the installed `pg_hba.conf` in a way that needs no validation. Returns whether it changed. */
export async function editHbaFile(
  directory: string,
  edit: (text: string) => string,
): Promise<boolean> {
  const path = join(directory, HBA_FILE);
  const before = await readTextFileIfExists(path);
  if (before === null || edit(before) === before) return false;
  await writeFileDurably(path, edit(before));
  return true;
}

/** Restores the last valid `pg_hba.conf`. Returns false if there is no saved copy. */
export async function restorePreviousHbaFile(directory: string): Promise<boolean> {
  const kept = await readTextFileIfExists(join(directory, KEPT_HBA_FILE));
  if (kept === null) return false;
  await writeFileDurably(join(directory, HBA_FILE), kept);
  await removeFileDurably(join(directory, KEPT_HBA_FILE));
  return true;
}

/** Saves the current settings as the fallback. Call after a successful start. */
export async function saveFallbackSettings(directory: string): Promise<void> {
  const text = await readTextFileIfExists(join(directory, SETTINGS_FILE));
  if (text !== null) await writeFileDurably(join(directory, KEPT_SETTINGS_FILE), text);
}

/** Removes fallback settings that were copied from another server. */
export async function removeFallbackSettings(directory: string): Promise<void> {
  await rm(join(directory, KEPT_SETTINGS_FILE), { force: true });
}

/** Returns the installed settings, and the different ones to try if PostgreSQL fails to start. */
export async function readFallbackSettings(
  directory: string,
  version: number,
): Promise<{ readonly text: string; readonly fallbacks: readonly string[] }> {
  const text = (await readTextFileIfExists(join(directory, SETTINGS_FILE))) ?? '';
  const kept = await readTextFileIfExists(join(directory, KEPT_SETTINGS_FILE));
  return { text, fallbacks: kept === null ? [] : listFallbackSettings(kept, text, version) };
}

/** Raises parameters such as `max_connections` on a standby to the primary's values, and returns whether any was lower. */
export async function raiseHotStandbyLimits(
  directory: string,
  primary: HotStandbyLimits,
): Promise<boolean> {
  const path = join(directory, SETTINGS_FILE);
  const current = await readTextFileIfExists(path);
  if (current === null) return false;
  const raised = applyRequiredStandbyLimits(primary, current);
  if (raised !== current) await writeFileDurably(path, raised);
  return raised !== current;
}

/** Whether the generated settings file exists. */
export async function hasSettingsFile(directory: string): Promise<boolean> {
  return await pathExists(join(directory, SETTINGS_FILE));
}

export async function writeUpstreamConfig(
  directory: string,
  upstream: Upstream | null,
  machine: ServerEnvironment,
  options: { readonly copiesSlots?: boolean } = {},
): Promise<void> {
  await writeFileDurably(
    join(directory, UPSTREAM_CONFIG_FILE),
    renderUpstreamConfig(upstream, machine, options),
  );
}

/** Returns the most recently configured upstream, or null if none is configured. */
export async function readUpstreamConfig(
  directory: string,
  systemIdentifier: string,
): Promise<Upstream | null> {
  const text = await readTextFileIfExists(join(directory, UPSTREAM_CONFIG_FILE));
  return text === null ? null : parseUpstreamConfig(text, systemIdentifier);
}

export async function writeSyncStandbyConfig(
  directory: string,
  sync: SyncStandbySet | null,
): Promise<void> {
  await writeFileDurably(join(directory, SYNC_REPLICATION_CONFIG_FILE), renderSyncConfig(sync));
}

/** Writes `synchronized_standby_slots`. Pass null if there are no logical subscribers. */
export async function writeSynchronizedSlots(
  directory: string,
  slots: readonly string[] | null,
): Promise<void> {
  const path = join(directory, SLOT_SYNC_CONFIG_FILE);
  if (slots === null) await removeFileDurably(path);
  else await writeFileDurably(path, renderSlotSyncConfig(slots));
}

/** Reads `synchronized_standby_slots` from the configuration file. */
export async function readSynchronizedSlots(directory: string): Promise<readonly string[] | null> {
  const text = await readTextFileIfExists(join(directory, SLOT_SYNC_CONFIG_FILE));
  return text === null ? null : parseSynchronizedStandbySlots(text);
}

/**
 * Writes the recovery settings. Call this before a start, and before and after a promotion. The
 * main configuration file is also rewritten, because an older pgswarm version may have generated
 * it.
 */
export async function writeRecoveryConfig(
  directory: string,
  role: RecoveryConfigOptions,
): Promise<void> {
  await writeFileDurably(join(directory, RECOVERY_CONFIG_FILE), renderRecoveryConfig(role));
  await writeFileDurably(join(directory, MAIN_CONFIG_FILE), renderMainConfig());
}

/** Creates `standby.signal`, which makes PostgreSQL start as a standby. */
export async function writeStandbySignal(directory: string): Promise<void> {
  await writeFileDurably(join(directory, STANDBY_SIGNAL), '');
}

export async function hasStandbySignal(directory: string): Promise<boolean> {
  return await pathExists(join(directory, STANDBY_SIGNAL));
}

/**
 * Whether `backup_label` exists, which means that the data directory comes from pg_rewind or a
 * backup and no WAL has been replayed yet.
 */
export async function hasBackupLabel(directory: string): Promise<boolean> {
  return await pathExists(join(directory, 'backup_label'));
}

export async function hasPostgresData(directory: string): Promise<boolean> {
  return await pathExists(join(directory, 'PG_VERSION'));
}

/**
 * Removes a stale `postmaster.pid`. Its PID comes from another container and may match an unrelated
 * process here, in which case PostgreSQL would refuse to start. This is safe because the instance
 * manager holds the volume lock and no process is using the directory.
 */
export async function removeStalePidFile(directory: string): Promise<void> {
  await rm(join(directory, 'postmaster.pid'), { force: true });
}
