/**
 * Extracts the warnings from `Backup.because`, which is a semicolon-separated list. The first entry
 * identifies who requested the backup. Each remaining entry is a warning that describes how the
 * backup differs from the request.
 */
export const parseBackupWarnings = (because: string): readonly string[] =>
  because.split('; ').slice(1);
