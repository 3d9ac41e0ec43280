/** The stored form of tasks. It has no field for an option that a task does not use. */
import { OMITTED, type NameTable } from './renaming';

export const BACKUP_TASK: NameTable = {
  request: {
    [OMITTED]: { schedule: null, retries: null, interrupted: [], isAutomatic: false, delayMs: 0 },
  },
  begun: { [OMITTED]: { term: null, isOnStandby: null } },
};

export const LOAD_TASK: NameTable = {
  [OMITTED]: { cancelledBy: null },
  request: { [OMITTED]: { requiresAllRows: false } },
};

/** Applies to a request and to an order, which is also sent to its server. */
export const SCRATCH_RESTORE_OPTIONS = {
  [OMITTED]: { isRemote: false, upgrade: null, isForDump: false },
} as const;

export const SCRATCH_RESTORE_TASK: NameTable = {
  request: SCRATCH_RESTORE_OPTIONS,
  begun: { [OMITTED]: { term: null }, order: SCRATCH_RESTORE_OPTIONS },
};
