/** Translates system errors on the archive volume into messages for users. */
import { OperatingError, type ErrorKind } from '../../core/errors';

interface Trouble {
  readonly kind: ErrorKind;
  readonly code: string;
  readonly words: string;
}

const KEPT = 'PostgreSQL retains unarchived WAL and retries automatically.';

export const ARCHIVE_GONE = 'ArchiveVolumeGone';

const FULL: Trouble = {
  kind: 'transient',
  code: 'ArchiveVolumeFull',
  words: `the archive volume is full. Enlarge the volume, or retain fewer backups. ${KEPT}`,
};
const GONE: Trouble = {
  kind: 'transient',
  code: ARCHIVE_GONE,
  words:
    'the archive directory no longer exists. The volume may have been unmounted or emptied. ' +
    `Remount or restore the volume, or restart the server to create a new archive. ${KEPT}`,
};
const DENIED: Trouble = {
  kind: 'refused',
  code: 'ArchiveVolumeDenied',
  words: `permission denied. Make the operating system user that runs PostgreSQL the owner of the volume (chown -R). ${KEPT}`,
};

const TROUBLES: Readonly<Record<string, Trouble>> = {
  ENOSPC: FULL,
  EDQUOT: FULL,
  EROFS: {
    kind: 'transient',
    code: 'ArchiveVolumeReadOnly',
    words:
      'the archive volume is read-only, possibly because of disk errors. Check the kernel log, ' +
      `repair the file system, and remount it read-write. ${KEPT}`,
  },
  EIO: {
    kind: 'transient',
    code: 'ArchiveVolumeBroken',
    words: `the disk reported an I/O error. Check the kernel log. ${KEPT}`,
  },
  ENOENT: GONE,
  ENOTDIR: GONE,
  ENODEV: GONE,
  ESTALE: GONE,
  EACCES: DENIED,
  EPERM: DENIED,
};

/** The errno code of a failed system call, or null for any other error. */
export function errnoOf(error: unknown): string | null {
  const code = (error as NodeJS.ErrnoException | null)?.code;
  return error instanceof OperatingError || typeof code !== 'string' ? null : code;
}

/** Whether the error came from read(2). The file being read may be outside the archive volume. */
export const isReading = (error: unknown): boolean =>
  errnoOf(error) !== null && (error as NodeJS.ErrnoException).syscall === 'read';

/** Wraps a known volume error with an explanation. Returns other errors unchanged. */
export function explainVolumeTrouble(
  error: unknown,
  { attempted, archive }: { readonly attempted: string; readonly archive: string },
): unknown {
  const trouble = TROUBLES[errnoOf(error) ?? ''];
  if (trouble === undefined) return error;
  const { kind, code, words } = trouble;
  return new OperatingError(kind, code, `${attempted} in archive ${archive}: ${words}`, error);
}

export const archiveGone = (archive: string): OperatingError =>
  new OperatingError(GONE.kind, GONE.code, `could not open archive ${archive}: ${GONE.words}`);
