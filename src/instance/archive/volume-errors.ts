/** Translates system errors on the archive volume into messages for users. */
import { OperatingError, type ErrorKind } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';

interface VolumeProblem {
  readonly kind: ErrorKind;
  readonly code: Reason;
  readonly message: string;
}

const RETRY_NOTE = 'PostgreSQL retains unarchived WAL and retries automatically.';

export const ARCHIVE_MISSING_CODE = 'ArchiveVolumeGone';

const FULL: VolumeProblem = {
  kind: 'transient',
  code: 'ArchiveVolumeFull',
  message: `the archive volume is full. Enlarge the volume, or retain fewer backups. ${RETRY_NOTE}`,
};
const GONE: VolumeProblem = {
  kind: 'transient',
  code: ARCHIVE_MISSING_CODE,
  message:
    'the archive directory no longer exists. The volume may have been unmounted or emptied. ' +
    `Remount or restore the volume, or replace the container with docker service update --force to create a new archive. ${RETRY_NOTE}`,
};
const DENIED: VolumeProblem = {
  kind: 'refused',
  code: 'ArchiveVolumeDenied',
  message: `permission denied. Change the volume's owner to the operating system user that runs PostgreSQL (chown -R). ${RETRY_NOTE}`,
};

const PROBLEMS_BY_ERRNO: Readonly<Record<string, VolumeProblem>> = {
  ENOSPC: FULL,
  EDQUOT: FULL,
  EROFS: {
    kind: 'transient',
    code: 'ArchiveVolumeReadOnly',
    message:
      'the archive volume is read-only, possibly because of disk errors. Check the kernel log, ' +
      `repair the file system, and remount it read-write. ${RETRY_NOTE}`,
  },
  EIO: {
    kind: 'transient',
    code: 'ArchiveVolumeBroken',
    message: `the disk reported an I/O error. Check the kernel log. ${RETRY_NOTE}`,
  },
  ENOENT: GONE,
  ENOTDIR: GONE,
  ENODEV: GONE,
  ESTALE: GONE,
  EACCES: DENIED,
  EPERM: DENIED,
};

/** The errno code of a failed system call, or null for any other error. */
export function getErrno(error: unknown): string | null {
  const code = (error as NodeJS.ErrnoException | null)?.code;
  return error instanceof OperatingError || typeof code !== 'string' ? null : code;
}

/** Whether the error came from read(2). The file being read may be outside the archive volume. */
export const isReadError = (error: unknown): boolean =>
  getErrno(error) !== null && (error as NodeJS.ErrnoException).syscall === 'read';

/** Wraps a known volume error with an explanation. Returns other errors unchanged. */
export function explainVolumeError(
  error: unknown,
  { attempted, archive }: { readonly attempted: string; readonly archive: string },
): unknown {
  const problem = PROBLEMS_BY_ERRNO[getErrno(error) ?? ''];
  if (problem === undefined) return error;
  const { kind, code, message } = problem;
  return new OperatingError(kind, code, `${attempted} in archive ${archive}: ${message}`, error);
}

export const createArchiveMissingError = (archive: string): OperatingError =>
  new OperatingError(GONE.kind, GONE.code, `could not open archive ${archive}: ${GONE.message}`);
