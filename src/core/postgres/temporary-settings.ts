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

/** Selects the libraries that may be needed to read the data, their settings and the `others`. */
export const selectLibraryParameters = (
  user: Parameters,
  others: readonly string[] = [],
): Parameters =>
  Object.fromEntries(
    Object.entries(user).filter(
      ([name]) => ['shared_preload_libraries', ...others].includes(name) || name.includes('.'),
    ),
  );
