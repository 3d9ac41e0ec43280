/**
 * Converts a pg_basebackup progress line (`123456/307200 kB (40%), 0/1 tablespace …`) to `121 of
 * 300 MB`. Returns null for other lines.
 */
export function parseBackupProgress(line: string): string | null {
  const match = /^\s*(\d+)\/(\d+) kB \(\d+%\)/.exec(line);
  if (match === null) return null;
  const [done, total] = [match[1], match[2]].map((kilobytes) =>
    Math.round(Number(kilobytes) / 1024),
  );
  return `${String(done)} of ${String(total)} MB`;
}
