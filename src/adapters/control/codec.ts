/**
 * Converts the messages of the control protocol to and from the form in which they are sent. The
 * sent names never change, because releases talk to each other during an upgrade.
 */
import { createHash } from 'node:crypto';
import { type ClusterObservation } from '../../core/model/observation';
import { type Assignment, type HeartbeatResponse, type Report } from '../../core/model/protocol';
import { type DecisionRecording } from '../../core/reconcile/leader-memory/recording';
import { fromStoredNames, toStoredNames } from '../stored/renaming';
import { SPEC_RECORD_FIELDS } from '../stored/spec-record';
import { STATE_FIELDS } from '../stored/state-record';
import { SCRATCH_RESTORE_OPTIONS } from '../stored/tasks';

const REPORT = {
  currentAssignment: 'obeys',
  restoreFeasibility: 'prospect',
  restoreCheckProgress: 'prospectProgress',
  scratchRestore: 'rehearsal',
} as const;

const ASSIGNMENT = {
  settings: { delayed: 'late' },
  plannedRestore: 'prospect',
  scratchRestore: ['rehearsal', SCRATCH_RESTORE_OPTIONS],
} as const;

const RESPONSE = { assignment: ASSIGNMENT } as const;

const REPORTS_BY_SERVER = { '*': { report: REPORT } } as const;

const OBSERVATION = {
  reports: REPORTS_BY_SERVER,
  primaryTaskSinceMs: 'obeyingSinceMs',
} as const;

const RECORDS = { record: SPEC_RECORD_FIELDS, state: STATE_FIELDS } as const;

const RECORDING = {
  from: { ...RECORDS, reports: { newest: REPORTS_BY_SERVER }, gap: { primaryTask: 'obeying' } },
  entries: { event: { ...RECORDS, report: REPORT } },
} as const;

export const encodeReport = toStoredNames(REPORT);
export const decodeReport = fromStoredNames<Report>(REPORT);

export const encodeHeartbeatResponse = toStoredNames(RESPONSE);
export const decodeHeartbeatResponse = fromStoredNames<HeartbeatResponse>(RESPONSE);

export const encodeObservation = toStoredNames(OBSERVATION);
export const decodeObservation = fromStoredNames<ClusterObservation>(OBSERVATION);

export const encodeRecording = toStoredNames(RECORDING);
export const decodeRecording = fromStoredNames<DecisionRecording>(RECORDING);

export const encodeAssignment = toStoredNames(ASSIGNMENT);

/** Hashes the assignment as it is sent, so that every release computes the same digest. */
export const assignmentDigest = (assignment: Assignment): string =>
  createHash('sha256')
    .update(JSON.stringify(encodeAssignment(assignment)))
    .digest('hex');
