/** Decides which records are protected from removal, and finds the clusters that have lost theirs. */
import { type DoctorFinding } from '../../model/doctor-finding';
import { type StoredRecord } from '../../model/ports';

const SPEC = /^pgswarm\.[^.]+\.spec$/;
const LASTING = /^pgswarm\.([^.]+\.(spec|state|identity)|leader|notifications)$/;

/**
 * Nothing is protected once the last cluster is deleted, so that pgswarm can be uninstalled. An
 * unreadable record stays removable, because that is one way to repair it.
 */
export const selectProtectedRecords = (
  records: readonly StoredRecord<unknown>[],
): readonly StoredRecord<unknown>[] =>
  records.some(({ name }) => SPEC.test(name))
    ? records.filter(({ name, value }) => LASTING.test(name) && value !== null)
    : [];

export const describeMissingRecords = (cluster: string): string =>
  `The services of ${cluster} exist, but its records were removed from the Swarm, so it has no failover and no backups.`;

export const MISSING_RECORDS_REMEDY =
  'Set `primary` in the cluster file to the server that accepts writes, and run: pgswarm apply -f FILE';

export function checkMissingRecords(inputs: {
  readonly services: readonly { readonly cluster: string | null }[];
  readonly clusters: readonly { readonly cluster: string }[];
}): readonly DoctorFinding[] {
  return [...new Set(inputs.services.flatMap(({ cluster }) => cluster ?? []))]
    .filter((name) => inputs.clusters.every(({ cluster }) => cluster !== name))
    .map((name) => ({
      severity: 'error',
      code: 'RecordsMissing',
      what: describeMissingRecords(name),
      why: 'The operators manage only the clusters whose records are stored as Docker configs.',
      remedy: MISSING_RECORDS_REMEDY,
    }));
}
