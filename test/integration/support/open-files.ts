/** Inspects the files that a running process has open. */
import { readdirSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';

/** Omits a descriptor that the process closes during the scan, such as a client's socket. */
export function listOpenFiles(pid: number | string): readonly string[] {
  const directory = `/proc/${pid}/fd`;
  return readdirSync(directory).flatMap((fd) => {
    try {
      return [readlinkSync(join(directory, fd))];
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
}
