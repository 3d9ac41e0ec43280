/**
 * Describes how a backup differs from what was requested. The `because` field is a
 * semicolon-separated list in which the first item identifies the requester and the remaining items
 * describe the differences.
 */
export const parseBackupWarnings = (because: string): readonly string[] =>
  because.split('; ').slice(1);
