/** The settings that servers on a copy of the cluster's data have in common. */

type Parameters = Readonly<Record<string, string>>;

/**
 * Keeps subscriptions and the jobs of extensions from running a second time. PostgreSQL itself needs no
 * background workers, but a hot standby refuses a lower limit than the primary had.
 */
export const WITHOUT_WORKERS: Parameters = {
  max_logical_replication_workers: '0',
  max_worker_processes: '0',
};

/**
 * What a server needs to read the data, or to exchange a dump with the cluster. A dump does not record
 * the locale in which its `money` values were printed, and a dump of many partitions needs the locks.
 */
export const DATA_PARAMETERS: readonly string[] = [
  'shared_preload_libraries',
  'dynamic_library_path',
  'extension_control_path',
  'lc_monetary',
  'max_locks_per_transaction',
];

/** Selects `DATA_PARAMETERS`, the settings of extensions and the `others`. */
export const selectLibraryParameters = (
  user: Parameters,
  others: readonly string[] = [],
): Parameters =>
  Object.fromEntries(
    Object.entries(user).filter(
      ([name]) => [...DATA_PARAMETERS, ...others].includes(name) || name.includes('.'),
    ),
  );
