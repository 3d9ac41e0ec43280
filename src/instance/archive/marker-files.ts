/**
 * Marker files stored next to the WAL socket. They let archive_command and restore_command return
 * without contacting the instance manager.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { type Log } from '../../adapters/log';
import { errorMessage } from '../../core/base/errors';

/**
 * Creates or removes a marker synchronously. Markers are only an optimization, so errors are logged
 * rather than thrown.
 */
export function setMarkerFile(path: string, isSet: boolean, log: Pick<Log, 'warn'>): void {
  try {
    if (isSet) writeFileSync(path, '');
    else rmSync(path, { force: true });
  } catch (error) {
    log.warn('Could not update a marker file for the archive and restore commands', {
      path,
      error: errorMessage(error),
    });
  }
}
