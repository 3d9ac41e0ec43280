/** Conditions on what applications experience, from the findings of each server's activity worker. */
import { describeCorruption } from '../../databases/activity/corruption';
import { describeExhaustedPool } from '../../swarm/endpoint/health';
import { type ActivityFinding, type Report } from '../../model/protocol';
import {
  checkRunningServers,
  NO_PRIMARY_RESULT,
  requireFreshMeasurement,
  type MeasurementDefinition,
} from '../../model/evidence';
import {
  createFailedResult,
  createPassedResult,
  pickWorstResult,
  type ConditionCheck,
  type ConditionCheckResult,
} from '../../model/condition-result';

export const ACTIVITY_MEASUREMENT: MeasurementDefinition = {
  description: 'its activity',
  worker: 'activity',
  maxAgeMs: 60_000,
};

const checkEvidence = (report: Report): ConditionCheckResult | null =>
  requireFreshMeasurement(report, ACTIVITY_MEASUREMENT, report.findings);

const checkFindings = (
  report: Report,
  type: ActivityFinding['type'],
): ConditionCheckResult | null =>
  pickWorstResult(
    (report.findings ?? []).map((finding) =>
      finding.type === type ? createFailedResult(finding.reason, finding.message) : null,
    ),
  );

/** Findings come first, because clients that wait for their cause also use up the connections. */
export const checkClientsServed: ConditionCheck = (view) => {
  const { primary } = view;
  if (primary?.asPrimary == null || primary.report === null) return NO_PRIMARY_RESULT;
  const found = checkFindings(primary.report, 'ClientsServed');
  if (found !== null) return found;
  const { used = 0, allowed = Infinity } = primary.asPrimary.connections ?? {};
  if (used >= allowed) {
    const message = `all ${allowed} connections on ${primary.name} are in use, so logins fail; reduce the applications' pools, or raise max_connections`;
    return createFailedResult('ConnectionsExhausted', message);
  }
  const pool = describeExhaustedPool(view);
  if (pool !== null) return createFailedResult('PoolExhausted', pool);
  return (
    checkEvidence(primary.report) ?? createPassedResult('no obstacle to logins or writes was found')
  );
};

export const checkTransactionAge: ConditionCheck = ({ primary }) =>
  primary?.asPrimary == null || primary.report === null
    ? NO_PRIMARY_RESULT
    : (checkFindings(primary.report, 'TransactionAge') ??
      checkEvidence(primary.report) ??
      createPassedResult('transaction and multixact IDs are far from wraparound'));

export const checkDataIntact: ConditionCheck = (view) => {
  const damaged = view.servers.map((server) => {
    const problem = describeCorruption(server);
    if (problem === null) return null;
    const first = server === view.primary ? 'switch over to another server, then ' : '';
    const reclone = `pgswarm reclone ${view.spec.cluster} ${server.name} --replace-data`;
    const remedy = view.servers.length === 1 ? 'restore a backup' : `${first}run: ${reclone}`;
    return createFailedResult('ChecksumFailures', `${problem}; check its disk, and ${remedy}`);
  });
  return (
    pickWorstResult(damaged) ??
    checkRunningServers(view, checkEvidence) ??
    createPassedResult('no server has found a damaged page')
  );
};
