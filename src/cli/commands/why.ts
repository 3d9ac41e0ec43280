/**
 * `pgswarm why`: explains whether each server can be promoted, and what the operator is currently
 * doing.
 */
import { hasAutomaticFailover, PAIR_CAVEAT } from '../../core/availability/failover/two-managers';
import {
  describeUnavailableFailover,
  explainCandidates,
} from '../../core/availability/failover/readiness';
import { decide } from '../../core/reconcile/decide';
import { formatDuration } from '../../core/base/quantities';
import { describeSteps } from '../../core/model/steps';
import { type Reason } from '../../core/base/reasons';
import { loadCluster, type LoadedCluster } from '../cluster';
import { formatFailedCondition } from '../text/condition-text';
import { wrapText, serializeOutput, type CliOutput, type OutputOptions } from '../text/output';
import { type CliPorts } from '../ports';
import { formatEligibility } from '../text/what-if-text';
import { suggestSuccessor } from '../../core/availability/failover/candidates';

export async function run(
  ports: CliPorts,
  cluster: string,
  { output: format }: OutputOptions = {},
): Promise<void> {
  const first = await loadCluster(ports, cluster);
  // The record and the reports are read concurrently, so the reports can be one revision ahead.
  const isRacing = decide(first.situation).rule === 'rollback-catch-up';
  const loaded = isRacing ? await loadCluster(ports, cluster) : first;
  const { output } = ports;
  if (format === undefined) printExplanation(loaded, output);
  else output.print(serializeOutput(buildExplanation(loaded), format));
}

export function printExplanation(loaded: LoadedCluster, output: CliOutput): void {
  output.print(output.paint('strong', wrapText('Eligible for switchover:', 0)));
  for (const { name, eligible, because } of loaded.status.servers) {
    const isEligible = name === loaded.status.primary ? null : eligible;
    output.print(formatEligibility(name, isEligible, because, output.paint));
  }
  for (const line of failoverLines(loaded, output)) output.print(line);
  output.print('');
  for (const line of decisionLines(loaded, output)) output.print(line);
  if (loaded.operatorError !== null) output.note(`\n${wrapText(loaded.operatorError, 0)}`);
}

function buildExplanation({ situation, view, status, operatorError }: LoadedCluster) {
  const candidates = explainCandidates(view, describeUnavailableFailover(view));
  const { rule, because, steps, findings } = decide(situation);
  return {
    cluster: status.cluster,
    primary: status.primary,
    switchover: status.servers.map(({ name, eligible, because }) => ({ name, eligible, because })),
    failover: candidates.map(({ server, isFit, because }) => ({
      name: server,
      eligible: isFit,
      because,
    })),
    lease: status.lease,
    decision: { rule, because, steps: describeSteps(steps) },
    findings: findings.map((finding) => ({ rule: finding.rule, because: finding.because })),
    operator: operatorError === null ? 'answers' : 'silent',
  };
}

/** Lists the failover candidates, best first, then the rejected servers with their reasons. */
function failoverLines(loaded: LoadedCluster, { paint }: CliOutput): readonly string[] {
  const { view } = loaded;
  const { state } = view;
  if (state.primary === null || view.servers.length < 2) return [];
  const candidates = explainCandidates(view, describeUnavailableFailover(view));
  return [
    '',
    paint('strong', wrapText(`Eligible for failover if ${state.primary} fails:`, 0)),
    ...candidates.map(({ server, isFit, because }, index) => {
      const rank = index === 0 ? 'best candidate' : `ranked after ${candidates[index - 1]?.server}`;
      return formatEligibility(server, isFit, isFit ? `${rank}: ${because}` : because, paint);
    }),
    ...leaseLines(loaded).map((line) => wrapText(line, 2)),
  ];
}

function describeMissingLease(view: LoadedCluster['view'], primary: string): string {
  const { spec, state } = view;
  if (spec.failover.mode === 'manual') {
    return `Automatic failover is disabled (failover.mode is manual). To fail over, run: pgswarm promote ${spec.cluster} ${suggestSuccessor(view)}`;
  }
  if (!hasAutomaticFailover(view)) return `Automatic failover is ${PAIR_CAVEAT}.`;
  return state.contract === null
    ? `Automatic failover is not available yet: ${primary} has not acknowledged its lease.`
    : `${primary} needs no lease, because no standby could replace it.`;
}

/** Describes the primary's lease, which determines how soon a failover is possible. */
function leaseLines({ view, status: { lease } }: LoadedCluster): readonly string[] {
  const primary = view.state.primary ?? 'the primary';
  if (lease === null) return [describeMissingLease(view, primary)];
  const left = `${((lease.leftMs ?? 0) / 1000).toFixed(1)} s`;
  if (view.primary?.asPrimary == null) {
    const hasExpired = lease.leftMs === null || lease.leftMs === 0;
    return hasExpired
      ? []
      : [`No standby can be promoted until the lease held by ${primary} expires in ${left}.`];
  }
  const { peers, ttlMs, leftMs, maySkip = 0 } = lease;
  const needed = peers.length - maySkip;
  const requiredPeers = maySkip === 0 ? peers.join(' and ') : `${needed} of ${peers.join(', ')}`;
  const condition =
    peers.length === 0
      ? 'because no standby could replace it'
      : `as long as it can reach ${requiredPeers}`;
  const rest = leftMs === null ? '' : ` (${left} remaining)`;
  return [
    `${primary} holds a ${formatDuration(ttlMs)} lease${rest}. If no operator is reachable, ${primary} keeps accepting writes ${condition}.`,
  ];
}

/**
 * Describes the operator's current decision. The CLI reproduces the decision by running the same
 * rules on the operator's latest view of the cluster.
 */
function decisionLines(
  { situation, status }: LoadedCluster,
  { paint }: CliOutput,
): readonly string[] {
  const { rule, because, steps, findings } = decide(situation);
  const title =
    steps.length > 0 ? 'Current action' : findings.length > 0 ? 'Waiting' : 'Nothing to do';
  const isSteady = rule === 'steady';
  const failures = status.conditions.filter(
    (each) =>
      OPERATOR_FAILURE_REASONS.includes(each.reason) || (isSteady && each.status === 'False'),
  );
  return [
    `${paint('strong', title)} ${paint('dim', `(${rule})`)}:`,
    wrapText(
      isSteady && failures.length > 0
        ? 'the operator has no automatic fix for the current problems'
        : because,
      2,
    ),
    ...describeSteps(steps).map((step) => wrapText(`→ ${step}`, 4)),
    ...findings
      .filter((finding) => finding.rule !== rule)
      .flatMap((finding) => [
        `${paint('strong', 'Additional finding')} ${paint('dim', `(${finding.rule})`)}:`,
        wrapText(finding.because, 2),
      ]),
    ...failures.map((each) => formatFailedCondition(each, new Date(situation.now), paint)),
  ];
}

/** Condition reasons that come from the operator leader and cannot be computed locally. */
const OPERATOR_FAILURE_REASONS: readonly Reason[] = ['SpecRefused', 'StepFailed'];
