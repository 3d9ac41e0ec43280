/** Recognizes data volumes whose contents an upgrade, or its reversal, has made obsolete. */
import { type Report } from '../../model/protocol';
import { type ClusterState } from '../../model/state';
import { isRetiredSystem } from '../../model/major-upgrade-task';

/** Whether the volume holds the output of pg_upgrade, but the operator has not committed to it. */
export function hasUncommittedConversion(report: Report, state: ClusterState): boolean {
  const kept = report.majorUpgrade?.kept;
  return kept?.systemIdentifier === state.systemIdentifier && !kept.hasRun;
}

/** Tolerates a malformed report, because the cluster view is built before a report is validated. */
function readSystemIdentifier(report: {
  volume?: { kind: string; tag?: { systemIdentifier: string } | null } | null;
}): string | undefined {
  return report.volume?.kind === 'tagged' ? report.volume.tag?.systemIdentifier : undefined;
}

export function hasSupersededData(report: Report | null, state: ClusterState | null): boolean {
  if (state === null || report === null) return false;
  const id = readSystemIdentifier(report);
  if (id === undefined || id === state.systemIdentifier) return false;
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

/**
 * Detects an upgrade or undo that a rolled-back state record lacks. Only those operations change
 * the system identifier of a registered volume.
 */
export function findUnrecordedUpgrade(report: Report | null, state: ClusterState): string | null {
  if (report?.volume.kind !== 'tagged' || hasSupersededData(report, state)) return null;
  const { server, systemIdentifier, volumeId } = report.volume.tag;
  const isRegistered = state.volumes[server]?.volumeId === volumeId;
  if (!isRegistered || systemIdentifier === state.systemIdentifier) return null;
  if (report.majorUpgrade?.kept === undefined && report.ledger === undefined) return null;
  return `the data on ${server} (system identifier ${systemIdentifier}) comes from a major upgrade or undo that the cluster state lacks. To use it, delete the cluster without --volumes, and apply its file again`;
}
