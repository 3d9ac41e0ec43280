/** Recognizes data volumes whose contents an upgrade, or its reversal, has made obsolete. */
import { type Report } from '../protocol';
import { type ClusterState } from '../state';
import { isRetiredSystem } from './task';

/** Whether the volume holds the output of pg_upgrade, but the operator has not committed to it. */
export function hasUncommittedConversion(report: Report, state: ClusterState): boolean {
  const kept = report.majorUpgrade?.kept;
  return kept?.systemIdentifier === state.systemIdentifier && !kept.hasRun;
}

export function hasSupersededData(report: Report | null, state: ClusterState | null): boolean {
  if (state === null || report?.volume.kind !== 'tagged') return false;
  const id = report.volume.tag.systemIdentifier;
  if (id === state.systemIdentifier) return false;
  return (
    id === state.majorUpgrade?.original?.systemIdentifier ||
    isRetiredSystem(state, id) ||
    hasUncommittedConversion(report, state)
  );
}

/** Returns how a server with superseded data gets the current data, or null if it does not apply. */
export function chooseDataRepair(
  report: Report | null,
  state: ClusterState,
): 'revert' | 'replace' | null {
  if (report === null || !hasSupersededData(report, state)) return null;
  const kept = report.majorUpgrade?.kept;
  if (kept?.systemIdentifier === state.systemIdentifier && kept.canRevert) return 'revert';
  return report.server === state.primary ? null : 'replace';
}

/** Removes the archive and backups of a superseded system, which cannot restore the current one. */
export function withoutSupersededEvidence(report: Report, state: ClusterState | null): Report {
  if (!hasSupersededData(report, state)) return report;
  const { remote: _, ...rest } = report;
  return { ...rest, archive: null, backups: [] };
}
